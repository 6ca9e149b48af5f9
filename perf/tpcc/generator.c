#include "perf/tpcc/generator.h"

#include <assert.h>
#include <string.h>

#define ITEMS 100000
#define DISTRICTS 10
#define CUSTOMERS 3000
#define TEXT_MAX_BYTES 500
#define FIRST_PAYMENT_CENTS INT64_C(1000)
#define LOAD_DATE_US INT64_C(1700000000000000)

/* The constants C of NURand. Those for last names must differ by 65 to 119, but not by 96 or 112 (clause 2.1.6.1). */
enum { C_LAST_LOAD = 41, C_LAST_RUN = 124, C_CUSTOMER = 613, C_ITEM = 5077 };

const char *const TPCC_TABLE_NAMES[TPCC_TABLES] = {
    "tpcc_warehouse", "tpcc_district",   "tpcc_customer", "tpcc_history", "tpcc_order",
    "tpcc_new_order", "tpcc_order_line", "tpcc_item",     "tpcc_stock"};
const char *const TPCC_METHODS[TPCC_KINDS] = {"NewOrder", "Payment", "OrderStatus", "Delivery",
                                              "StockLevel"};
static const uint32_t MIX_PERCENT[TPCC_KINDS] = {45, 43, 4, 4, 4};

void tpcc_generator_init(struct tpcc_generator *generator, uint32_t warehouses, uint32_t shrink,
                         uint64_t seed) {
    assert(warehouses >= 1 && shrink >= 1 && shrink <= TPCC_SHRINK_MAX);
    *generator = (struct tpcc_generator){.random = seed,
                                         .warehouses = warehouses,
                                         .items = ITEMS / shrink,
                                         .customers = CUSTOMERS / shrink,
                                         .last_names = CUSTOMERS / shrink / 3};
    uint32_t cards = 0;
    for (uint32_t kind = 0; kind < TPCC_KINDS; kind++)
        for (uint32_t i = 0; i < MIX_PERCENT[kind]; i++)
            generator->deck[cards++] = kind;
}

/* ---- Random values ---- */

/* Both bounds are inclusive. */
static uint32_t uniform(struct tpcc_generator *g, uint32_t low, uint32_t high) {
    g->random = g->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return low + (uint32_t)((g->random >> 32) * (high - low + 1) >> 32);
}

static bool chance(struct tpcc_generator *g, uint32_t percent) {
    return uniform(g, 1, 100) <= percent;
}

static uint32_t nurand(struct tpcc_generator *g, uint32_t a, uint32_t c, uint32_t low,
                       uint32_t high) {
    uint32_t bits = uniform(g, 0, a), range = high - low + 1;
    assert(range > 0);
    return ((bits | uniform(g, low, high)) + c) % range + low;
}

/* Draws one of the first `count` cards, and moves it behind the others. */
static uint32_t draw_card(struct tpcc_generator *g, uint32_t *cards, uint32_t count) {
    uint32_t index = uniform(g, 0, count - 1), card = cards[index];
    cards[index] = cards[count - 1];
    cards[count - 1] = card;
    return card;
}

static void add_last_name(struct tpcc_record *record, const char *name, uint32_t number) {
    static const char *const syllables[] = {"BAR", "OUGHT", "ABLE",  "PRI",   "PRES",
                                            "ESE", "ANTI",  "CALLY", "ATION", "EING"};
    char text[16], *at = text;
    for (uint32_t unit = 100; unit; unit /= 10)
        at = stpcpy(at, syllables[number / unit % 10]);
    tpcc_record_text(record, name, text);
}

/* ---- Population ---- */

struct population {
    struct tpcc_generator *g;
    tpcc_row_callback callback;
    void *context;
    struct tpcc_record row;
    uint32_t warehouse, district;
};

#define DIGITS "0123456789"
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define ALPHANUMERIC DIGITS CAPITALS "abcdefghijklmnopqrstuvwxyz"
#define ADDRESS_COLUMNS(prefix)                                                                \
    (const char *const[]){prefix "street_1", prefix "street_2", prefix "city", prefix "state", \
                          prefix "zip"}

static void emit(struct population *p, enum tpcc_table table) {
    p->callback(p->context, table, &p->row);
    tpcc_record_clear(&p->row);
}

static void fill(struct tpcc_generator *g, char *text, uint32_t length, const char *alphabet) {
    uint32_t last = (uint32_t)strlen(alphabet) - 1;
    for (uint32_t i = 0; i < length; i++)
        text[i] = alphabet[uniform(g, 0, last)];
}

static void add_number(struct population *p, const char *name, int64_t number) {
    tpcc_record_number(&p->row, name, number);
}

static void add_characters(struct population *p, const char *name, uint32_t length,
                           const char *alphabet) {
    char text[TEXT_MAX_BYTES + 1];
    fill(p->g, text, length, alphabet);
    text[length] = '\0';
    tpcc_record_text(&p->row, name, text);
}

static void add_string(struct population *p, const char *name, uint32_t shortest,
                       uint32_t longest) {
    add_characters(p, name, uniform(p->g, shortest, longest), ALPHANUMERIC);
}

static void add_brand_data(struct population *p, const char *name) {
    static const char mark[] = "ORIGINAL";
    const uint32_t mark_length = sizeof mark - 1, length = uniform(p->g, 26, 50);
    char text[51] = "";
    fill(p->g, text, length, ALPHANUMERIC);
    if (chance(p->g, 10))
        memcpy(text + uniform(p->g, 0, length - mark_length), mark, mark_length);
    tpcc_record_text(&p->row, name, text);
}

static void add_address(struct population *p, const char *const columns[]) {
    char zip[] = "000011111";
    for (uint32_t i = 0; i < 3; i++)
        add_string(p, columns[i], 10, 20);
    add_characters(p, columns[3], 2, CAPITALS);
    fill(p->g, zip, 4, DIGITS);
    tpcc_record_text(&p->row, columns[4], zip);
}

static void emit_item(struct population *p, uint32_t id) {
    add_number(p, "i_id", id);
    add_number(p, "i_im_id", uniform(p->g, 1, 10000));
    add_string(p, "i_name", 14, 24);
    add_number(p, "i_price", uniform(p->g, 100, 10000));
    add_brand_data(p, "i_data");
    emit(p, TPCC_ITEMS);
}

static void emit_stock(struct population *p, uint32_t item) {
    static const char *const infos[DISTRICTS] = {"s_dist_01", "s_dist_02", "s_dist_03", "s_dist_04",
                                                 "s_dist_05", "s_dist_06", "s_dist_07", "s_dist_08",
                                                 "s_dist_09", "s_dist_10"};
    add_number(p, "s_w_id", p->warehouse);
    add_number(p, "s_i_id", item);
    add_number(p, "s_quantity", uniform(p->g, 10, 100));
    for (uint32_t i = 0; i < DISTRICTS; i++)
        add_string(p, infos[i], 24, 24);
    add_number(p, "s_ytd", 0);
    add_number(p, "s_order_cnt", 0);
    add_number(p, "s_remote_cnt", 0);
    add_brand_data(p, "s_data");
    emit(p, TPCC_STOCK);
}

static void emit_customer(struct population *p, uint32_t id) {
    uint32_t names = p->g->last_names;
    add_number(p, "c_w_id", p->warehouse);
    add_number(p, "c_d_id", p->district);
    add_number(p, "c_id", id);
    add_string(p, "c_first", 8, 16);
    tpcc_record_text(&p->row, "c_middle", "OE");
    add_last_name(&p->row, "c_last",
                  id <= names ? id - 1 : nurand(p->g, 255, C_LAST_LOAD, 0, names - 1));
    add_address(p, ADDRESS_COLUMNS("c_"));
    add_characters(p, "c_phone", 16, DIGITS);
    add_number(p, "c_since", LOAD_DATE_US);
    tpcc_record_text(&p->row, "c_credit", chance(p->g, 10) ? "BC" : "GC");
    add_number(p, "c_credit_lim", 5000000);
    add_number(p, "c_discount", uniform(p->g, 0, 5000));
    add_number(p, "c_balance", -FIRST_PAYMENT_CENTS);
    add_number(p, "c_ytd_payment", FIRST_PAYMENT_CENTS);
    add_number(p, "c_payment_cnt", 1);
    add_number(p, "c_delivery_cnt", 0);
    add_string(p, "c_data", 300, TEXT_MAX_BYTES);
    emit(p, TPCC_CUSTOMERS);

    add_number(p, "h_c_w_id", p->warehouse);
    add_number(p, "h_c_d_id", p->district);
    add_number(p, "h_c_id", id);
    add_number(p, "h_number", 1);
    add_number(p, "h_w_id", p->warehouse);
    add_number(p, "h_d_id", p->district);
    add_number(p, "h_date", LOAD_DATE_US);
    add_number(p, "h_amount", FIRST_PAYMENT_CENTS);
    add_string(p, "h_data", 12, 24);
    emit(p, TPCC_HISTORY);
}

static void emit_order(struct population *p, uint32_t id, uint32_t customer) {
    bool delivered = id <= p->g->customers * 7 / 10;
    uint32_t lines = uniform(p->g, 5, TPCC_LINES_MAX);
    add_number(p, "o_w_id", p->warehouse);
    add_number(p, "o_d_id", p->district);
    add_number(p, "o_id", id);
    add_number(p, "o_c_id", customer);
    add_number(p, "o_entry_d", LOAD_DATE_US);
    add_number(p, "o_carrier_id", delivered ? uniform(p->g, 1, 10) : 0);
    add_number(p, "o_ol_cnt", lines);
    add_number(p, "o_all_local", 1);
    emit(p, TPCC_ORDERS);
    for (uint32_t number = 1; number <= lines; number++) {
        add_number(p, "ol_w_id", p->warehouse);
        add_number(p, "ol_d_id", p->district);
        add_number(p, "ol_o_id", id);
        add_number(p, "ol_number", number);
        add_number(p, "ol_i_id", uniform(p->g, 1, p->g->items));
        add_number(p, "ol_supply_w_id", p->warehouse);
        add_number(p, "ol_delivery_d", delivered ? LOAD_DATE_US : 0);
        add_number(p, "ol_quantity", 5);
        add_number(p, "ol_amount", delivered ? 0 : uniform(p->g, 1, 999999));
        add_string(p, "ol_dist_info", 24, 24);
        emit(p, TPCC_ORDER_LINES);
    }
    if (!delivered) {
        add_number(p, "no_w_id", p->warehouse);
        add_number(p, "no_d_id", p->district);
        add_number(p, "no_o_id", id);
        emit(p, TPCC_NEW_ORDERS);
    }
}

static void emit_district(struct population *p) {
    uint32_t customers[CUSTOMERS] = {0}, count = p->g->customers;
    add_number(p, "d_w_id", p->warehouse);
    add_number(p, "d_id", p->district);
    add_string(p, "d_name", 6, 10);
    add_address(p, ADDRESS_COLUMNS("d_"));
    add_number(p, "d_tax", uniform(p->g, 0, 2000));
    add_number(p, "d_ytd", FIRST_PAYMENT_CENTS * count);
    add_number(p, "d_next_o_id", count + 1);
    emit(p, TPCC_DISTRICTS);
    for (uint32_t i = 0; i < count; i++) {
        customers[i] = i + 1;
        emit_customer(p, i + 1);
    }
    for (uint32_t i = 0; i < count; i++)
        emit_order(p, i + 1, draw_card(p->g, customers, count - i));
}

static void emit_warehouse(struct population *p) {
    add_number(p, "w_id", p->warehouse);
    add_string(p, "w_name", 6, 10);
    add_address(p, ADDRESS_COLUMNS("w_"));
    add_number(p, "w_tax", uniform(p->g, 0, 2000));
    add_number(p, "w_ytd", FIRST_PAYMENT_CENTS * p->g->customers * DISTRICTS);
    emit(p, TPCC_WAREHOUSES);
    for (uint32_t item = 1; item <= p->g->items; item++)
        emit_stock(p, item);
    for (p->district = 1; p->district <= DISTRICTS; p->district++)
        emit_district(p);
}

void tpcc_generator_populate(struct tpcc_generator *generator, tpcc_row_callback callback,
                             void *context) {
    struct population p = {.g = generator, .callback = callback, .context = context};
    for (uint32_t item = 1; item <= generator->items; item++)
        emit_item(&p, item);
    for (p.warehouse = 1; p.warehouse <= generator->warehouses; p.warehouse++)
        emit_warehouse(&p);
}

/* ---- Transaction inputs ---- */

/* Returns another warehouse in `percent` of all cases, if there is one. */
static uint32_t maybe_remote(struct tpcc_generator *g, uint32_t home, uint32_t percent) {
    if (g->warehouses == 1 || !chance(g, percent))
        return home;
    uint32_t other = uniform(g, 1, g->warehouses - 1);
    return other < home ? other : other + 1;
}

static uint32_t draw_customer(struct tpcc_generator *g) {
    return nurand(g, 1023, C_CUSTOMER, 1, g->customers);
}

static void add_id_or_last_name(struct tpcc_generator *g, struct tpcc_record *request) {
    if (chance(g, 60)) {
        tpcc_record_number(request, "customer", 0);
        add_last_name(request, "lastName", nurand(g, 255, C_LAST_RUN, 0, g->last_names - 1));
    } else {
        tpcc_record_number(request, "customer", draw_customer(g));
        tpcc_record_text(request, "lastName", "");
    }
}

static void add_new_order(struct tpcc_generator *g, uint32_t home, struct tpcc_input *input) {
    struct tpcc_record *request = &input->request;
    tpcc_record_number(request, "district", uniform(g, 1, DISTRICTS));
    tpcc_record_number(request, "customer", draw_customer(g));
    request->line_count = uniform(g, 5, TPCC_LINES_MAX);
    for (uint32_t i = 0; i < request->line_count; i++) {
        request->lines[i][TPCC_LINE_ITEM] = nurand(g, 8191, C_ITEM, 1, g->items);
        request->lines[i][TPCC_LINE_WAREHOUSE] = maybe_remote(g, home, 1);
        request->lines[i][TPCC_LINE_QUANTITY] = uniform(g, 1, 10);
    }
    input->rolls_back = chance(g, 1);
    if (input->rolls_back)
        request->lines[request->line_count - 1][TPCC_LINE_ITEM] = ITEMS + 1;
}

static void add_payment(struct tpcc_generator *g, uint32_t home, struct tpcc_record *request) {
    uint32_t district = uniform(g, 1, DISTRICTS);
    uint32_t warehouse = maybe_remote(g, home, 15);
    tpcc_record_number(request, "district", district);
    tpcc_record_number(request, "customerWarehouse", warehouse);
    tpcc_record_number(request, "customerDistrict",
                       warehouse == home ? district : uniform(g, 1, DISTRICTS));
    add_id_or_last_name(g, request);
    tpcc_record_number(request, "amount", uniform(g, 100, 500000));
}

void tpcc_generator_input(struct tpcc_generator *generator, uint32_t terminal,
                          struct tpcc_input *ret_input) {
    struct tpcc_record *request = &ret_input->request;
    uint32_t home = 1 + terminal % generator->warehouses;
    if (!generator->cards_left)
        generator->cards_left = TPCC_DECK;
    ret_input->kind = draw_card(generator, generator->deck, generator->cards_left--);
    ret_input->rolls_back = false;
    tpcc_record_clear(request);
    tpcc_record_number(request, "warehouse", home);
    switch (ret_input->kind) {
    case TPCC_NEW_ORDER: add_new_order(generator, home, ret_input); break;
    case TPCC_PAYMENT: add_payment(generator, home, request); break;
    case TPCC_ORDER_STATUS:
        tpcc_record_number(request, "district", uniform(generator, 1, DISTRICTS));
        add_id_or_last_name(generator, request);
        break;
    case TPCC_DELIVERY: tpcc_record_number(request, "carrier", uniform(generator, 1, 10)); break;
    case TPCC_STOCK_LEVEL:
        tpcc_record_number(request, "district", 1 + terminal / generator->warehouses % DISTRICTS);
        tpcc_record_number(request, "threshold", uniform(generator, 10, 20));
        break;
    case TPCC_KINDS: assert(false);
    }
}
