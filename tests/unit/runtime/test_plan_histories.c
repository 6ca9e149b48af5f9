/* Random schema histories: deploys, rolls back and prunes random changes while calls wait, at level 7
 * and at the newest level. Each change must be refused, flagged or harmless:
 *
 * - Every version reads each field and enum value with the meaning that its writer gave it. The model
 *   stores values by the identities of drafts.h, not by number.
 * - Every waiting call, delayed call and compensation finishes and sees the right values, unless a plan
 *   named its version under a flag that the operator then gave.
 * - The state has the size that the plan predicted.
 *
 *     test_runtime_plan_histories [HISTORIES [FIRST-SEED]]     with one history, prints its plans */
#include "orders.h"

#include <inttypes.h>
#include <stdio.h>

#include <maroon/module.h>

#include "drafts.h"
#include "runtime/deploy/usage.h"
#include "runtime/exec/module.h"
#include "runtime/internal.h"
#include "schema/join.h"

#define HISTORIES 120
#define STEPS 60
#define VERSIONS_MAX 50
#define TICKETS_MAX 1024
#define ROWS 6
#define BULK_ROWS 500 /* within the limit of a step, unless rows are large */
#define SECOND_US UINT64_C(1000000)
#define WAIT_MAX_S 12
#define NAMELESS (-1) /* an enum number that the reader's version does not declare */

enum { METHOD_DO, METHOD_WAIT, METHOD_PUT };

enum job {
    JOB_VISIT,     /* checks all rows and indexes, and writes one row */
    JOB_LATER,     /* schedules Put */
    JOB_WAIT,      /* visits, sleeps, visits */
    JOB_BULK,      /* the same, and writes many rows in each step */
    JOB_COMPENSATE /* registers Put as its compensation, sleeps, fails */
};

struct range {
    int64_t least, most;
};

/* One call. */
struct ticket {
    enum job job;
    uint32_t version;
    bool waits, done, at_risk;
    /* What fields could hold when it started. A version that is narrower than its predecessors may
     * meet such values, as the plan for that version said; the call leaves those rows alone. */
    struct range known[DRAFT_IDENTITIES];
};

static struct history {
    struct draft_author author;
    struct feed *feed;
    uint64_t seed, level;
    bool gives_flags, has_bulk; /* without flags, every call must finish */
    struct version *versions[VERSIONS_MAX + 1];
    struct schema *schemas[VERSIONS_MAX];
    struct draft drafts[VERSIONS_MAX];
    bool available[VERSIONS_MAX]; /* was active since the last prune */
    uint32_t version_count, active;
    struct ticket tickets[TICKETS_MAX];
    uint32_t ticket_count;
    int64_t values[ROWS][DRAFT_IDENTITIES]; /* numbers, lengths, or identities of enum values */
    struct range widest[DRAFT_IDENTITIES];
    bool
        may_be_nameless[DRAFT_IDENTITIES]; /* the operator allowed the removal of this enum value */
    struct draft stored;                   /* what each number last meant in a row */
} *h;

static struct {
    uint32_t harmless, refused, stored_values, waiting_calls, rollbacks, prunes, sizes;
    uint32_t survived[JOB_COMPENSATE + 1], harmed; /* calls that outlived their version */
} counts;

static uint64_t history_count = HISTORIES, first_seed = 1;

#define CHECK(condition, format, ...)                                                   \
    do {                                                                                \
        if (!(condition))                                                               \
            fail_msg("seed %" PRIu64 ", level %" PRIu64 ": " format, h->seed, h->level, \
                     ##__VA_ARGS__);                                                    \
    } while (0)

static uint32_t draw(uint32_t below) {
    return draft_random(&h->author, below);
}

/* ---- fields, as an application's code sees them ---- */

struct slot {
    const struct draft_field *draft;
    const struct schema_field *field;
    uint8_t *base; /* of the message that holds it */
};

/* Lists the fields of Row or Order and of its part. Returns their count. */
static uint32_t slots_of(uint32_t version, enum draft_message which, void *message,
                         struct slot ret_slots[2 * DRAFT_NUMBERS]) {
    const struct schema *schema = h->schemas[version];
    const struct schema_message *type =
        which == DRAFT_ROW ? schema->tables[0].message : schema->methods[METHOD_PUT].request;
    const struct schema_field *part = join_find(type, DRAFT_PART_NUMBER);
    uint32_t count = 0;
    for (uint32_t inner = 0; inner < 2; inner++)
        for (uint32_t number = 0; number < DRAFT_NUMBERS; number++) {
            const struct draft_field *draft = &h->drafts[version].fields[which + inner][number];
            if (draft->is.identity != 0)
                ret_slots[count++] =
                    (struct slot){draft, join_find(inner ? part->message : type, number),
                                  (uint8_t *)message + (inner ? part->offset : 0)};
        }
    return count;
}

static void set_part_present(const struct schema_message *type, void *message) {
    const struct schema_field *part = join_find(type, DRAFT_PART_NUMBER);
    ((uint8_t *)message)[part->max_count > 0 ? part->count_offset : part->has_offset] = 1;
}

static struct range range_of(const struct draft_field *field) {
    switch (field->type) {
    case DRAFT_INT32:
    case DRAFT_SINT32: return (struct range){INT32_MIN, INT32_MAX};
    case DRAFT_UINT32:
    case DRAFT_FIXED32: return (struct range){0, UINT32_MAX};
    case DRAFT_INT64:
    case DRAFT_SINT64: return (struct range){INT64_MIN, INT64_MAX};
    case DRAFT_UINT64:
    case DRAFT_FIXED64:
    case DRAFT_ENUM: return (struct range){0, INT64_MAX};
    case DRAFT_STRING:
    case DRAFT_BYTES:
    case DRAFT_LIST:
    case DRAFT_TYPES: break;
    }
    return (struct range){0, field->bound};
}

static bool within(struct range range, int64_t value) {
    return range.least <= value && value <= range.most;
}

/* Often an extreme of the field's type. Depends only on its arguments. */
static int64_t value_for(const struct draft_field *field, uint64_t seed) {
    struct draft_author dice = {.random = seed * DRAFT_IDENTITIES + field->is.identity};
    struct range range = range_of(field);
    (void)draft_random(&dice, 2);
    if (field->type == DRAFT_ENUM)
        return field->values[draft_random(&dice, 6)].identity;
    uint32_t kind = draft_random(&dice, 4);
    if (kind < 2)
        return kind == 0 ? range.least : range.most;
    return 1 + draft_random(&dice, range.most < 100 ? (uint32_t)range.most : 100);
}

static uint32_t number_of_value(const struct draft_field *field, int64_t identity) {
    for (uint32_t number = 1; identity != 0 && number < DRAFT_NUMBERS; number++)
        if (field->values[number].identity == identity)
            return number;
    return 0;
}

static void write_slot(const struct slot *slot, int64_t value) {
    const struct schema_field *field = slot->field;
    uint8_t *at = slot->base + field->offset;
    uint32_t length = (uint32_t)value;
    if (field->has_offset != SCHEMA_NOWHERE)
        slot->base[field->has_offset] = 1;
    if (slot->draft->type == DRAFT_ENUM)
        value = number_of_value(slot->draft, value);
    if (field->max_count > 0) {
        memcpy(slot->base + field->count_offset, &length, sizeof length);
    } else if (field->max_bytes > 0) {
        memset(at, 0, field->value_bytes);
        memset(at, 'x', length);
        if (field->kind == SCHEMA_BYTES)
            memcpy(slot->base + field->length_offset, &length, sizeof length);
    } else {
        memcpy(at, &value, field->value_bytes);
    }
}

static int64_t read_slot(const struct slot *slot) {
    const struct schema_field *field = slot->field;
    const uint8_t *at = slot->base + field->offset;
    int64_t value = 0;
    if (field->kind == SCHEMA_TEXT)
        return (int64_t)strlen((const char *)at);
    if (field->max_count > 0 || field->kind == SCHEMA_BYTES) {
        memcpy(&value,
               slot->base + (field->max_count > 0 ? field->count_offset : field->length_offset),
               sizeof(uint32_t));
        return value;
    }
    memcpy(&value, at, field->value_bytes);
    if (field->kind != SCHEMA_ENUM || value == 0)
        return field->kind == SCHEMA_INT32 ? (int32_t)value : value;
    uint32_t identity = value < DRAFT_NUMBERS ? slot->draft->values[value].identity : 0;
    return identity != 0 ? (int64_t)identity : NAMELESS;
}

/* ---- the application ---- */

static void check_row(uint32_t version, uint64_t id, void *row) {
    struct slot slots[2 * DRAFT_NUMBERS];
    for (uint32_t i = slots_of(version, DRAFT_ROW, row, slots); i-- > 0;) {
        const struct draft_field *field = slots[i].draft;
        int64_t got = read_slot(&slots[i]), wanted = h->values[id][field->is.identity];
        if (field->type == DRAFT_ENUM && got == NAMELESS && wanted != 0 &&
            number_of_value(field, wanted) == 0 &&
            (version != h->active || h->may_be_nameless[wanted]))
            continue;
        CHECK(got == wanted, "version %u reads f%u of row %" PRIu64 " as %" PRId64 ", not %" PRId64,
              version, field->is.name, id, got, wanted);
    }
}

static bool has_known_misfit(const struct ticket *ticket, uint64_t id) {
    for (uint32_t m = DRAFT_ROW; m <= DRAFT_ROW_PART; m++)
        for (uint32_t number = 0; number < DRAFT_NUMBERS; number++) {
            const struct draft_field *field = &h->drafts[ticket->version].fields[m][number];
            int64_t value = h->values[id][field->is.identity];
            if (!within(range_of(field), value) && within(ticket->known[field->is.identity], value))
                return true;
        }
    return false;
}

static void scan_indexes(uint32_t version) {
    const struct schema_table *table = &h->schemas[version]->tables[0];
    for (uint32_t index = 0; index < table->index_count; index++) {
        uint64_t row[ROW_WORDS] = {0}, scan[64], count = 0;
        mrn_scan_begin(0, index, 0, 0, 0, row, scan);
        for (; mrn_scan_next(scan, row); count++) {
            uint32_t id = (uint32_t)row[0];
            if (id < ROWS)
                check_row(version, id, row);
        }
        CHECK(count == mrn_row_count(0), "index %u of version %u has %" PRIu64 " rows", index,
              version, count);
    }
}

static void write_bulk(void) {
    for (uint64_t id = ROWS; id < ROWS + BULK_ROWS; id++) {
        uint64_t row[ROW_WORDS] = {id};
        (void)mrn_row_get(0, row, row);
        mrn_row_save(0, row);
    }
}

/* The model changes last, because any call into the runtime may end the step and undo it. */
static void visit(const struct ticket *ticket) {
    uint64_t target = draw(ROWS), seed = draw(1000000), row[ROW_WORDS];
    struct slot slots[2 * DRAFT_NUMBERS];
    bool all_fit = true;
    for (uint64_t id = 0; id < ROWS; id++) {
        bool fits = !has_known_misfit(ticket, id);
        all_fit &= fits;
        row[0] = id;
        if (fits && mrn_row_get(0, row, row))
            check_row(ticket->version, id, row);
    }
    if (all_fit)
        scan_indexes(ticket->version);
    row[0] = target;
    bool replaces = has_known_misfit(ticket, target);
    if (replaces)
        (void)mrn_row_delete(0, row);
    (void)mrn_row_get(0, row, row);
    set_part_present(h->schemas[ticket->version]->tables[0].message, row);
    uint32_t count = slots_of(ticket->version, DRAFT_ROW, row, slots);
    for (uint32_t i = 0; i < count; i++)
        write_slot(&slots[i], value_for(slots[i].draft, seed));
    mrn_row_save(0, row);
    if (ticket->job == JOB_BULK)
        write_bulk();
    if (replaces)
        memset(h->values[target], 0, sizeof h->values[target]);
    for (uint32_t i = 0; i < count; i++)
        h->values[target][slots[i].draft->is.identity] = value_for(slots[i].draft, seed);
}

static void store_request(uint64_t number) {
    const struct ticket *ticket = &h->tickets[number];
    uint64_t order[ROW_WORDS] = {number};
    struct slot slots[2 * DRAFT_NUMBERS];
    set_part_present(h->schemas[ticket->version]->methods[METHOD_PUT].request, order);
    for (uint32_t i = slots_of(ticket->version, DRAFT_ORDER, order, slots); i-- > 0;)
        write_slot(&slots[i], value_for(slots[i].draft, number));
    if (ticket->job == JOB_LATER)
        (void)mrn_task_begin(METHOD_PUT, order, (1 + draw(WAIT_MAX_S)) * SECOND_US);
    else
        mrn_task_on_failure(METHOD_PUT, order);
}

/* Put: each field has what the sender gave the field of the same identity, or its default. */
static void check_request(uint32_t version, uint64_t number, const void *order) {
    const struct draft *sender = &h->drafts[h->tickets[number].version];
    struct slot slots[2 * DRAFT_NUMBERS];
    for (uint32_t i = slots_of(version, DRAFT_ORDER, (void *)(uintptr_t)order, slots); i-- > 0;) {
        int64_t got = read_slot(&slots[i]), wanted = 0;
        for (uint32_t k = 0; k < 2 * DRAFT_NUMBERS; k++) {
            const struct draft_field *sent =
                &sender->fields[DRAFT_ORDER + k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
            if (sent->is.identity == slots[i].draft->is.identity)
                wanted = value_for(sent, number);
        }
        CHECK(got == wanted,
              "version %u reads f%u of request %" PRIu64 " as %" PRId64 ", not %" PRId64, version,
              slots[i].draft->is.name, number, got, wanted);
    }
}

static uint64_t suspended; /* the ticket of the call that is about to wait */

static void finish(struct ticket *ticket) {
    ticket->done = true;
    counts.survived[ticket->job] += ticket->version != h->active && !ticket->at_risk;
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    uint64_t number = *(const uint64_t *)request;
    struct ticket *ticket = &h->tickets[number];
    uint32_t woken;
    (void)response;
    if (method == METHOD_PUT) {
        if (!ticket->at_risk)
            check_request(((struct version *)machine)->has, number, request);
        finish(ticket);
        return MRN_CODE_OK;
    }
    if (ticket->job == JOB_LATER || ticket->job == JOB_COMPENSATE)
        store_request(number);
    else
        visit(ticket);
    ticket->waits = ticket->job != JOB_VISIT;
    if (method == METHOD_DO)
        return MRN_CODE_OK;
    suspended = number;
    assert_false(module_task_wait((1 + draw(WAIT_MAX_S)) * SECOND_US, MRN_WAIT_SLEEP, &woken));
    return RUNTIME_CALL_WAITS;
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine;
    assert_true(room_bytes >= sizeof suspended);
    memcpy(buffer, &suspended, sizeof suspended);
    return sizeof suspended;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    uint64_t number;
    (void)method, (void)woken, (void)response;
    assert_int_equal(saved_bytes, sizeof number);
    memcpy(&number, saved, sizeof number);
    struct ticket *ticket = &h->tickets[number];
    assert_int_equal(((struct version *)machine)->has, ticket->version);
    if (ticket->job == JOB_COMPENSATE)
        return MRN_CODE_ABORTED;
    visit(ticket);
    finish(ticket);
    return MRN_CODE_OK;
}

/* ---- clients ---- */

static void start_call(enum job job) {
    const struct draft *active = &h->drafts[h->active];
    uint8_t request[16];
    if ((job >= JOB_WAIT && !active->durable) ||
        ((job == JOB_LATER || job == JOB_COMPENSATE) && !active->has_put))
        job = JOB_VISIT;
    if (job == JOB_BULK && !h->has_bulk)
        job = JOB_WAIT;
    assert_true(h->ticket_count < TICKETS_MAX);
    struct ticket *ticket = &h->tickets[h->ticket_count];
    *ticket = (struct ticket){.job = job, .version = h->active};
    memcpy(ticket->known, h->widest, sizeof ticket->known);
    uint64_t id = feed_call(h->feed, "shop.v1.Things", job >= JOB_WAIT ? "Wait" : "Do", request,
                            feed_put_number(request, 1, h->ticket_count++));
    feed_run(h->feed);
    const struct kept *result = feed_result(h->feed, id);
    bool too_large = job == JOB_BULK && result->code == MRN_CODE_RESOURCE_EXHAUSTED;
    CHECK(too_large || result->code == (job >= JOB_WAIT ? WIRE_CODE_BEGUN : MRN_CODE_OK),
          "a new call failed: %.*s", (int)result->length_bytes, result->bytes);
}

static void pass_time(uint32_t seconds) {
    h->feed->time_us += seconds * SECOND_US;
    for (uint64_t steps = UINT64_MAX; steps != h->feed->step_count;) {
        steps = h->feed->step_count;
        feed_run(h->feed);
    }
}

/* ---- the operator ---- */

/* A census that reads one row at a time forgets what has ended, and agrees with a fresh one. */
static void check_census(const struct runtime *runtime) {
    static struct census slow;
    struct census fresh = {0};
    assert_true(runtime_census_advance(runtime, UINT32_MAX, &fresh));
    while (!runtime_census_advance(runtime, 1, &slow))
        continue;
    assert_int_equal(slow.method_count, fresh.method_count);
}

/* However far the census lags, only delayed calls count as not started. A whole pass finds all of them. */
static void check_unstarted(bool is_current) {
    const struct runtime *runtime = h->feed->runtime;
    for (uint32_t v = 0; v < h->version_count; v++) {
        const uint32_t place = runtime_version_find(runtime, &h->versions[v]->code);
        uint32_t least = 0, most = 0;
        for (const struct ticket *t = h->tickets; t < h->tickets + h->ticket_count; t++) {
            const bool is_delayed = t->version == v && t->job == JOB_LATER && t->waits && !t->done;
            most += is_delayed;
            least += is_delayed && is_current && !t->at_risk;
        }
        const uint32_t count =
            place != RUNTIME_VERSION_NONE ? runtime_unstarted_calls(runtime, place) : 0;
        CHECK(least <= count && count <= most,
              "%u calls of version %u count as not started, not %u to %u", count, v, least, most);
    }
}

/* As a node makes it. ret_versions: for each of the basis' versions, its place in the history. */
static struct schema_plan *make_plan(uint32_t next, uint32_t ret_versions[VERSIONS_MAX]) {
    const struct runtime *runtime = h->feed->runtime;
    struct schema_plan_version versions[VERSIONS_MAX];
    struct schema_plan_basis basis = {.active = h->schemas[h->active], .versions = versions};
    struct codes_usage usage;
    struct runtime_version code;
    size_t stored_bytes;
    check_census(runtime);
    for (int pass = 0; pass < 2; pass++) /* the first one had begun */
        (void)runtime_census_advance(runtime, UINT32_MAX, &(struct census){0});
    check_unstarted(true);
    for (uint32_t v = 0; v < h->version_count; v++) {
        uint32_t place = runtime_version_find(runtime, &h->versions[v]->code);
        if (!runtime_version_at(runtime, place, &code) || code.version == 0)
            continue;
        ret_versions[basis.version_count] = v;
        basis.versions[basis.version_count++] =
            (struct schema_plan_version){h->schemas[v], code.version, code.calls, false,
                                         runtime_unstarted_calls(runtime, place)};
    }
    uint32_t active = runtime_version_find(runtime, &h->versions[h->active]->code);
    const void *bytes = runtime_stored_schema(runtime, active, &stored_bytes);
    struct schema *stored = schema_stored_open(bytes, stored_bytes, NULL);
    assert_non_null(stored);
    basis.stored = stored;
    runtime_usage(runtime, &usage);
    runtime_usage_basis(&usage, active, &basis);
    struct schema_plan *plan = schema_plan_open(&basis, h->schemas[next]);
    assert_non_null(plan);
    schema_close(stored);
    return plan;
}

static bool is_stored(uint32_t identity) {
    for (uint32_t k = 0; k < 2 * DRAFT_NUMBERS; k++)
        if (h->stored.fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS].is.identity == identity)
            return true;
    return false;
}

/* With --allow stored-values the operator accepts that stored numbers mean what the next version says. */
static void accept_meanings(struct draft *next) {
    for (uint32_t k = 0; k < 2 * DRAFT_NUMBERS; k++) {
        struct draft_field *field = &next->fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        const struct draft_field *stored = &h->stored.fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        if (field->is.identity == 0)
            continue;
        if (stored->is.identity != 0)
            field->is.identity = stored->is.identity;
        else if (is_stored(field->is.identity))
            field->is.identity = ++h->author.identities;
        for (uint32_t number = 1; number < DRAFT_NUMBERS; number++) {
            uint32_t identity = stored->values[number].identity;
            if (field->values[number].identity == 0)
                h->may_be_nameless[identity] = true;
            else if (identity != 0)
                field->values[number].identity = identity;
        }
    }
}

static void note_active(uint32_t version) {
    h->active = version;
    h->available[version] = true;
    for (uint32_t k = 0; k < 2 * DRAFT_NUMBERS; k++) {
        const struct draft_field *field =
            &h->drafts[version].fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        struct draft_field *stored = &h->stored.fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        struct range range = range_of(field), *widest = &h->widest[field->is.identity];
        if (field->is.identity == 0)
            continue;
        stored->is = field->is;
        for (uint32_t number = 1; number < DRAFT_NUMBERS; number++)
            if (field->values[number].identity != 0)
                stored->values[number] = field->values[number];
        widest->least = range.least < widest->least ? range.least : widest->least;
        widest->most = range.most > widest->most ? range.most : widest->most;
    }
}

static void accept_risks(const struct schema_plan *plan, const uint32_t *versions) {
    uint64_t named = 0;
    for (uint32_t i = 0; i < plan->count; i++)
        named |= plan->changes[i].versions;
    for (uint32_t t = 0; t < h->ticket_count; t++) {
        struct ticket *ticket = &h->tickets[t];
        bool has_request = ticket->job == JOB_LATER || ticket->job == JOB_COMPENSATE;
        ticket->at_risk |= has_request && (plan->marks & SCHEMA_NEEDS_STORED_VALUES) != 0;
        for (uint32_t i = 0; i < VERSIONS_MAX; i++)
            ticket->at_risk |= (named >> i & 1) != 0 && versions[i] == ticket->version;
    }
}

/* Layouts take whole pages, and those of earlier deployments are freed when their rows have moved. */
static void check_size(const struct schema_plan *plan, uint64_t steps) {
    struct codes_usage usage;
    for (uint32_t i = 0; i < 100 && !h->feed->runtime->deployment->settled; i++)
        feed_run(h->feed);
    runtime_usage(h->feed->runtime, &usage);
    if (steps != h->feed->step_count)
        return;
    assert_int_equal(usage.used_bytes, usage.settled_bytes);
    CHECK((plan->after_bytes - usage.used_bytes) % STATE_PAGE_BYTES == 0 &&
              plan->after_bytes - usage.used_bytes < GENERATIONS_MAX * STATE_PAGE_BYTES,
          "the plan predicted %" PRIu64 " bytes, the state has %" PRIu64, plan->after_bytes,
          usage.used_bytes);
    counts.sizes++;
}

static void try_activation(uint32_t next, const char *change) {
    uint32_t versions[VERSIONS_MAX];
    struct schema_plan *plan = make_plan(next, versions);
    uint64_t steps = h->feed->step_count;
    bool flagged = (plan->marks & SCHEMA_NEEDS_ANY) != 0;
    bool proceeds =
        (plan->marks & SCHEMA_REFUSED) == 0 && (!flagged || (h->gives_flags && draw(2) == 0));
    if (history_count == 1) {
        printf("%u over %u: %s%s\n", next, h->active, change, proceeds ? "" : ", abandoned");
        schema_plan_print(plan, stdout);
    }
    counts.refused += (plan->marks & SCHEMA_REFUSED) != 0;
    counts.stored_values += (plan->marks & SCHEMA_NEEDS_STORED_VALUES) != 0;
    counts.waiting_calls += (plan->marks & SCHEMA_NEEDS_WAITING_CALLS) != 0;
    struct runtime_order_outcome outcome = {.code = MRN_CODE_UNAVAILABLE};
    if (proceeds)
        outcome = orders_activate(h->feed, h->versions[next], h->versions[h->active]);
    CHECK(outcome.code == MRN_CODE_OK || outcome.code == MRN_CODE_UNAVAILABLE,
          "the node refused what the plan accepted: %s", outcome.text);
    if (outcome.code == MRN_CODE_OK) {
        counts.harmless += !flagged;
        counts.rollbacks += h->available[next];
        if (plan->marks & SCHEMA_NEEDS_STORED_VALUES)
            accept_meanings(&h->drafts[next]);
        accept_risks(plan, versions);
        note_active(next);
        if (draw(3) == 0)
            check_size(plan, steps);
        start_call(JOB_VISIT);
    }
    schema_plan_close(plan);
}

/* Uploads the next draft. Returns false if it is not a valid schema, such as one with too large a row. */
static bool upload(void) {
    uint32_t next = h->version_count;
    uint8_t bytes[8192];
    struct schema_error error;
    size_t length_bytes = draft_pack(&h->drafts[next], bytes, sizeof bytes);
    h->schemas[next] = schema_open(bytes, length_bytes, &error);
    CHECK(h->schemas[next] != NULL || next > 0, "%s", error.text);
    if (h->schemas[next] == NULL)
        return false;
    h->versions[next] = version_of("shop", next, bytes, (uint32_t)length_bytes, 4 * next);
    orders_upload(h->feed, h->versions[h->version_count++]);
    return true;
}

static uint32_t draw_available(void) {
    uint32_t version = draw(h->version_count);
    while (!h->available[version])
        version = (version + 1) % h->version_count;
    return version;
}

static void deploy(void) {
    uint32_t next = h->version_count;
    if (next == VERSIONS_MAX)
        return;
    h->drafts[next] = h->drafts[h->active];
    const char *change = draft_change(&h->author, &h->drafts[next], &h->drafts[draw_available()]);
    if (upload())
        try_activation(next, change);
}

static void roll_back(void) {
    uint32_t version = draw_available();
    if (version != h->active)
        try_activation(version, "rollback");
}

static void prune(void) {
    if (draw(2) == 0)
        pass_time(WAIT_MAX_S + 1);
    /* It is refused while calls of older versions wait, or rows move, but may delete versions. */
    const bool pruned = orders_prune(h->feed, "shop").code == MRN_CODE_OK;
    if (!pruned && !runtime_has(h->feed->runtime, FEATURE_MANY_VERSIONS))
        return;
    if (history_count == 1)
        printf(pruned ? "pruned\n" : "deleted unused versions\n");
    counts.prunes += pruned;
    for (uint32_t v = 0; v < h->version_count; v++)
        h->available[v] &= pruned ? v == h->active
                                  : runtime_version_find(h->feed->runtime, &h->versions[v]->code) !=
                                        RUNTIME_VERSION_NONE;
    for (uint32_t k = 0; k < 2 * DRAFT_NUMBERS; k++) {
        struct draft_field *stored = &h->stored.fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        const struct draft_field *active =
            &h->drafts[h->active].fields[k / DRAFT_NUMBERS][k % DRAFT_NUMBERS];
        for (uint32_t number = 1; number < DRAFT_NUMBERS; number++)
            if (stored->values[number].identity != 0 && active->values[number].identity == 0)
                h->author.reserved[stored->is.identity] |= (uint16_t)(1U << number);
        if (active->is.identity != 0 || !pruned)
            continue;
        for (uint32_t id = 0; id < ROWS; id++)
            h->values[id][stored->is.identity] = 0;
        *stored = (struct draft_field){0};
    }
}

/* ---- a history ---- */

static void open_history(uint64_t seed, uint64_t level) {
    struct runtime_config config = small_config();
    h = calloc(1, sizeof *h);
    assert_non_null(h);
    h->seed = seed;
    h->level = level;
    h->gives_flags = seed % 2 == 0;
    h->has_bulk = seed % 3 == 0;
    h->author.random = seed * UINT64_C(0x9e3779b97f4a7c15);
    config.machine = versions_machine(h->versions);
    config.machine.call = call;
    config.machine.save = save;
    config.machine.resume = resume;
    h->feed = orders_feed_of(&config);
    for (uint64_t next = runtime_level(h->feed->runtime) + 1; next <= level; next++) {
        h->feed->controls[h->feed->control_count++] =
            (struct wire_control){WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, next};
        feed_run(h->feed);
    }
    assert_int_equal(runtime_level(h->feed->runtime), level);
    draft_first(&h->author, &h->drafts[0]);
    assert_true(upload());
    assert_int_equal(orders_activate(h->feed, h->versions[0], NULL).code, MRN_CODE_OK);
    note_active(0);
}

static void play_step(void) {
    uint32_t what = draw(20);
    if (what < 7)
        deploy();
    else if (what < 10)
        roll_back();
    else if (what < 11)
        prune();
    else if (what < 14)
        pass_time(1 + draw(WAIT_MAX_S));
    else
        for (uint32_t i = 1 + draw(3); i > 0; i--)
            start_call((enum job)draw(JOB_COMPENSATE + 1));
}

static void play_history(uint64_t seed, uint64_t level) {
    open_history(seed, level);
    for (uint32_t i = 0; i < STEPS; i++) {
        play_step();
        (void)runtime_census_advance(h->feed->runtime, 1, &(struct census){0});
        check_unstarted(false);
    }
    pass_time(WAIT_MAX_S + 1);
    start_call(JOB_VISIT);
    for (uint32_t t = 0; t < h->ticket_count; t++) {
        const struct ticket *ticket = &h->tickets[t];
        CHECK(!ticket->waits || ticket->done || ticket->at_risk,
              "call %u (job %d) of version %u did not finish, and no plan warned of that", t,
              ticket->job, ticket->version);
        counts.harmed += ticket->waits && !ticket->done;
    }
    orders_end(h->feed, h->versions);
    for (uint32_t v = 0; v < h->version_count; v++)
        schema_close(h->schemas[v]);
    free(h);
}

static void play_histories(uint64_t level) {
    memset(&counts, 0, sizeof counts);
    for (uint64_t i = 0; i < history_count; i++)
        play_history(first_seed + i, level);
    print_message(
        "level %" PRIu64 ": %u harmless, %u refused, %u stored-values, %u waiting-calls, "
        "%u rollbacks, %u prunes, %u sizes; calls that outlived their version: %u delayed, "
        "%u waiting, %u bulk, %u compensated; %u harmed after --allow\n",
        level, counts.harmless, counts.refused, counts.stored_values, counts.waiting_calls,
        counts.rollbacks, counts.prunes, counts.sizes, counts.survived[JOB_LATER],
        counts.survived[JOB_WAIT], counts.survived[JOB_BULK], counts.survived[JOB_COMPENSATE],
        counts.harmed);
    if (history_count < HISTORIES)
        return; /* a replay */
    assert_true(counts.harmless > 4 * history_count);
    assert_true(counts.refused > 20 && counts.stored_values > 20 && counts.waiting_calls > 20);
    assert_true(counts.rollbacks > 20 && counts.prunes > 20 && counts.sizes > 20);
    assert_true(counts.harmed > 0); /* so the test can see damage */
    for (uint32_t job = JOB_LATER; job <= JOB_COMPENSATE; job++)
        assert_true(counts.survived[job] > 20);
}

static void released_level(void **state) {
    (void)state;
    play_histories(7);
}

static void newest_level(void **state) {
    (void)state;
    play_histories(LEVEL_NEWEST);
}

int main(int argument_count, char **arguments) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(released_level),
                                       cmocka_unit_test(newest_level)};
    if (argument_count > 1)
        history_count = strtoull(arguments[1], NULL, 10);
    if (argument_count > 2)
        first_seed = strtoull(arguments[2], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
