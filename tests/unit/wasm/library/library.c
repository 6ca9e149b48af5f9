/* Uses everything in include/maroon/wasm/lib and the headers beside it. */
#define _GNU_SOURCE
#include "library.h"

#include <alloca.h>
#include <byteswap.h>
#include <ctype.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/types.h>

typedef unsigned __int128 u128;
typedef __int128 s128;

#define PUT(value) (results->values[results->values_count++] = (uint64_t)(value))

static void put_wide(struct library_results *results, u128 value) {
    PUT(value >> 64);
    PUT(value);
}

static u128 wide(uint64_t high, uint64_t low) {
    return (u128)high << 64 | low;
}

#define PUT_PRODUCT(type)                                        \
    do {                                                         \
        type product;                                            \
        PUT(__builtin_mul_overflow((type)a, (type)b, &product)); \
        put_wide(results, (u128)product);                        \
    } while (0)

enum mrn_code library_arithmetic(const struct library_operands *in,
                                 struct library_results *results) {
    u128 a = wide(in->a_high, in->a_low), b = wide(in->b_high, in->b_low);
    unsigned bits = (unsigned)b % 128;
    put_wide(results, a * b);
    put_wide(results, a << bits);
    put_wide(results, a >> bits);
    put_wide(results, (u128)((s128)a >> bits));
    put_wide(results, a / 1000000007);
    put_wide(results, b != 0 ? a / b : 0);
    put_wide(results, a != 0 ? b % a : 0);
    put_wide(results, b != 0 && ~b != 0 ? (u128)((s128)a / (s128)b) : 0);
    put_wide(results, a != 0 && ~a != 0 ? (u128)((s128)b % (s128)a) : 0);
    PUT_PRODUCT(int32_t);
    PUT_PRODUCT(uint32_t);
    PUT_PRODUCT(int64_t);
    PUT_PRODUCT(uint64_t);
    PUT_PRODUCT(s128);
    PUT_PRODUCT(u128);
    int64_t mixed;
    PUT(__builtin_mul_overflow(in->a_low, (int64_t)in->b_low, &mixed));
    PUT(mixed);
    PUT(htobe64(in->a_low) + be32toh((uint32_t)b) + bswap_16((uint16_t)a) + htole16(in->b_low));
    PUT(MIN(in->a_low, in->b_low) - MAX(in->a_high, in->b_high));
    PUT(imaxabs((int64_t)in->a_low / 2) + labs((int16_t)a));
    return MRN_CODE_OK;
}

static int sign(int value) {
    return (value > 0) - (value < 0);
}

static ssize_t offset(const void *found, const char *text) {
    return found != NULL ? (const char *)found - text : -1;
}

static uint64_t checksum(const char *text) {
    uint64_t sum = 0;
    for (; *text != '\0'; text++)
        sum = sum * 131 + (unsigned char)*text;
    return sum;
}

#define PUT_PARSED(function, text, base) \
    do {                                 \
        char *end = NULL;                \
        errno = 0;                       \
        PUT(function(text, &end, base)); \
        PUT(errno);                      \
        PUT(offset(end, text));          \
    } while (0)

static void put_character(struct library_results *results, int c) {
    int (*const classes[])(int) = {isalnum, isalpha, isascii, isblank, iscntrl, isdigit, isgraph,
                                   islower, isprint, ispunct, isspace, isupper, isxdigit};
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++)
        PUT(classes[i](c) != 0);
    PUT(tolower(c));
    PUT(toupper(c));
}

/* mrn_copy into a buffer that is not zeroed, and then within that buffer. */
static uint64_t copy_checksum(const char *text, size_t room_bytes) {
    char buffer[160];
    uint64_t sum = 0;
    memset(buffer, '#', sizeof buffer);
    mrn_copy_text(buffer + 9, room_bytes, text);
    for (size_t i = 0; i < sizeof buffer; i++)
        sum = sum * 131 + (unsigned char)buffer[i];
    mrn_copy_text(buffer + room_bytes % 19, room_bytes, buffer + 9);
    return sum + checksum(buffer);
}

enum mrn_code library_strings(const struct library_texts *in, struct library_results *results) {
    const char *a = in->a, *b = in->b;
    size_t most_bytes = (size_t)(in->number + 1) % 8;
    char *buffer = alloca(256), *rest;
    put_character(results, in->number);
    PUT(sign(strcasecmp(a, b)));
    PUT(sign(strncasecmp(a, b, most_bytes)));
    PUT(sign(__builtin_memcmp(a, b, most_bytes)));
    PUT(__builtin_strlen(a));
    for (size_t i = 0; i < 8; i++) /* every alignment, also just behind a terminator */
        PUT((int64_t)strlen(a + i) * 100 + offset(strchr(a + i, *b), a));
    PUT(offset(strstr(a, b), a));
    PUT(copy_checksum(a, strlen(a) + 1 + (size_t)(in->number + 1) % 80));
    PUT(strspn(a, b));
    PUT(strcspn(a, b));
    PUT(offset(strpbrk(a, b), a));
    PUT(offset(memrchr(a, *b, strlen(a)), a));
    PUT(offset(memmem(a, strlen(a), b, strlen(b)), a));
    PUT(offset(stpcpy(buffer, a), buffer));
    PUT(checksum(strncat(strcat(buffer, b), a, most_bytes)));
    uint64_t tokens = 0;
    for (char *token = strtok_r(buffer, b, &rest); token; token = strtok_r(NULL, b, &rest))
        tokens = tokens * 31 + checksum(token);
    for (char *token = strtok(strcpy(buffer, b), a); token; token = strtok(NULL, a))
        tokens = tokens * 31 + checksum(token);
    PUT(tokens);
    PUT_PARSED(strtoll, a, in->number % 39);
    PUT_PARSED(strtoull, a, in->number % 39);
    PUT_PARSED(strtoimax, a, 0);
    PUT_PARSED(strtoumax, a, 16);
    PUT(atoll(a));
    snprintf(buffer, 256, "%" PRId64 " %" PRIu64 " %" PRIX32 " %" PRIu8 " %" PRIdMAX, -INT64_MAX,
             tokens, (uint32_t)tokens, (uint8_t)tokens, (intmax_t)tokens);
    PUT(checksum(buffer));
    return MRN_CODE_OK;
}

/* These depend on the size of long. */
enum mrn_code library_narrow(const struct library_texts *in, struct library_results *results) {
    PUT_PARSED(strtol, in->a, 10);
    PUT_PARSED(strtoul, in->a, 10);
    PUT(atoi(in->b) + atol(in->b));
    return MRN_CODE_OK;
}

enum mrn_code library_quotient(const struct library_operands *in, struct library_results *results) {
    put_wide(results, wide(in->a_high, in->a_low) / wide(in->b_high, in->b_low));
    return MRN_CODE_OK;
}

enum mrn_code library_give_up(const struct library_operands *in, struct library_results *results) {
    abort();
}
