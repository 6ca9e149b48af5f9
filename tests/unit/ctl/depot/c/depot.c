#include "depot.h"

enum mrn_code depot_find(const struct depot_item *request, struct depot_item *response) {
    return depot_item_get(request->sku, response) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}

enum mrn_code depot_ship(struct mrn_task *task, const struct depot_item *request,
                         struct depot_item *response) {
    struct depot_item item;
    mrn_sleep(task, 3 * 86400 * MRN_SECOND);
    depot_item_get(request->sku, &item);
    item.stock -= 1;
    depot_item_save(&item);
    *response = item;
    return MRN_CODE_OK;
}

enum mrn_code depot_swap(struct mrn_task *task, const struct depot_item *request,
                         struct depot_item *response) {
    struct depot_item item;
    depot_item_get(request->sku, &item);
    item.stock += 1;
    depot_item_save(&item);
    return depot_ship_answer(task, depot_ship_ask(task, request), response);
}

static void wait_in_between(struct mrn_task *task, uint32_t kind) {
    struct depot_item item = {.sku = "other"};
    switch (kind) {
    case 1: mrn_sleep(task, 0); break;
    case 2: (void)depot_item_wait(task, &item, MRN_SECOND); break;
    case 3: (void)depot_find_call(task, &item, &item); break;
    case 4: (void)depot_find_answer(task, depot_find_ask(task, &item), &item); break;
    case 5: (void)mrn_timeout(task, depot_find_ask(task, &item), MRN_SECOND); break;
    default: break;
    }
}

/* With a shelf, it watches the item across that kind of wait. With a stock too, it then watches again. */
enum mrn_code depot_recover(struct mrn_task *task, const struct depot_item *request,
                            struct depot_item *response) {
    if (request->shelf > 0) {
        (void)depot_item_watch(task, request);
        wait_in_between(task, request->shelf);
        if (request->stock > 0)
            (void)depot_item_watch(task, request);
        (void)mrn_wait_any(task, MRN_SECOND);
    }
    *response = *request;
    return MRN_CODE_OK;
}

static struct depot_price new_price(uint32_t list, uint32_t number) {
    struct depot_price price = {
        .list = list, .cents = 100 * (int32_t)number, .label = MRN_STRING("net")};
    for (uint32_t n = list + number, at = 0; n > 0; n /= 10)
        price.code[at++] = (char)('0' + n % 10);
    return price;
}

static void raise_prices(struct mrn_task *task, const struct depot_sweep *sweep, uint32_t list,
                         struct depot_price *batch, uint32_t count) {
    for (uint32_t i = 0; sweep->detour && i < count; i++) {
        batch[i].list = list + 1;
        depot_price_save(&batch[i]);
    }
    if (sweep->detour)
        mrn_sleep(task, 0);

    for (uint32_t i = 0; i < count; i++) {
        batch[i].list = list + sweep->chain;
        batch[i].cents += sweep->raise;
        depot_price_save(&batch[i]);
    }
}

/* Reads two rows from each of `count` scans, in turns. */
static void interleave(struct depot_price_scan *scans, uint32_t count, uint32_t list) {
    struct depot_price price;
    for (uint32_t i = 0; i < count; i++)
        scans[i] = depot_price_by_cents(list);
    for (uint32_t i = 0; i < 2 * count; i++)
        (void)depot_price_next(&scans[i % count], &price);
}

enum mrn_code depot_reprice(struct mrn_task *task, const struct depot_sweep *request,
                            struct depot_sweep *response) {
    const uint32_t list = 2 * (uint32_t)depot_price_count();
    for (uint32_t i = 0; i < request->rows; i++) {
        struct depot_price price = new_price(list, i);
        price.list += request->chain && i > 0;
        depot_price_insert(&price);
    }

    struct depot_price_scan *others = mrn_alloc(request->scans * sizeof *others);
    struct depot_price *batch = mrn_alloc(request->batch * sizeof *batch);
    struct depot_price_scan scan =
        request->raise < 0 ? depot_price_by_cents_down(list) : depot_price_by_cents(list);
    while (response->rows <= request->rows) {
        interleave(others, request->scans, list);
        uint32_t count = 0;
        while (count < request->batch && depot_price_next(&scan, &batch[count]))
            count++;
        if (count == 0)
            break;

        const struct depot_price_scan saved = scan;
        interleave(&scan, request->swap, list);
        raise_prices(task, request, list, batch, count);
        scan = saved;
        response->rows += count;

        struct depot_price next = new_price(list, response->rows);
        if (request->chain && depot_price_get(next.code, &next)) {
            next.list = list;
            depot_price_save(&next);
        }
        if (request->batch < request->rows)
            mrn_sleep(task, 0);

        struct depot_price_scan copy = scan;
        const uint32_t left = request->rows - response->rows;
        if (request->rows < 100 &&
            (depot_price_scan_count(scan) != left || depot_price_scan_skip(&copy, 100) != left))
            return mrn_fail(MRN_CODE_DATA_LOSS, "the count is wrong");
    }
    return MRN_CODE_OK;
}
