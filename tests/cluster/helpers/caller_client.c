/* Uses libmaroon on behalf of callers: echoes a message of the largest size, queries its result as
 * three callers, and reads. Prints one line for each answer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>
#include <maroon/gateway.h>
#include <maroon/net.h>

#define REQUEST_BYTES (1 << 20) /* the default max-transaction-bytes */
#define TIMEOUT_US 120000000

static struct mrn_gateway *gateway;
static uint8_t message[REQUEST_BYTES] = {0x0a, 0xfc, 0xff, 0x3f}; /* field 1 takes the rest */

static struct mrn_gateway_answer report(const char *what, int error) {
    struct mrn_gateway_answer answer = {.error = error};
    while (!error && !mrn_gateway_poll(gateway, &answer, 1, TIMEOUT_US)) {
    }
    bool echoed =
        answer.length_bytes == sizeof message && !memcmp(answer.bytes, message, sizeof message);
    printf("%s %s code=%u echoed=%d has_caller=%d withheld=%d\n", what,
           mrn_error_name(answer.error), answer.code, echoed, answer.has_caller, answer.withheld);
    return answer;
}

int main(int argc, char **argv) {
    const char *settings[] = {argc > 1 ? argv[1] : NULL, argc > 2 ? argv[2] : NULL, NULL};
    struct mrn_gateway_caller ann, bob;
    struct mrn_gateway_config config;
    struct net *net;
    char text[MRN_NET_TEXT_BYTES];
    memset(message + 4, 'x', sizeof message - 4);
    if (mrn_net_open(settings, &config, &net, text) || mrn_gateway_open(&config, net, &gateway) ||
        mrn_gateway_caller_init(&ann, "test:ann") || mrn_gateway_caller_init(&bob, "test:bob"))
        return 2;
    const struct mrn_gateway_request echo = {.service = "echo.v1.Echo",
                                             .method = "Echo",
                                             .bytes = message,
                                             .length_bytes = sizeof message,
                                             .key = "k",
                                             .key_bytes = 1,
                                             .timeout_us = TIMEOUT_US};
    const struct mrn_gateway_read list = {
        .service = "maroon.v1.Tasks", .method = "List", .bytes = "", .timeout_us = TIMEOUT_US};
    struct mrn_gateway_answer sent =
        report("submit", mrn_gateway_submit_as(gateway, &ann, &echo, NULL, NULL));
    report("read", mrn_gateway_read_as(gateway, &ann, &list, NULL, NULL));
    report("ann", mrn_gateway_query_as(gateway, &ann, sent.id, sent.owner_mark, NULL, NULL));
    report("bob", mrn_gateway_query_as(gateway, &bob, sent.id, sent.owner_mark, NULL, NULL));
    if (!sent.error)
        report("anonymous", mrn_gateway_query(gateway, sent.id, sent.owner_mark, NULL, NULL));
    mrn_gateway_close(gateway);
    mrn_net_close(net);
    return 0;
}
