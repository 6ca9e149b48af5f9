/* to_json: a message of a plan's type as JSON text. Fields that can't be absent are printed when they
 * are zero, too. What has no form in JSON (text that is not UTF-8, a time out of range, an Any of a
 * type that the plan lacks) fails the text, except as plan_owner.raw_known allows.
 *
 * It reads the encoding in one pass, so messages must have passed unpack_ordered.
 *
 * Threads: any. */
#ifndef MAROON_TRANSCODE_TO_JSON_H
#define MAROON_TRANSCODE_TO_JSON_H

#include "transcode/json_write.h"
#include "transcode/pb.h"
#include "transcode/plan.h"

struct give {
    const struct plan *plan;
    struct buffer out;
    int depth; /* messages around, as unpack counts them */
    /* For APIs that do not follow protobuf's JSON mapping. */
    unsigned style;     /* enum transcode_style */
    bool omits_headers; /* of the outermost message */
    bool bare_integers; /* 64-bit integers have no quotes */
    /* If set, returns the name of a field that is present, or NULL to omit the field. */
    const char *(*name_of)(const struct give *g, const struct plan_type *type,
                           struct pb_value message, unsigned index);
};

void give_message(struct give *g, const struct plan_type *type, struct pb_value message);

/* Writes the value of the field with this number; see gateway_transcode_out_styled. */
void give_only(struct give *g, const struct plan_type *type, struct pb_value message,
               uint32_t number);

/* Writes the value, array or map of field number `index`, and advances the reader past it. If the reader
 * is not at that field, writes its default. */
void give_field(struct give *g, const struct plan_type *type, unsigned index, struct pb_reader *in);

/* ---- among the files of give ---- */

/* The object's members, each after a comma but the first; `first` says whether none stands there.
 */
void give_members(struct give *g, const struct plan_type *type, struct pb_value message,
                  bool first);

/* Timestamp, Duration, FieldMask, Any. */
void give_known(struct give *g, const struct plan_type *type, struct pb_value message);

/* As give_field, for a map. Of entries with the same key the last counts. */
void give_map(struct give *g, const struct plan_type *entry, uint32_t number, struct pb_reader *in);

#endif
