#include <jansson.h>

#include "controlplane/admin/admin.h"
#include "controlplane/arbiter/arbiter_values.h"

char *admin_epochs_json(const struct admin_setup *setup, uint64_t from, uint32_t limit) {
    const struct epochs *epochs = arbiter_epochs(setup->arbiter);
    uint32_t place = epochs_find(epochs, from);
    json_t *root = json_object(), *array = json_array();
    /* Without `from` the newest are what is wanted. */
    if (from == 0 && epochs->count > limit)
        place = epochs->count - limit;
    for (; place < epochs->count && json_array_size(array) < limit; place++)
        (void)json_array_append_new(array, arbiter_json_of_epoch(epochs_at(epochs, place)));
    (void)json_object_set_new(root, "epochs", array);
    const struct epochs_entry *newest = epochs_newest(epochs);
    (void)json_object_set_new(root, "newest", arbiter_json_number(newest ? newest->seq : 0));
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}
