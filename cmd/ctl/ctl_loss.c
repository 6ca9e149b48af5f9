/* accept-loss: ends the wait for data that no disk has any more (protocol.md §16). */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_member.h"

/* Prints what each node lacks. Returns whether the cluster waits for it. */
static bool show_damage(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]) {
    bool is_damaged = false, is_serving = false;
    for (int i = 0; i < options->node_count; i++) {
        const char *damage = json_string_value(json_object_get(statuses[i], "damage"));
        if (!statuses[i])
            printf("%s does not respond; it may have what the others lack\n", options->nodes[i]);
        else if (damage)
            printf("node %s: %s\n", ctl_text(statuses[i], "node"), damage);
        is_damaged |= damage != NULL;
        is_serving |= statuses[i] && !damage && !strcmp(ctl_text(statuses[i], "role"), "leader");
    }
    ctl_member_print_missing(statuses);
    if (is_damaged && !is_serving)
        return true;
    fprintf(stderr, "maroonctl: nothing was changed: %s\n",
            is_damaged ? "the cluster has a leader, from which damaged nodes repair themselves"
                       : "no node that responds waits for lost data");
    return false;
}

/* Prints where the cluster would continue. A newer dump would outlive the history that it belongs to. */
static bool show_rest(json_t *statuses[CTL_NODES_MAX]) {
    uint64_t last_seq = 0, dump_seq = 0;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        const uint64_t seq = ctl_number(statuses[i], "lastSeq");
        const uint64_t dumped = ctl_number(json_object_get(statuses[i], "dumps"), "pointerSeq");
        last_seq = seq > last_seq ? seq : last_seq;
        dump_seq = dumped > dump_seq ? dumped : dump_seq;
    }
    if (dump_seq > last_seq)
        fprintf(stderr,
                "maroonctl: nothing was changed: the dump of epoch %" PRIu64
                " is newer than every log. The nodes load it once they can read the object store. "
                "If it is lost, restore the best data directory into a new cluster\n",
                dump_seq);
    else
        printf("The cluster would continue after epoch %" PRIu64
               " at best. A node or non-voter that "
               "is stopped may have more, and cannot rejoin with it afterwards.\n",
               last_seq);
    return dump_seq <= last_seq;
}

int ctl_accept_loss(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    (void)ctl_statuses(options, statuses);
    const bool is_agreed = show_damage(options, statuses) && show_rest(statuses) &&
                           ctl_agreed(options, "Give up all later epochs?");
    bool is_done = is_agreed;
    for (int i = 0; is_agreed && i < options->node_count; i++)
        is_done &= !statuses[i] ||
                   ctl_admin_run(options, &(struct ctl_admin_command){.path = "/v1/accept-loss",
                                                                      .node = options->nodes[i]});
    ctl_statuses_free(statuses);
    if (is_done)
        printf("the nodes continue with the newest log that they have\n");
    return !is_done;
}
