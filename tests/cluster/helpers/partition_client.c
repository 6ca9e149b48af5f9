/* Uses libmaroon to add to an account of tenants.v1.Ledger and to read it, and then calls a method that
 * does not exist. usage: partition-client NODE_URLS ACCOUNT. Prints one line for each answer. */
#include <stdio.h>
#include <string.h>

#include <maroon/gateway.h>
#include <maroon/net.h>

#define LEDGER "tenants.v1.Ledger"

static void report(struct mrn_gateway *gateway, int error) {
    struct mrn_gateway_answer answer = {.error = error};
    while (!error && !mrn_gateway_poll(gateway, &answer, 1, 1000000)) {
    }
    printf("%d %u %d\n", answer.error, answer.code, mrn_gateway_is_misdirected(&answer));
}

int main(int argc, char **argv) {
    const char *settings[] = {argv[1], NULL};
    struct mrn_gateway_config config;
    struct mrn_gateway *gateway;
    struct net *net;
    char text[MRN_NET_TEXT_BYTES], entry[64];
    if (argc != 3 || mrn_net_open(settings, &config, &net, text) ||
        mrn_gateway_open(&config, net, &gateway))
        return 2;
    const size_t length_bytes =
        (size_t)snprintf(entry, sizeof entry, "\n%c%.32s", (char)strlen(argv[2]), argv[2]);
    struct mrn_gateway_request add = {
        .service = LEDGER, .method = "Add", .bytes = entry, .length_bytes = length_bytes};
    const struct mrn_gateway_read get = {
        .service = LEDGER, .method = "Get", .bytes = entry, .length_bytes = length_bytes};
    report(gateway, mrn_gateway_submit(gateway, &add, NULL, NULL));
    report(gateway, mrn_gateway_read(gateway, &get, NULL, NULL));
    add.method = "Missing";
    report(gateway, mrn_gateway_submit(gateway, &add, NULL, NULL));
    mrn_gateway_close(gateway);
    mrn_net_close(net);
    return 0;
}
