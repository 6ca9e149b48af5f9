#include "passes.h"

static bool get(const struct passes_pass *key, struct passes_pass *ret_row) {
    return passes_pass_get(key->tenant, key->token, key->token_bytes, key->number, ret_row);
}

enum mrn_code passes_put(const struct passes_put_request *request,
                         struct passes_numbers *response) {
    struct passes_pass row = request->pass, old;
    get(&row, &old);
    row.mrn_change = old.mrn_change;
    if (request->lifetime_s > 0) {
        row.has_until = true;
        row.until.seconds = (int64_t)(mrn_time_us() / MRN_SECOND + request->lifetime_s);
        row.until.nanos = (int32_t)(mrn_time_us() % MRN_SECOND * 1000);
    }
    passes_pass_save(&row);
    return MRN_CODE_OK;
}

static struct passes_pass_scan begin(enum passes_scan scan, const struct passes_pass *at) {
    switch (scan) {
    case PASSES_ALL_DOWN: return passes_pass_all_down();
    case PASSES_ALL_AFTER:
        return passes_pass_all_after(at->tenant, at->token, at->token_bytes, at->number);
    case PASSES_TENANT: return passes_pass_with_tenant(at->tenant);
    case PASSES_TENANT_FROM:
        return passes_pass_with_tenant_from(at->tenant, at->token, at->token_bytes);
    case PASSES_TOKEN: return passes_pass_with_token(at->tenant, at->token, at->token_bytes);
    case PASSES_NOTE: return passes_pass_by_note();
    case PASSES_SCORE: return passes_pass_by_score();
    case PASSES_SCORE_FROM: return passes_pass_by_score_from(at->has_score, at->score);
    case PASSES_EXPIRY_FROM: return passes_pass_by_expiry_from(true, at->until);
    default: return passes_pass_all();
    }
}

enum mrn_code passes_list(const struct passes_list_request *request,
                          struct passes_numbers *response) {
    struct passes_pass row;
    if (request->scan == PASSES_EMAIL) {
        response->numbers_count = passes_pass_get_by_email(true, request->from.email, &row);
        response->numbers[0] = (int32_t)row.number;
        return MRN_CODE_OK;
    }
    struct passes_pass_scan scan = begin(request->scan, &request->from);
    struct passes_pass_scan last = scan;
    const uint64_t count = passes_pass_scan_count(scan);
    while (response->numbers_count < 100 && passes_pass_next(&scan, &row))
        response->numbers[response->numbers_count++] = (int32_t)row.number;
    if (count != response->numbers_count)
        return mrn_fail(MRN_CODE_INTERNAL, "the count differs from the number of rows");
    if (count > 0 && (passes_pass_scan_skip(&last, count - 1) != count - 1 ||
                      !passes_pass_next(&last, &row) || row.number != response->numbers[count - 1]))
        return mrn_fail(MRN_CODE_INTERNAL, "the skip does not lead to the last row");
    return MRN_CODE_OK;
}

enum mrn_code passes_outlive(struct mrn_task *task, const struct passes_pass *request,
                             struct passes_numbers *response) {
    struct passes_pass row;
    while (get(request, &row))
        passes_pass_wait(task, &row, MRN_FOREVER);
    return MRN_CODE_OK;
}
