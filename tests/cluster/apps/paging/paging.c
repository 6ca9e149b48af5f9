#include "pages.h"

enum mrn_code pages_put(const struct pages_change *request, struct pages_page *response) {
    (void)response;
    for (uint32_t i = 0; i < request->items.count; i++) {
        struct pages_item item = request->items.items[i];
        pages_item_delete(item.id);
        pages_item_insert(&item);
    }
    for (uint32_t i = 0; i < request->words.count; i++)
        pages_word_insert(&request->words.items[i]);
    for (uint32_t i = 0; i < request->deleted.count; i++)
        pages_item_delete(request->deleted.items[i]);
    return MRN_CODE_OK;
}

static struct pages_item_scan open_items(const struct pages_query *query) {
    const uint32_t owner = query->owner;
    const bool down = query->down;
    switch (query->order) {
    case PAGES_ORDER_TIME: return down ? pages_item_by_time_down(owner) : pages_item_by_time(owner);
    case PAGES_ORDER_NAME: return down ? pages_item_by_name_down(owner) : pages_item_by_name(owner);
    case PAGES_ORDER_CODE: return down ? pages_item_by_code_down() : pages_item_by_code();
    case PAGES_ORDER_SCORE:
        return down ? pages_item_by_score_down(owner) : pages_item_by_score(owner);
    case PAGES_ORDER_SCORE_FROM:
        return down ? pages_item_by_score_down_from(owner, query->score)
                    : pages_item_by_score_from(owner, query->score);
    case PAGES_ORDER_TIME_BEFORE:
        return pages_item_by_time_before(owner, query->has_created, query->created, query->id);
    case PAGES_ORDER_KEY:
    case PAGES_ORDER_WORD: break;
    }
    return down ? pages_item_all_down() : pages_item_all();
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

enum mrn_code pages_list(const struct pages_query *request, struct pages_page *response) {
    if (request->order == PAGES_ORDER_WORD)
        READ_PAGE(pages_word, request->down ? pages_word_all_down() : pages_word_all(), request,
                  response);
    else
        READ_PAGE(pages_item, open_items(request), request, response);
    return MRN_CODE_OK;
}

enum mrn_code pages_walk(struct mrn_task *task, const struct pages_query *request,
                         struct pages_page *response) {
    struct pages_query query = *request;
    do {
        mrn_sleep(task, 0);
        (void)pages_list(&query, response);
        query.page_token = response->next_page_token;
    } while (query.page_token.length_bytes > 0);

    struct pages_word gate;
    if (!pages_word_get("open", &gate))
        pages_word_wait(task, &gate, MRN_FOREVER);
    return MRN_CODE_OK;
}

enum mrn_code pages_rename(struct mrn_task *task, const struct pages_query *request,
                           struct pages_page *response) {
    struct pages_item_scan scan = pages_item_by_name(request->owner);
    mrn_scan_prefix(pages_item, &scan, request->prefix);
    for (struct pages_item item; pages_item_next(&scan, &item);) {
        mrn_copy(item.name, mrn_format("%sz", item.name));
        pages_item_save(&item);
        mrn_append(&response->ids, item.id);
        mrn_sleep(task, 0);
    }
    return MRN_CODE_OK;
}

enum mrn_code pages_limit(const struct pages_bound *request, struct pages_page *response) {
    (void)request;
    (void)response;
    return MRN_CODE_UNIMPLEMENTED;
}
