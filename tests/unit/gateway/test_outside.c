/* Outside calls, between nodes and services that the test plays: what is asked, how often and under which
 * key, what the nodes are told. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "gateway/client_system.h"
#include "gateway/outside/outside.h"
#include "gateway/server/catalog.h"
#include "proto/parts.h"
#include "proto/tasks.pb-c.h"
#include "proto/wire.h"
#include "proto/wire_served.h"
#include "tests/unit/gateway/outside_nodes.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define KEY "Idempotency-Key: "
#define SECRET "sesame-open"
#define TEN "abra/cadab"
#define TEN_ESCAPED "abra\\/cadab"
#define LONG TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN
#define LONG_ESCAPED                                                                    \
    TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED \
        TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED TEN_ESCAPED
#define REQUEST_BYTES 4096

extern const unsigned char outside_set[], outside_older_set[];
extern const size_t outside_set_bytes, outside_older_set_bytes;

/* ---- a service ---- */

struct shelf {
    int listener;
    pthread_t thread;
    const char *const
        *script;       /* what each request is answered; "": the connection ends; NULL: the end */
    uint32_t count;    /* of requests */
    _Atomic bool slow; /* it does not respond yet */
    char first[REQUEST_BYTES], keys[8][32];
};

static void read_request(int connection, char request[REQUEST_BYTES]) {
    size_t length = 0, body = 0, whole = SIZE_MAX;
    while (length < whole) {
        ssize_t got = recv(connection, request + length, REQUEST_BYTES - 1 - length, 0);
        if (got <= 0)
            break;
        length += (size_t)got;
        request[length] = '\0';
        const char *end = strstr(request, "\r\n\r\n"), *told = strstr(request, "Content-Length: ");
        body = told ? strtoul(told + 16, NULL, 10) : 0;
        whole = end ? (size_t)(end + 4 - request) + body : SIZE_MAX;
    }
}

static void *serve(void *context) {
    struct shelf *s = context;
    for (; s->script[s->count]; s->count++) {
        char request[REQUEST_BYTES] = "";
        int connection = accept(s->listener, NULL, NULL);
        assert(connection >= 0);
        read_request(connection, request);
        const char *key = strstr(request, KEY), *answer = s->script[s->count];
        if (key)
            snprintf(s->keys[s->count], sizeof s->keys[0], "%.*s",
                     (int)strcspn(key + strlen(KEY), "\r"), key + strlen(KEY));
        if (!s->count)
            memcpy(s->first, request, sizeof s->first);
        while (atomic_load(&s->slow))
            usleep(1000);
        if (!strcmp(answer, "silence"))
            (void)recv(connection, request, 1, 0); /* until the other side has enough */
        else
            (void)send(connection, answer, strlen(answer), MSG_NOSIGNAL);
        close(connection);
    }
    return NULL;
}

static uint16_t shelf_open(struct shelf *s, const char *const *script) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    *s = (struct shelf){.script = script, .listener = socket(AF_INET, SOCK_STREAM, 0)};
    assert(s->listener >= 0);
    assert_true(!bind(s->listener, (struct sockaddr *)&address, length) &&
                !listen(s->listener, 9) &&
                !getsockname(s->listener, (struct sockaddr *)&address, &length));
    assert_int_equal(pthread_create(&s->thread, NULL, serve, s), 0);
    return ntohs(address.sin_port);
}

static void shelf_close(struct shelf *s) {
    pthread_join(s->thread, NULL);
    close(s->listener);
}

/* ---- between them ---- */

#define OK "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"
#define BUSY "HTTP/1.1 503 Busy\r\nRetry-After: 0\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

/* The gateway reads Waiting for an idle service whenever it looks. */
#define IDLE "[outside.v1.Attic]\nurl = http://127.0.0.1:9\n"

static char path[64];

static void write_file(const char *text) {
    FILE *file = fopen(path, "we");
    assert(file);
    assert_true(fputs(text, file) >= 0 && fclose(file) == 0);
}

/* What the gateway has learned: the active version, and the one before it. */
static bool know(uint32_t count) {
    char text[CATALOG_TEXT_BYTES];
    const uint32_t own = wire_name_id("outside.v1.Own", 14), none = WIRE_SERVED_NONE;
    const struct catalog_application applications[] = {
        {.name = "outside",
         .schema = outside_set,
         .schema_bytes = outside_set_bytes,
         .services = &own,
         .service_count = 1},
        {.name = "outside",
         .schema = outside_older_set,
         .schema_bytes = outside_older_set_bytes,
         .services = &none,
         .service_count = 1},
    };
    struct catalog *catalog = catalog_make(applications, count, text);
    if (!catalog || catalog->service_count != 1 || catalog->outside_count != 1 + count)
        return false;
    catalog_use(catalog);
    return true;
}

/* The gateway, with a shelf at this port. */
static void start(uint16_t port, const char *more) {
    FILE *file = fopen(path, "we");
    assert(file);
    fprintf(file,
            "[outside.v1.Shelf]\nurl = http://127.0.0.1:%u/api\nheader = X-Key: ${env:TEST_KEY}\n"
            "pause-ms = 1\ntimeout-ms = 10000\n%s",
            port, more);
    assert_int_equal(fclose(file), 0);
    memset(nodes.asks, 0, sizeof nodes.asks);
    nodes.count = nodes.looks = nodes.claims = nodes.shows = 0;
    nodes.offers = 0;
    memset(nodes.leases, 0, sizeof nodes.leases);
    nodes.late = nodes.full = nodes.older = nodes.names_owner = nodes.withholds = nodes.outdated =
        false;
    transaction_bytes = 1048576;
    assert_true(outside_start(NULL, path, 0));
}

static void stop(void) {
    outside_stop();
    outside_free();
}

static void test_a_call(void **state) {
    (void)state;
    static const char *const script[] = {
        OK "{\"text\":\"the key is " SECRET "\",\"price\":\"7\",\"new\":{}}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED && a->code == 0);
    assert_string_equal(a->text, "the key is " SECRET);
    shelf_close(&shelf);
    assert_ptr_equal(strstr(shelf.first, "POST /api/outside.v1.Shelf/Get HTTP/1.1\r\n"),
                     shelf.first);
    assert_non_null(strstr(shelf.first, "\r\nContent-Type: application/json\r\n"));
    assert_non_null(strstr(shelf.first, "\r\nConnect-Protocol-Version: 1\r\n"));
    assert_non_null(strstr(shelf.first, "\r\nConnect-Timeout-Ms: 10000\r\n"));
    assert_non_null(strstr(shelf.first, "\r\nAccept-Encoding: identity\r\n"));
    assert_non_null(strstr(shelf.first, "\r\nX-Key: " SECRET "\r\n"));
    assert_non_null(strstr(shelf.first, "\r\n\r\n{\"name\":\"tea\"}"));
    assert_string_equal(shelf.keys[0], "key-1");
    stop();
}

/* It has a field that the active version has no more: the service gets it all the same. */
static void test_a_request_of_an_older_version(void **state) {
    (void)state;
    static const char *const script[] = {OK "{\"text\":\"here\"}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    nodes.older = true;
    assert_string_equal(answer_of(ask("outside.v1.Shelf", 0))->text, "here");
    shelf_close(&shelf);
    assert_non_null(strstr(shelf.first, "\r\n\r\n{\"name\":\"tea\",\"size\":{\"cups\":4}}"));
    stop();
}

/* Its version is active already, and this gateway has not heard of it. */
static void test_a_request_of_a_newer_version(void **state) {
    (void)state;
    static const char *const script[] = {OK "{\"text\":\"here\"}", NULL};
    struct shelf shelf;
    assert_true(know(1));
    start(shelf_open(&shelf, script), "");
    nodes.older = true;
    uint32_t place = ask("outside.v1.Shelf", 0);
    usleep(200000); /* so long it could be sent without the field */
    assert_true(know(2));
    assert_string_equal(answer_of(place)->text, "here");
    shelf_close(&shelf);
    assert_non_null(strstr(shelf.first, "\r\n\r\n{\"name\":\"tea\",\"size\":{\"cups\":4}}"));
    stop();
}

/* Not even its beginning, where a message would show but the first bytes of a value. */
static void test_a_long_secret(void **state) {
    (void)state;
    static const char wrong[] = OK "{\"price\":\"" LONG_ESCAPED "\"}",
                      broken[] = OK "{\"price\":" LONG_ESCAPED "}",
                      typed[] = "HTTP/1.1 200 OK\r\nContent-Type: a/" LONG
                                "\r\nConnection: close\r\n\r\n{}",
                      refused[] = "HTTP/1.1 400 No\r\nContent-Type: application/json\r\n"
                                  "Connection: close\r\n\r\n{\"code\":\"aborted\",\"message\":"
                                  "\"" LONG_ESCAPED "\"}";
    static const char *const script[] = {wrong, broken, typed, refused, NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "header = X-Long: ${env:TEST_LONG}\nattempts = 1\n");
    for (int i = 0; i < 4; i++) {
        const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
        assert_true(a->code != 0 && *a->message);
        if (strstr(a->message, "abra"))
            fail_msg("%d: %s", i, a->message);
    }
    shelf_close(&shelf);
    stop();
}

static void test_a_call_in_protobuf(void **state) {
    (void)state;
    static const char good[] = "HTTP/1.1 200 OK\r\nContent-Type: application/proto\r\n"
                               "Content-Length: 13\r\nConnection: close\r\n\r\n\x0a\x0b" SECRET;
    static const char *const script[] = {good, NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "encoding = proto\nservice = library.v2.Shelf\n");
    const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED && a->code == 0);
    assert_string_equal(a->text, SECRET);
    shelf_close(&shelf);
    assert_ptr_equal(strstr(shelf.first, "POST /api/library.v2.Shelf/Get HTTP/1.1\r\n"),
                     shelf.first);
    assert_non_null(strstr(shelf.first, "\r\nContent-Type: application/proto\r\n"));
    assert_non_null(strstr(shelf.first, "\r\n\r\n\x0a\x03tea"));
    stop();
}

static void test_one_key_over_all_attempts(void **state) {
    (void)state;
    static const char good[] = OK "{}";
    static const char *const script[] = {
        BUSY, "", "HTTP/1.1 500 Oh\r\nConnection: close\r\n\r\n", "HTTP/1.1 20", good, NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED && a->code == 0);
    shelf_close(&shelf);
    for (uint32_t i = 0; i < 5; i++)
        assert_string_equal(shelf.keys[i], "key-1");
    stop();
}

static void test_three_outcomes(void **state) {
    (void)state;
    static const char *const busy[] = {BUSY, BUSY, NULL}, *const doubtful[] = {"", BUSY, NULL},
                             *const silent[] = {"silence", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, busy), "attempts = 2\n");
    const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_NOT_DONE &&
                a->code == MRN_CODE_UNAVAILABLE);
    shelf_close(&shelf);
    stop();
    start(shelf_open(&shelf, doubtful), "attempts = 2\n"); /* the first may have done it */
    a = answer_of(ask("outside.v1.Shelf", 0));
    assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN);
    shelf_close(&shelf);
    stop();
    start(shelf_open(&shelf, silent), "attempts = 1\n[outside.v1.Shelf/Get]\ntimeout-ms = 50\n");
    a = answer_of(ask("outside.v1.Shelf", 0));
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_UNKNOWN &&
                a->code == MRN_CODE_DEADLINE_EXCEEDED);
    shelf_close(&shelf);
    stop();
}

static void test_nobody_listens(void **state) {
    (void)state;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    int held =
        socket(AF_INET, SOCK_STREAM, 0); /* bound, so nobody else gets it; it does not listen */
    assert(held >= 0);
    assert_true(!bind(held, (struct sockaddr *)&address, length) &&
                !getsockname(held, (struct sockaddr *)&address, &length));
    start(ntohs(address.sin_port), "attempts = 3\n");
    uint32_t fresh = ask("outside.v1.Shelf", 0), doubted = ask("outside.v1.Shelf", 1);
    assert_int_equal(answer_of(fresh)->outcome, MAROON__V1__OUTCOME__OUTCOME_NOT_DONE);
    /* another gateway has tried, and did not know */
    assert_int_equal(answer_of(doubted)->outcome, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN);
    struct outside_facts facts;
    outside_facts(&facts);
    assert_true(facts.attempts >= 6 && facts.services == 1 && facts.away == 1);
    close(held);
    stop();
}

/* What becomes of an answer with a text of so many bytes, for which there is one request. */
static const struct ask *answered_with(size_t text_bytes) {
    static char answer[PARTS_MESSAGE_BYTES + 200];
    static const char *const script[] = {answer, NULL};
    struct shelf shelf;
    int at = snprintf(answer, sizeof answer, OK "{\"text\":\"");
    memset(answer + at, 'x', text_bytes);
    memcpy(answer + at + text_bytes, "\"}", 3);
    start(shelf_open(&shelf, script), "");
    const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
    shelf_close(&shelf);
    stop();
    return a;
}

static void test_too_long_a_response_is_held(void **state) {
    (void)state;
    const size_t most_bytes = PARTS_MESSAGE_BYTES - 4; /* field and length take the rest */
    const struct ask *a = answered_with(most_bytes);
    assert_true(a->outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED && a->code == MRN_CODE_OK);
    a = answered_with(most_bytes + 1);
    assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN);
    assert_string_equal(a->message,
                        "unusable: the response has 1048577 bytes; the limit is 1048576");
}

/* Only the refused response is held: `on-unusable = empty` would turn a held error into a success. */
static void test_the_nodes_refuse_a_report(void **state) {
    (void)state;
    static const char *const script[] = {
        OK "{}",
        "HTTP/1.1 400 No\r\nContent-Type: application/json\r\n\r\n{\"code\":\"not_found\"}", NULL};
    static const char *const messages[] = {"unusable: the nodes refused the response: full",
                                           "the nodes refused the service's error: full"};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    nodes.full = true;
    for (int i = 0; i < 2; i++) {
        const struct ask *a = answer_of(ask("outside.v1.Shelf", 0));
        assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN);
        assert_string_equal(a->message, messages[i]);
    }
    shelf_close(&shelf);
    stop();
}

static void test_a_service_cannot_forge_a_hold(void **state) {
    (void)state;
    static const char *const script[] = {
        "HTTP/1.1 500 Oh\r\nContent-Type: application/json\r\n\r\n{\"message\":\"unusable: card\"}",
        NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "attempts = 1\n");
    assert_string_equal(answer_of(ask("outside.v1.Shelf", 0))->message,
                        "the service reported unusable: card");
    shelf_close(&shelf);
    stop();
}

/* Another gateway may be able to call it; this one can once its file says so. */
static void test_what_is_not_listed(void **state) {
    (void)state;
    static const char *const shelf_script[] = {OK "{}", NULL}, *const attic_script[] = {OK "{}",
                                                                                        NULL};
    struct shelf shelf, attic;
    char text[128];
    start(shelf_open(&shelf, shelf_script), "");
    uint32_t place = ask("outside.v1.Attic", 0);
    (void)answer_of(ask("outside.v1.Shelf", 0));
    assert_false(nodes.asks[place].claimed);
    snprintf(text, sizeof text, "[outside.v1.Attic]\nurl = http://127.0.0.1:%u\n",
             shelf_open(&attic, attic_script));
    write_file(text);
    assert_int_equal(answer_of(place)->code, MRN_CODE_OK);
    shelf_close(&shelf);
    shelf_close(&attic);
    stop();
}

/* Its call may have ended: if it were refused, nobody would ever hear of it. */
static void test_what_no_application_declares(void **state) {
    (void)state;
    start(9, "");
    write_file("[outside.v1.Cellar]\nurl = http://127.0.0.1:9\n");
    const struct ask *a = answer_of(ask("outside.v1.Cellar", 0));
    assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_LEFT);
    assert_string_equal(a->message, "no application here declares outside.v1.Cellar/Get any more");
    stop();
}

static void set_flag(bool *flag, bool value) {
    pthread_mutex_lock(&nodes.mutex);
    *flag = value;
    pthread_mutex_unlock(&nodes.mutex);
}

/* Returns the place of a call that the gateway has claimed, and cannot read until `withholds` is cleared. */
static uint32_t ask_withheld(void) {
    struct outside_facts facts;
    set_flag(&nodes.withholds, true);
    const uint32_t place = ask("outside.v1.Shelf", 0);
    for (outside_facts(&facts); !facts.calls; outside_facts(&facts))
        usleep(1000);
    return place;
}

static void assert_returned_unsent(uint32_t place) {
    const struct ask *a = answer_of(place);
    assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_LEFT);
    assert_int_equal(a->attempts, 0);
}

/* What it has not done it leaves to others as soon as it may no longer do it. */
static void test_what_is_no_longer_listed(void **state) {
    (void)state;
    struct outside_facts facts;
    start(9, "");
    const uint32_t place = ask_withheld();
    write_file("# nothing\n");
    for (outside_facts(&facts); facts.services; outside_facts(&facts))
        usleep(1000);
    set_flag(&nodes.withholds, false);
    assert_returned_unsent(place);
    stop();
}

static void test_a_silent_service_holds_up_no_others(void **state) {
    (void)state;
    static const char *const silent[] = {"silence", "silence", NULL}, *const good[] = {OK "{}",
                                                                                       NULL};
    struct shelf shelf, attic;
    char more[128];
    uint16_t port = shelf_open(&shelf, silent);
    snprintf(more, sizeof more, "at-once = 2\n[outside.v1.Attic]\nurl = http://127.0.0.1:%u\n",
             shelf_open(&attic, good));
    start(port, more);
    for (int i = 0; i < 20; i++)
        (void)ask("outside.v1.Shelf", 0);
    const struct ask *a = answer_of(ask("outside.v1.Attic", 0));
    assert_int_equal(a->outcome, MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
    shelf_close(&attic);
    stop(); /* ends both connections */
    shelf_close(&shelf);
    uint32_t claimed = 0;
    for (int i = 0; i < 20;
         i++) { /* what it had is given back, as nobody knows what became of it */
        const struct ask *held = &nodes.asks[i];
        claimed += held->claimed;
        assert_int_equal(held->claimed, held->answered);
        assert_int_equal(held->outcome, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN);
    }
    assert_int_equal(claimed, 2);
}

/* Makes the gateway look what waits, so often. */
static void look(uint32_t times) {
    for (uint32_t i = 0; i < times; i++) {
        pthread_mutex_lock(&nodes.mutex);
        uint32_t before = nodes.looks;
        pthread_mutex_unlock(&nodes.mutex);
        nodes.begun(nodes.begun_user);
        pthread_mutex_lock(&nodes.mutex);
        while (nodes.looks == before)
            pthread_cond_wait(&nodes.cond, &nodes.mutex);
        pthread_mutex_unlock(&nodes.mutex);
    }
}

/* A claim is a transaction of the whole cluster: none is made that can give nothing. */
static void test_no_claim_without_room(void **state) {
    (void)state;
    static const char *const script[] = {"silence", OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script),
          "at-once = 1\n[outside.v1.Shelf/Get]\ntimeout-ms = 600000\n" IDLE);
    uint32_t first = ask("outside.v1.Shelf", 0), second = ask("outside.v1.Shelf", 0);
    look(20);
    pthread_mutex_lock(&nodes.mutex);
    assert_true(nodes.asks[first].claimed && !nodes.asks[second].claimed);
    assert_int_equal(nodes.claims, 1);
    nodes.asks[first].over = true; /* then there is room */
    pthread_mutex_unlock(&nodes.mutex);
    assert_int_equal(answer_of(second)->code, MRN_CODE_OK);
    shelf_close(&shelf);
    stop();
}

static void test_claims_that_return_nothing_back_off(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", NULL};
    struct shelf shelf;
    time_t began_s = time(NULL);
    nodes.no_room = true;
    start(shelf_open(&shelf, script), IDLE);
    uint32_t place = ask("outside.v1.Shelf", 0);
    look(200);
    pthread_mutex_lock(&nodes.mutex);
    assert_in_range(nodes.claims, 1, 10 + time(NULL) - began_s);
    nodes.no_room = false;
    pthread_mutex_unlock(&nodes.mutex);
    assert_int_equal(answer_of(place)->code, MRN_CODE_OK);
    shelf_close(&shelf);
    stop();
}

/* Even if another gateway has claimed the call meanwhile. */
static void test_a_request_outlasts_its_lease(void **state) {
    (void)state;
    static const char *const script[] = {OK "{\"text\":\"slow\"}", OK "{}", NULL};
    struct shelf shelf;
    struct outside_facts facts;
    start(shelf_open(&shelf, script), "timeout-ms = 600000\n" IDLE);
    atomic_store(&shelf.slow, true);
    uint32_t sent = ask("outside.v1.Shelf", 0);
    for (outside_facts(&facts); !facts.attempts; outside_facts(&facts))
        usleep(1000);
    pthread_mutex_lock(&nodes.mutex);
    nodes.unreachable = true;
    while (nodes.failed_renewals < 4) /* they are half a lease apart */
        pthread_cond_wait(&nodes.cond, &nodes.mutex);
    pthread_mutex_unlock(&nodes.mutex);
    uint32_t unsent = ask("outside.v1.Shelf", 0);
    look(20);
    pthread_mutex_lock(&nodes.mutex);
    assert_false(nodes.asks[unsent].claimed);
    nodes.asks[sent].over = true;
    nodes.unreachable = false;
    while (!nodes.asks[unsent].claimed)
        pthread_cond_wait(&nodes.cond, &nodes.mutex);
    pthread_mutex_unlock(&nodes.mutex);
    atomic_store(&shelf.slow, false);
    assert_string_equal(answer_of(sent)->text, "slow");
    assert_int_equal(answer_of(unsent)->code, MRN_CODE_OK);
    shelf_close(&shelf);
    stop();
}

static void test_a_drain_returns_unsent_calls_and_outlasts_silent_nodes(void **state) {
    (void)state;
    nodes.delays = true;
    start(9, "");
    const uint32_t place = ask_withheld();
    outside_drain();
    assert_returned_unsent(place);
    while (!outside_is_drained())
        usleep(1000);
    outside_stop();
    nodes.delayed(nodes.delayed_user, &(struct mrn_gateway_answer){.error = MRN_ERR_CLOSED});
    outside_free();
}

static void test_a_claim_does_not_wait_for_the_previous_result_to_commit(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "at-once = 1\n");
    pthread_mutex_lock(&nodes.mutex);
    nodes.delays = true;
    nodes.asks[0] = nodes.asks[1] = (struct ask){.service = "outside.v1.Shelf"};
    nodes.count = 2;
    pthread_mutex_unlock(&nodes.mutex);
    assert_int_equal(answer_of(1)->outcome, MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
    const Maroon__V1__AnswerResponse response = MAROON__V1__ANSWER_RESPONSE__INIT;
    (void)reply(nodes.delayed, nodes.delayed_user, &response);
    shelf_close(&shelf);
    stop();
    assert_int_equal(nodes.claims, 2);
}

static void test_a_batch_of_reports_does_not_wait_for_a_silent_call(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", "silence", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "at-once = 2\n[outside.v1.Shelf/Get]\ntimeout-ms = 600000\n");
    pthread_mutex_lock(&nodes.mutex);
    while (nodes.count < 4)
        nodes.asks[nodes.count++] = (struct ask){.service = "outside.v1.Shelf"};
    while (!nodes.asks[2].claimed)
        pthread_cond_wait(&nodes.cond, &nodes.mutex);
    assert_int_equal(nodes.asks[0].answered + nodes.asks[1].answered, 1);
    pthread_mutex_unlock(&nodes.mutex);
    stop();
    shelf_close(&shelf);
    assert_false(nodes.asks[3].claimed);
}

static void test_an_ask_that_names_its_version_needs_no_show(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    for (int i = 0; i < 2; i++) {
        nodes.names_owner = i == 1;
        assert_int_equal(answer_of(ask("outside.v1.Shelf", 0))->outcome,
                         MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
        assert_int_equal(nodes.shows, 1);
    }
    shelf_close(&shelf);
    stop();
}

static void test_what_nobody_needs_is_ended(void **state) {
    (void)state;
    static const char *const silent[] = {"silence", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, silent), "timeout-ms = 600000\n");
    uint32_t place = ask("outside.v1.Shelf", 0);
    pthread_mutex_lock(&nodes.mutex);
    nodes.asks[place].over = true; /* its method was cancelled */
    pthread_mutex_unlock(&nodes.mutex);
    shelf_close(&shelf); /* once the connection ends */
    stop();
    assert_false(nodes.asks[place].answered);
}

static void test_late_answers_are_counted(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", NULL};
    struct shelf shelf;
    struct outside_facts before, after;
    outside_facts(&before);
    start(shelf_open(&shelf, script), "");
    nodes.late = true;
    (void)answer_of(ask("outside.v1.Shelf", 0));
    shelf_close(&shelf);
    do
        outside_facts(&after);
    while (after.late == before.late);
    assert_int_equal(after.answered, before.answered);
    stop();
}

/* The nodes lease a new call. Returns its place. */
static uint32_t lease(void) {
    pthread_mutex_lock(&nodes.mutex);
    uint32_t place = nodes.count++;
    nodes.asks[place] = (struct ask){.service = "outside.v1.Shelf", .claimed = true};
    assert_int_equal(add_lease(nodes.leases, place + 1), place);
    pthread_mutex_unlock(&nodes.mutex);
    return place;
}

static uint32_t deliver(uint32_t place, int64_t age_us) {
    const struct wire_lease head = {
        .ask = place + 1, .service = wire_name_id("outside.v1.Shelf", 16), .number = place};
    const struct mrn_gateway_answer answer = {.bytes = (const uint8_t *)&head,
                                              .length_bytes = sizeof head};
    nodes.leased(nodes.leased_user, &answer, clock_read_us(CLOCK_MONOTONIC) - (uint64_t)age_us);
    return place;
}

static void test_leases_count_once_in_order_and_within_the_limit(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", OK "{}", OK "{}", OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "at-once = 1\n");
    (void)answer_of(ask("outside.v1.Shelf", 0));
    uint32_t first = deliver(lease(), 0);
    assert_int_equal(answer_of(first)->outcome, MAROON__V1__OUTCOME__OUTCOME_ANSWERED);

    (void)deliver(first, 0); /* a second Answer would fail */
    uint32_t lost = lease(), surplus = deliver(lease(), 0);
    assert_int_equal(answer_of(lost)->outcome, MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
    assert_int_equal(answer_of(surplus)->outcome, MAROON__V1__OUTCOME__OUTCOME_LEFT);

    struct outside_facts facts;
    do
        outside_facts(&facts);
    while (facts.calls > 0);
    uint32_t offers = nodes.offers, stale = deliver(lease(), 900000); /* a lease lasts 1 s */
    assert_int_equal(answer_of(stale)->outcome, MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
    assert_int_equal(nodes.offers, offers + 1);
    shelf_close(&shelf);
    assert_int_equal(nodes.offered, 1);
    stop();
    assert_int_equal(nodes.offered, 0);
}

/* The loop reads the clock once per pass, and a lease can begin during a pass. */
static void test_a_lease_newer_than_the_loops_clock_is_valid(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "");
    (void)answer_of(ask("outside.v1.Shelf", 0));
    assert_int_equal(answer_of(deliver(lease(), -60000000))->outcome,
                     MAROON__V1__OUTCOME__OUTCOME_ANSWERED);
    shelf_close(&shelf);
    stop();
}

static void test_no_offer_without_keys(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), "idempotency-header = none\n");
    assert_int_equal(answer_of(ask("outside.v1.Shelf", 0))->code, MRN_CODE_OK);
    shelf_close(&shelf);
    stop();
    assert_int_equal(nodes.offers, 0);
}

static void test_calls_wait_for_the_current_system_tables(void **state) {
    (void)state;
    static const char *const script[] = {OK "{}", NULL};
    struct shelf shelf;
    start(shelf_open(&shelf, script), IDLE);
    set_flag(&nodes.outdated, true);
    uint32_t place = ask("outside.v1.Shelf", 0);
    look(20);
    pthread_mutex_lock(&nodes.mutex);
    assert_int_equal(nodes.claims, 0);
    nodes.outdated = false;
    pthread_mutex_unlock(&nodes.mutex);
    assert_int_equal(answer_of(place)->code, MRN_CODE_OK);
    shelf_close(&shelf);
    stop();

    start(9, "");
    place = ask_withheld();
    set_flag(&nodes.outdated, true);
    set_flag(&nodes.withholds, false);
    assert_returned_unsent(place);
    stop();
}

static int make(void **state) {
    (void)state;
    snprintf(path, sizeof path, "/tmp/maroon-outside-calls-%d", (int)getpid());
    setenv("TEST_KEY", SECRET, 1);
    setenv("TEST_LONG", LONG, 1);
    return !know(2);
}

static int end(void **state) {
    (void)state;
    catalog_use(NULL);
    return unlink(path);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_call),
        cmocka_unit_test(test_a_request_of_an_older_version),
        cmocka_unit_test(test_a_request_of_a_newer_version),
        cmocka_unit_test(test_a_long_secret),
        cmocka_unit_test(test_a_call_in_protobuf),
        cmocka_unit_test(test_one_key_over_all_attempts),
        cmocka_unit_test(test_three_outcomes),
        cmocka_unit_test(test_nobody_listens),
        cmocka_unit_test(test_too_long_a_response_is_held),
        cmocka_unit_test(test_the_nodes_refuse_a_report),
        cmocka_unit_test(test_a_service_cannot_forge_a_hold),
        cmocka_unit_test(test_what_is_not_listed),
        cmocka_unit_test(test_what_no_application_declares),
        cmocka_unit_test(test_what_is_no_longer_listed),
        cmocka_unit_test(test_a_silent_service_holds_up_no_others),
        cmocka_unit_test(test_no_claim_without_room),
        cmocka_unit_test(test_claims_that_return_nothing_back_off),
        cmocka_unit_test(test_a_request_outlasts_its_lease),
        cmocka_unit_test(test_a_drain_returns_unsent_calls_and_outlasts_silent_nodes),
        cmocka_unit_test(test_a_claim_does_not_wait_for_the_previous_result_to_commit),
        cmocka_unit_test(test_a_batch_of_reports_does_not_wait_for_a_silent_call),
        cmocka_unit_test(test_an_ask_that_names_its_version_needs_no_show),
        cmocka_unit_test(test_what_nobody_needs_is_ended),
        cmocka_unit_test(test_late_answers_are_counted),
        cmocka_unit_test(test_leases_count_once_in_order_and_within_the_limit),
        cmocka_unit_test(test_a_lease_newer_than_the_loops_clock_is_valid),
        cmocka_unit_test(test_no_offer_without_keys),
        cmocka_unit_test(test_calls_wait_for_the_current_system_tables),
    };
    return cmocka_run_group_tests(tests, make, end);
}
