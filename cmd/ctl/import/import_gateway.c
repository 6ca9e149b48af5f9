#include "ctl/import/import_gateway.h"

#include <curl/curl.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/lines.h"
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
    CURL *easy;
    enum { SLOT_FREE, SLOT_SENT, SLOT_PAUSED } state;
    const char *method;
    uint32_t target, attempts;
    uint64_t started_ms, resume_ms;
    struct buffer answer;
    char error[CURL_ERROR_SIZE];
};

struct import_gateway {
    CURLM *multi;
    struct curl_slist *headers;
    char *list;
    const char *targets[GATEWAYS_MAX];
    uint32_t target_count, current;
    bool reached, repeated;
    struct slot slots[IMPORT_IN_FLIGHT];
};

/* ---- setting up ---- */

static size_t on_body(char *bytes, size_t size, size_t count, void *user) {
    struct buffer *answer = user;
    if (size * count > ANSWER_MAX_BYTES - answer->length_bytes)
        return 0;
    buffer_add(answer, bytes, size * count);
    return size * count;
}

static void add_header(struct import_gateway *gateway, const char *header) {
    gateway->headers = ctl_must(curl_slist_append(gateway->headers, header));
}

static bool add_token(struct import_gateway *gateway, const char *path) {
    static const char PREFIX[] = "Authorization: Bearer ";
    char header[sizeof PREFIX + LINES_TOKEN_MAX_BYTES],
        why[LINES_WHY_BYTES] = "it must hold one token or API key";
    char *token = stpcpy(header, PREFIX);
    const bool valid =
        !lines_load_token(path, token, LINES_TOKEN_MAX_BYTES, why) && !strchr(token, ' ');
    if (valid)
        add_header(gateway, header);
    else
        fprintf(stderr, "maroonctl: --token-file %s: %s\n", path, why);
    sodium_memzero(header, sizeof header);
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

static void open_slot(struct import_gateway *gateway, struct slot *slot, const char *ca_file) {
    CURL *easy = slot->easy = ctl_must(curl_easy_init());
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_DEFAULT_PROTOCOL, ca_file ? "https" : "http");
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, gateway->headers);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, REQUEST_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, &slot->answer);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, slot->error);
    if (ca_file) {
        curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file);
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }
}

struct import_gateway *import_gateway_open(const struct ctl_import_flags *flags) {
    struct import_gateway *gateway = ctl_must(calloc(1, sizeof *gateway));
    gateway->multi = ctl_must(curl_multi_init());
    add_header(gateway, "Content-Type: application/proto");
    add_header(gateway, "Expect:");
    if (!read_targets(gateway, flags->gateway ? flags->gateway : DEFAULT_GATEWAY) ||
        (flags->token_file && !add_token(gateway, flags->token_file))) {
        import_gateway_close(gateway);
        return NULL;
    }
    for (uint32_t i = 0; i < IMPORT_IN_FLIGHT; i++)
        open_slot(gateway, &gateway->slots[i], flags->ca_file);
    return gateway;
}

void import_gateway_close(struct import_gateway *gateway) {
    for (uint32_t i = 0; i < IMPORT_IN_FLIGHT; i++) {
        if (gateway->slots[i].state == SLOT_SENT)
            (void)curl_multi_remove_handle(gateway->multi, gateway->slots[i].easy);
        curl_easy_cleanup(gateway->slots[i].easy);
        free(gateway->slots[i].answer.bytes);
    }
    (void)curl_multi_cleanup(gateway->multi);
    curl_slist_free_all(gateway->headers);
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
    slot->answer.length_bytes = 0;
    slot->error[0] = '\0';
    snprintf(url, sizeof url, "%.900s/" WIRE_IMPORT_SERVICE "/%s", gateway->targets[slot->target],
             slot->method);
    curl_easy_setopt(slot->easy, CURLOPT_URL, url);
    if (curl_multi_add_handle(gateway->multi, slot->easy) != CURLM_OK)
        (void)ctl_must(NULL);
}

void import_gateway_send(struct import_gateway *gateway, uint32_t number, const char *method,
                         const void *bytes, size_t length_bytes) {
    struct slot *slot = &gateway->slots[number];
    slot->method = method;
    slot->attempts = 0;
    slot->started_ms = clock_now_ms();
    curl_easy_setopt(slot->easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)length_bytes);
    curl_easy_setopt(slot->easy, CURLOPT_POSTFIELDS, bytes);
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
    json_t *body = slot->answer.bytes ? json_loadb((const char *)slot->answer.bytes,
                                                   slot->answer.length_bytes, JSON_ALLOW_NUL, NULL)
                                      : NULL;
    const char *message = json_string_value(json_object_get(body, "message"));
    const uint32_t code = code_named(ctl_text(body, "code"));
    const bool of_row = message && read_row_error(code, message, answer);
    answer->unimplemented = code == MRN_CODE_UNIMPLEMENTED || status == 404;
    if (status == 501)
        message = "importing needs cluster level 8; run `maroonctl upgrade`";
    else if (!message || code == MRN_CODE_COUNT || code == MRN_CODE_UNIMPLEMENTED)
        message = "this is not a gateway that can import; check --gateway, or upgrade it";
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
    long status = 0;
    bool again;
    curl_easy_getinfo(slot->easy, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_multi_remove_handle(gateway->multi, slot->easy);
    slot->state = SLOT_FREE;
    *answer = (struct import_answer){.slot = (uint32_t)(slot - gateway->slots),
                                     .ok = result == CURLE_OK && status == 200,
                                     .bytes = slot->answer.bytes,
                                     .length_bytes = slot->answer.length_bytes,
                                     .row = -1};
    gateway->reached |= result == CURLE_OK;
    if (answer->ok)
        return true;
    if (result == CURLE_OK) {
        again = read_refusal(slot, target, status, answer);
    } else {
        snprintf(answer->message, sizeof answer->message, "%.200s: %s%s", target,
                 slot->error[0] ? slot->error : curl_easy_strerror(result),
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
            while (slot->easy != done->easy_handle)
                slot++;
            if (finish(gateway, slot, done->data.result, ret_answer))
                return true;
        }
        (void)curl_multi_poll(gateway->multi, NULL, 0, PAUSE_MS, NULL);
    }
    return false;
}
