/* Nodes of a released build and of this one run side by side while a cluster is upgraded, and must
 * agree to the bit. So the same random epochs are executed here as a released build executed them
 * once: full tables, refused, malformed and repeated requests, keys that expire, ranges that are
 * sealed. After each epoch the result hash and the state hash, now and then a whole snapshot, must
 * be what that build wrote down.
 *
 *   test_runtime_released FILE      compares with the file of a release
 *   test_runtime_released           prints what this build makes (a release adds it as a file)
 *   test_runtime_released - SEED    prints it for other epochs and sizes, with each snapshot
 *   test_runtime_released - SEED 8  the same, but the state continues to that level
 *   test_runtime_released FILE 4    the same, but the state continues to a level from 4 to 10; - 4 prints it
 *
 * tests/cluster/upgrades/epochs.py compiles this file in a release's tree as well: it uses only what is there. */
#include <stdio.h>
#include <stdlib.h>

#include "support.h"

enum { EPOCHS = 400, RANGES = 6, SNAPSHOT_EVERY = 20 };
#define SEED UINT64_C(88172645463325252) /* of the files */

struct stream { /* xorshift64*: the same numbers in every build */
    uint64_t state;
};
static uint64_t next(struct stream *s) {
    s->state ^= s->state >> 12;
    s->state ^= s->state << 25;
    s->state ^= s->state >> 27;
    return s->state * UINT64_C(2685821657736338717);
}
static uint64_t below(struct stream *s, uint64_t limit) {
    return (next(s) >> 11) % limit;
}

struct lines {
    FILE *released; /* NULL: print */
    unsigned count;
};

static void line(struct lines *lines, const char *text) {
    char expected[256];
    lines->count++;
    if (lines->released == NULL)
        puts(text);
    else if (fgets(expected, sizeof expected, lines->released) == NULL)
        fail_msg("the released build wrote less than %u lines", lines->count);
    else if (expected[strcspn(expected, "\n")] = '\0', strcmp(expected, text) != 0)
        fail_msg("line %u\n  released: %s\n  this one: %s", lines->count, expected, text);
}

static void hex(char *to, struct wire_hash hash) {
    for (unsigned i = 0; i < 16; i++)
        snprintf(to + 2 * i, 3, "%02x", hash.bytes[i]);
}

struct bytes {
    uint8_t *at;
    size_t count, room;
};
static int collect(void *user, const void *bytes, size_t length_bytes) {
    struct bytes *all = user;
    if (all->count + length_bytes > all->room) {
        all->room = 2 * (all->count + length_bytes);
        all->at = realloc(all->at, all->room);
        assert_non_null(all->at);
    }
    memcpy(all->at + all->count, bytes, length_bytes);
    all->count += length_bytes;
    return 0;
}

/* One request of any kind, as clients send them: most are good. */
static void request(struct feed *feed, struct stream *s) {
    uint64_t from = below(s, 500), to = below(s, 500);
    uint8_t noise[64];
    switch (below(s, 16)) {
    case 0: feed_balance(feed, from); break;
    case 1: feed_total(feed); break;
    case 2: feed_withdraw(feed, from, below(s, 2000)); break;
    case 3: feed_transfer(feed, from, to, below(s, 500)); break;
    case 4:
        feed_deposit(feed, from, UINT64_MAX - below(s, 1000)); /* overflows the total */
        break;
    case 5: /* malformed, unknown */
        for (size_t i = 0; i < sizeof noise; i++)
            noise[i] = (uint8_t)next(s);
        const uint64_t noise_bytes = below(s, sizeof noise); /* in the order of the recordings */
        const char *method = below(s, 4) ? "Deposit" : "Steal";
        feed_call(feed, below(s, 4) ? "bank.v1.Bank" : "bank.v9.Bank", method, noise, noise_bytes);
        break;
    case 6: { /* parts, some that contradict each other */
        static const uint8_t zeros[6000];
        if (below(s, 3))
            feed_call(feed, "echo.v1.Echo", "Echo", zeros, below(s, sizeof zeros));
        else
            feed_body(feed, "echo.v1.Echo", "Echo", (uint16_t)below(s, 4), zeros, 100);
        break;
    }
    case 7:
    case 8: /* under a key, now and then with another request */
        feed->key[0] = (uint8_t)(1 + below(s, 250));
        feed->key[1] = (uint8_t)below(s, 3);
        feed->request_hash[0] = (uint8_t)below(s, 2);
        feed_deposit(feed, feed->key[0], 1);
        break;
    default: /* most of them */ feed_deposit(feed, from, 1 + below(s, 1000)); break;
    }
}

static struct feed *start(struct stream *s, bool sizes_vary) {
    static const struct mrn_application *const applications[] = {&bank_application,
                                                                 &echo_application};
    struct runtime_config config;
    runtime_config_defaults(&config); /* compiled in, and part of what nodes agree on */
    config.state_bytes = 1 << 20;
    config.ranges_max = 16;
    config.retired_max = 1024;
    config.results_kept = 64;
    config.idempotency_slots = 256;
    config.idempotency_bytes = 65536;
    config.idempotency_span_us = 1000000;
    config.max_transaction_bytes = 65536;
    config.max_result_bytes = 65536 + 4096;
    if (sizes_vary) {
        config.state_bytes <<= below(s, 3);
        config.results_kept <<= below(s, 3);
        config.idempotency_slots <<= below(s, 3);
        config.idempotency_bytes <<= below(s, 3);
        config.idempotency_span_us <<= below(s, 3);
    }
    config.configuration_id = 4711;
    memset(config.genesis_hash.bytes, 9, sizeof config.genesis_hash.bytes);
    config.applications = applications;
    config.application_count = 2;
    return feed_new(&config);
}

/* What only later levels have: their steps, settings, ranges that are over for good. */
#ifdef WIRE_SEAL_FOR_GOOD
static void of_cluster(struct feed *feed, unsigned epoch, unsigned level) {
    static const struct {
        unsigned epoch;
        uint16_t setting; /* 0: a step */
        uint64_t value;
    } all[] = {
        {10, 0, 4},
        {20, WIRE_SETTING_results_kept, 100},
        {40, WIRE_SETTING_idempotency_keys, 300},
        {60, WIRE_SETTING_idempotency_bytes, 70000},
        {80, WIRE_SETTING_idempotency_span_s, 2},
        {100, WIRE_SETTING_ranges_max, 32},
        {120, WIRE_SETTING_ranges_retired_max, 2048},
        {140, WIRE_SETTING_max_transaction_bytes, 131072},
        {200, WIRE_SETTING_state_bytes, 2 << 20},
        {300, WIRE_SETTING_state_bytes, 8 << 20},
        {310, 0, 5},
        {320, WIRE_SETTING_results_kept, 40}, /* fewer than before */
        {340, 0, 6},
        {345, 0, 7},
        {350, 0, 8},
        {355, 0, 9},
        {365, WIRE_SETTING_idempotency_keys, 400}, /* twice within a span */
        {366, WIRE_SETTING_idempotency_keys, 500},
        {370, 0, 10},
        {375, WIRE_SETTING_idempotency_keys, 100000}, /* enough to fill key files */
        {376, WIRE_SETTING_idempotency_bytes, 1 << 20},
    };
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if (!all[i].setting && all[i].value > level)
            break;
        if (all[i].epoch != epoch)
            continue;
        uint64_t value = all[i].value;
        if (all[i].setting)
            value = wire_setting_pack(all[i].setting, value);
        feed->controls[feed->control_count++] = (struct wire_control){
            all[i].setting ? WIRE_CONTROL_SETTING : WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, value};
        feed_run(feed);
    }
#    ifdef WIRE_NODES_ALL
    if (level >= 8 && epoch > 350 && epoch % 10 == 0) {
        struct wire_members record = wire_members_genesis(4711, (uint8_t)(epoch / 10 - 33), 4);
        record.generation = epoch;
        record.quorum = wire_nodes_majority(record.voters);
        record.incarnations[1] = epoch;
        feed->members = &record;
        feed->controls[feed->control_count++] =
            (struct wire_control){WIRE_CONTROL_MEMBERS, WIRE_RANGE_NONE, sizeof record};
        feed_run(feed);
        feed->members = NULL;
        assert_int_equal(runtime_members(feed->runtime).generation, epoch);
    }
#    endif
}
static uint64_t seal_value(unsigned epoch, uint32_t end) {
    return epoch > 10 && epoch % 3 ? end | WIRE_SEAL_FOR_GOOD : end;
}
#else
static void of_cluster(struct feed *feed, unsigned epoch, unsigned level) {
    (void)feed;
    (void)epoch;
    (void)level;
}
static uint64_t seal_value(unsigned epoch, uint32_t end) {
    (void)epoch;
    return end;
}
#endif

/* `later`: the level to which the state continues; 0: it stays at the first. */
static void run(struct lines *lines, uint64_t seed, unsigned later) {
    struct stream s = {seed};
    struct feed *feed = start(&s, seed != SEED);
    uint32_t offsets[RANGES] = {0};
    uint64_t ranges[RANGES], fresh = 0;
    for (unsigned i = 0; i < RANGES; i++)
        feed_open(feed, ranges[i] = fresh++, 100 + i);
    char text[160], results[33], state[33];
    for (unsigned epoch = 0; epoch < EPOCHS; epoch++) {
        if (later)
            of_cluster(feed, epoch, later);
        unsigned sealed = below(&s, 25) || epoch == 0 ? RANGES : (unsigned)below(&s, RANGES);
        if (sealed < RANGES) { /* its gateway went; another opens the next range */
            feed_seal(feed, ranges[sealed],
                      later ? seal_value(epoch, offsets[sealed]) : offsets[sealed]);
            offsets[sealed] = 0;
            feed_open(feed, ranges[sealed] = fresh++, 1000 + epoch);
        }
        for (unsigned i = 0; i < RANGES; i++) {
            feed->next_id = ranges[i] << 30 | offsets[i];
            feed->low_water = offsets[i] > 40 ? offsets[i] - (uint32_t)below(&s, 40) : 0;
            for (uint64_t count = below(&s, 60); count > 0; count--)
                request(feed, &s);
            offsets[i] = wire_tx_offset(feed->next_id);
        }
        if (epoch % 10 == 5) /* until the table of accounts is full */
            for (unsigned i = 0; i < 2000; i++)
                feed_deposit(feed, 1000 + UINT64_C(300) * epoch + i, 1);
        offsets[RANGES - 1] = wire_tx_offset(feed->next_id);
        feed->time_us +=
            below(&s, 50) ? below(&s, 20000) : 1500000; /* keys expire, at times all at once */
        feed_run(feed);
        hex(results, result_hash_of(feed->runtime));
        hex(state, runtime_state_hash(feed->runtime));
        snprintf(text, sizeof text, "%u %u %s %s", epoch + 1, feed->result_count, results, state);
        line(lines, text);
        if (seed != SEED || epoch % SNAPSHOT_EVERY == SNAPSHOT_EVERY - 1) {
            struct bytes all = {0};
            struct runtime_snapshot_info info;
            assert_int_equal(runtime_snapshot_write(feed->runtime, collect, &all, &info), 0);
            hex(state, wire_hash_blake2b(all.at, all.count));
            free(all.at);
            snprintf(text, sizeof text, "snapshot %zu %s", all.count, state);
            line(lines, text);
        }
    }
    if (seed != SEED || later) {
        feed_free(feed);
        return;
    }
    feed->next_id = ranges[0] << 30 | offsets[0];
    feed->low_water = 0;
    feed_deposit(feed, 999999, 1);
    feed_run(feed);
    assert_int_equal(feed_code(feed, 0), MRN_CODE_RESOURCE_EXHAUSTED); /* the table is full */
    /* The epochs must have led to each of these, or they prove less than they say. */
    struct runtime_facts facts;
    runtime_facts(feed->runtime, &facts);
    const uint32_t codes[] = {MRN_CODE_OK, MRN_CODE_INVALID_ARGUMENT, MRN_CODE_FAILED_PRECONDITION,
                              MRN_CODE_RESOURCE_EXHAUSTED, MRN_CODE_UNIMPLEMENTED};
    for (unsigned i = 0; i < sizeof codes / sizeof *codes; i++)
        assert_true(facts.by_code[codes[i]] > 10);
    assert_true(facts.idempotent_repeats > 10 && facts.malformed > 10 &&
                facts.results_evicted > 10);
    feed_free(feed);
}

static const char *path;
static unsigned later_level;

static void test_same_as_released(void **state) {
    (void)state;
    struct lines lines = {fopen(path, "r"), 0};
    assert_non_null(lines.released);
    run(&lines, SEED, later_level);
    assert_int_equal(fgetc(lines.released), EOF);
    fclose(lines.released);
}

int main(int count, char **words) {
    if (count == 4) {
        run(&(struct lines){0}, strtoull(words[2], NULL, 10),
            (unsigned)strtoul(words[3], NULL, 10));
        return 0;
    }
    const unsigned long long number = count == 3 ? strtoull(words[2], NULL, 10) : 0;
    if (number >= 4 && number <= 10)
        later_level = (unsigned)number;
    if (count != 2 && (!later_level || strcmp(words[1], "-") == 0)) {
        run(&(struct lines){0}, count < 3 || later_level ? SEED : strtoull(words[2], NULL, 10),
            later_level);
        return 0;
    }
    path = words[1];
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_same_as_released)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
