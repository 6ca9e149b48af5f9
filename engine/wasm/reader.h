/* reader: numbers and sections of a WebAssembly file, never beyond its end. After a mistake
 * everything reads as 0, and the first mistake stays: look at `wrong` when it matters. */
#ifndef MAROON_WASM_READER_H
#define MAROON_WASM_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct reader {
    const uint8_t *at, *end;
    const char *wrong; /* NULL: nothing yet */
};

struct reader_section {
    uint8_t id;
    const uint8_t *name; /* of custom sections (id 0) */
    uint32_t name_bytes;
    struct reader body;
};

/* At the first section of a file. */
struct reader reader_open(const void *file, size_t file_bytes);

void reader_fail(struct reader *reader, const char *wrong);
uint8_t reader_byte(struct reader *reader);
uint32_t reader_u32(struct reader *reader); /* LEB128 */
int32_t reader_s32(struct reader *reader);
int64_t reader_s64(struct reader *reader);
uint64_t reader_fixed(struct reader *reader, uint32_t length_bytes); /* little-endian, up to 8 */
/* `length_bytes` of them; NULL: there are fewer. */
const uint8_t *reader_bytes(struct reader *reader, uint32_t length_bytes);
/* A name: UTF-8, its length before it. */
const uint8_t *reader_name(struct reader *reader, uint32_t *ret_bytes);

/* False: there is none any more, or something is wrong. */
bool reader_section(struct reader *reader, struct reader_section *ret_section);

#endif
