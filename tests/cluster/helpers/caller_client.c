/* Uses libmaroon on behalf of callers: echoes a message of the largest size, reads, and awaits the
 * echo's result as three callers. Prints one line for each result. */
#include <stdio.h>
#include <string.h>

#include <maroon/client.h>

#define REQUEST_BYTES (1 << 20) /* the default max-transaction-bytes */
#define TIMEOUT_US 120000000

static struct mrn_client *client;
static uint8_t message[REQUEST_BYTES] = {0x0a, 0xfc, 0xff, 0x3f}; /* field 1 takes the rest */

static struct mrn_client_id call_as(const char *what, const struct mrn_gateway_caller *caller,
                                    struct mrn_client_request request) {
    request.options.caller = caller;
    request.options.timeout_us = TIMEOUT_US;
    const struct mrn_client_result result = mrn_client_call(client, &request);
    const bool echoed =
        result.length_bytes == sizeof message && memcmp(result.bytes, message, sizeof message) == 0;
    printf("%s code=%d echoed=%d\n", what, (int)result.code, echoed);
    return result.id;
}

int main(int argc, char **argv) {
    struct mrn_gateway_caller ann, bob;
    char error[MRN_CLIENT_ERROR_BYTES];
    memset(message + 4, 'x', sizeof message - 4);
    if (argc < 2 || mrn_client_open((const char *const *)argv + 1, &client, error) ||
        mrn_gateway_caller_init(&ann, "test:ann") || mrn_gateway_caller_init(&bob, "test:bob"))
        return 2;

    const struct mrn_client_request echo = {.method = mrn_client_method_of("echo.v1.Echo", "Echo"),
                                            .bytes = message,
                                            .length_bytes = sizeof message,
                                            .options = {.key = "k", .key_bytes = 1}};
    const struct mrn_client_request total = {.method =
                                                 mrn_client_method_of("bank.v1.Bank", "Total"),
                                             .options = {.kind = MRN_CLIENT_READ}};
    const struct mrn_client_request await = {
        .options = {.kind = MRN_CLIENT_AWAIT, .id = call_as("submit", &ann, echo)}};
    (void)call_as("read", &ann, total);
    (void)call_as("ann", &ann, await);
    (void)call_as("bob", &bob, await);
    (void)call_as("anonymous", NULL, await);
    mrn_client_close(client);
    return 0;
}
