/* REST routes: which route a request takes, and the message that it becomes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/gateway/rest_fixture.h"

#define TEXT_BYTES 1024

/* `wanted` is "METHOD JSON", "405 VERBS", "404", "clash", or "400 " and part of the message. Quotes are written as '. */
struct example {
    const char *verb, *url, *body, *wanted;
};

static struct rest_table *table;

static void copy_quoted(const char *from, char to[TEXT_BYTES]) {
    snprintf(to, TEXT_BYTES, "%s", from);
    for (char *quote; (quote = strchr(to, '\''));)
        *quote = '"';
}

static void describe_call(const struct rest_match *match, char *query, const char *body,
                          char ret_text[TEXT_BYTES]) {
    const ProtobufCMethodDescriptor *method =
        &match->route->service->descriptor->methods[match->route->method];
    char error[TRANSCODE_TEXT_BYTES], *json;
    uint8_t *bytes;
    size_t length_bytes;
    if (rest_fixture_fill(match, query, body, strlen(body), &bytes, &length_bytes, error)) {
        snprintf(ret_text, TEXT_BYTES, "400 %s", error);
        return;
    }
    assert_int_equal(gateway_transcode_out(method->input, bytes, length_bytes, &json), 0);
    snprintf(ret_text, TEXT_BYTES, "%s %s", method->name, json);
    free(json);
    free(bytes);
}

static void check(const struct example *example) {
    char url[TEXT_BYTES], body[TEXT_BYTES], wanted[TEXT_BYTES], got[TEXT_BYTES], *query = url;
    struct rest_match match;
    copy_quoted(example->url, url);
    copy_quoted(example->body, body);
    copy_quoted(example->wanted, wanted);
    if (!rest_table_find(table, example->verb, strsep(&query, "?"), &match))
        snprintf(got, sizeof got, "404");
    else if (!match.route)
        snprintf(got, sizeof got, "405 %s", match.allow);
    else if (match.route->clashes)
        snprintf(got, sizeof got, "clash");
    else
        describe_call(&match, query, body, got);
    bool refused = !strncmp(wanted, "400 ", 4) && !strncmp(got, "400 ", 4);
    if (refused ? !strstr(got, wanted + 4) : strcmp(got, wanted) != 0)
        fail_msg("%s %s %s: got %s, wanted %s", example->verb, example->url, body, got, wanted);
}

#define CHECK_ALL(examples)                                             \
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples)[0]; i++) \
    check(&(examples)[i])

static void paths_choose_the_most_specific_route(void **state) {
    static const struct example EXAMPLES[] = {
        {"GET", "/books/7", "", "Get {'id':'7'}"},
        {"HEAD", "//books/-7//", "", "Get {'id':'-7'}"},
        {"GET", "/books/newest", "", "Newest {}"},
        {"GET", "/b%6foks/n%65west", "", "Newest {}"},
        {"GET", "/", "", "Get {}"},
        {"GET", "/files/a/meta", "", "Newest {}"},
        {"GET", "/files/a/meta/b", "", "Get {'name':'a/meta/b'}"},
        {"GET", "/files", "", "Get {'name':''}"},
        {"GET", "/any/x/true/RED", "", "Get {'flag':true,'color':'RED'}"},
        {"GET", "/v1/shelves/s/books/3", "", "Get {'name':'shelves/s','book':{'bookId':'3'}}"},
        {"POST", "/names/a:b:move", "", "Move {'name':'a:b'}"},
        {"GET", "/names/a:b", "", "Get {'name':'a:b'}"},
        {"GET", "/names/a%3Amove", "", "Get {'name':'a:move'}"},
        {"GET", "/names/a:move", "", "405 POST"},
        {"POST", "/names/a:mvoe", "", "404"},
        {"DELETE", "/names/a:b", "", "405 GET, HEAD"},
        {"POST", "/books/7", "", "405 GET, HEAD, PUT, DELETE, PATCH"},
        {"get", "/", "", "405 GET, HEAD"},
        {"POST", "/twice/1", "", "clash"},
        {"GET", "/writes", "", "404"},
        {"GET", "/books", "", "404"},
        {"GET", "/books//7", "", "404"},
        {"GET", "/books/7/8", "", "404"},
        {"GET", "/books%2F7", "", "404"},
        {"GET", "/books%00/7", "", "404"},
        {"GET", "/files/a//b", "", "404"},
        {"GET", "*", "", "404"},
    };
    (void)state;
    CHECK_ALL(EXAMPLES);
}

static void paths_are_split_and_then_decoded_once(void **state) {
    static const struct example EXAMPLES[] = {
        {"GET", "/names/a%2Fb%20c+d", "", "Get {'name':'a/b c+d'}"},
        {"GET", "/names/%252F%zz%4", "", "Get {'name':'%2F%zz%4'}"},
        {"GET", "/names/%C3%A9", "", "Get {'name':'é'}"},
        {"GET", "/names/%001", "", "Get {'name':'\\u00001'}"},
        {"GET", "/files/a%2Fb/c%20d", "", "Get {'name':'a%2Fb/c d'}"},
        {"GET", "/names/%ff", "", "400 not valid UTF-8"},
        {"GET", "/books/%007", "", "400 whole number"},
        {"GET", "/books/9223372036854775808", "", "400 whole number"},
    };
    (void)state;
    CHECK_ALL(EXAMPLES);
}

static void queries_fill_the_other_fields(void **state) {
    static const struct example EXAMPLES[] = {
        {"GET", "/?page_size=5&", "", "Get {'pageSize':5}"},
        {"GET", "/?pageSize=5&Share=0.5", "", "Get {'Share':0.5,'pageSize':5}"},
        {"GET", "/?book.next.book_id=1&book.title", "",
         "Get {'book':{'title':'','next':{'bookId':'1'}}}"},
        {"GET", "/?flag=0&color=1&data=_w&maybe=true", "",
         "Get {'flag':false,'color':'RED','data':'/w==','maybe':true}"},
        {"GET", "/?at=2026-01-02T03:04:05Z&took=1.5s&mask=a,bC", "",
         "Get {'at':'2026-01-02T03:04:05Z','took':'1.500s','mask':'a,bC'}"},
        {"GET", "/?lists.numbers=2&lists.colors=RED&lists.numbers[]=1&lists.labels[a.b]=true", "",
         "Get {'lists':{'numbers':[2,1],'colors':['RED'],'books':[],'labels':{'a.b':true}}}"},
        {"GET", "/books/7?id=7", "ignored", "Get {'id':'7'}"},
        {"GET", "/books/7?id=8", "", "400 contradicts the path"},
        {"GET", "/?nope=1", "", "400 'nope': the request has no such field"},
        {"GET", "/?at.seconds=1", "", "400 no such field"},
        {"GET", "/?id%00x=1", "", "400 control character"},
        {"GET", "/?pageSize=1&page_size=1", "", "400 given twice"},
        {"GET", "/?lists.labels[a]=1&lists.labels[a]=0", "", "400 given twice"},
        {"GET", "/?left=a&right=b", "", "400 oneof"},
        {"GET", "/?flag=yes", "", "400 true or false"},
        {"GET", "/?color=BLUE", "", "400 must be a value of its enum (NONE, RED), not 'BLUE'"},
        {"GET", "/?name=%ff", "", "400 UTF-8"},
        {"GET", "/?book=1", "", "400 it is a message"},
        {"GET", "/?any=1", "", "400 it is a message"},
        {"GET", "/?id.x=1", "", "400 precede a dot"},
        {"GET", "/?lists.books.title=x", "", "400 precede a dot"},
        {"GET", "/?lists.books=x", "", "400 list or map of messages"},
        {"GET", "/?lists.labels=x", "", "400 it is a map"},
        {"GET", "/?id[1]=1", "", "400 not a map"},
        {"GET", "/?book.next.next.next.next.next.next.next.title=x", "", "400 too deep"},
    };
    (void)state;
    CHECK_ALL(EXAMPLES);
}

static void bodies_must_agree_with_the_path(void **state) {
    static const struct example EXAMPLES[] = {
        {"PUT", "/books/7", "{'name':'x'}", "Put {'name':'x','id':'7'}"},
        {"PUT", "/books/7", "", "Put {'id':'7'}"},
        {"PUT", "/books/7", "{'id':7.0}", "Put {'id':'7'}"},
        {"PUT", "/books/7", "{'id':null}", "Put {'id':'7'}"},
        {"PUT", "/books/7", "{'id':0}", "400 contradicts the path"},
        {"PUT", "/books/7", "{'nope':0}", "400 is unknown"},
        {"PUT", "/books/7", "[]", "400 must be an object"},
        {"PUT", "/books/7", "{", "400 not JSON"},
        {"PUT", "/books/7?name=x", "{}", "400 from the body"},
        {"POST", "/names/a:move", "{'name':'a'}", "Move {'name':'a'}"},
        {"POST", "/names/a:move", "{'name':'b'}", "400 contradicts the path"},
        {"PATCH", "/books/7?mask=title", "{'title':'t','book_id':'7'}",
         "Patch {'book':{'bookId':'7','title':'t'},'mask':'title','updateMask':'title'}"},
        {"PATCH", "/books/7", "{'title':null,'next':{'bookId':1,'next':{}}}",
         "Patch "
         "{'book':{'bookId':'7','next':{'bookId':'1','next':{}}},'updateMask':'title,next.bookId,"
         "next.next'}"},
        {"PATCH", "/books/7?updateMask=next", "{'title':null}",
         "Patch {'book':{'bookId':'7'},'updateMask':'next'}"},
        {"PATCH", "/books/7", "", "Patch {'book':{'bookId':'7'},'updateMask':''}"},
        {"PATCH", "/whole/7", "{'updateMask':null,'any':{'a':1},'book':{'title':null}}",
         "Patch {'id':'7','book':{},'any':{'a':1},'updateMask':'title'}"},
        {"PATCH", "/books/7", "{'bookId':8}", "400 contradicts the path"},
        {"PATCH", "/books/7", "{'bookId':7,'book_id':8}", "400 twice"},
        {"PATCH", "/books/7", "5", "400 must be an object"},
        {"PATCH", "/books/7?book.title=t", "{}", "400 from the body"},
        {"DELETE", "/books/7?flag=true", "{}", "Delete {'id':'7','flag':true}"},
        {"DELETE", "/books/7", "{'flag':true}", "400 takes no body"},
    };
    (void)state;
    CHECK_ALL(EXAMPLES);
}

static void webhooks_read_only_what_they_know_of_the_body(void **state) {
    static const struct example EXAMPLES[] = {
        {"POST", "/hook?id=1&nope", "{'x':[{}],'color':'BLUE','book':null}", "Hook {}"},
        {"POST", "/hook", "{'name':12345678901234567890.50,'at':86400}",
         "Hook {'name':'12345678901234567890.50','at':'1970-01-02T00:00:00Z'}"},
        {"POST", "/hook", "{'lists':{'numbers':[null,1],'labels':{'a':null}}}",
         "Hook {'lists':{'numbers':[1],'colors':[],'books':[],'labels':{}}}"},
        {"POST", "/hook", "{'id':true}", "400 whole number"},
        {"POST", "/raw/x?id=1", "a=\xff", "Hook {'data':'YT3/'}"},
        {"PUT", "/books/7", "{'name':1}", "400 must be a string"},
    };
    (void)state;
    CHECK_ALL(EXAMPLES);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_choose_the_most_specific_route),
        cmocka_unit_test(paths_are_split_and_then_decoded_once),
        cmocka_unit_test(queries_fill_the_other_fields),
        cmocka_unit_test(bodies_must_agree_with_the_path),
        cmocka_unit_test(webhooks_read_only_what_they_know_of_the_body),
    };
    table = rest_table_make(rest_fixture_service(), 1);
    int failures = table ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
    free(table);
    return failures;
}
