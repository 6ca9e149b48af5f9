/* A program outside the tree, built against what was installed. It makes one blocking deposit, and then
 * three that it polls for, and prints the balances. */
#include <maroon/client.h>
#include <stdio.h>

#define POLLED 3

/* Field 1 of bank.v1.DepositResponse is the balance, a varint. */
static void print_result(void *user, const struct mrn_client_result *result) {
    unsigned long balance = 0;
    for (size_t i = 1; i < result->length_bytes; i++)
        balance |= (unsigned long)(result->bytes[i] & 127) << 7 * (i - 1);
    printf("%s code=%d balance=%lu\n", (const char *)user, (int)result->code, balance);
}

int main(int argc, char **argv) {
    static const unsigned char deposit[] = {0x08, 7, 0x10, 100}; /* account 7, amount 100 */
    static char called[] = "called", polled[] = "polled";
    const char *settings[] = {argc > 1 ? argv[1] : "node-urls", NULL};
    const struct mrn_client_request request = {.method =
                                                   mrn_client_method_of("bank.v1.Bank", "Deposit"),
                                               .bytes = deposit,
                                               .length_bytes = sizeof deposit};
    struct mrn_client *client;
    char error[MRN_CLIENT_ERROR_BYTES];
    if (mrn_client_open(settings, &client, error)) {
        printf("%s\n", error);
        return 2;
    }

    const struct mrn_client_result result = mrn_client_call(client, &request);
    print_result(called, &result);
    for (int i = 0; i < POLLED; i++)
        if (mrn_client_submit(client, &request, print_result, polled))
            return 3;
    for (int count = 0, got = 0; count < POLLED; count += got) {
        got = mrn_client_poll(client, 1000000);
        if (got < 0)
            return 3;
    }
    mrn_client_close(client);
    return 0;
}
