/* Builds a version that the cluster does not have, and activates it in a replay. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/buffer.h"
#include "common/io.h"
#include "ctl/app/app_language.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_progress.h"
#include "ctl/history/history_private.h"
#include "proto/reasons.h"
#include "runtime/observer.h"
#include "schema/schema.h"

bool history_version_build(const char *path, struct history_version *ret_version) {
    char built[APP_PATH_BYTES];
    struct stat facts;
    *ret_version = (struct history_version){0};
    if (stat(path, &facts))
        return ctl_fail("%.300s: %s", path, strerror(errno));
    if (S_ISDIR(facts.st_mode)) {
        app_export_paths();
        const struct app_language *language = app_language_of(path);
        if (!language || !language->build(path, built))
            return false;
        path = built;
    }
    if (!(ret_version->schema = app_module_schema(path)))
        return false;
    if (!(ret_version->file = io_load_file(path, &ret_version->file_bytes)))
        return ctl_fail("%.300s: %s", path, strerror(errno));
    ret_version->hash = wire_hash_blake2b(ret_version->file, ret_version->file_bytes);
    return true;
}

void history_version_free(struct history_version *version) {
    free(version->file);
    if (version->schema)
        schema_close(version->schema);
    *version = (struct history_version){0};
}

bool history_compile(struct history *history, const struct runtime *runtime) {
    char text[DUMP_TEXT_BYTES];
    return restore_code_make(&history->code, runtime, text) == 0 || ctl_fail("%s", text);
}

bool history_order(struct history *history, struct runtime *runtime, const void *bytes,
                   size_t length_bytes, struct runtime_order_outcome *ret_outcome) {
    int error;
    while ((error = runtime_order_now(runtime, bytes, (uint32_t)length_bytes, ret_outcome)) ==
           MRN_ERR_AGAIN)
        if (!history_compile(history, runtime))
            return false;
    return !error || ctl_fail("cannot activate the new version: %s", mrn_error_text(error));
}

static bool order(struct history *history, struct runtime *runtime, const void *bytes,
                  size_t length_bytes) {
    struct runtime_order_outcome outcome;
    struct reason_message reason;
    return history_order(history, runtime, bytes, length_bytes, &outcome) &&
           (outcome.code == MRN_CODE_OK ||
            ctl_fail("the cluster would refuse the new version: %s",
                     reason_text(outcome.code, outcome.text, &reason)));
}

struct runtime_version history_active_version(const struct runtime *runtime,
                                              const char *application) {
    struct runtime_version code;
    for (uint32_t slot = 0; slot < runtime_version_slots(runtime); slot++)
        if (runtime_version_at(runtime, slot, &code) && code.status == RUNTIME_VERSION_ACTIVE &&
            !strcmp(code.application, application))
            return code;
    return (struct runtime_version){0};
}

bool history_activate(struct history *history, struct runtime *runtime,
                      const struct history_version *version) {
    const struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, ctl_nonce()}, version->hash, (uint32_t)version->file_bytes};
    const struct wire_order_piece piece = {{WIRE_ORDER_PIECE, ctl_nonce()}, version->hash, 0};
    const struct runtime_version active = history_active_version(runtime, version->schema->name);
    const struct wire_order_activate activate = {
        {WIRE_ORDER_ACTIVATE, ctl_nonce()}, version->hash, active.hash};
    if (active.version == 0)
        return ctl_fail("the application %s was not deployed at that time", version->schema->name);
    if (!memcmp(&active.hash, &version->hash, sizeof active.hash))
        return true;
    struct buffer whole = {0};
    buffer_add(&whole, &piece, sizeof piece);
    buffer_add(&whole, version->file, version->file_bytes);
    const bool good =
        order(history, runtime, &offer, sizeof offer) &&
        order(history, runtime, ctl_must(whole.failed ? NULL : whole.bytes), whole.length_bytes) &&
        order(history, runtime, &activate, sizeof activate);
    free(whole.bytes);
    return good;
}
