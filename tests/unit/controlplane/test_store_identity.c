/* A data directory knows whose it is: what is refused, in which words, and what comes back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "arbiter_node.h"
#include "common/files.h"
#include "common/log.h"
#include "dataplane/journal/journal.h"
#include "maroon/application.h"
#include "maroon/error.h"

#define NODES 3

static struct fixture_etcd server;
static struct loop *loop;
static struct http_client *http;
static int cluster_number;
static struct arbiter_node nodes[NODES];
static char dirs[NODES][64];
static char said[8192]; /* by the last start that was refused */

/* ---- a node, as far as its directory goes ---- */

static void set_up(int i, bool single) {
    arbiter_node_setup(&nodes[i], single ? NULL : server.endpoint, (uint8_t)i, single ? 1 : NODES);
    struct control_config *config = &nodes[i].config;
    snprintf(config->cluster, sizeof config->cluster, "s%d", cluster_number);
    snprintf(config->data_dir, sizeof config->data_dir, "%s", dirs[i]);
    config->durable = true;
}

/* What the dataplane does before it takes part: a journal is made, and marked as this node's. */
static void take_part(struct arbiter_node *node, bool sign) {
    char path[MAILBOX_PATH_MAX + 16], text[JOURNAL_TEXT_BYTES];
    snprintf(path, sizeof path, "%s/journal", node->config.data_dir);
    struct journal_config config = {.directory = path, .create = 1, .segment_bytes = 64 << 10};
    struct journal *journal;
    uint64_t cluster_id = arbiter_genesis(node->arbiter)->cluster_id;
    memcpy(config.identity.cluster_id, &cluster_id, sizeof cluster_id);
    assert_int_equal(journal_open(&config, NULL, NULL, &journal, text), 0);
    assert_int_equal(journal_close(journal), 0);
    if (sign)
        assert_int_equal(arbiter_store_sign(&node->config), 0);
}

static int open_one(struct arbiter_node *node) {
    node->ready = false;
    arbiter_node_open(node, loop, http);
    assert_true(arbiter_run_until(loop, &node->ready, PATIENCE_MS));
    return node->error;
}

/* Opens what must be refused, closes it, and keeps its words. */
static int refusal(struct arbiter_node *node) {
    FILE *heard = tmpfile();
    assert_non_null(heard);
    int kept = dup(STDERR_FILENO);
    assert_true(dup2(fileno(heard), STDERR_FILENO) >= 0);
    int error = open_one(node);
    dup2(kept, STDERR_FILENO);
    close(kept);
    rewind(heard);
    said[fread(said, 1, sizeof said - 1, heard)] = '\0';
    fclose(heard);
    arbiter_node_close(node);
    if (strstr(said, "remove"))
        fail_msg("nobody is told to remove data: %s", said);
    return error;
}

static void expect_said(const char *words) {
    if (!strstr(said, words))
        fail_msg("\"%s\" was wanted, and said was: %s", words, said);
}

static void start_cluster(bool sign) {
    for (int i = 0; i < NODES; i++)
        set_up(i, false);
    arbiter_nodes_open(nodes, NODES, loop, http);
    for (int i = 0; i < NODES; i++)
        take_part(&nodes[i], sign);
}

/* One of 8 buffers. */
static const char *in(const char *dir, const char *name) {
    static char paths[8][96];
    static unsigned next;
    char *path = paths[next++ % 8];
    snprintf(path, sizeof paths[0], "%.60s/%.30s", dir, name);
    return path;
}

static void move_folder(const char *from, const char *to) {
    fixture_remove_dir(to);
    assert_int_equal(rename(from, to), 0);
}

/* ---- a cluster ---- */

static void lead_and_publish(struct arbiter_node *node) {
    node->publish_done = false;
    assert_true(arbiter_node_lead(node, loop));
    struct arbiter_epoch epoch = {.entry = {.seq = 1, .term = node->campaign.term}};
    assert_int_equal(arbiter_publish(node->arbiter, &epoch), 0);
    assert_true(arbiter_run_until(loop, &node->publish_done, PATIENCE_MS));
    assert_int_equal(node->publish_error, 0);
}

/* Its volume is not mounted: nothing is registered in its place, and it can come back, for as long
 * as no leader shows that the others live. Then it is replaced, and its old store stays out. */
static void test_empty_directory_waits_for_a_leader(void **state) {
    (void)state;
    char empty[64];
    start_cluster(true);
    uint64_t before = arbiter_incarnation(nodes[0].arbiter);
    arbiter_node_close(&nodes[0]);
    fixture_make_dir(empty, sizeof empty);
    set_up(0, false);
    snprintf(nodes[0].config.data_dir, sizeof nodes[0].config.data_dir, "%s", empty);
    arbiter_node_open(&nodes[0], loop, http);
    arbiter_run_for(loop, 1500);
    assert_false(nodes[0].ready);
    assert_true(arbiter_members(nodes[1].arbiter)[0].incarnation == before);
    arbiter_node_close(&nodes[0]);

    set_up(0, false);
    assert_int_equal(open_one(&nodes[0]), 0);
    assert_true(arbiter_incarnation(nodes[0].arbiter) == before);
    arbiter_node_close(&nodes[0]);

    set_up(0, false);
    snprintf(nodes[0].config.data_dir, sizeof nodes[0].config.data_dir, "%s", empty);
    arbiter_node_open(&nodes[0], loop, http);
    lead_and_publish(&nodes[1]);
    assert_true(arbiter_run_until(loop, &nodes[0].ready, PATIENCE_MS));
    assert_int_equal(nodes[0].error, 0);
    assert_true(arbiter_incarnation(nodes[0].arbiter) > before);
    arbiter_node_close(&nodes[0]);

    set_up(0, false);
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_EXISTS);
    expect_said("store_replaced");
    expect_said("Keep this directory");
    fixture_remove_dir(empty);
    arbiter_nodes_close(nodes + 1, NODES - 1);
}

/* A node that ended before it had a journal has promised nothing: it goes on under its number. */
static void test_first_start_that_failed_is_repeated(void **state) {
    (void)state;
    for (int i = 0; i < NODES; i++)
        set_up(i, false);
    arbiter_nodes_open(nodes, NODES, loop, http);
    uint64_t before = arbiter_incarnation(nodes[0].arbiter);
    arbiter_nodes_close(nodes, NODES);
    assert_int_equal(unlink(in(dirs[0], "incarnation")),
                     0); /* as control_prepare does without a journal */
    set_up(0, false);
    assert_int_equal(open_one(&nodes[0]), 0);
    assert_true(arbiter_incarnation(nodes[0].arbiter) == before);
    arbiter_node_close(&nodes[0]);
}

static void test_directory_of_another_node_is_refused(void **state) {
    (void)state;
    start_cluster(true);
    arbiter_nodes_close(nodes, NODES);
    set_up(2, false);
    snprintf(nodes[2].config.data_dir, sizeof nodes[2].config.data_dir, "%s", dirs[1]);
    assert_int_equal(refusal(&nodes[2]), MRN_ERR_MISMATCH);
    expect_said("store_of_other_node");
    expect_said("store=node_1 ours=node_2 cluster=s");
    expect_said("address=127.0.0.1:3001");
}

/* 0744753 signed nothing: the number is found among the registrations. */
static void test_unsigned_directory_of_another_node_is_refused(void **state) {
    (void)state;
    start_cluster(false);
    arbiter_nodes_close(nodes, NODES);
    for (int i = 0; i < NODES; i++)
        assert_int_equal(unlink(in(dirs[i], "owner.json")), 0);
    set_up(2, false);
    snprintf(nodes[2].config.data_dir, sizeof nodes[2].config.data_dir, "%s", dirs[1]);
    assert_int_equal(refusal(&nodes[2]), MRN_ERR_MISMATCH);
    expect_said("store=node_1 ours=node_2");
    set_up(2, false);
    assert_int_equal(open_one(&nodes[2]), 0); /* its own one opens */
    arbiter_node_close(&nodes[2]);
}

/* A journal on a volume of its own: another one under the same number, or none where one was. */
static void test_journal_of_another_store_is_refused(void **state) {
    (void)state;
    start_cluster(true);
    uint64_t before = arbiter_incarnation(nodes[0].arbiter);
    arbiter_nodes_close(nodes, NODES);
    move_folder(in(dirs[0], "journal"), in(dirs[0], "aside"));
    move_folder(in(dirs[1], "journal"), in(dirs[0], "journal"));
    set_up(0, false);
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
    expect_said("another journal was here before");
    move_folder(in(dirs[0], "aside"), in(dirs[0], "journal"));
    assert_int_equal(unlink(in(dirs[0], "incarnation")),
                     0); /* taken away while the volume was not mounted */
    set_up(0, false);
    assert_int_equal(open_one(&nodes[0]), 0);
    assert_true(arbiter_incarnation(nodes[0].arbiter) == before);
    arbiter_node_close(&nodes[0]);
}

static void test_store_of_another_cluster_is_refused(void **state) {
    (void)state;
    start_cluster(true);
    arbiter_nodes_close(nodes, NODES);
    set_up(0, false);
    snprintf(nodes[0].config.cluster, sizeof nodes[0].config.cluster, "prod");
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
    expect_said("what=cluster ours=prod store=s");
    assert_int_equal(unlink(in(dirs[0], "owner.json")), 0);
    set_up(0, false);
    snprintf(nodes[0].config.cluster, sizeof nodes[0].config.cluster, "prod");
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH); /* and founds nothing */
    expect_said("what=cluster ours=prod ");
    set_up(0, true);
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
    expect_said("what=etcd-endpoints ours=none store=set");
    set_up(0, false);
    nodes[0].config.durable = false;
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
    expect_said("what=durability ours=memory store=disk");
}

/* A journal is executed anew at a start: other applications would make another state of it. */
static void test_store_of_other_applications_is_refused(void **state) {
    (void)state;
    static const struct mrn_application bank = {.name = "bank", .version = 1},
                                        newer = {.name = "bank", .version = 2},
                                        shop = {.name = "shop", .version = 7};
    static const struct mrn_application *const first[] = {&bank}, *const second[] = {&newer},
                                               *const third[] = {&bank, &shop};
    set_up(0, true);
    assert_int_equal(open_one(&nodes[0]), 0);
    take_part(&nodes[0], true); /* as an older build does: without a word of applications */
    arbiter_node_close(&nodes[0]);
    const struct {
        const struct mrn_application *const *applications;
        uint32_t count;
        const char *said; /* NULL: taken */
    } starts[] = {{first, 1, NULL},
                  {second, 1, "what=applications ours=bank:2 store=bank:1"},
                  {third, 2, "what=applications ours=bank:1,shop:7 store=bank:1"},
                  {first, 1, NULL}};
    for (size_t i = 0; i < sizeof starts / sizeof *starts; i++) {
        set_up(0, true);
        nodes[0].config.applications = starts[i].applications;
        nodes[0].config.application_count = starts[i].count;
        if (starts[i].said) {
            assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
            expect_said(starts[i].said);
            continue;
        }
        assert_int_equal(open_one(&nodes[0]), 0);
        assert_int_equal(arbiter_store_sign(&nodes[0].config), 0);
        arbiter_node_close(&nodes[0]);
    }
}

/* ---- a copy of a directory in use ---- */

struct fabric { /* as a starting node sees it: this process answers at every address */
    uint64_t token, nonce;
};

static bool fabric_ask(void *context, const char *address, uint64_t nonce) {
    (void)address;
    ((struct fabric *)context)->nonce = nonce;
    return true;
}

static void fabric_serve(void *context, uint64_t token) {
    (void)context;
    (void)token;
}

static bool fabric_answer(void *context, uint64_t nonce, uint64_t *ret_token) {
    const struct fabric *fabric = context;
    *ret_token = fabric->token;
    return fabric->token && fabric->nonce == nonce;
}

static void test_copy_of_a_store_in_use_is_refused(void **state) {
    (void)state;
    start_cluster(true);
    uint64_t live = nodes[1].arbiter->setup.process_token;
    struct fabric fabric = {.token = live};
    const struct control_probe probe = {
        .ask = fabric_ask, .serve = fabric_serve, .answer = fabric_answer, .context = &fabric};
    static struct arbiter_node copy;
    copy = nodes[1];
    copy.config.probe = &probe;
    assert_int_equal(refusal(&copy), MRN_ERR_EXISTS);
    expect_said("store_in_use");
    assert_true(arbiter_members(nodes[0].arbiter)[1].process_token == live);

    /* One that does not ask registers itself; the node says so, and can be found again. */
    copy.config.probe = NULL;
    assert_int_equal(open_one(&copy), 0);
    arbiter_node_close(&copy);
    arbiter_run_for(loop, 300);
    assert_true(arbiter_await(loop, arbiter_members(nodes[0].arbiter)[1].process_token == live,
                              PATIENCE_MS));
    assert_int_equal(nodes[1].index_losses, 0);
    arbiter_nodes_close(nodes, NODES);
}

/* ---- a single node ---- */

static void start_single(bool sign) {
    set_up(0, true);
    control_derive_keys(&nodes[0].config);
    assert_int_equal(open_one(&nodes[0]), 0);
    take_part(&nodes[0], sign);
    arbiter_node_close(&nodes[0]);
}

static void test_data_of_a_single_node_are_not_founded_over(void **state) {
    (void)state;
    for (int sign = 0; sign < 2; sign++) {
        start_single(sign);
        set_up(0, true);
        nodes[0].config.durable = false;
        assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
        expect_said("what=durability ours=memory store=disk");
        expect_said("start with --durability disk");
        set_up(0, false);
        assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
        expect_said("what=etcd-endpoints ours=set store=none");
        set_up(0, true);
        assert_int_equal(open_one(&nodes[0]), 0);
        arbiter_node_close(&nodes[0]);
    }
}

static void test_another_name_is_refused_with_both(void **state) {
    (void)state;
    for (int sign = 0; sign < 2; sign++) {
        set_up(0, true);
        snprintf(nodes[0].config.cluster, sizeof nodes[0].config.cluster, "main");
        memset(nodes[0].config.member_keys, 0, sizeof nodes[0].config.member_keys);
        control_derive_keys(&nodes[0].config);
        assert_int_equal(open_one(&nodes[0]), 0);
        take_part(&nodes[0], sign);
        arbiter_node_close(&nodes[0]);
        set_up(0, true);
        snprintf(nodes[0].config.cluster, sizeof nodes[0].config.cluster, "prod");
        memset(nodes[0].config.member_keys, 0, sizeof nodes[0].config.member_keys);
        control_derive_keys(&nodes[0].config);
        assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
        expect_said("what=cluster ours=prod store=main");
    }
}

static void test_missing_journal_of_a_single_node_is_refused(void **state) {
    (void)state;
    start_single(true);
    move_folder(in(dirs[0], "journal"), in(dirs[0], "aside"));
    set_up(0, true);
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_NOT_FOUND);
    expect_said("journal_missing");
    move_folder(in(dirs[0], "aside"), in(dirs[0], "journal"));
    set_up(0, true);
    assert_int_equal(open_one(&nodes[0]), 0);
    arbiter_node_close(&nodes[0]);
}

/* A node in memory leaves nothing. What 0744753 left of one is no cluster, either; unless it was
 * written over that of a journal. */
static void test_memory_leaves_no_cluster(void **state) {
    (void)state;
    char *text;
    set_up(0, true);
    nodes[0].config.durable = false;
    assert_int_equal(open_one(&nodes[0]), 0);
    arbiter_node_close(&nodes[0]);
    assert_int_equal(files_read(dirs[0], "embedded.json", 1 << 20, &text), MRN_ERR_NOT_FOUND);
    start_single(false);
    assert_int_equal(files_read(dirs[0], "embedded.json", 1 << 20, &text), 0);
    char *durable = strstr(text, "\"durable\": true");
    char *id = strstr(text, "\"clusterId\": \"");
    assert_true(durable && id);
    for (int i = 0; i < 15; i++)
        durable[i] = "\"durable\":false"[i];
    text[2] = '_'; /* the releases that did this wrote no checksum */
    id[15] = id[15] == '1' ? '2' : '1';
    assert_int_equal(files_replace(dirs[0], "embedded.json", text, strlen(text)), 0);
    free(text);
    set_up(0, true);
    assert_int_equal(refusal(&nodes[0]), MRN_ERR_MISMATCH);
    expect_said("journal_of_other_cluster");
    move_folder(in(dirs[0], "journal"), in(dirs[0], "aside"));
    set_up(0, true);
    assert_int_equal(open_one(&nodes[0]), 0);
    arbiter_node_close(&nodes[0]);
}

/* ---- */

static int start(void **state) {
    (void)state;
    mrn_log_set_level(MRN_LOG_ERROR);
    if (!fixture_etcd_start(&server, NULL)) {
        printf("etcd (Debian: etcd-server) is needed for this test\n");
        exit(77);
    }
    loop = loop_create();
    http = http_client_create(loop);
    return loop && http ? 0 : -1;
}

static int stop(void **state) {
    (void)state;
    http_client_destroy(http);
    loop_destroy(loop);
    fixture_etcd_stop(&server);
    return 0;
}

static int make_dirs(void **state) {
    (void)state;
    cluster_number++;
    for (int i = 0; i < NODES; i++)
        fixture_make_dir(dirs[i], sizeof dirs[i]);
    return 0;
}

static int remove_dirs(void **state) {
    (void)state;
    for (int i = 0; i < NODES; i++)
        fixture_remove_dir(dirs[i]);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_dirs, remove_dirs)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_empty_directory_waits_for_a_leader),
        TEST(test_first_start_that_failed_is_repeated),
        TEST(test_directory_of_another_node_is_refused),
        TEST(test_unsigned_directory_of_another_node_is_refused),
        TEST(test_journal_of_another_store_is_refused),
        TEST(test_store_of_another_cluster_is_refused),
        TEST(test_store_of_other_applications_is_refused),
        TEST(test_copy_of_a_store_in_use_is_refused),
        TEST(test_data_of_a_single_node_are_not_founded_over),
        TEST(test_another_name_is_refused_with_both),
        TEST(test_missing_journal_of_a_single_node_is_refused),
        TEST(test_memory_leaves_no_cluster),
    };
    return cmocka_run_group_tests_name("store_identity", tests, start, stop);
}
