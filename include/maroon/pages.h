/* pages: page tokens and prefixes for the scans of C applications (docs/reference/c-api.md). Include the
 * generated header rather than this one.
 *
 *     struct shop_order_scan scan = shop_order_by_customer(request->customer);
 *     mrn_page_start(shop_order, &scan, request->page_token);
 *     response->orders_count = mrn_list(response->orders, shop_order_next, &scan);
 *     response->next_page_token = mrn_page_token(shop_order, &scan);
 *
 * Threads: that of the call. Ownership: a token is in memory from mrn_alloc. */
#ifndef MAROON_PAGES_H
#define MAROON_PAGES_H

#include <maroon/scan_positions.h>
#include <maroon/values.h>

/* ---- for authors: a token or a prefix is a struct mrn_string, a struct mrn_bytes or a C string ---- */

/* Limits a new scan to the rows in which the field that orders it starts with the prefix. It needs ABI 2,
 * and must precede mrn_page_start. */
#define mrn_scan_prefix(table, scan, prefix) mrn_scan_prefix_##table((scan), MRN_VIEW(prefix))

/* Moves a new scan to the page of a token. The empty token is the first page. A token that is not from such
 * a scan fails the call with MRN_CODE_INVALID_ARGUMENT. */
#define mrn_page_start(table, scan, token) mrn_page_start_##table((scan), MRN_VIEW(token))

/* Returns the token for the remaining rows of a scan, as a struct mrn_string. It is empty if there are none. */
#define mrn_page_token(table, scan) mrn_page_token_##table(scan)

/* ---- for generated code ---- */

/* `refusal` is the code for mrn_call_stop. `end` is NULL if the table's scans have none. */
static inline void mrn_pages_start(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                   struct mrn_index_shape shape, struct mrn_string token,
                                   uint32_t refusal) {
    shape.signature += end != NULL ? end->prefix_hash : 0;
    if (!mrn_token_apply(scan, shape, token.data, token.length_bytes))
        mrn_call_stop(refusal, MRN_TOKEN_INVALID);
}

MRN_OUT_OF_LINE struct mrn_string mrn_pages_token(const struct mrn_scan *scan,
                                                  const struct mrn_scan_end *end,
                                                  struct mrn_index_shape shape, uint32_t row_bytes,
                                                  void (*release)(const void *from)) {
    char text[MRN_PAGE_TOKEN_MAX_BYTES];
    shape.signature += end != NULL ? end->prefix_hash : 0;
    const uint32_t length_bytes = mrn_token_of_rest(scan, end, shape, row_bytes, release, text);
    return mrn_string_copy(mrn_call_allocator, (struct mrn_string){text, length_bytes});
}

#endif
