#include "gateway/grpc/details.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/text.h"

#define ERROR_INFO "google.rpc.ErrorInfo"
#define RETRY_INFO "google.rpc.RetryInfo"
#define TYPE_URL "type.googleapis.com/"
#define DOMAIN_BYTES 128

static bool is_upper(uint8_t c) {
    return c >= 'A' && c <= 'Z';
}

/* ErrorInfo requires [A-Z][A-Z0-9_]+[A-Z0-9]. */
bool details_take_reason(struct details *details, struct bytes message) {
    const uint8_t *at = message.at;
    while (at < message.end && (is_upper(*at) || (*at >= '0' && *at <= '9') || *at == '_'))
        at++;
    size_t length = (size_t)(at - message.at);
    if (length < 3 || length > DETAILS_REASON_BYTES || !is_upper(*message.at) || at[-1] == '_' ||
        message.end - at < 2 || at[0] != ':' || at[1] != ' ')
        return false;
    memcpy(details->reason, message.at, length);
    details->reason[length] = 0;
    return true;
}

static struct buffer error_info(const struct details *details) {
    struct buffer info = {0}, entry = {0};
    pb_put_bytes(&info, 1, pb_text(details->reason));
    pb_put_bytes(&info, 2, pb_text(details->domain));
    if (details->hidden_code) {
        pb_put_bytes(&entry, 1, pb_text("code"));
        pb_put_bytes(&entry, 2, pb_text(details->hidden_code));
        pb_put_message(&info, 3, &entry);
    }
    return info;
}

static struct buffer retry_info(const struct details *details) {
    struct buffer info = {0}, delay = {0};
    pb_put_number(&delay, 1, details->retry_s);
    pb_put_message(&info, 1, &delay);
    return info;
}

/* `debug` repeats the content for clients that do not decode protobuf. */
static void write_json_detail(struct buffer *out, const char *type, struct buffer value,
                              const char *debug) {
    buffer_add_text(out, "{\"type\":\"");
    buffer_add_text(out, type);
    buffer_add_text(out, "\",\"value\":\"");
    buffer_add_base64(out, buffer_bytes(&value));
    buffer_add_text(out, "\",\"debug\":");
    buffer_add_text(out, debug);
    buffer_add_text(out, "}");
    out->failed |= value.failed;
    free(value.bytes);
}

void details_write_json(struct buffer *out, const struct details *details) {
    char domain[TEXT_ESCAPED_MAX(DOMAIN_BYTES)], debug[sizeof domain + 128];
    text_escape(domain, details->domain, strnlen(details->domain, DOMAIN_BYTES));
    snprintf(debug, sizeof debug, "{\"reason\":\"%s\",\"domain\":\"%s\"}", details->reason, domain);
    buffer_add_text(out, ",\"details\":[");
    write_json_detail(out, ERROR_INFO, error_info(details), debug);
    if (details->retry_s) {
        snprintf(debug, sizeof debug, "{\"retryDelay\":\"%" PRIu32 "s\"}", details->retry_s);
        buffer_add_text(out, ",");
        write_json_detail(out, RETRY_INFO, retry_info(details), debug);
    }
    buffer_add_text(out, "]");
}

static void put_any(struct buffer *status, const char *url, struct buffer value) {
    struct buffer any = {0};
    pb_put_bytes(&any, 1, pb_text(url));
    pb_put_message(&any, 2, &value);
    pb_put_message(status, 3, &any);
}

void details_write_status(struct buffer *out, const struct details *details, uint32_t code,
                          struct bytes message) {
    struct buffer status = {0};
    pb_put_number(&status, 1, code);
    pb_put_bytes(&status, 2, message);
    put_any(&status, TYPE_URL ERROR_INFO, error_info(details));
    if (details->retry_s)
        put_any(&status, TYPE_URL RETRY_INFO, retry_info(details));
    buffer_add_base64(out, buffer_bytes(&status));
    out->failed |= status.failed;
    free(status.bytes);
}
