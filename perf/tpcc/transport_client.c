/* The public C client. */
#include <err.h>
#include <string.h>
#include <unistd.h>

#include "perf/tpcc/transport.h"
#include <maroon/code.h>
#include <maroon/gateway.h>
#include <maroon/net.h>

#define TIMEOUT_US (TPCC_TIMEOUT_MS * UINT64_C(1000))

static const struct tpcc_target *target;
static struct net *net;
static struct mrn_gateway *gateway;

static void client_open(const struct tpcc_target *wanted) {
    struct mrn_gateway_config config;
    struct mrn_gateway_facts facts = {.ready = false};
    char error[MRN_NET_TEXT_BYTES] = "invalid settings, or no memory";
    target = wanted;
    if (target->print)
        errx(2, "--print needs the transport http or postgres");
    if (mrn_net_open(target->arguments, &config, &net, error) ||
        mrn_gateway_open(&config, net, &gateway))
        errx(1, "cannot open the client: %s", error);
    for (uint32_t waited_ms = 0; !facts.ready; waited_ms++) {
        if (waited_ms == TPCC_TIMEOUT_MS)
            errx(1, "the cluster is not ready after %u ms", waited_ms);
        usleep(1000);
        mrn_gateway_facts(gateway, &facts);
    }
}

static void client_send(uint32_t terminal, const struct tpcc_input *input) {
    uint8_t bytes[TPCC_ENCODED_MAX_BYTES];
    uint32_t length = tpcc_record_protobuf(&input->request, bytes);
    const char *method = TPCC_METHODS[input->kind];
    void *user = (void *)(uintptr_t)terminal;
    int error;
    if (input->kind == TPCC_ORDER_STATUS || input->kind == TPCC_STOCK_LEVEL) {
        struct mrn_gateway_read request = {TPCC_SERVICE, method, bytes, length,
                                           .timeout_us = TIMEOUT_US};
        error = mrn_gateway_read(gateway, &request, NULL, user);
    } else {
        struct mrn_gateway_request request = {TPCC_SERVICE, method, bytes, length,
                                              .timeout_us = TIMEOUT_US};
        error = mrn_gateway_submit(gateway, &request, NULL, user);
    }
    if (error)
        errx(1, "cannot submit %s: error %d", method, error);
}

static bool is_rollback(const struct mrn_gateway_answer *answer) {
    return answer->code == MRN_CODE_NOT_FOUND &&
           answer->length_bytes == strlen(TPCC_ROLLBACK_MESSAGE) &&
           memcmp(answer->bytes, TPCC_ROLLBACK_MESSAGE, answer->length_bytes) == 0;
}

static bool client_receive(void) {
    static struct mrn_gateway_answer answers[TPCC_TERMINALS_MAX];
    uint32_t count = mrn_gateway_poll(gateway, answers, TPCC_TERMINALS_MAX, TIMEOUT_US);
    for (const struct mrn_gateway_answer *answer = answers; answer < answers + count; answer++) {
        if (answer->error || (answer->code != MRN_CODE_OK && !is_rollback(answer)))
            errx(1, "a transaction failed with error %d and code %u: %.*s", answer->error,
                 answer->code, (int)answer->length_bytes, (const char *)answer->bytes);
        target->done((uint32_t)(uintptr_t)answer->user, answer->code == MRN_CODE_OK);
    }
    return count > 0;
}

static void client_close(void) {
    mrn_gateway_close(gateway);
    mrn_net_close(net);
}

const struct tpcc_transport TPCC_CLIENT = {client_open, client_send, client_receive, client_close};
