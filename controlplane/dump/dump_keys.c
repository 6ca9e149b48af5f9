#include "controlplane/dump/dump_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <zstd.h>

#include "maroon/error.h"
#include "runtime/snapshot/key_names.h"

#define ZSTD_LEVEL 1
#define FILES_AT_ONCE 2 /* bounds the memory of transfers, and what a failed attempt repeats */

static int fail(int error, const struct key_file_name *name, const char *problem, char *text) {
    char digits[KEY_FILE_TEXT_BYTES];
    key_file_name_text(name, digits);
    snprintf(text, DUMP_TEXT_BYTES, "key file %s: %.240s", digits, problem);
    return error;
}

static const struct dump_key_file *find_file(const struct dump_manifest *manifest,
                                             const struct key_file_name *name) {
    for (uint32_t i = 0; i < manifest->key_file_count; i++)
        if (key_file_name_equals(&manifest->key_files[i].name, name))
            return &manifest->key_files[i];
    return NULL;
}

/* ---- uploading ---- */

static int load_file(const struct dump_writer *writer, const char *directory,
                     const struct key_file_name *name, uint8_t **ret_payload) {
    const int error = key_file_load(directory, name, ret_payload);
    return error == MRN_ERR_CORRUPT && writer->fetch_key_file != NULL &&
                   !writer->fetch_key_file(writer->fetch_context, name, true, directory)
               ? key_file_load(directory, name, ret_payload)
               : error;
}

static int upload_file(struct dump_upload *upload, const char *directory,
                       struct dump_key_file *file) {
    const struct key_file_name *name = &file->name;
    uint8_t *payload = NULL, *image = NULL;
    int error = load_file(upload->writer, directory, name, &payload);
    if (!error)
        error = key_file_encode(name, payload, &image);
    if (!error)
        error = dump_payload_pack(&upload->payload, "", 0, payload, name->length_bytes, ZSTD_LEVEL);
    free(payload);
    error = error ? fail(error, name,
                         error == MRN_ERR_CORRUPT ? "missing or damaged, and no copy is available"
                                                  : mrn_error_text(error),
                         upload->text)
                  : dump_upload_object(upload, DUMP_KEYS, &file->records, &file->records_bytes);

    upload->payload.count = 0;
    if (!error && !dump_bytes_add(&upload->payload, image, key_file_directory_bytes(name)))
        error = fail(MRN_ERR_NO_MEMORY, name, "no memory", upload->text);
    free(image);
    return error ? error
                 : dump_upload_object(upload, DUMP_KEYS, &file->directory, &file->directory_bytes);
}

/* Waits for the manifest's files from *first on, and remembers them for another attempt. */
static int confirm(struct dump_upload *upload, uint32_t *first) {
    struct dump_writer *writer = upload->writer;
    const struct dump_manifest *manifest = &upload->manifest;
    const int error = dump_store_wait(writer->store);
    if (error)
        snprintf(upload->text, DUMP_TEXT_BYTES, "%s", writer->store->text);
    for (; !error && *first < manifest->key_file_count; ++*first)
        if (find_file(&writer->stored_keys, &manifest->key_files[*first].name) == NULL)
            (void)dump_key_file_add(&writer->stored_keys, &manifest->key_files[*first]);
    return error;
}

static int upload_files(struct dump_upload *upload, const char *directory,
                        const struct dump_manifest *previous, const struct key_file_name *names,
                        uint32_t count) {
    uint32_t confirmed = 0, uploaded = 0;
    int error = 0;
    for (uint32_t i = 0; !error && i < count; i++) {
        const struct dump_key_file *stored = find_file(previous, &names[i]);
        stored = stored != NULL ? stored : find_file(&upload->writer->stored_keys, &names[i]);
        struct dump_key_file file =
            stored != NULL ? *stored : (struct dump_key_file){.name = names[i]};
        if (stored == NULL)
            error = upload_file(upload, directory, &file);
        if (!error && !dump_key_file_add(&upload->manifest, &file))
            error = fail(MRN_ERR_NO_MEMORY, &file.name, "no memory", upload->text);
        if (!error && stored == NULL && ++uploaded % FILES_AT_ONCE == 0)
            error = confirm(upload, &confirmed);
    }
    return error ? error : confirm(upload, &confirmed);
}

int dump_keys_upload(struct dump_upload *upload, struct snapshot_chain *chain,
                     const char *previous_path) {
    struct dump_writer *writer = upload->writer;
    const uint64_t wall_us = upload->manifest.wall_us;
    char directory[KEY_FILE_PATH_BYTES], ignored[DUMP_TEXT_BYTES];
    struct dump_manifest previous = {0};
    struct key_file_name *names;
    uint32_t count;
    int error = snapshot_key_names(chain, &names, &count);
    if (error)
        snprintf(upload->text, DUMP_TEXT_BYTES, "cannot list the key files of %.250s: %s",
                 snapshot_chain_tip(chain)->path, mrn_error_text(error));
    if (error || count == 0)
        return error;

    if (*previous_path &&
        !dump_manifest_get(writer->store, writer->key, previous_path, &previous, ignored) &&
        dump_day_of(previous.wall_us) != dump_day_of(wall_us))
        dump_manifest_free(&previous);
    if (dump_day_of(writer->stored_keys.wall_us) != dump_day_of(wall_us))
        dump_manifest_free(&writer->stored_keys);
    writer->stored_keys.wall_us = wall_us;

    snapshot_key_directory(snapshot_chain_tip(chain)->path, directory);
    error = upload_files(upload, directory, &previous, names, count);
    dump_manifest_free(&previous);
    free(names);
    return error;
}

/* ---- fetching ---- */

static int get_object(struct dump_store *store, const struct dump_key *key,
                      const struct dump_manifest *base, const struct wire_hash *name,
                      uint64_t size_bytes, struct dump_bytes *ret_payload, char *text) {
    char path[DUMP_NAME_MAX], why[DUMP_TEXT_BYTES] = "";
    struct dump_bytes object = {0};
    dump_path_in(base, DUMP_KEYS, name, path);
    int error = dump_store_get(store, path, size_bytes, &object);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", store->text);
    else if ((error = dump_object_open(DUMP_KEYS, key, name, object.at, object.count, ret_payload,
                                       why)))
        snprintf(text, DUMP_TEXT_BYTES, "%.160s: %.150s", path, why);
    dump_bytes_free(&object);
    return error == MRN_ERR_MISMATCH || error == MRN_ERR_UNSUPPORTED ? MRN_ERR_CORRUPT : error;
}

static int unpack(const struct key_file_name *name, const struct dump_bytes *packed,
                  uint8_t **ret_image) {
    uint8_t *payload = malloc(name->length_bytes);
    const int error = payload == NULL ? MRN_ERR_NO_MEMORY
                      : ZSTD_decompress(payload, name->length_bytes, packed->at, packed->count) !=
                              name->length_bytes
                          ? MRN_ERR_CORRUPT
                          : key_file_encode(name, payload, ret_image);
    free(payload);
    return error;
}

int dump_keys_fetch(struct dump_store *store, const struct dump_key *key,
                    const struct dump_manifest *base, const struct key_file_name *name,
                    bool needs_records, const char *directory, char *text) {
    const struct dump_key_file *file = base != NULL ? find_file(base, name) : NULL;
    struct dump_bytes payload = {0};
    uint8_t *image = NULL;
    int error = file != NULL ? 0 : fail(MRN_ERR_NOT_FOUND, name, "the base does not have it", text);
    if (!error && (!needs_records || directory == NULL))
        error =
            get_object(store, key, base, &file->directory, file->directory_bytes, &payload, text);
    if (!error && needs_records)
        error = get_object(store, key, base, &file->records, file->records_bytes, &payload, text);
    if (!error && needs_records && (error = unpack(name, &payload, &image)))
        (void)fail(error, name, mrn_error_text(error), text);

    if (!error && directory != NULL &&
        (error = key_file_write_image(directory, name, needs_records ? image : payload.at,
                                      needs_records ? key_file_image_bytes(name) : payload.count,
                                      needs_records)))
        snprintf(text, DUMP_TEXT_BYTES, "cannot write to %.250s: %s", directory, strerror(errno));
    dump_bytes_free(&payload);
    free(image);
    return error;
}

static int check_room(const struct dump_manifest *base, const char *directory, char *text) {
    uint64_t missing_bytes = 0;
    struct statvfs disk;
    for (uint32_t i = 0; i < base->key_file_count; i++)
        if (!key_file_exists(directory, &base->key_files[i].name))
            missing_bytes += key_file_image_bytes(&base->key_files[i].name);
    if (missing_bytes == 0)
        return 0;

    (void)mkdir(directory, 0700);
    if (statvfs(directory, &disk) != 0 || disk.f_bavail * disk.f_frsize >= missing_bytes)
        return 0;
    snprintf(text, DUMP_TEXT_BYTES,
             "the idempotency keys need %" PRIu64 " KiB in %.200s, whose disk has %" PRIu64
             " KiB free",
             missing_bytes >> 10, directory, (uint64_t)disk.f_bavail * disk.f_frsize >> 10);
    return MRN_ERR_NO_SPACE;
}

int dump_keys_fetch_all(struct dump_store *store, const struct dump_key *key,
                        const struct dump_manifest *base, const char *directory,
                        void (*tell)(uint64_t done_bytes, uint64_t total_bytes), char *text) {
    uint64_t total_bytes = 0, done_bytes = 0;
    for (uint32_t i = 0; i < base->key_file_count; i++)
        total_bytes += base->key_files[i].name.length_bytes;

    int error = directory != NULL ? check_room(base, directory, text) : 0;
    for (uint32_t i = 0; !error && i < base->key_file_count; i++) {
        const struct key_file_name *name = &base->key_files[i].name;
        if (directory == NULL || key_file_verify(directory, name))
            error = dump_keys_fetch(store, key, base, name, true, directory, text);
        done_bytes += name->length_bytes;
        if (!error && tell != NULL)
            tell(done_bytes, total_bytes);
    }
    return error;
}
