/* The gateways that this node hears, and whether they allow a lower results-kept. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "controlplane/admin/admin.h"
#include "proto/minmax.h"

#define HEARD_NS UINT64_C(5000000000)   /* a gateway that lives is heard each second */
#define WANTED_NS UINT64_C(10000000000) /* how long gateways are asked to respect a new value */
#define NAMED_MAX 4
#define LISTED_MAX 256
#define ADDRESS_BYTES 24

static bool is_heard(const struct mailbox_gateway *gateway, uint64_t now_ns) {
    const uint64_t heard_ns = atomic_load(&gateway->heard_ns);
    return heard_ns && heard_ns + HEARD_NS >= now_ns;
}

static const char *address_of(const struct mailbox_gateway *gateway, char ret_text[ADDRESS_BYTES]) {
    const uint64_t address = atomic_load(&gateway->address);
    snprintf(ret_text, ADDRESS_BYTES, "%u.%u.%u.%u:%u", (unsigned)(address >> 40 & 255),
             (unsigned)(address >> 32 & 255), (unsigned)(address >> 24 & 255),
             (unsigned)(address >> 16 & 255), (unsigned)(address & 65535));
    return ret_text;
}

json_t *admin_gateways_json(const struct admin_setup *setup) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    const uint64_t now_ns = clock_now_ms() * 1000000;
    json_t *array = json_array();
    for (uint32_t i = 0; i < MAILBOX_GATEWAYS_MAX && json_array_size(array) < LISTED_MAX; i++) {
        const struct mailbox_gateway *gateway = &status->gateways[i];
        char address[ADDRESS_BYTES];
        if (!is_heard(gateway, now_ns))
            continue;
        json_t *entry = json_pack("{s:s}", "address", address_of(gateway, address));
        admin_number(entry, "owner", atomic_load(&gateway->owner));
        (void)json_array_append_new(array, entry);
    }
    return array;
}

bool admin_gateways_exceed(const struct admin_setup *setup, uint64_t results_kept,
                           char ret_why[CONTROL_WHY_BYTES]) {
    struct mailbox_status *status = mailbox_status(setup->mailbox);
    const uint64_t now_ns = clock_now_ms() * 1000000;
    char names[NAMED_MAX * ADDRESS_BYTES] = "", address[ADDRESS_BYTES];
    uint64_t most = 0;
    uint32_t count = 0;
    atomic_store(&status->wanted_results_kept, results_kept);
    atomic_store(&status->wanted_until_ns, now_ns + WANTED_NS);

    for (uint32_t i = 0; i < MAILBOX_GATEWAYS_MAX; i++) {
        const struct mailbox_gateway *gateway = &status->gateways[i];
        const uint64_t limits = atomic_load(&gateway->limits);
        /* A gateway that has just connected has not reported its limits yet. */
        const uint64_t unanswered =
            limits ? limits & UINT32_MAX : arbiter_genesis(setup->arbiter)->limits.results_kept;
        if (!is_heard(gateway, now_ns) || unanswered <= results_kept)
            continue;
        const size_t at = strlen(names);
        if (count++ < NAMED_MAX)
            snprintf(names + at, sizeof names - at, "%s%s", at ? ", " : "",
                     address_of(gateway, address));
        most = max_of(most, unanswered);
    }
    if (count == 0)
        return false;

    snprintf(ret_why, CONTROL_WHY_BYTES,
             "results-kept: gateways leave up to %" PRIu64
             " transactions unanswered: %s%s; they were asked for less, try again in a second",
             most, names, count > NAMED_MAX ? " and more" : "");
    return true;
}
