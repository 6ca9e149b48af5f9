/* POST /v1/changes/confirm (docs/reference/change-feed.md). */
#include <inttypes.h>
#include <string.h>

#include "common/decimal.h"
#include "reader/feed/routes.h"
#include "reader/nodes.h"
#include "runtime/stored_archive.h"

/* Returns an HTTP status: 200 if no entry up to the cursor waits, and 202 if one may. */
static unsigned look_up(struct reader *reader, uint32_t table_id, struct reader_position cursor,
                        struct stored_archive *ret_archive, char ret_error[READER_ERROR_BYTES]) {
    struct reader_position position;
    const struct runtime *runtime = reader_lock(reader, &position, ret_error);
    if (!runtime)
        return 503;
    const bool exists = stored_archive_of(runtime, table_id, ret_archive);
    reader_unlock(reader);

    if (position.cluster_id != cursor.cluster_id) {
        snprintf(ret_error, READER_ERROR_BYTES, "the cursor belongs to another cluster");
        return 410;
    }
    if (position.epoch < cursor.epoch) {
        snprintf(ret_error, READER_ERROR_BYTES, "the reader has not reached the cursor; retry");
        return 503;
    }
    return exists && ret_archive->confirmed_seq < ret_archive->last_seq &&
                   ret_archive->confirmed_seq < cursor.epoch
               ? 202
               : 200;
}

void feed_confirm(struct reader *reader, struct request *request) {
    const char *text = request_argument(request, "cursor");
    const char *table = request_argument(request, "id");
    char path[128], error[READER_ERROR_BYTES];
    struct reader_position cursor = {0};
    struct stored_archive archive;
    uint64_t table_id;
    if (!text || !feed_parse_cursor(text, &cursor.cluster_id, &cursor.epoch) || !table ||
        !decimal_read(table, &table_id) || table_id > UINT32_MAX) {
        request_reply_error(request, 400,
                            "cursor must be that of a commit record, and id that of a table");
        return;
    }

    unsigned status = look_up(reader, (uint32_t)table_id, cursor, &archive, error);
    if (status == 202) {
        snprintf(path, sizeof path,
                 "/v1/expired/confirm?cluster=%" PRIu64 "&id=%" PRIu64 "&epoch=%" PRIu64,
                 cursor.cluster_id, archive.id, cursor.epoch);
        status = nodes_command(reader, path, error) ? 202 : 503;
    }
    if (status == 200 || status == 202)
        request_reply_json(request, status, json_object());
    else
        request_reply_error(request, status, "%s", error);
}
