/* POST /v1/changes/confirm (docs/reference/change-feed.md). */
#include <inttypes.h>
#include <string.h>

#include "common/decimal.h"
#include "proto/levels.h"
#include "proto/wire_hash.h"
#include "reader/feed/routes.h"
#include "reader/nodes.h"
#include "runtime/stored_archive.h"

struct confirmation {
    struct reader_position cursor;
    uint32_t table_id;
    uint64_t owner; /* 0: the client names none, or the level has no owners */
    bool takes_over;
};

static uint64_t owner_of(const char *name) {
    uint64_t owner;
    memcpy(&owner, wire_hash_blake2b(name, strlen(name)).bytes, sizeof owner);
    return owner | 1;
}

static bool read_confirmation(struct request *request, struct confirmation *ret_confirmation) {
    const char *cursor = request_argument(request, "cursor");
    const char *table = request_argument(request, "id");
    const char *owner = request_argument(request, "owner");
    const char *take_over = request_argument(request, "takeOver");
    struct reader_position position = {0};
    uint64_t table_id;
    if (!cursor || !feed_parse_cursor(cursor, &position.cluster_id, &position.epoch) || !table ||
        !decimal_read(table, &table_id) || table_id > UINT32_MAX) {
        request_reply_error(request, 400,
                            "cursor must be that of a commit record, and id that of a table");
        return false;
    }
    if ((owner && !*owner) || (take_over && (!owner || strcmp(take_over, "1") != 0))) {
        request_reply_error(request, 400,
                            "owner must not be empty; takeOver must be 1, and needs owner");
        return false;
    }
    *ret_confirmation = (struct confirmation){position, (uint32_t)table_id,
                                              owner ? owner_of(owner) : 0, take_over != NULL};
    return true;
}

/* Returns an HTTP status: 202 if the cluster needs this confirmation, and 200 if it has taken effect. */
static unsigned look_up(struct reader *reader, const struct confirmation *confirmation,
                        struct stored_archive *ret_archive, char ret_error[READER_ERROR_BYTES]) {
    const struct reader_position cursor = confirmation->cursor;
    struct reader_position position;
    const struct runtime *runtime = reader_lock(reader, &position, ret_error);
    if (!runtime)
        return 503;
    const bool exists = stored_archive_of(runtime, confirmation->table_id, ret_archive);
    reader_unlock(reader);

    if (position.cluster_id != cursor.cluster_id) {
        snprintf(ret_error, READER_ERROR_BYTES, "the cursor belongs to another cluster");
        return 410;
    }
    if (position.epoch < cursor.epoch) {
        snprintf(ret_error, READER_ERROR_BYTES, "the reader has not reached the cursor; retry");
        return 503;
    }
    if (!exists)
        return 200;

    const bool is_owner = ret_archive->owner == confirmation->owner;
    if (!is_owner && ret_archive->owner != 0 && !confirmation->takes_over) {
        snprintf(ret_error, READER_ERROR_BYTES,
                 "another database keeps this archive, so its rows stay in the cluster; to replace "
                 "that database, run maroon-sink once with --take-over");
        return 409;
    }
    const bool has_entries = ret_archive->confirmed_seq < ret_archive->last_seq &&
                             ret_archive->confirmed_seq < cursor.epoch;
    return has_entries || !is_owner ? 202 : 200;
}

void feed_confirm(struct reader *reader, struct request *request) {
    char path[192], error[READER_ERROR_BYTES];
    struct confirmation confirmation;
    struct stored_archive archive;
    if (!read_confirmation(request, &confirmation))
        return;

    unsigned status = look_up(reader, &confirmation, &archive, error);
    if (status == 202) {
        snprintf(path, sizeof path,
                 "/v1/expired/confirm?cluster=%" PRIu64 "&id=%" PRIu64 "&epoch=%" PRIu64
                 "&owner=%" PRIu64 "&take_over=%d",
                 confirmation.cursor.cluster_id, archive.id, confirmation.cursor.epoch,
                 confirmation.owner, confirmation.takes_over);
        status = nodes_command(reader, path, error) ? 202 : 503;
    }
    if (status == 200 || status == 202)
        request_reply_json(request, status, json_object());
    else
        request_reply_error(request, status, "%s", error);
}
