/* The methods of board.proto. The build compiles this file once per version, under different names. */
#if defined(BOARD_VERSION) && BOARD_VERSION == 2
#    include "board_2.h"
#else
#    include "board_1.h"
#endif

#include <string.h>

#include "tests/sim/sim_random.h"
#include "tests/sim/watches/app.h"

#define WAITS UINT32_MAX /* RUNTIME_CALL_WAITS */
#define POST_TABLE 0
#define POST_INDEXES 3 /* with that of `expires` */

bool module_task_wait(uint64_t limit_us, uint32_t flags, uint32_t *ret_place);

/* Takes the next choice from a request's number. */
static uint32_t choose(uint64_t *number, uint32_t bound) {
    uint32_t choice = (uint32_t)(*number % bound);
    *number /= bound;
    return choice;
}

static struct board_post choose_post(uint64_t *number) {
    static const char *const TOPICS[] = {"", "a", "ab", "eight by", "eight bytes"};
    struct board_post post = {.id = choose(number, 3)};
    const char *topic = TOPICS[choose(number, sizeof TOPICS / sizeof TOPICS[0])];
    memcpy(post.topic, topic, strlen(topic));
    post.score = (int32_t)choose(number, 4) - 2;
    return post;
}

/* ---- writes ---- */

static void write_post(uint64_t number, enum board_write kind) {
    struct board_post like = choose_post(&number), post;
    board_post_get(like.topic, like.id, &post);
    post.value++;
    if (kind != WRITE_POST_VALUE) {
        uint64_t until_us = mrn_time_us() + choose(&number, BOARD_SPAN_US);
        post.score = like.score;
        post.has_until = kind == WRITE_EXPIRING_POST;
        post.until.seconds = (int64_t)(until_us / 1000000);
        post.until.nanos = (int32_t)(until_us % 1000000 * 1000);
    }
    board_post_save(&post);
}

static void increment(uint64_t id) {
    struct board_counter counter;
    board_counter_get(id, &counter);
    counter.value++;
    board_counter_save(&counter);
}

static void write_tag(uint64_t number) {
    struct board_tag tag;
    board_tag_get(choose(&number, 6), &tag);
    tag.owner = choose(&number, 3);
    board_tag_save(&tag);
}

static void pop_tag(uint64_t number) {
    struct board_tag tag;
    struct board_tag_scan scan = board_tag_by_owner_from(choose(&number, 3));
    if (board_tag_next(&scan, &tag))
        board_tag_delete(tag.id);
}

/* Native code keeps the scans of every durable call in one list, and searches it for each row. No call here
 * resumes its method, so only the newest entry is needed. */
static void forget_earlier_calls(void) {
    while (mrn_native_scans->next != NULL) {
        struct mrn_native_scans *entry = mrn_native_scans->next;
        mrn_native_scans->next = entry->next;
        while (entry->scans.list != NULL)
            mrn_moves_close(&entry->scans.list, entry->scans.list);
        mrn_moves_free(entry, sizeof *entry);
    }
}

enum mrn_code board_write(struct mrn_task *task, const struct board_request *request,
                          struct board_nothing *response) {
    const enum board_write kind = (enum board_write)request->kind;
    uint64_t number = request->number;
    uint32_t place;
    (void)task, (void)response;
    forget_earlier_calls();
    switch (kind) {
    case WRITE_POST:
    case WRITE_POST_VALUE:
    case WRITE_EXPIRING_POST: write_post(number, kind); break;
    case WRITE_POST_LATER:
        board_sleeper = number;
        return module_task_wait(1 + number % BOARD_SPAN_US, 0, &place) ? MRN_CODE_OK
                                                                       : (enum mrn_code)WAITS;
    case WRITE_AND_FAIL:
        write_post(number, kind);
        return mrn_fail(MRN_CODE_FAILED_PRECONDITION, "as requested");
    case WRITE_DELETE_POST: {
        struct board_post like = choose_post(&number);
        board_post_delete(like.topic, like.id);
        break;
    }
    case WRITE_COUNTER: increment(number); break;
    case WRITE_DELETE_COUNTER: board_counter_delete(number); break;
    case WRITE_TAG: write_tag(number); break;
    case WRITE_POP_TAG: pop_tag(number); break;
    case WRITE_BULK:
    case WRITE_REPEATEDLY:
        for (uint32_t i = 0; i < BOARD_BULK_ROWS; i++)
            increment(kind == WRITE_BULK ? number + i : number);
        break;
    case WRITE_ORDINARY_KINDS: break;
    }
    return MRN_CODE_OK;
}

void board_wake(void) {
    write_post(board_sleeper, WRITE_POST);
}

/* ---- reads ---- */

static uint64_t digest_post(uint64_t digest, const struct board_post *post) {
    return sim_random_mix(digest ^ post->mrn_change) + post->value;
}

/* Any index, position, fixed prefix, direction, offset and limit, or a count. */
static uint64_t scan_posts(uint64_t number) {
    struct board_post like = choose_post(&number), post;
    struct board_post_scan scan = {0};
    const uint32_t index = choose(&number, POST_INDEXES), given = choose(&number, 4);
    const uint32_t fixed = choose(&number, given + 1), flags = choose(&number, 4);
    uint64_t digest = 0;
    mrn_scan_begin(POST_TABLE, index, given, fixed, flags, &like, &scan);
    if (choose(&number, 4) == 0)
        return board_post_scan_count(scan);
    (void)board_post_scan_skip(&scan, choose(&number, 2) * 2);
    for (uint32_t left = 1 + choose(&number, 6); left > 0 && board_post_next(&scan, &post); left--)
        digest = digest_post(digest, &post);
    return digest;
}

static uint64_t scan_tags(uint64_t number) {
    struct board_tag like = {.owner = choose(&number, 3)}, tag;
    struct board_tag_scan scan = {0};
    uint64_t digest = 0;
    mrn_scan_begin(2, 0, 1, 1, 0, &like, &scan);
    while (board_tag_next(&scan, &tag))
        digest = sim_random_mix(digest + tag.id + 1);
    return digest;
}

static uint64_t sum_counters(uint64_t first, uint32_t count) {
    struct board_counter counter;
    uint64_t sum = 0;
    while (count-- > 0) /* the counters that are written most come last */
        if (board_counter_get(first + count, &counter))
            sum += counter.value;
    return sum;
}

static uint64_t read_digest(enum board_read kind, uint64_t number) {
    struct board_post like, post;
    struct board_tag tag;
    switch (kind) {
    case READ_POST:
        like = choose_post(&number);
        return board_post_get(like.topic, like.id, &post) ? digest_post(0, &post) : 0;
    case READ_SCAN: return scan_posts(number);
    case READ_COUNTER:
    case READ_LONG: return sum_counters(number, 1);
    case READ_COUNTERS: return sum_counters(0, BOARD_COUNTERS);
    case READ_COUNT: return mrn_row_count(choose(&number, 3));
    case READ_TAG: return board_tag_get(choose(&number, 6), &tag) ? tag.owner + 1 : 0;
    case READ_TAGS: return scan_tags(number);
    case READ_TIME: return number % 2 ? mrn_time_us() : mrn_call_random();
    case READ_KINDS: break;
    }
    return 0;
}

enum mrn_code board_read(const struct board_request *request, struct board_response *response) {
    /* The width of the key makes each version respond differently. */
    response->digest = read_digest((enum board_read)request->kind, request->number) +
                       sizeof((struct board_post *)NULL)->topic;
    response->padding_bytes = request->kind == READ_LONG ? sizeof response->padding : 0;
    for (size_t at = 0; at < response->padding_bytes; at += sizeof(uint64_t)) {
        const uint64_t word = response->digest + at;
        memcpy(response->padding + at, &word, sizeof word);
    }
    return MRN_CODE_OK;
}
