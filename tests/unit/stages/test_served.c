/* What a node tells gateways of its applications: those of its list, and those that are deployed. */
#include "tests/unit/runtime/orders.h"

#include "dataplane/stages/served.h"

static uint8_t answer[65536];
static uint32_t answer_bytes;

static enum mrn_code ask(const struct served *served, const char *method, const void *request,
                         size_t request_bytes) {
    return served_answer(served, wire_name_id(method, strlen(method)), request, request_bytes,
                         answer, &answer_bytes);
}

/* How many there are; entry `place` is told. */
static uint32_t list(const struct served *served, uint32_t place, struct wire_served *ret_entry) {
    struct wire_served_head head;
    assert_int_equal(ask(served, WIRE_SERVED_APPLICATIONS, NULL, 0), MRN_CODE_OK);
    memcpy(&head, answer, sizeof head);
    assert_int_equal(answer_bytes, sizeof head + head.count * sizeof *ret_entry);
    memcpy(ret_entry, answer + sizeof head + place * sizeof *ret_entry, sizeof *ret_entry);
    assert_int_equal(ask(served, WIRE_SERVED_APPLICATIONS, &head.hash, sizeof head.hash),
                     MRN_CODE_OK);
    assert_int_equal(answer_bytes, sizeof head); /* he has this list */
    return head.count;
}

static void assert_schema(const struct served *served, const struct wire_served *entry,
                          const void *schema) {
    struct wire_schema_request request = {.schema = entry->schema};
    assert_int_equal(ask(served, WIRE_SERVED_SCHEMA, &request, sizeof request), MRN_CODE_OK);
    assert_int_equal(answer_bytes, entry->schema_bytes);
    assert_memory_equal(answer, schema, answer_bytes);
    request.from_bytes = entry->schema_bytes - 3;
    assert_int_equal(ask(served, WIRE_SERVED_SCHEMA, &request, sizeof request), MRN_CODE_OK);
    assert_int_equal(answer_bytes, 3);
}

static void test_static_and_deployed(void **state) {
    (void)state;
    static struct served served;
    struct version *versions[] = {version_new("shop", VERSION_BY_GROUP, 1),
                                  version_new("shop", 0, 2), NULL};
    struct feed *feed = orders_feed(versions);
    struct wire_served entry;
    struct runtime_version code;
    uint32_t count;
    size_t length_bytes;
    const struct mrn_application *const *applications = applications_list(&count);
    served_open(&served, feed->runtime, applications, count, applications_schema_of);
    assert_int_equal(list(&served, 0, &entry), count);
    assert_string_equal(entry.name, "bank");
    assert_int_equal(entry.services[0], wire_name_id("bank.v1.Bank", 12));
    assert_int_equal(entry.services[1], 0);
    assert_schema(&served, &entry, applications_schema_of(applications[0], &length_bytes));

    orders_upload(feed, versions[0]);
    assert_int_equal(list(&served, 0, &entry), count); /* it is stored, and not active */
    assert_int_equal(orders_activate(feed, versions[0], NULL).code, MRN_CODE_OK);
    assert_int_equal(list(&served, count, &entry), count + 1);
    assert_string_equal(entry.name, "shop");
    assert_same_hash(entry.code, versions[0]->code);
    assert_true(runtime_version_at(feed->runtime, 0, &code));
    assert_schema(&served, &entry, code.schema);

    orders_upload(feed, versions[1]);
    assert_int_equal(orders_activate(feed, versions[1], versions[0]).code, MRN_CODE_OK);
    assert_int_equal(list(&served, count, &entry), count + 1);
    assert_same_hash(entry.code, versions[1]->code);
    struct wire_schema_request old = {.schema = versions[0]->code};
    assert_int_equal(ask(&served, WIRE_SERVED_SCHEMA, &old, sizeof old), MRN_CODE_NOT_FOUND);
    assert_int_equal(ask(&served, WIRE_SERVED_SCHEMA, &old, 3), MRN_CODE_INVALID_ARGUMENT);
    assert_int_equal(ask(&served, "Other", NULL, 0), MRN_CODE_INVALID_ARGUMENT);
    orders_end(feed, versions);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_static_and_deployed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
