/* The walk over the XML of S3's responses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "controlplane/store/s3_xml.h"
#include "maroon/error.h"

static void collect(void *context, const char *parent, const char *name, const char *text) {
    char *into = context;
    size_t used = strlen(into);
    snprintf(into + used, 256 - used, "%s/%s=%s;", parent, name, text);
}

static void test_xml(void **state) {
    (void)state;
    char found[256] = "";
    const char *good = "<?xml version='1.0'?><A xmlns='u'><B><C>1 &lt; 2</C></B><D/></A>";
    assert_int_equal(s3_xml_walk(good, strlen(good), collect, found), 0);
    assert_string_equal(found, "B/C=1 < 2;A/B=;A/D=;/A=;");
    static const char *const bad[] = {
        "",
        "<A>",
        "<A></B>",
        "plain",
        "<A>&x;</A>",
        "<!DOCTYPE A [<!ENTITY x 'y'>]><A>&x;</A>",
        "<a><a><a><a><a><a><a><a><a></a></a></a></a></a></a></a></a></a>",
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(s3_xml_walk(bad[i], strlen(bad[i]), collect, found), MRN_ERR_MALFORMED);
    char large[S3_XML_TEXT_MAX + 32];
    int count = snprintf(large, sizeof large, "<A>%0*d</A>", S3_XML_TEXT_MAX, 7);
    assert_int_equal(s3_xml_walk(large, (size_t)count, collect, found), MRN_ERR_MALFORMED);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_xml),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
