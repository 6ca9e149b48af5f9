/* bench_template: makes requests from a JSON template (docs/how-to/benchmark.md). The template is
 * compiled against the request's type once, so a request is written as protobuf without parsing JSON.
 *
 * Threads: one. Ownership: the type must outlive the template.
 * Errors: a message that names the field. The process exits if memory runs out. */
#ifndef MAROON_CTL_BENCH_TEMPLATE_H
#define MAROON_CTL_BENCH_TEMPLATE_H

#include "common/buffer.h"
#include "ctl/bench/bench_generator.h"
#include "transcode/transcode.h"

struct bench_template;

/* Returns NULL for an invalid template. Equal sources and times give equal requests. */
struct bench_template *bench_template_open(const ProtobufCMessageDescriptor *type, const char *json,
                                           size_t json_bytes, struct bench_source source,
                                           char ret_error[TRANSCODE_TEXT_BYTES]);
void bench_template_close(struct bench_template *template);

/* Has `poll` called every few microseconds while a long request is generated, so that the caller can
 * receive results meanwhile. It must not use the template. */
void bench_template_set_poll(struct bench_template *template, void (*poll)(void *context),
                             void *context);

/* Replaces the contents of `request` with the next request. Returns NULL, or an error that is valid until
 * the next call: the request is too large, or a generated string is not a value of its field. */
const char *bench_template_next(struct bench_template *template, uint64_t now_us,
                                struct buffer *request);

#endif
