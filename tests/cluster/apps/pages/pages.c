#include "pages.h"

#ifndef BOUNDED
/* A request cannot carry a value of the full size, so this makes one. Every 100th byte is a letter that
 * depends on its position. */
enum mrn_code pages_fill(const struct pages_fill_request *request, struct pages_nothing *response) {
    char *text = mrn_alloc(request->length_bytes + 1);
    memset(text, '.', request->length_bytes);
    for (uint32_t at = 0; at < request->length_bytes; at += 100)
        text[at] = (char)('a' + at / 100 % 23);
    for (uint32_t i = 0; i < request->count; i++) {
        struct pages_page page = {.id = request->id + i, .text = {text, request->length_bytes}};
        pages_page_insert(&page);
    }
    return MRN_CODE_OK;
}
#endif

enum mrn_code pages_put(const struct pages_page *request, struct pages_nothing *response) {
    struct pages_page page = *request, stored;
    pages_page_get(request->id, &stored);
    page.mrn_change = stored.mrn_change;
    pages_page_save(&page);
    return MRN_CODE_OK;
}

enum mrn_code pages_get(const struct pages_key *request, struct pages_page *response) {
    return pages_page_get(request->id, response) ? MRN_CODE_OK
                                                 : mrn_fail(MRN_CODE_NOT_FOUND, "no such page");
}

enum mrn_code pages_delete(const struct pages_key *request, struct pages_nothing *response) {
    pages_page_delete(request->id);
    return MRN_CODE_OK;
}

enum mrn_code pages_pad(const struct pages_padding *request, struct pages_nothing *response) {
    return MRN_CODE_OK;
}
