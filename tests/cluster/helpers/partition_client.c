/* Uses libmaroon to add to an account of tenants.v1.Ledger and to read it, and then calls a method that
 * does not exist. usage: partition-client NODE_URLS ACCOUNT. Prints each result's code, and whether its
 * message names another partition. */
#include <stdio.h>
#include <string.h>

#include <maroon/client.h>

static void call(struct mrn_client *client, const char *method, enum mrn_client_kind kind,
                 const char *account) {
    char entry[64];
    const struct mrn_client_request request = {
        .method = mrn_client_method_of("tenants.v1.Ledger", method),
        .bytes = entry,
        .length_bytes =
            (size_t)snprintf(entry, sizeof entry, "\n%c%.32s", (char)strlen(account), account),
        .options = {.kind = kind}};
    const struct mrn_client_result result = mrn_client_call(client, &request);
    printf("%d %d\n", (int)result.code, strstr(result.message, "names partition") != NULL);
}

int main(int argc, char **argv) {
    const char *settings[] = {argv[1], NULL};
    struct mrn_client *client;
    char error[MRN_CLIENT_ERROR_BYTES];
    if (argc != 3 || mrn_client_open(settings, &client, error))
        return 2;

    call(client, "Add", MRN_CLIENT_CALL, argv[2]);
    call(client, "Get", MRN_CLIENT_READ, argv[2]);
    call(client, "Missing", MRN_CLIENT_CALL, argv[2]);
    mrn_client_close(client);
    return 0;
}
