#include "paging.h"

enum mrn_code paging_put(const struct paging_change *request, struct paging_page *response) {
    (void)response;
    for (uint32_t i = 0; i < request->items.count; i++) {
        struct paging_item item = request->items.items[i];
        paging_item_delete(item.id);
        paging_item_insert(&item);
    }
    for (uint32_t i = 0; i < request->words.count; i++)
        paging_word_insert(&request->words.items[i]);
    for (uint32_t i = 0; i < request->deleted.count; i++)
        paging_item_delete(request->deleted.items[i]);
    return MRN_CODE_OK;
}

static struct paging_item_scan open_items(const struct paging_query *query) {
    const uint32_t owner = query->owner;
    const bool down = query->down;
    switch (query->order) {
    case PAGING_ORDER_TIME:
        return down ? paging_item_by_time_down(owner) : paging_item_by_time(owner);
    case PAGING_ORDER_NAME:
        return down ? paging_item_by_name_down(owner) : paging_item_by_name(owner);
    case PAGING_ORDER_CODE: return down ? paging_item_by_code_down() : paging_item_by_code();
    case PAGING_ORDER_SCORE:
        return down ? paging_item_by_score_down(owner) : paging_item_by_score(owner);
    case PAGING_ORDER_SCORE_FROM:
        return down ? paging_item_by_score_down_from(owner, query->score)
                    : paging_item_by_score_from(owner, query->score);
    case PAGING_ORDER_TIME_BEFORE:
        return paging_item_by_time_before(owner, query->has_created, query->created, query->id);
    case PAGING_ORDER_KEY:
    case PAGING_ORDER_WORD: break;
    }
    return down ? paging_item_all_down() : paging_item_all();
}

#define READ_PAGE(table, first, query, page)                                      \
    do {                                                                          \
        struct table##_scan scan = (first);                                       \
        struct table row;                                                         \
        if ((query)->has_prefix)                                                  \
            mrn_scan_prefix(table, &scan, (query)->prefix);                       \
        (page)->count = table##_scan_count(scan);                                 \
        mrn_page_start(table, &scan, (query)->page_token);                        \
        for (uint32_t i = 0; i < (query)->size && table##_next(&scan, &row); i++) \
            mrn_append(&(page)->ids, row.id);                                     \
        (page)->next_page_token = mrn_page_token(table, &scan);                   \
    } while (0)

enum mrn_code paging_list(const struct paging_query *request, struct paging_page *response) {
    if (request->order == PAGING_ORDER_WORD)
        READ_PAGE(paging_word, request->down ? paging_word_all_down() : paging_word_all(), request,
                  response);
    else
        READ_PAGE(paging_item, open_items(request), request, response);
    return MRN_CODE_OK;
}

enum mrn_code paging_walk(struct mrn_task *task, const struct paging_query *request,
                          struct paging_page *response) {
    struct paging_query query = *request;
    do {
        mrn_sleep(task, 0);
        (void)paging_list(&query, response);
        query.page_token = response->next_page_token;
    } while (query.page_token.length_bytes > 0);

    struct paging_word gate;
    if (!paging_word_get("open", &gate))
        paging_word_wait(task, &gate, MRN_FOREVER);
    return MRN_CODE_OK;
}

enum mrn_code paging_rename(struct mrn_task *task, const struct paging_query *request,
                            struct paging_page *response) {
    struct paging_item_scan scan = paging_item_by_name(request->owner);
    mrn_scan_prefix(paging_item, &scan, request->prefix);
    for (struct paging_item item; paging_item_next(&scan, &item);) {
        mrn_copy(item.name, mrn_format("%sz", item.name));
        paging_item_save(&item);
        mrn_append(&response->ids, item.id);
        mrn_sleep(task, 0);
    }
    return MRN_CODE_OK;
}

enum mrn_code paging_limit(const struct paging_bound *request, struct paging_page *response) {
    (void)request;
    (void)response;
    return MRN_CODE_UNIMPLEMENTED;
}
