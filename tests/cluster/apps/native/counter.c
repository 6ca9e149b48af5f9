/* counter.v1.Counter: numbers that only grow. */
#include <maroon/application.h>

#include "counter.pb-c.h"

enum { NUMBERS = 0 };

static const struct mrn_table_spec TABLES[] = {
    [NUMBERS] = {.name = "numbers", .key_bytes = 8, .value_bytes = 8, .share = 1}};

static enum mrn_code add(struct mrn_context *context, const void *request, size_t request_bytes) {
    const Counter__V1__AddRequest *message =
        mrn_decode(context, &counter__v1__add_request__descriptor, request, request_bytes);
    if (message == NULL)
        return mrn_fail_decode(context);
    uint64_t *value = mrn_table_insert(context, NUMBERS, &message->number);
    if (value == NULL)
        return mrn_fail(context, MRN_CODE_RESOURCE_EXHAUSTED, "no room for another number");
    if (__builtin_add_overflow(*value, message->amount, value))
        return mrn_fail(context, MRN_CODE_OUT_OF_RANGE, "the number would overflow");
    Counter__V1__AddResponse response = COUNTER__V1__ADD_RESPONSE__INIT;
    response.value = *value;
    return mrn_respond(context, &response.base);
}

static const struct mrn_method METHODS[] = {{"Add", add}};

static const struct mrn_service SERVICES[] = {
    {.descriptor = &counter__v1__counter__descriptor, .methods = METHODS, .method_count = 1}};

static const struct mrn_application COUNTER = {.name = "counter",
                                               .version = 1,
                                               .services = SERVICES,
                                               .service_count = 1,
                                               .tables = TABLES,
                                               .table_count = 1};

MRN_EXPORT_APPLICATION(COUNTER, "counter.pb")
