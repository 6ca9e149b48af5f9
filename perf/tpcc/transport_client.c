/* The public C client. */
#include <err.h>
#include <string.h>

#include "perf/tpcc/transport.h"
#include <maroon/client.h>

#define TIMEOUT_US (TPCC_TIMEOUT_MS * UINT64_C(1000))

static const struct tpcc_target *target;
static struct mrn_client *client;

static void client_open(const struct tpcc_target *wanted) {
    char error[MRN_CLIENT_ERROR_BYTES];
    target = wanted;
    if (target->print)
        errx(2, "--print needs the transport http or postgres");
    if (mrn_client_open(target->arguments, &client, error))
        errx(1, "cannot open the client: %s", error);

    /* The measurement must not include connecting. An empty request names no warehouse, and changes nothing. */
    const struct mrn_client_request probe = {
        .method = mrn_client_method_of(TPCC_SERVICE, TPCC_METHODS[TPCC_ORDER_STATUS]),
        .options = {.timeout_us = TIMEOUT_US}};
    const struct mrn_client_result result = mrn_client_call(client, &probe);
    if (result.epoch == 0)
        errx(1, "the cluster is not ready: %s", result.message);
}

static void take_result(void *user, const struct mrn_client_result *result) {
    const bool is_rollback =
        result->code == MRN_CODE_NOT_FOUND && strcmp(result->message, TPCC_ROLLBACK_MESSAGE) == 0;
    if (result->code != MRN_CODE_OK && !is_rollback)
        errx(1, "a transaction failed: %s: %s", mrn_code_text(result->code), result->message);
    target->done((uint32_t)(uintptr_t)user, !is_rollback);
}

static void client_send(uint32_t terminal, const struct tpcc_input *input) {
    uint8_t bytes[TPCC_ENCODED_MAX_BYTES];
    const char *method = TPCC_METHODS[input->kind];
    const bool reads = input->kind == TPCC_ORDER_STATUS || input->kind == TPCC_STOCK_LEVEL;
    const struct mrn_client_request request = {
        .method = mrn_client_method_of(TPCC_SERVICE, method),
        .bytes = bytes,
        .length_bytes = tpcc_record_protobuf(&input->request, bytes),
        .options = {.kind = reads ? MRN_CLIENT_READ : MRN_CLIENT_CALL, .timeout_us = TIMEOUT_US}};
    const int error = mrn_client_submit(client, &request, take_result, (void *)(uintptr_t)terminal);
    if (error)
        errx(1, "cannot submit %s: %s", method, mrn_error_text(error));
}

static bool client_receive(void) {
    return mrn_client_poll(client, TIMEOUT_US) > 0;
}

static void client_close(void) {
    mrn_client_close(client);
}

const struct tpcc_transport TPCC_CLIENT = {client_open, client_send, client_receive, client_close};
