/* values: strings, bytes, lists and maps without a declared bound (docs/reference/c-api.md). Include
 * the generated header rather than this one.
 *
 * Such a field is a pointer and a count, with the same layout in WebAssembly and in native code. A field
 * that is all zeros is empty. Assigning a field shares its contents and does not copy them.
 *
 * Ownership: the node reads a response after the method has returned, so a response must not point to
 * local variables. The functions here copy into memory from mrn_alloc, which lasts until the call ends.
 * Threads: that of the call.
 * Errors: a call that runs out of memory is stopped. */
#ifndef MAROON_VALUES_H
#define MAROON_VALUES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/code.h>
#include <maroon/format.h>
#include <maroon/module.h>

typedef void *mrn_allocator(uint64_t length_bytes);

static inline void *mrn_call_allocator(uint64_t length_bytes) {
    return mrn_call_alloc(length_bytes);
}

/* maroon/test.h replaces this, so that the macros below also work in tests. */
#define MRN_ALLOCATOR mrn_call_allocator

/* ---- strings and bytes ---- */

/* UTF-8, which may contain U+0000. `data` may be NULL if the string is empty. Strings from the node and
 * from this header are followed by a zero byte. */
struct mrn_string {
    _Alignas(8) const char *data;
    _Alignas(8) uint32_t length_bytes;
};

struct mrn_bytes {
    _Alignas(8) const uint8_t *data;
    _Alignas(8) uint32_t length_bytes;
};

/* MRN_STRING("paid"): a string literal, without a copy. */
#define MRN_STRING(literal) ((struct mrn_string){"" literal, sizeof(literal) - 1})

/* A copy of a C string, or of `length_bytes` bytes. */
#define mrn_string(text) mrn_string_copy(MRN_ALLOCATOR, mrn_view_text(text))
#define mrn_string_n(data, length_bytes) \
    mrn_string_copy(MRN_ALLOCATOR, (struct mrn_string){(data), (uint32_t)(length_bytes)})
#define mrn_bytes(data, length_bytes) mrn_bytes_copy(MRN_ALLOCATOR, (data), (length_bytes))

/* mrn_format("order %" PRIu64, id): a new string of any length (maroon/format.h). */
#define mrn_format(...) mrn_string_format(MRN_ALLOCATOR, __VA_ARGS__)

/* The string's `data`, or "" instead of NULL. C functions stop at a U+0000 in it. */
static inline const char *mrn_text_unchecked(struct mrn_string string) {
    return string.length_bytes > 0 ? string.data : "";
}

/* The string as a C string, for "%s" and for keys. Stops the call if the string contains U+0000, because
 * "a\0b" would otherwise act as "a". */
static inline const char *mrn_text(struct mrn_string string) {
    const char *text = mrn_text_unchecked(string);
    if (__builtin_strlen(text) < string.length_bytes)
        mrn_call_stop(MRN_CODE_INVALID_ARGUMENT, "a string that is used as text contains U+0000");
    return text;
}

/* Each argument is a struct mrn_string, a struct mrn_bytes or a C string. The order is that of the
 * bytes, and the result of mrn_compare is like that of strcmp. */
#define mrn_compare(a, b) mrn_view_compare(MRN_VIEW(a), MRN_VIEW(b))
#define mrn_equal(a, b) (mrn_compare(a, b) == 0)

/* ---- lists ---- */

/* The generated header declares struct mrn_list_NAME for each message and enum NAME that is in a list. */
#define MRN_LIST_OF(type)                                 \
    {                                                     \
        _Alignas(8) type *items;                          \
        _Alignas(8) uint32_t count;                       \
        uint32_t mrn_capacity; /* see mrn_capacity_tag */ \
    }

struct mrn_list_bool MRN_LIST_OF(bool);
struct mrn_list_int32 MRN_LIST_OF(int32_t);
struct mrn_list_uint32 MRN_LIST_OF(uint32_t);
struct mrn_list_int64 MRN_LIST_OF(int64_t);
struct mrn_list_uint64 MRN_LIST_OF(uint64_t);
struct mrn_list_float MRN_LIST_OF(float);
struct mrn_list_double MRN_LIST_OF(double);
struct mrn_list_string MRN_LIST_OF(struct mrn_string);
struct mrn_list_bytes MRN_LIST_OF(struct mrn_bytes);

/* mrn_append(&response->orders, order): adds a copy of the element. Elements may move, so earlier
 * pointers to them no longer refer to the list. After assigning one list to another, append to only one
 * of them. */
#define mrn_append(list, ...)                                   \
    __extension__({                                             \
        __typeof__(*(list)->items) mrn_element = (__VA_ARGS__); \
        *mrn_append_new(list) = mrn_element;                    \
        (void)0;                                                \
    })

/* Adds an element that is all zeros, and returns a pointer to it. */
#define mrn_append_new(list) \
    ((__typeof__((list)->items))mrn_span_append(MRN_ALLOCATOR, (list), sizeof *(list)->items))

/* ---- maps ---- */

/* The generated header declares struct mrn_map_NAME for each map, whose entries have the members `key`
 * and `value`. The macros below need entries that are sorted by key: the node delivers them so, and the
 * macros keep them so. A string key may be given as a struct mrn_string or as a C string. */
#define MRN_MAP_OF(type)            \
    {                               \
        _Alignas(8) type *entries;  \
        _Alignas(8) uint32_t count; \
        uint32_t mrn_capacity;      \
    }

/* mrn_map_get(&order.labels, "color"): a pointer to the value, or NULL. */
#define mrn_map_get(map, key_)                                                   \
    ((__typeof__(&(map)->entries->value))mrn_map_find((map), MRN_MAP_SHAPE(map), \
                                                      MRN_KEY(map, key_)))

/* A pointer to the value, which is added as zeros if the key is new: `*mrn_map_put(&counts, word) += 1`.
 * A new string key is copied. Entries may move, as the elements of a list do. */
#define mrn_map_put(map, key_)                                                                    \
    ((__typeof__(&(map)->entries->value))mrn_map_insert(MRN_ALLOCATOR, (map), MRN_MAP_SHAPE(map), \
                                                        MRN_KEY(map, key_)))

/* mrn_map_set(&order.labels, "color", MRN_STRING("red")) */
#define mrn_map_set(map, key_, ...)                                  \
    __extension__({                                                  \
        __typeof__((map)->entries->value) mrn_value = (__VA_ARGS__); \
        *mrn_map_put(map, key_) = mrn_value;                         \
        (void)0;                                                     \
    })

/* Returns false if the map does not have the key. */
#define mrn_map_delete(map, key_) \
    mrn_map_remove(MRN_ALLOCATOR, (map), MRN_MAP_SHAPE(map), MRN_KEY(map, key_))

/* ---- recursive messages ---- */

/* A message that would contain itself is a pointer. mrn_create(&node, next) sets node.has_next, points
 * node.next to a new message of zeros, and returns that pointer. */
#define mrn_create(message, field)                                    \
    __extension__({                                                   \
        __typeof__(message) mrn_parent = (message);                   \
        mrn_parent->has_##field = true;                               \
        mrn_parent->field = MRN_ALLOCATOR(sizeof *mrn_parent->field); \
    })

/* ---- freeing ---- */

/* Reading a row allocates its strings and lists. A loop that reads many rows, or a durable call that
 * reads again after each wait, frees them like this:
 *
 *     struct mrn_mark mark = mrn_mark();
 *     while (shop_order_next(&scan, &order)) {
 *         total += order.lines.count;
 *         mrn_release(mark);
 *     }
 *
 * mrn_release frees everything that was allocated after the mark, also by mrn_append and mrn_format. To
 * keep something, take a new mark instead. In native code it does nothing. */
struct mrn_mark {
    const void *address;
};

static inline struct mrn_mark mrn_mark(void) {
    return (struct mrn_mark){mrn_call_alloc(0)};
}

static inline void mrn_release(struct mrn_mark mark) {
#ifdef __wasm__
    mrn_call_release(mark.address);
#else
    (void)mark;
#endif
}

/* ---- internals ---- */

static inline struct mrn_string mrn_view_string(struct mrn_string string) {
    return string;
}

static inline struct mrn_string mrn_view_bytes(struct mrn_bytes bytes) {
    return (struct mrn_string){(const char *)bytes.data, bytes.length_bytes};
}

static inline struct mrn_string mrn_view_text(const char *text) {
    return (struct mrn_string){text, text != NULL ? (uint32_t)__builtin_strlen(text) : 0};
}

/* clang-format off */
#define MRN_VIEW(value) \
    _Generic((value), struct mrn_string: mrn_view_string, struct mrn_bytes: mrn_view_bytes, \
             default: mrn_view_text)(value)
/* clang-format on */

static inline int mrn_view_compare(struct mrn_string a, struct mrn_string b) {
    uint32_t common_bytes = a.length_bytes < b.length_bytes ? a.length_bytes : b.length_bytes;
    int order = common_bytes > 0 ? __builtin_memcmp(a.data, b.data, common_bytes) : 0;
    return order != 0 ? order : (a.length_bytes > common_bytes) - (b.length_bytes > common_bytes);
}

static inline struct mrn_string mrn_string_copy(mrn_allocator *alloc, struct mrn_string from) {
    if (from.length_bytes == 0)
        return MRN_STRING("");
    char *data = alloc((uint64_t)from.length_bytes + 1);
    __builtin_memcpy(data, from.data, from.length_bytes);
    return (struct mrn_string){data, from.length_bytes};
}

static inline struct mrn_bytes mrn_bytes_copy(mrn_allocator *alloc, const void *data,
                                              size_t length_bytes) {
    struct mrn_string copy =
        mrn_string_copy(alloc, (struct mrn_string){data, (uint32_t)length_bytes});
    return (struct mrn_bytes){(const uint8_t *)copy.data, copy.length_bytes};
}

__attribute__((format(printf, 2, 3))) static inline struct mrn_string
mrn_string_format(mrn_allocator *alloc, const char *format, ...) {
    char start[128];
    va_list arguments;
    va_start(arguments, format);
    uint32_t length_bytes = (uint32_t)mrn_vformat(start, sizeof start, format, arguments);
    char *data = alloc((uint64_t)length_bytes + 1); /* a result of -1 exceeds any memory limit */
    if (length_bytes < sizeof start)
        __builtin_memcpy(data, start, length_bytes);
    else
        mrn_vformat(data, (size_t)length_bytes + 1, format, arguments);
    va_end(arguments);
    return (struct mrn_string){data, length_bytes};
}

/* Any list or map. */
struct __attribute__((may_alias)) mrn_span MRN_LIST_OF(char);

/* The node ignores the upper half of a count and clears it, so a list keeps its capacity there: the
 * exponent of a power of two, below the address that it applies to. A list from the node, or one whose
 * `items` the application assigned, therefore has no spare capacity. */
static inline uint32_t mrn_capacity_tag(const void *items, uint32_t exponent) {
    return (uint32_t)(uintptr_t)items << 5 | exponent;
}

/* Moves the elements to memory of the list's own, unless that already has room for `count`. */
static inline void mrn_span_reserve(mrn_allocator *alloc, struct mrn_span *span,
                                    size_t element_bytes, uint32_t count) {
    uint32_t exponent = span->mrn_capacity & 31;
    if (exponent > 0 && span->mrn_capacity == mrn_capacity_tag(span->items, exponent) &&
        count <= UINT32_C(1) << exponent)
        return;
    exponent = count <= 2 ? 1 : 32 - (uint32_t)__builtin_clz(count - 1);
    char *items = alloc((uint64_t)element_bytes << exponent);
    if (span->count > 0)
        __builtin_memcpy(items, span->items, span->count * element_bytes);
    span->items = items;
    span->mrn_capacity = mrn_capacity_tag(items, exponent);
}

static inline void *mrn_span_append(mrn_allocator *alloc, void *list, size_t element_bytes) {
    struct mrn_span *span = list;
    mrn_span_reserve(alloc, span, element_bytes, span->count + 1);
    return __builtin_memset(span->items + span->count++ * element_bytes, 0, element_bytes);
}

/* An entry starts with its key. If the value is a message, the key is followed by `has_value`. */
struct mrn_map_shape {
    uint32_t entry_bytes, key_bytes, value_offset;
    bool signed_key, message_value;
};

struct mrn_map_key {
    struct mrn_string string;
    uint64_t number;
};

static inline struct mrn_map_key mrn_key_string(struct mrn_string string) {
    return (struct mrn_map_key){string, 0};
}

static inline struct mrn_map_key mrn_key_text(const char *text) {
    return (struct mrn_map_key){mrn_view_text(text), 0};
}

static inline struct mrn_map_key mrn_key_unsigned(uint64_t number) {
    return (struct mrn_map_key){{NULL, 0}, number};
}

static inline struct mrn_map_key mrn_key_uint32(uint32_t number) {
    return mrn_key_unsigned(number);
}

static inline struct mrn_map_key mrn_key_bool(bool truth) {
    return mrn_key_unsigned(truth);
}

static inline struct mrn_map_key mrn_key_signed(int64_t number) {
    return mrn_key_unsigned((uint64_t)number);
}

static inline struct mrn_map_key mrn_key_int32(int32_t number) {
    return mrn_key_signed(number);
}

#define MRN_STRUCT_CLASS 12 /* of __builtin_classify_type */

/* clang-format off */
#define MRN_KEY(map, key_) \
    _Generic((map)->entries->key, \
             struct mrn_string: _Generic((key_), struct mrn_string: mrn_key_string, default: mrn_key_text), \
             bool: mrn_key_bool, int32_t: mrn_key_int32, uint32_t: mrn_key_uint32, \
             int64_t: mrn_key_signed, uint64_t: mrn_key_unsigned)(key_)

#define MRN_MAP_SHAPE(map) \
    ((struct mrn_map_shape){ \
        sizeof *(map)->entries, sizeof (map)->entries->key, offsetof(__typeof__(*(map)->entries), value), \
        _Generic((map)->entries->key, int32_t: true, int64_t: true, default: false), \
        _Generic((map)->entries->value, struct mrn_string: false, struct mrn_bytes: false, \
                 default: __builtin_classify_type((map)->entries->value) == MRN_STRUCT_CLASS)})
/* clang-format on */

static inline int mrn_map_order(const char *entry, struct mrn_map_shape shape,
                                struct mrn_map_key key) {
    if (shape.key_bytes == sizeof(struct mrn_string)) {
        struct mrn_string string;
        __builtin_memcpy(&string, entry, sizeof string);
        return mrn_view_compare(string, key.string);
    }
    /* With both keys in the high bits and the sign flipped, all types compare as unsigned. */
    uint64_t number = 0, sign = (uint64_t)shape.signed_key << 63;
    uint32_t shift = 64 - 8 * shape.key_bytes;
    __builtin_memcpy(&number, entry, shape.key_bytes);
    uint64_t a = (number << shift) ^ sign, b = (key.number << shift) ^ sign;
    return (a > b) - (a < b);
}

/* Returns whether the key is there. *ret_index is its position, or where it belongs. */
static inline bool mrn_map_search(const struct mrn_span *span, struct mrn_map_shape shape,
                                  struct mrn_map_key key, size_t *ret_index) {
    size_t low = 0, high = span->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int order = mrn_map_order(span->items + middle * shape.entry_bytes, shape, key);
        if (order == 0) {
            *ret_index = middle;
            return true;
        }
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_index = low;
    return false;
}

static inline void *mrn_map_find(const void *map, struct mrn_map_shape shape,
                                 struct mrn_map_key key) {
    const struct mrn_span *span = map;
    size_t index;
    if (!mrn_map_search(span, shape, key, &index))
        return NULL;
    return span->items + index * shape.entry_bytes + shape.value_offset;
}

static inline void *mrn_map_insert(mrn_allocator *alloc, void *map, struct mrn_map_shape shape,
                                   struct mrn_map_key key) {
    struct mrn_span *span = map;
    size_t index;
    bool found = mrn_map_search(span, shape, key, &index);
    mrn_span_reserve(alloc, span, shape.entry_bytes, span->count + !found);
    char *entry = span->items + index * shape.entry_bytes;
    if (!found) {
        __builtin_memmove(entry + shape.entry_bytes, entry,
                          (span->count++ - index) * shape.entry_bytes);
        __builtin_memset(entry, 0, shape.entry_bytes);
        if (shape.key_bytes == sizeof(struct mrn_string)) {
            key.string = mrn_string_copy(alloc, key.string);
            __builtin_memcpy(entry, &key.string, sizeof key.string);
        } else {
            __builtin_memcpy(entry, &key.number, shape.key_bytes);
        }
    }
    if (shape.message_value)
        entry[shape.key_bytes] = true;
    return entry + shape.value_offset;
}

static inline bool mrn_map_remove(mrn_allocator *alloc, void *map, struct mrn_map_shape shape,
                                  struct mrn_map_key key) {
    struct mrn_span *span = map;
    size_t index;
    if (!mrn_map_search(span, shape, key, &index))
        return false;
    mrn_span_reserve(alloc, span, shape.entry_bytes, span->count);
    char *entry = span->items + index * shape.entry_bytes;
    __builtin_memmove(entry, entry + shape.entry_bytes,
                      (--span->count - index) * shape.entry_bytes);
    return true;
}

#endif
