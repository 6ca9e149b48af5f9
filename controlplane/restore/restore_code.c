#include "controlplane/restore/restore_code.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "applications/applications.h"
#include "common/files.h"
#include "controlplane/dump/dump_object.h"
#include "maroon/error.h"
#include "proto/wire_record.h"
#include "runtime/snapshot/snapshot_format.h"
#include "runtime/state/sealed_keys.h"
#include "runtime/wasm_machine.h"
#include "wasm/wasm.h"

struct restore_machine {
    struct wire_hash code;
    struct wasm_machine *made; /* NULL: the file is refused */
};

void restore_code_open(struct restore_code *code, const char *beside) {
    *code = (struct restore_code){.count = 0};
    snprintf(code->directory, sizeof code->directory, "%s-code", beside);
    snprintf(code->keys_directory, sizeof code->keys_directory, "%s-keys", beside);
}

void restore_code_close(struct restore_code *code) {
    for (uint32_t i = 0; i < code->count; i++)
        wasm_close(code->machines[i].made);
    if (code->count)
        files_remove_tree(code->directory);
    key_files_close(code->key_files);
    free(code->machines);
    memset(code, 0, sizeof *code);
}

void restore_code_discard(const char *beside) {
    struct restore_code code;
    restore_code_open(&code, beside);
    files_remove_tree(code.keys_directory);
    (void)remove(beside);
}

static void *find(void *user, const struct wire_hash *hash) {
    const struct restore_code *code = user;
    for (uint32_t i = 0; i < code->count; i++)
        if (!memcmp(&code->machines[i].code, hash, sizeof *hash))
            return code->machines[i].made;
    return NULL;
}

static bool refused(void *user, const struct wire_hash *hash) {
    const struct restore_code *code = user;
    uint32_t i = 0;
    while (i < code->count && memcmp(&code->machines[i].code, hash, sizeof *hash) != 0)
        i++;
    return i < code->count && !code->machines[i].made;
}

int restore_code_runtime(struct restore_code *code, const struct snapshot_head *head,
                         struct runtime **ret_runtime, char *text) {
    struct runtime_config config;
    char why[APPLICATIONS_ERROR_BYTES];
    if (!applications_prepare(NULL, why)) {
        snprintf(text, DUMP_TEXT_BYTES, "%.300s", why);
        return MRN_ERR_UNSUPPORTED;
    }
    runtime_config_defaults(&config);
    runtime_config_of_snapshot(head, &config);
    config.configuration_id = head->configuration_id;
    config.genesis_hash =
        snapshot_hash_is_zero(&code->genesis_hash) ? head->origin : code->genesis_hash;
    config.applications = applications_list(&config.application_count);
    config.machine = runtime_wasm_machine(find, refused, code);
    const struct key_files_config files = {.directory = code->keys_directory,
                                           .is_durable = code->keeps_key_files,
                                           .fetch = code->fetch_key_file,
                                           .has_copy = code->has_key_file,
                                           .context = code->fetch_context};
    int error = code->key_files ? 0 : key_files_open(&files, &code->key_files);
    config.key_files = code->key_files;
    if (!error)
        error = runtime_open(&config, ret_runtime);
    if (error) {
        snprintf(text, DUMP_TEXT_BYTES, "no memory for the state");
        return error;
    }
    struct wire_hash identity = runtime_identity(*ret_runtime);
    if (!head->head_bytes || !memcmp(&identity, &head->identity, sizeof identity))
        return 0;
    snprintf(text, DUMP_TEXT_BYTES,
             "the state is of other applications than this program has, or of other versions: give "
             "--applications as the nodes have it, or use the program that wrote it");
    return MRN_ERR_UNSUPPORTED;
}

int restore_code_make(struct restore_code *code, const struct runtime *runtime, char *text) {
    struct wire_hash hash;
    const void *file;
    uint32_t file_bytes;
    char error[WASM_ERROR_BYTES];
    while (runtime_code_wanted(runtime, 0, &hash, &file, &file_bytes)) {
        struct restore_machine *grown =
            realloc(code->machines, (code->count + 1) * sizeof *code->machines);
        if (!grown)
            return MRN_ERR_NO_MEMORY;
        code->machines = grown;
        enum wasm_verdict verdict = wasm_check(file, file_bytes, error);
        struct wasm_machine *made =
            verdict == WASM_RIGHT
                ? wasm_open_as(file, file_bytes, code->directory, WASM_START_QUICK, error)
                : NULL;
        if (!made && verdict != WASM_WRONG) {
            snprintf(text, DUMP_TEXT_BYTES, "machine code of a deployed application: %.250s",
                     error);
            return MRN_ERR_UNSUPPORTED;
        }
        grown[code->count++] = (struct restore_machine){hash, made};
    }
    return 0;
}

struct runtime_epoch restore_epoch_of(const struct wire_record *record,
                                      struct runtime_body *bodies) {
    struct runtime_epoch epoch = runtime_epoch_of(record->epoch, record->hash);
    const uint8_t *at = record->bodies;
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body body;
        const uint8_t *bytes = wire_record_body_next(&at, &body);
        bodies[i] = (struct runtime_body){body.id, bytes, body.length_bytes};
    }
    epoch.bodies = bodies;
    epoch.body_count = record->body_count;
    return epoch;
}

int restore_code_execute(struct restore_code *code, struct runtime *runtime,
                         const struct runtime_epoch *epoch, runtime_result_callback callback,
                         void *user, char *text) {
    int error;
    /* It waits for machine code, and then for indexes, of which each attempt builds a part. */
    while ((error = runtime_execute_epoch(runtime, epoch, callback, user)) == MRN_ERR_AGAIN)
        if ((error = restore_code_make(code, runtime, text)))
            return error;
    const char *failure = error == MRN_ERR_IO ? runtime_sealed_keys_failure(runtime) : NULL;
    if (error < 0)
        snprintf(text, DUMP_TEXT_BYTES, "epoch %" PRIu64 " cannot be executed: %.270s", epoch->seq,
                 failure ? failure : mrn_error_text(error));
    return error;
}
