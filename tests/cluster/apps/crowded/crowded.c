#include "crowded.h"

#include <string.h>

#define ROWS_PER_STEP 256
#define WIDE_EVERY 16
#define LONG_EVERY 64

/* A bijection, so that rows arrive out of the order of their indexes. */
static uint32_t scatter(uint32_t id) {
    return id * UINT32_C(2654435761);
}

static void write_hex(char *text, uint32_t value) {
    for (int i = 0; i < 8; i++)
        text[i] = "0123456789abcdef"[value >> (28 - 4 * i) & 15];
}

static struct crowded_narrow narrow_of(uint32_t id) {
    struct crowded_narrow row = {
        .id = id, .group = (int32_t)(id % 1001) - 500, .value = (uint64_t)scatter(id) << 20};
    write_hex(row.name, ~scatter(id));
    return row;
}

static struct crowded_wide wide_of(uint32_t id) {
    struct crowded_wide row = {.id = id, .odd = id / WIDE_EVERY % 2};
    write_hex(row.name, id);
    memset(row.text, 'x', 192);
    write_hex(row.text + 192, scatter(id));
    return row;
}

/* All three indexes sort these rows by scatter(id), by the last bytes of their fields. */
static struct crowded_long long_of(uint32_t id) {
    struct crowded_long row = {
        .digest_bytes = sizeof row.digest, .id = id, .has_score = id != 0, .score = scatter(id)};
    write_hex((char *)row.digest + sizeof row.digest - 8, scatter(id));
    memset(row.text, 'x', 346);
    write_hex(row.text + 346, scatter(id));
    return row;
}

enum mrn_code crowded_grow(struct mrn_task *task, const struct crowded_size *request,
                           struct crowded_size *response) {
    const uint32_t rows = request->rows;
    for (uint32_t id = (uint32_t)crowded_narrow_count(); id < rows; id++) {
        struct crowded_narrow narrow = narrow_of(id);
        crowded_narrow_insert(&narrow);
        if (id % WIDE_EVERY == 0) {
            struct crowded_wide wide = wide_of(id);
            crowded_wide_insert(&wide);
        }
        if (id % LONG_EVERY == 0) {
            struct crowded_long row = long_of(id);
            crowded_long_insert(&row);
        }
        if (id % ROWS_PER_STEP == 0)
            mrn_sleep(task, 0);
    }
    response->rows = (uint32_t)crowded_narrow_count();
    return MRN_CODE_OK;
}

static void expect(bool holds, const char *otherwise) {
    if (!holds)
        mrn_stop(MRN_CODE_DATA_LOSS, otherwise);
}

static bool group_ascends(const struct crowded_narrow *a, const struct crowded_narrow *b) {
    return a->group < b->group || (a->group == b->group && a->id < b->id);
}
static bool value_ascends(const struct crowded_narrow *a, const struct crowded_narrow *b) {
    return a->value < b->value;
}
static bool name_descends(const struct crowded_narrow *a, const struct crowded_narrow *b) {
    return strcmp(a->name, b->name) > 0;
}

static void check_narrow(struct mrn_task *task, struct crowded_narrow_scan scan,
                         bool (*follows)(const struct crowded_narrow *,
                                         const struct crowded_narrow *)) {
    const uint64_t rows = crowded_narrow_count();
    struct crowded_narrow row, before;
    uint32_t count = 0;
    for (; crowded_narrow_next(&scan, &row); before = row) {
        struct crowded_narrow wanted = narrow_of(row.id);
        expect(row.id < rows && row.group == wanted.group && row.value == wanted.value &&
                   strcmp(row.name, wanted.name) == 0,
               "a narrow row has other values");
        expect(count == 0 || follows(&before, &row), "narrow rows are out of order");
        if (++count % ROWS_PER_STEP == 0)
            mrn_sleep(task, 0);
    }
    expect(count == rows, "an index lacks narrow rows");
}

static uint32_t check_wide(struct mrn_task *task, struct crowded_wide_scan scan, bool by_text) {
    struct crowded_wide row, before;
    uint32_t count = 0;
    for (; crowded_wide_next(&scan, &row); before = row) {
        struct crowded_wide wanted = wide_of(row.id);
        expect(row.odd == wanted.odd && strcmp(row.name, wanted.name) == 0 &&
                   strcmp(row.text, wanted.text) == 0,
               "a wide row has other values");
        expect(count == 0 || (by_text ? strcmp(before.text, row.text) < 0 : before.id < row.id),
               "wide rows are out of order");
        if (++count % (ROWS_PER_STEP / 8) == 0)
            mrn_sleep(task, 0);
    }
    return count;
}

static void check_long(struct mrn_task *task, struct crowded_long_scan scan) {
    struct crowded_long row;
    uint32_t count = 0;
    for (uint32_t before = 0; crowded_long_next(&scan, &row); before = row.id) {
        struct crowded_long wanted = long_of(row.id);
        expect(memcmp(row.digest, wanted.digest, sizeof row.digest) == 0 &&
                   row.score == wanted.score && strcmp(row.text, wanted.text) == 0,
               "a long row has other values");
        expect(count == 0 || scatter(before) < scatter(row.id), "long rows are out of order");
        if (++count % (ROWS_PER_STEP / 8) == 0)
            mrn_sleep(task, 0);
    }
    expect(count == crowded_long_count(), "an index lacks long rows");
}

enum mrn_code crowded_check(struct mrn_task *task, const struct crowded_size *request,
                            struct crowded_size *response) {
    check_narrow(task, crowded_narrow_by_group(), group_ascends);
    check_narrow(task, crowded_narrow_by_value(), value_ascends);
    check_narrow(task, crowded_narrow_by_name_down(), name_descends);
    uint32_t by_pair = check_wide(task, crowded_wide_by_pair(false), false) +
                       check_wide(task, crowded_wide_by_pair(true), false);
    expect(by_pair == crowded_wide_count() &&
               check_wide(task, crowded_wide_by_text(), true) == by_pair,
           "an index lacks wide rows");
    response->rows = (uint32_t)crowded_narrow_count();
    response->wide_rows = by_pair;
    check_long(task, crowded_long_all());
    check_long(task, crowded_long_by_score());
    check_long(task, crowded_long_by_text());
    response->long_rows = (uint32_t)crowded_long_count();
    return MRN_CODE_OK;
}

enum mrn_code crowded_pad(const struct crowded_size *request, struct crowded_ticket *response) {
    return MRN_CODE_OK;
}

enum mrn_code crowded_await(struct mrn_task *task, const struct crowded_ticket *request,
                            struct crowded_ticket *response) {
    const uint64_t number = request->number * 7; /* exists only in the saved call */
    struct crowded_gate gate;
    crowded_gate_get(request->gate, &gate);
    while (!gate.open)
        crowded_gate_wait(task, &gate, MRN_FOREVER);
    response->number = number;
    return MRN_CODE_OK;
}

enum mrn_code crowded_open(const struct crowded_ticket *request, struct crowded_ticket *response) {
    crowded_gate_insert(&(struct crowded_gate){.id = request->gate, .open = true});
    return MRN_CODE_OK;
}
