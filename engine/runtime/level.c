/* The level of a state, and the step to the next one. */
#include "runtime/internal.h"
#include "runtime/tasks/restored.h"

uint32_t runtime_level(const struct runtime *runtime) {
    return runtime_level_of(region(runtime));
}

/* Level 9 counts more against the limits, so they rise for a cluster that has used them. */
static int begin_level_9(struct runtime *runtime) {
    if (region(runtime)->key_next > 0)
        runtime_setting_raise(runtime, WIRE_SETTING_idempotency_bytes,
                              runtime_key_store_upgraded_bytes(runtime));
    int error = runtime_rows_upgrade(runtime);
    runtime_growth_stay_ahead(runtime);
    return error != 0 ? error : runtime_queues_begin(runtime);
}

int runtime_level_raise(struct runtime *runtime, uint64_t level) {
    if (level != (uint64_t)runtime_level(runtime) + 1)
        return MRN_ERR_MISMATCH;
    if (level > wire_level_newest)
        return MRN_ERR_UNSUPPORTED;
    region_change(runtime)->level = (uint32_t)level;
    if (level == level_of(FEATURE_KEPT_INDEXES) && runtime_restore_kept_indexes(runtime) != 0)
        return MRN_ERR_NO_MEMORY;
    if (level == level_of(FEATURE_MANY_VERSIONS))
        runtime_versions_begin(runtime);
    if (level == level_of(FEATURE_LINES))
        tasks_queues_fit(runtime);
    if (level == level_of(FEATURE_ARCHIVES))
        tasks_archives_fit(runtime);
    if (level == level_of(FEATURE_SIGNED_IDS))
        tasks_ids_raise(runtime, region(runtime)->logical_time_us);
    if (level == level_of(FEATURE_MARKED_CALLS))
        tasks_marks_adopt(runtime);
    if (level == level_of(FEATURE_STATE_GROWTH))
        return runtime_growth_begin(runtime);
    if (level == level_of(FEATURE_SYSTEM_TABLES))
        return runtime_system_upgrade(runtime);
    if (level == level_of(FEATURE_ADMISSION))
        return begin_level_9(runtime);
    if (level != level_of(FEATURE_DEPLOYMENTS))
        return 0;
    int error = runtime_catalogue_begin(runtime);
    if (error == 0)
        error = runtime_system_begin(runtime);
    if (error == 0)
        error = runtime_deployment_open(runtime);
    if (error == 0)
        error = runtime_growth_load(runtime);
    if (error == 0)
        error = runtime_indexes_build(runtime, NULL);
    if (error == 0)
        error = runtime_methods_make(runtime);
    if (error == 0)
        tasks_schedules_fit(runtime);
    return error;
}
