/* The application of ordinary_data.py. */
#include <math.h>

#include "market.h"

#define MEASURE_READS 3 /* of 1 MiB each, which is more than a waiting call may hold */

enum mrn_code catalog_service_put_product(const struct market_product *request,
                                          struct market_empty *response) {
    struct market_product row = *request;
    (void)response;
    market_product_delete(row.id);
    market_product_insert(&row);
    return MRN_CODE_OK;
}

enum mrn_code catalog_service_get_product(const struct market_product_key *request,
                                          struct market_product *response) {
    return market_product_get(request->id, response) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}

enum mrn_code catalog_service_summarize(const struct market_empty *request,
                                        struct market_summary *response) {
    struct market_product_scan scan = market_product_all();
    struct market_product product;
    (void)request;
    while (market_product_next(&scan, &product))
        for (uint32_t i = 0; i < product.variants.count; i++) {
            const struct market_product_variant *variant = &product.variants.items[i];
            mrn_append(&response->lines, mrn_format("%u/%s: %.2f kg", product.id,
                                                    mrn_text(variant->name), product.weight));
            for (uint32_t t = 0; t < variant->tags.count; t++)
                *mrn_map_put(&response->tags, variant->tags.items[t]) += 1;
        }
    return MRN_CODE_OK;
}

enum mrn_code catalog_service_measure(struct mrn_task *task,
                                      const struct market_product_key *request,
                                      struct market_summary *response) {
    struct market_product product;
    mrn_append(&response->lines, mrn_string("kept"));
    struct mrn_mark mark = mrn_mark();
    for (uint32_t i = 0; i < MEASURE_READS && market_product_get(request->id, &product); i++) {
        response->description_bytes += product.description.length_bytes;
        mrn_release(mark);
        mrn_sleep(task, MRN_SECOND / 100);
    }
    return MRN_CODE_OK;
}

enum mrn_code echo_service_echo(const struct market_product *request,
                                struct market_product *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code echo_service_echo_value(const struct google_protobuf_value *request,
                                      struct google_protobuf_value *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code math_service_calculate(const struct market_operands *request,
                                     struct market_results *response) {
    double x = request->x, y = request->y, whole;
    mrn_map_set(&response->values, "sqrt", sqrt(fabs(x)));
    mrn_map_set(&response->values, "floor", floor(x));
    mrn_map_set(&response->values, "ceil", ceil(x));
    mrn_map_set(&response->values, "rint", rint(x));
    mrn_map_set(&response->values, "round", round(x));
    mrn_map_set(&response->values, "fraction", modf(x, &whole));
    mrn_map_set(&response->values, "fmod", fmod(x, y));
    mrn_map_set(&response->values, "fmin", fmin(x, y));
    mrn_map_set(&response->values, "fmax", fmax(x, y));
    response->text = mrn_format("%f %d %.17g %10.2e", x, 7, x, y);
    return MRN_CODE_OK;
}
