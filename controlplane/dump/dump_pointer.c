#include "controlplane/dump/dump_pointer.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "controlplane/dump/dump_catalog.h"
#include "maroon/error.h"
#include "proto/minmax.h"

#define PUT_TRIES 3

static const char *path_of(const struct dump_writer *writer, char ret_path[DUMP_NAME_MAX]) {
    snprintf(ret_path, DUMP_NAME_MAX, "pointers/%016" PRIx64, writer->cluster_id);
    return ret_path;
}

/* ---- the text ---- */

static json_t *number_json(uint64_t number) {
    return json_sprintf("%" PRIu64, number);
}

bool dump_pointer_format(const struct dump_pointer *pointer, const char *cluster,
                         char ret_text[DUMP_POINTER_BYTES]) {
    char hash[65];
    dump_name_text(&pointer->epoch_hash, hash);
    json_t *object = json_pack(
        "{si ss so ss ss so so ss so ss}", "format",
        strncmp(pointer->manifest, "dumps/", 6) == 0 ? DUMP_ARCHIVE_FORMAT : DUMP_FORMAT_VERSION,
        "manifest", pointer->manifest, "seq", number_json(pointer->seq), "epochHash", hash,
        "cluster", cluster, "number", number_json(pointer->number), "wallUs",
        number_json(pointer->wall_us), "base", pointer->base, "logBytes",
        number_json(pointer->log_bytes), "check", pointer->check);
    const size_t length = json_dumpb(object, ret_text, DUMP_POINTER_BYTES - 1, JSON_COMPACT);
    json_decref(object);

    const bool fits = length > 0 && length < DUMP_POINTER_BYTES;
    ret_text[fits ? length : 0] = '\0';
    return fits;
}

static bool read_path(const char *path, char ret_path[DUMP_NAME_MAX]) {
    struct dump_listed listed = {0};
    const bool is_valid = !*path || dump_listed_read(path, &listed);
    memcpy(ret_path, listed.path, DUMP_NAME_MAX);
    return is_valid;
}

static int parse(const struct dump_bytes *bytes, struct dump_pointer *ret_pointer) {
    const char *manifest, *hash, *number, *wall_us, *base, *log_bytes, *check;
    struct dump_listed listed;
    json_t *object =
        json_loadb((const char *)bytes->at, bytes->count, JSON_REJECT_DUPLICATES, NULL);
    const bool is_newer =
        json_integer_value(json_object_get(object, "format")) > DUMP_ARCHIVE_FORMAT;
    const bool is_valid =
        json_unpack(object, "{ss ss ss ss ss ss ss}", "manifest", &manifest, "epochHash", &hash,
                    "number", &number, "wallUs", &wall_us, "base", &base, "logBytes", &log_bytes,
                    "check", &check) == 0 &&
        dump_listed_read(manifest, &listed) && dump_name_of_text(hash, &ret_pointer->epoch_hash) &&
        decimal_read(number, &ret_pointer->number) &&
        decimal_read(wall_us, &ret_pointer->wall_us) &&
        decimal_read(log_bytes, &ret_pointer->log_bytes) && read_path(base, ret_pointer->base) &&
        read_path(check, ret_pointer->check);
    json_decref(object);

    if (is_valid) {
        memcpy(ret_pointer->manifest, listed.path, DUMP_NAME_MAX);
        ret_pointer->seq = listed.seq;
    }
    return is_newer ? MRN_ERR_UNSUPPORTED : is_valid ? 0 : MRN_ERR_CORRUPT;
}

/* ---- reading ---- */

int dump_pointer_load(struct dump_writer *writer, struct dump_pointer *ret_pointer, char *text) {
    struct dump_bytes bytes = {0};
    char path[DUMP_NAME_MAX];
    int error = dump_store_get(writer->store, path_of(writer, path), DUMP_POINTER_BYTES, &bytes);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", writer->store->text);
    else if ((error = parse(&bytes, ret_pointer)))
        snprintf(text, DUMP_TEXT_BYTES, "cannot read %s", path);

    dump_bytes_free(&bytes);
    if (error)
        *ret_pointer = (struct dump_pointer){0};
    return error;
}

/* Takes the position of the dump at `path` if it is the writer's. Returns NOT_FOUND if it is a relative's. */
static int take_manifest(struct dump_writer *writer, const char *path, struct dump_pointer *pointer,
                         char *text) {
    struct dump_manifest manifest;
    int error = dump_manifest_get(writer->store, writer->key, path, &manifest, text);
    if (error)
        return error;

    if (manifest.cluster_id == writer->cluster_id) {
        snprintf(pointer->manifest, sizeof pointer->manifest, "%s", path);
        pointer->seq = manifest.head.seq;
        pointer->epoch_hash = manifest.head.epoch_hash;
        pointer->wall_us = manifest.wall_us;
    } else if (memcmp(&manifest.head.origin, &writer->origin, sizeof writer->origin) == 0) {
        error = MRN_ERR_NOT_FOUND;
    } else {
        snprintf(text, DUMP_TEXT_BYTES,
                 "the store holds dumps of another cluster (%.63s, configuration %016" PRIx64
                 "): give each cluster a prefix of its own",
                 manifest.cluster, manifest.head.configuration_id);
        error = MRN_ERR_MISMATCH;
    }
    dump_manifest_free(&manifest);
    return error;
}

/* Finds the writer's last readable dump. Of each other cluster, it reads only the last one. */
static int derive(struct dump_writer *writer, struct dump_pointer *pointer, char *text) {
    struct dump_listed *list;
    uint32_t count;
    int error = dump_list(writer->store, &list, &count, text);
    if (error)
        return error;

    for (uint32_t i = 0; i < count; i++)
        pointer->number = max_of(pointer->number, list[i].number);
    for (uint32_t i = count; !error && !*pointer->manifest && i-- > 0;) {
        const bool is_last = i + 1 == count || list[i + 1].cluster_id != list[i].cluster_id;
        if (is_last || list[i].cluster_id == writer->cluster_id)
            error = take_manifest(writer, list[i].path, pointer, text);
        error = dump_is_damage(error) ? 0 : error;
    }
    free(list);
    return error;
}

int dump_pointer_find(struct dump_writer *writer, struct dump_pointer *ret_pointer, char *text) {
    const int error = dump_pointer_load(writer, ret_pointer, text);
    return dump_is_damage(error) ? derive(writer, ret_pointer, text) : error;
}

/* ---- writing ---- */

static int put(struct dump_writer *writer, const struct dump_pointer *pointer, char *text) {
    char path[DUMP_NAME_MAX], json[DUMP_POINTER_BYTES];
    struct dump_bytes bytes = {0};
    if (!dump_pointer_format(pointer, writer->cluster, json) ||
        !dump_bytes_add(&bytes, json, strlen(json))) {
        snprintf(text, DUMP_TEXT_BYTES, "no memory");
        return MRN_ERR_NO_MEMORY;
    }

    (void)dump_store_put(writer->store, path_of(writer, path), &bytes, false);
    const int error = dump_store_wait(writer->store);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", writer->store->text);
    return error;
}

/* Only a new base replaces one that another thread or node has dropped since `own` was read. */
static bool keeps_base(const struct dump_pointer *stored, const struct dump_pointer *own) {
    struct dump_listed base;
    if (*stored->base || !*stored->manifest)
        return strcmp(own->base, stored->base) < 0;
    return !dump_listed_read(own->base, &base) || base.number != own->number;
}

/* One cluster's paths sort by epoch and number. Returns whether `stored` has changed. */
static bool merge(struct dump_pointer *stored, const struct dump_pointer *own) {
    const bool is_later = strcmp(own->manifest, stored->manifest) > 0;
    const bool takes_base = !keeps_base(stored, own);
    const bool has_later_base = takes_base && strcmp(own->base, stored->base) > 0;
    if (is_later) {
        memcpy(stored->manifest, own->manifest, sizeof own->manifest);
        memcpy(stored->check, own->check, sizeof own->check);
        stored->seq = own->seq;
        stored->epoch_hash = own->epoch_hash;
        stored->wall_us = own->wall_us;
    } else if (!has_later_base) {
        return false;
    }

    if (takes_base) {
        memcpy(stored->base, own->base, sizeof own->base);
        stored->log_bytes = own->log_bytes;
    }
    stored->number = max_of(stored->number, own->number);
    return true;
}

int dump_pointer_advance(struct dump_writer *writer, struct dump_pointer *pointer, char *text) {
    for (int i = 0;; i++) {
        struct dump_pointer stored;
        int error = dump_pointer_load(writer, &stored, text);
        if (error && !dump_is_damage(error))
            return error;
        if (!merge(&stored, pointer)) {
            *pointer = stored;
            return 0;
        }
        if (i == PUT_TRIES)
            break;
        if ((error = put(writer, &stored, text)))
            return error;
    }

    snprintf(text, DUMP_TEXT_BYTES, "the store does not keep the pointer to the newest dump");
    writer->store->lies++;
    snprintf(writer->store->lie, sizeof writer->store->lie, "%s", text);
    return MRN_ERR_CORRUPT;
}

int dump_pointer_drop_base(struct dump_writer *writer, const char *base, char *text) {
    struct dump_pointer stored;
    const int error = dump_pointer_load(writer, &stored, text);
    if (error || strcmp(stored.base, base) != 0)
        return dump_is_damage(error) ? 0 : error;
    stored.base[0] = '\0';
    return put(writer, &stored, text);
}
