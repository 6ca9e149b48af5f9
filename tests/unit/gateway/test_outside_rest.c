/* The requests that routes make of messages, and the messages that REST responses become. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/outside/rest.h"
#include "schema/descriptors.h"
#include "schema/external_routes.h"
#include "tests/unit/gateway/routed_set.h"

extern const unsigned char outside_rest_set[];
extern const size_t outside_rest_set_bytes;

static const struct rest_style JSON = {0}, FORM = {.form = true}, CAMEL = {.json_names = true};

static struct plan_owner owner;
static struct descriptors *descriptors;
static char text[4096];

/* Tests write ' for ". */
static char *requote(char *json, char from, char to) {
    for (char *at = json; (at = strchr(at, from));)
        *at = to;
    return json;
}

static const ProtobufCMethodDescriptor *find(const char *name, const struct http_rule **ret_route) {
    const struct descriptors_service *service = &descriptors->services[0];
    const ProtobufCMethodDescriptor *method =
        protobuf_c_service_descriptor_get_method_by_name(service->descriptor, name);
    *ret_route = service->routes[method - service->descriptor->methods].list;
    assert_null((*ret_route)->error);
    return method;
}

/* Returns "TARGET BODY", "TARGET", or "error: MESSAGE". */
static const char *request_of(const char *name, struct rest_style style, const char *message) {
    const struct http_rule *route;
    const ProtobufCMessageDescriptor *type = find(name, &route)->input;
    char error[TRANSCODE_TEXT_BYTES], *json = requote(strdup(message), '\'', '"');
    uint8_t *bytes;
    size_t length_bytes;
    struct rest_request request;
    if (gateway_transcode_in(type, json, strlen(json), &bytes, &length_bytes, error))
        fail_msg("%s", error);
    if (rest_request_make(route, style, type, bytes, length_bytes, &request, error))
        snprintf(text, sizeof text, "error: %s", error);
    else
        snprintf(text, sizeof text, "%s%s%s", request.target, request.body ? " " : "",
                 request.body ? request.body : "");
    rest_request_free(&request);
    free(bytes);
    free(json);
    return requote(text, '"', '\'');
}

/* Returns the message in protobuf's JSON mapping, or "error: MESSAGE". */
static const char *response_of(const char *name, const char *body) {
    const struct http_rule *route;
    const ProtobufCMessageDescriptor *type = find(name, &route)->output;
    char error[TRANSCODE_TEXT_BYTES], *json = requote(strdup(body), '\'', '"'), *out = NULL;
    uint8_t *bytes = NULL;
    size_t length_bytes;
    if (!rest_response_read(route, JSON, type, json, strlen(json), &bytes, &length_bytes, error))
        assert_int_equal(gateway_transcode_out(type, bytes, length_bytes, &out), 0);
    snprintf(text, sizeof text, "%s%s", out ? "" : "error: ", out ? out : error);
    free(out);
    free(bytes);
    free(json);
    return requote(text, '"', '\'');
}

static void assert_contains(const char *actual, const char *part) {
    if (!strstr(actual, part))
        fail_msg("\"%s\" lacks \"%s\"", actual, part);
}

static void test_json_bodies(void **state) {
    (void)state;
    assert_string_equal(
        request_of("Create", JSON,
                   "{'amount':'-9223372036854775808','note':'','item':{'priceId':'p'},'kind':'k',"
                   "'byNumber':{'18446744073709551615':{'quantity':0}},'at':'2030-01-02T03:04:05Z',"
                   "'extra':{'a':[],'b':null,'c':''},'word':''}"),
        "/v1/things {'amount':-9223372036854775808,'note':'','item':{'price_id':'p'},'type':'k',"
        "'by_number':{'18446744073709551615':{'quantity':0}},'at':'2030-01-02T03:04:05Z',"
        "'extra':{'a':[],'b':null,'c':''},'word':''}");
    assert_string_equal(request_of("Create", CAMEL, "{'item':{'priceId':'p'},'kind':'k'}"),
                        "/v1/things {'item':{'priceId':'p'},'type':'k'}");
    assert_string_equal(request_of("Items", JSON, "{'id':'i','items':[{'priceId':'p'},{}]}"),
                        "/items?id=i [{'price_id':'p'},{}]");
    assert_string_equal(request_of("Items", JSON, "{}"), "/items []");
    assert_string_equal(request_of("Patch", JSON, "{'amount':0,'item':{'priceId':'p'},'note':'n'}"),
                        "/0/p:fix?note=n {'price_id':'p'}");
}

static void test_zero_values(void **state) {
    (void)state;
    assert_string_equal(request_of("Zeros", JSON, "{}"),
                        "/zeros {'amount':0,'capture':false,'currency':'usd'}");
    assert_string_equal(
        request_of("Zeros", FORM, "{'mode':'manual','amount':'18446744073709551615'}"),
        "/zeros amount=18446744073709551615&capture=false&mode=manual&currency=usd");
    assert_string_equal(request_of("Create", FORM, "{}"), "/v1/things ");
}

static void test_forms(void **state) {
    (void)state;
    /* The npm package stripe 18.5.0 sends the same body for this object. */
    assert_string_equal(
        request_of(
            "Create", FORM,
            "{'amount':1999,'note':'','items':[{'priceId':'p 1','quantity':2,'taxRates':['a','b']},"
            "{'priceId':'x&amount=1'}],'expand':['customer'],"
            "'metadata':{'order id':'7+8%','k=&':'\\u00e9\\r\\n~*'},'capture':false}"),
        "/v1/things amount=1999&note=&items[0][price_id]=p%201&items[0][quantity]=2"
        "&items[0][tax_rates][0]=a&items[0][tax_rates][1]=b&items[1][price_id]=x%26amount%3D1"
        "&expand[0]=customer&metadata[order%20id]=7%2B8%25&metadata[k%3D%26]=%C3%A9%0D%0A~%2A&"
        "capture=false");
    assert_string_equal(request_of("Labels", FORM, "{'metadata':{'a':'\\u00001'}}"),
                        "/labels a=%001");
    assert_contains(request_of("Items", FORM, "{'items':[{}]}"), "error: only a message or a map");
    static const char *const keys[] = {"{'metadata':{'a][b':'1'}}", "{'metadata':{'':'1'}}",
                                       "{'metadata':{'a\\u0000]':'1'}}",
                                       "{'extra':{'a':{'b[':1}}}"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        assert_contains(request_of("Create", FORM, keys[i]), "error: a map key");
}

static void test_queries(void **state) {
    (void)state;
    const char *message = "{'id':'i','item':{'priceId':'a#b'},'expand':['x','y'],'metadata':{'k.l':"
                          "'v'},'blob':'+/8='}";
    assert_string_equal(
        request_of("Find", JSON, message),
        "/things/i?item.price_id=a%23b&expand=x&expand=y&metadata%5Bk.l%5D=v&blob=%2B%2F8%3D");
    assert_string_equal(request_of("Find", FORM, message),
                        "/things/i?item%5Bprice_id%5D=a%23b&expand%5B0%5D=x&expand%5B1%5D=y"
                        "&metadata%5Bk.l%5D=v&blob=%2B%2F8%3D");
}

static void test_paths(void **state) {
    (void)state;
    assert_string_equal(
        request_of("Update", JSON,
                   "{'id':'a/b?c#d %2e:@\\r\\n','item':{'priceId':'...','quantity':1}}"),
        "/things/a%2Fb%3Fc%23d%20%252e%3A%40%0D%0A/.../ {'item':{'quantity':1}}");
    assert_string_equal(request_of("Book", JSON, "{'id':'shelves/a b/books/c/d?'}"),
                        "/v1/shelves/a%20b/books/c/d%3F");
    static const char *const refused[][2] = {
        {"Find", "{}"},
        {"Find", "{'id':'.'}"},
        {"Find", "{'id':'..'}"},
        {"Find", "{'id':'../admin'}"},
        {"Find", "{'id':'a\\\\..'}"},
        {"Find", "{'id':'..;x'}"},
        {"Update", "{'id':'a'}"},
        {"Patch", "{'item':{'priceId':'p'}}"},
        {"Choose", "{'word':''}"},
        {"Choose", "{'other':{}}"},
        {"Book", "{'id':'shelves/a'}"},
        {"Book", "{'id':'users/a/books/b'}"},
        {"Book", "{'id':'shelves//books/b'}"},
        {"Book", "{'id':'shelves/a/books/b/'}"},
        {"Book", "{'id':'shelves/a/books/../../b'}"},
    };
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        assert_contains(request_of(refused[i][0], JSON, refused[i][1]), "error: the field ");
}

static void test_a_form_is_bounded(void **state) {
    (void)state;
    enum { KEY_BYTES = 20000, ELEMENTS = 1000 };
    char *message = malloc(KEY_BYTES + 2 * ELEMENTS + 100), *at = stpcpy(message, "{'extra':{'");
    memset(at, 'k', KEY_BYTES);
    at = stpcpy(at + KEY_BYTES, "':[");
    for (int i = 0; i < ELEMENTS; i++)
        at = stpcpy(at, "1,");
    (void)stpcpy(at, "1]}}");
    assert_contains(request_of("Create", FORM, message), "longer than 16 MiB");
    free(message);
}

static void test_responses(void **state) {
    (void)state;
    assert_string_equal(
        response_of(
            "Create",
            "{'id':123456789012345678901234,'items':[null,{'price_id':1.50,'priceId':[],'new':1}],"
            "'by_name':{'a':null,'b':{'priceId':'p','quantity':null}},'kind':{},'type':'t',"
            "'amount_due':18446744073709551615}"),
        "{'id':'123456789012345678901234','items':[{'priceId':'1.50','taxRates':[]}],"
        "'byName':{'b':{'priceId':'p','taxRates':[]}},'type':'t','amountDue':'18446744073709551615'"
        "}");
    assert_contains(response_of("Find", "[{'price_id':'p'}]"), "'items':[{'priceId':'p',");
    assert_contains(response_of("Find", "null"), "'items':[]");
    assert_contains(response_of("Create", "null"), "'id':''");
    assert_contains(response_of("Find", "{'items':[]}"), "error: field 'items': must be an array");
    assert_contains(response_of("Find", "[],'id':'x'"), "error: it is not JSON");
    assert_contains(response_of("Create", "{'amount_due':1.5}"), "error: field 'amount_due'");
}

static void test_routes_as_nodes_see_them(void **state) {
    (void)state;
    struct schema_error error;
    struct schema *schema = schema_open_abi(outside_rest_set, outside_rest_set_bytes, 2, &error);
    assert_non_null(schema);
    assert_int_equal(schema->outside_count, 11);
    for (uint32_t i = 0; i < schema->outside_count; i++) {
        const char *name = schema->outside[i].name;
        bool is_get = !strcmp(name, "Find") || !strcmp(name, "Get");
        assert_int_equal(schema_external_route(schema, i), !strcmp(name, "Connect")
                                                               ? SCHEMA_ROUTE_NONE
                                                           : is_get ? SCHEMA_ROUTE_GET
                                                                    : SCHEMA_ROUTE_OTHER);
    }
    schema_close(schema);
}

static int open_descriptors(void **state) {
    (void)state;
    descriptors = routed_set_open(outside_rest_set, outside_rest_set_bytes, &owner);
    return !descriptors;
}

static int close_descriptors(void **state) {
    (void)state;
    plan_owner_end(&owner);
    descriptors_close(descriptors);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_json_bodies), cmocka_unit_test(test_zero_values),
        cmocka_unit_test(test_forms),       cmocka_unit_test(test_queries),
        cmocka_unit_test(test_paths),       cmocka_unit_test(test_a_form_is_bounded),
        cmocka_unit_test(test_responses),   cmocka_unit_test(test_routes_as_nodes_see_them),
    };
    return cmocka_run_group_tests(tests, open_descriptors, close_descriptors);
}
