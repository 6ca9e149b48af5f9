/* Calls between partitions: a queue for each destination (proto/destinations.h), its URL, and the end of
 * its retries. */
#include "gateway/outside/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/server/catalog.h"
#include "schema/schema.h"
#include <maroon/error.h>

#define PLACEHOLDER "{partition}"

/* Whether any version gives a method of this service a partition key. */
static bool has_keys(const struct catalog *catalog, const char *service) {
    for (uint32_t i = 0; i < catalog->outside_count; i++) {
        const struct schema *schema = catalog->outside[i].schema;
        for (uint32_t m = 0; schema && m < schema->outside_count; m++) {
            const struct schema_method *method = &schema->outside[m];
            if (method->partition_key && !method->action && !strcmp(method->service, service))
                return true;
        }
    }
    return false;
}

bool outside_destinations_add(struct outside *o, const struct catalog *catalog) {
    bool complete = true;
    for (uint32_t i = 0; i < o->services->count; i++) {
        const struct services_entry *service = o->services->entries[i];
        if (!strstr(service->url, PLACEHOLDER) && !has_keys(catalog, service->name))
            continue;
        for (uint32_t destination = 1; destination <= catalog->partitions; destination++)
            complete &= outside_queue_of(o, service->name, destination) != NULL;
    }
    return complete;
}

static uint32_t own_partition(void) {
    struct catalog *catalog = catalog_take();
    const uint32_t partition = catalog ? catalog->partition : 0;
    catalog_give(catalog);
    return partition;
}

/* A number is shorter than the placeholder. */
void outside_destination_fill(char *url, size_t base_bytes, uint32_t destination) {
    const char *end = url + base_bytes;
    for (char *at; (at = strstr(url, PLACEHOLDER)) && at < end;) {
        const int length = snprintf(at, sizeof PLACEHOLDER - 1, "%u",
                                    destination ? destination - 1 : own_partition());
        const char *rest = at + strlen(PLACEHOLDER);
        end -= rest - (at + length);
        memmove(at + length, rest, strlen(rest) + 1);
    }
}

/* A bug there must not fail the call here. With the time of the first attempt, the partition refuses a
 * retry whose key it may have forgotten. An operator's retry overrides that. A worker passes
 * the header on in an action's keyed calls of the application. */
int outside_destination_add_preferences(const struct outside_call *call,
                                        struct outside_request *request) {
    char prefer[64] = "Prefer: retry-bugs";
    if (call->state.in_doubt && !call->state.forced)
        snprintf(prefer, sizeof prefer, "Prefer: retry-bugs, first-attempt=%" PRIu64,
                 outside_first_attempt_us(call));

    size_t end = 0;
    while (request->field_headers && request->field_headers[end])
        end += strlen(request->field_headers + end) + 1;
    char *headers = realloc(request->field_headers, end + strlen(prefer) + 2);
    if (!headers)
        return MRN_ERR_NO_MEMORY;
    stpcpy(headers + end, prefer)[1] = '\0';
    request->field_headers = headers;
    return 0;
}

/* All partitions run the same applications, so this cluster's span and schemas stand in for the receiver's. */
static uint32_t key_span_s(const struct outside_call *call, const struct services_entry *service) {
    const struct catalog *catalog = call->messages.catalog;
    uint32_t span_s = call->of->idempotency_span_s;
    for (uint32_t i = 0; catalog && i < catalog->outside_count; i++) {
        const struct schema *schema = catalog->outside[i].schema;
        for (uint32_t m = 0; schema && m < schema->method_count; m++) {
            const struct schema_method *method = &schema->methods[m];
            if (method->idempotency_span_s && method->idempotency_span_s < span_s &&
                !strcmp(method->name, call->external->method) &&
                !strcmp(method->service, service->there))
                span_s = method->idempotency_span_s;
        }
    }
    return span_s;
}

/* The other half of the span is for a request that is delayed on its way. */
void outside_destination_limit_retries(struct outside_call *call,
                                       const struct services_entry *service) {
    if (call->queue->destination == DESTINATION_NONE)
        return;
    const uint32_t most_s = key_span_s(call, service) / 2;
    if (call->policy.retry_for_s > most_s)
        call->policy.retry_for_s = most_s;
}
