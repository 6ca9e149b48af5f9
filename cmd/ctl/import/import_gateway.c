#include "ctl/import/import_gateway.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/config_lines.h"
#include "common/http/http_handle.h"
#include "ctl/import/import_reader.h"
#include "proto/wire_import.h"
#include <maroon/code.h>

#define DEFAULT_GATEWAY "127.0.0.1:5000"
#define GATEWAYS_MAX 16
#define ANSWER_MAX_BYTES (1u << 20)
#define CONNECT_TIMEOUT_MS 5000L
#define REQUEST_TIMEOUT_MS 60000L
#define PATIENCE_MS 120000 /* for one request, over all its attempts */
#define PAUSE_MS 200

struct slot {
    struct http_handle http;
    enum { SLOT_FREE, SLOT_SENT, SLOT_PAUSED } state;
    const char *method;
    uint32_t target, attempts;
    uint64_t started_ms, resume_ms;
};

struct import_gateway {
    CURLM *multi;
    char *list;
    const char *targets[GATEWAYS_MAX];
    uint32_t target_count, current;
    bool reached, repeated;
    struct slot slots[IMPORT_IN_FLIGHT];
};

/* ---- setting up ---- */

static bool read_token(const char *path, char ret_token[CONFIG_LINES_TOKEN_MAX_BYTES + 1]) {
    char why[CONFIG_LINES_WHY_BYTES] = "it must hold one token or API key";
    const bool valid =
        !config_lines_load_token(path, ret_token, CONFIG_LINES_TOKEN_MAX_BYTES, why) &&
        !strchr(ret_token, ' ');
    if (!valid)
        fprintf(stderr, "maroonctl: --token-file %s: %s\n", path, why);
    return valid;
}

static bool read_targets(struct import_gateway *gateway, const char *list) {
    char *rest;
    gateway->list = ctl_must(strdup(list));
    char *target = strtok_r(gateway->list, ",", &rest);
    for (; target && gateway->target_count < GATEWAYS_MAX; target = strtok_r(NULL, ",", &rest)) {
        for (size_t end = strlen(target); end > 0 && target[end - 1] == '/';)
            target[--end] = '\0';
        gateway->targets[gateway->target_count++] = target;
    }
    if (target || gateway->target_count == 0)
        fprintf(stderr, "maroonctl: --gateway takes 1 to %d URLs or HOST:PORT addresses\n",
                GATEWAYS_MAX);
    return !target && gateway->target_count > 0;
}

static void open_handle(struct http_handle *http, const char *token, const char *ca_file) {
    if (http_handle_open(http, ANSWER_MAX_BYTES) ||
        http_handle_add_header(http, "Content-Type: application/proto") ||
        http_handle_add_header(http, "Expect:") || (*token && http_handle_use_token(http, token)) ||
        (ca_file && http_handle_trust_only(http, ca_file)))
        (void)ctl_must(NULL);
    curl_easy_setopt(http->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_2TLS);
    curl_easy_setopt(http->easy, CURLOPT_DEFAULT_PROTOCOL, ca_file ? "https" : "http");
    curl_easy_setopt(http->easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    curl_easy_setopt(http->easy, CURLOPT_TIMEOUT_MS, REQUEST_TIMEOUT_MS);
}

struct import_gateway *import_gateway_open(const struct ctl_import_flags *flags) {
    struct import_gateway *gateway = ctl_must(calloc(1, sizeof *gateway));
    gateway->multi = ctl_must(curl_multi_init());
    char token[CONFIG_LINES_TOKEN_MAX_BYTES + 1] = "";
    const bool valid = read_targets(gateway, flags->gateway ? flags->gateway : DEFAULT_GATEWAY) &&
                       (!flags->token_file || read_token(flags->token_file, token));
    for (uint32_t i = 0; valid && i < IMPORT_IN_FLIGHT; i++)
        open_handle(&gateway->slots[i].http, token, flags->ca_file);
    sodium_memzero(token, sizeof token);
    if (valid)
        return gateway;
    import_gateway_close(gateway);
    return NULL;
}

void import_gateway_close(struct import_gateway *gateway) {
    for (uint32_t i = 0; i < IMPORT_IN_FLIGHT; i++) {
        if (gateway->slots[i].state == SLOT_SENT)
            (void)curl_multi_remove_handle(gateway->multi, gateway->slots[i].http.easy);
        http_handle_close(&gateway->slots[i].http);
    }
    (void)curl_multi_cleanup(gateway->multi);
    free(gateway->list);
    free(gateway);
}

bool import_gateway_repeated(const struct import_gateway *gateway) {
    return gateway->repeated;
}

/* ---- sending ---- */

static void attempt(struct import_gateway *gateway, struct slot *slot) {
    char url[CTL_LIST_BYTES];
    slot->state = SLOT_SENT;
    slot->target = gateway->current;
    slot->attempts++;
    slot->http.body.length_bytes = 0;
    slot->http.error[0] = '\0';
    snprintf(url, sizeof url, "%.900s/" WIRE_IMPORT_SERVICE "/%s", gateway->targets[slot->target],
             slot->method);
    curl_easy_setopt(slot->http.easy, CURLOPT_URL, url);
    if (curl_multi_add_handle(gateway->multi, slot->http.easy) != CURLM_OK)
        (void)ctl_must(NULL);
}

void import_gateway_send(struct import_gateway *gateway, uint32_t number, const char *method,
                         const void *bytes, size_t length_bytes) {
    struct slot *slot = &gateway->slots[number];
    slot->method = method;
    slot->attempts = 0;
    slot->started_ms = clock_now_ms();
    curl_easy_setopt(slot->http.easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)length_bytes);
    curl_easy_setopt(slot->http.easy, CURLOPT_POSTFIELDS, bytes);
    attempt(gateway, slot);
}

/* ---- outcomes ---- */

static uint32_t code_named(const char *name) {
    uint32_t code = MRN_CODE_OK + 1;
    while (code < MRN_CODE_COUNT && strcmp(mrn_code_text(code), name) != 0)
        code++;
    return code;
}

/* A gateway does not format a reason behind the row's prefix. */
static bool read_row_error(uint32_t code, const char *message, struct import_answer *answer) {
    struct reason_message reason;
    char *end;
    if (strncmp(message, WIRE_IMPORT_ROW_PREFIX, strlen(WIRE_IMPORT_ROW_PREFIX)) != 0)
        return false;
    answer->row = strtol(message + strlen(WIRE_IMPORT_ROW_PREFIX), &end, 10);
    snprintf(answer->message, sizeof answer->message, "%s",
             reason_text(code, end + strspn(end, ": "), &reason));
    return true;
}

/* Writes the answer's message. Returns whether another attempt may succeed. */
static bool read_refusal(const struct slot *slot, const char *target, long status,
                         struct import_answer *answer) {
    json_t *body =
        json_loadb(slot->http.body.text, slot->http.body.length_bytes, JSON_ALLOW_NUL, NULL);
    const char *message = json_string_value(json_object_get(body, "message"));
    const uint32_t code = code_named(ctl_text(body, "code"));
    const bool of_row = message && read_row_error(code, message, answer);
    if (!message || code == MRN_CODE_COUNT || code == MRN_CODE_UNIMPLEMENTED)
        message = "this is not a gateway that can import; check --gateway";
    if (!of_row)
        snprintf(answer->message, sizeof answer->message, "%.200s: %.1200s%s", target, message,
                 status == 401 ? " (--token-file gives the credential)" : "");
    json_decref(body);
    return !of_row &&
           (status == 408 || status == 409 || status == 429 || (status >= 500 && status != 501));
}

/* Returns false if the request is to be repeated. */
static bool finish(struct import_gateway *gateway, struct slot *slot, CURLcode result,
                   struct import_answer *answer) {
    const char *target = gateway->targets[slot->target];
    const long status = http_handle_status(&slot->http);
    bool again;
    (void)curl_multi_remove_handle(gateway->multi, slot->http.easy);
    slot->state = SLOT_FREE;
    *answer = (struct import_answer){.slot = (uint32_t)(slot - gateway->slots),
                                     .ok = result == CURLE_OK && status == 200,
                                     .bytes = slot->http.body.bytes,
                                     .length_bytes = slot->http.body.length_bytes,
                                     .row = -1};
    gateway->reached |= result == CURLE_OK;
    if (answer->ok)
        return true;
    if (result == CURLE_OK) {
        again = read_refusal(slot, target, status, answer);
    } else {
        snprintf(answer->message, sizeof answer->message, "%.200s: %s%s", target,
                 http_handle_error(&slot->http, result),
                 result == CURLE_PEER_FAILED_VERIFICATION
                     ? "; --ca-file names the certificate to trust"
                 : gateway->reached ? ""
                                    : "; --gateway takes the HTTP address of a gateway");
        again = gateway->reached || slot->attempts < gateway->target_count;
    }
    if (!again || clock_now_ms() - slot->started_ms > PATIENCE_MS)
        return true;
    if (slot->attempts == 1 && gateway->reached && !gateway->repeated)
        fprintf(stderr, "maroonctl: %s; trying again for up to %d s\n", answer->message,
                PATIENCE_MS / 1000);
    gateway->repeated |= gateway->reached;
    if (slot->target == gateway->current)
        gateway->current = (gateway->current + 1) % gateway->target_count;
    slot->state = SLOT_PAUSED;
    slot->resume_ms = clock_now_ms() + PAUSE_MS;
    return false;
}

/* Repeats the requests whose pause is over. Returns whether any request is open. */
static bool resume(struct import_gateway *gateway) {
    bool open = false;
    for (struct slot *slot = gateway->slots; slot < gateway->slots + IMPORT_IN_FLIGHT; slot++) {
        if (slot->state == SLOT_PAUSED && clock_now_ms() >= slot->resume_ms)
            attempt(gateway, slot);
        open |= slot->state != SLOT_FREE;
    }
    return open;
}

bool import_gateway_receive(struct import_gateway *gateway, struct import_answer *ret_answer) {
    while (resume(gateway)) {
        int count;
        (void)curl_multi_perform(gateway->multi, &count);
        for (const CURLMsg *done; (done = curl_multi_info_read(gateway->multi, &count));) {
            struct slot *slot = gateway->slots;
            while (slot->http.easy != done->easy_handle)
                slot++;
            if (finish(gateway, slot, done->data.result, ret_answer))
                return true;
        }
        (void)curl_multi_poll(gateway->multi, NULL, 0, PAUSE_MS, NULL);
    }
    return false;
}
