/* reader: bounds-checked reading of a WebAssembly file. The first error is kept in `wrong`, and
 * all later reads return 0, so callers need not check each one. */
#ifndef MAROON_WASM_READER_H
#define MAROON_WASM_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct reader {
    const uint8_t *at, *end;
    const char *wrong; /* the first error, or NULL */
};

struct reader_section {
    uint8_t id;
    const uint8_t *name; /* of custom sections (id 0) */
    uint32_t name_bytes;
    struct reader body;
};

/* Returns a reader positioned at the file's first section. */
struct reader reader_open(const void *file, size_t file_bytes);

void reader_fail(struct reader *reader, const char *wrong);
uint8_t reader_byte(struct reader *reader);
uint32_t reader_u32(struct reader *reader); /* LEB128 */
int32_t reader_s32(struct reader *reader);
int64_t reader_s64(struct reader *reader);
uint64_t reader_fixed(struct reader *reader, uint32_t length_bytes); /* little-endian, up to 8 */
/* Consumes `length_bytes`. Returns NULL if fewer remain. */
const uint8_t *reader_bytes(struct reader *reader, uint32_t length_bytes);
/* Reads a length-prefixed UTF-8 name. */
const uint8_t *reader_name(struct reader *reader, uint32_t *ret_bytes);

/* Reads the next section. Returns false at the end of the file, or on an error. */
bool reader_section(struct reader *reader, struct reader_section *ret_section);

#endif
