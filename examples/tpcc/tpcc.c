/* tpcc.v1.Tpcc: the five transactions of TPC-C. Clause numbers refer to its specification. */
#include "tpcc.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DISTRICTS 10   /* per warehouse */
#define CUSTOMERS 3000 /* per district */
#define CARRIERS 10
#define LINES_MAX 15
#define QUANTITY_MAX 10
#define PAYMENT_MAX_CENTS 500000
#define RECENT_ORDERS 20
#define RATE_ONE 10000 /* a tax or discount of 100 % */

#define COPY_ADDRESS(address, row, prefix)                    \
    do {                                                      \
        mrn_copy((address).street1, (row).prefix##_street_1); \
        mrn_copy((address).street2, (row).prefix##_street_2); \
        mrn_copy((address).city, (row).prefix##_city);        \
        mrn_copy((address).state, (row).prefix##_state);      \
        mrn_copy((address).zip, (row).prefix##_zip);          \
    } while (0)

/* Rolls the transaction back if a row is missing. */
static void require(bool found, const char *message) {
    if (!found)
        mrn_stop(MRN_CODE_NOT_FOUND, message);
}

/* An id of 0 selects the middle one of the customers with this last name, sorted by first name. */
static void find_customer(uint32_t warehouse, uint32_t district, uint32_t id, const char *last_name,
                          struct tpcc_customer *customer) {
    if (id == 0) {
        uint32_t ids[CUSTOMERS], count = 0;
        struct tpcc_customer_scan scan = tpcc_customer_by_name(warehouse, district, last_name);
        while (count < CUSTOMERS && tpcc_customer_next(&scan, customer))
            ids[count++] = customer->c_id;
        if (count > 0)
            id = ids[(count - 1) / 2];
    }
    require(tpcc_customer_get(warehouse, district, id, customer), "no such customer");
}

static void get_line(const struct tpcc_order *order, uint32_t number,
                     struct tpcc_order_line *line) {
    require(tpcc_order_line_get(order->o_w_id, order->o_d_id, order->o_id, number, line),
            "no such order line");
}

/* ---- New-Order (clause 2.4) ---- */

static const char *district_info(const struct tpcc_stock *stock, uint32_t district) {
    const char *const infos[DISTRICTS] = {
        stock->s_dist_01, stock->s_dist_02, stock->s_dist_03, stock->s_dist_04, stock->s_dist_05,
        stock->s_dist_06, stock->s_dist_07, stock->s_dist_08, stock->s_dist_09, stock->s_dist_10};
    return infos[district - 1];
}

static void add_line(const struct tpcc_order *order, uint32_t number,
                     const struct tpcc_requested_line *wanted, struct tpcc_priced_line *priced) {
    struct tpcc_item item;
    struct tpcc_stock stock;
    if (wanted->quantity < 1 || wanted->quantity > QUANTITY_MAX)
        mrn_stop(MRN_CODE_INVALID_ARGUMENT, "quantity must be 1 to 10");
    require(tpcc_item_get(wanted->item, &item), "item number is not valid");
    require(tpcc_stock_get(wanted->warehouse, wanted->item, &stock), "no such stock");
    if (stock.s_quantity < wanted->quantity + 10)
        stock.s_quantity += 91;
    stock.s_quantity -= wanted->quantity;
    stock.s_ytd += wanted->quantity;
    stock.s_order_cnt++;
    stock.s_remote_cnt += wanted->warehouse != order->o_w_id;
    tpcc_stock_save(&stock);

    struct tpcc_order_line line = {.ol_w_id = order->o_w_id,
                                   .ol_d_id = order->o_d_id,
                                   .ol_o_id = order->o_id,
                                   .ol_number = number,
                                   .ol_i_id = wanted->item,
                                   .ol_supply_w_id = wanted->warehouse,
                                   .ol_quantity = wanted->quantity,
                                   .ol_amount = wanted->quantity * item.i_price};
    mrn_copy(line.ol_dist_info, district_info(&stock, order->o_d_id));
    tpcc_order_line_insert(&line);

    mrn_copy(priced->name, item.i_name);
    priced->stock = stock.s_quantity;
    priced->brand[0] =
        strstr(item.i_data, "ORIGINAL") && strstr(stock.s_data, "ORIGINAL") ? 'B' : 'G';
    priced->price = item.i_price;
    priced->amount = line.ol_amount;
}

enum mrn_code tpcc_new_order(const struct tpcc_new_order_request *request,
                             struct tpcc_new_order_response *response) {
    struct tpcc_warehouse warehouse;
    struct tpcc_district district;
    struct tpcc_customer customer;
    if (request->district < 1 || request->district > DISTRICTS || request->lines_count == 0)
        return mrn_fail(MRN_CODE_INVALID_ARGUMENT,
                        "an order needs a district from 1 to 10 and at least one line");
    require(tpcc_warehouse_get(request->warehouse, &warehouse), "no such warehouse");
    require(tpcc_district_get(request->warehouse, request->district, &district),
            "no such district");
    require(tpcc_customer_get(request->warehouse, request->district, request->customer, &customer),
            "no such customer");

    struct tpcc_order order = {.o_w_id = request->warehouse,
                               .o_d_id = request->district,
                               .o_id = district.d_next_o_id,
                               .o_c_id = request->customer,
                               .o_entry_d = mrn_time_us(),
                               .o_ol_cnt = request->lines_count,
                               .o_all_local = true};
    for (uint32_t i = 0; i < request->lines_count; i++)
        if (request->lines[i].warehouse != request->warehouse)
            order.o_all_local = false;
    struct tpcc_new_order pending = {
        .no_w_id = order.o_w_id, .no_d_id = order.o_d_id, .no_o_id = order.o_id};
    district.d_next_o_id++;
    tpcc_district_save(&district);
    tpcc_order_insert(&order);
    tpcc_new_order_insert(&pending);

    int64_t sum = 0;
    for (uint32_t i = 0; i < request->lines_count; i++) {
        add_line(&order, i + 1, &request->lines[i], &response->lines[i]);
        sum += response->lines[i].amount;
    }
    response->lines_count = request->lines_count;
    response->order_id = order.o_id;
    response->entry_date = order.o_entry_d;
    mrn_copy(response->last_name, customer.c_last);
    mrn_copy(response->credit, customer.c_credit);
    response->discount = customer.c_discount;
    response->warehouse_tax = warehouse.w_tax;
    response->district_tax = district.d_tax;
    response->total = sum * (RATE_ONE - customer.c_discount) *
                      (RATE_ONE + warehouse.w_tax + district.d_tax) / RATE_ONE / RATE_ONE;
    return MRN_CODE_OK;
}

/* ---- Payment (clause 2.5) ---- */

/* Prepends the payment to c_data, and drops what no longer fits. */
static void note_payment(const struct tpcc_payment_request *request,
                         struct tpcc_customer *customer) {
    char note[80];
    size_t length = (size_t)snprintf(note, sizeof note, "%u %u %u %u %u %" PRId64 " ",
                                     customer->c_id, customer->c_d_id, customer->c_w_id,
                                     request->district, request->warehouse, request->amount);
    memmove(customer->c_data + length, customer->c_data, sizeof customer->c_data - 1 - length);
    memcpy(customer->c_data, note, length);
}

enum mrn_code tpcc_payment(const struct tpcc_payment_request *request,
                           struct tpcc_payment_response *response) {
    struct tpcc_warehouse warehouse;
    struct tpcc_district district;
    struct tpcc_customer customer;
    if (request->amount < 1 || request->amount > PAYMENT_MAX_CENTS)
        return mrn_fail(MRN_CODE_INVALID_ARGUMENT, "amount must be 1 to 500000 cents");
    require(tpcc_warehouse_get(request->warehouse, &warehouse), "no such warehouse");
    warehouse.w_ytd += request->amount;
    tpcc_warehouse_save(&warehouse);
    require(tpcc_district_get(request->warehouse, request->district, &district),
            "no such district");
    district.d_ytd += request->amount;
    tpcc_district_save(&district);

    find_customer(request->customer_warehouse, request->customer_district, request->customer,
                  request->last_name, &customer);
    customer.c_balance -= request->amount;
    customer.c_ytd_payment += request->amount;
    customer.c_payment_cnt++;
    if (strcmp(customer.c_credit, "BC") == 0) {
        note_payment(request, &customer);
        memcpy(response->data, customer.c_data, sizeof response->data - 1);
    }
    tpcc_customer_save(&customer);

    struct tpcc_history history = {.h_c_w_id = customer.c_w_id,
                                   .h_c_d_id = customer.c_d_id,
                                   .h_c_id = customer.c_id,
                                   .h_number = customer.c_payment_cnt,
                                   .h_w_id = request->warehouse,
                                   .h_d_id = request->district,
                                   .h_date = mrn_time_us(),
                                   .h_amount = request->amount};
    snprintf(history.h_data, sizeof history.h_data, "%s    %s", warehouse.w_name, district.d_name);
    tpcc_history_insert(&history);

    response->payment_date = history.h_date;
    response->has_warehouse_address = true;
    COPY_ADDRESS(response->warehouse_address, warehouse, w);
    response->has_district_address = true;
    COPY_ADDRESS(response->district_address, district, d);
    response->has_customer_address = true;
    COPY_ADDRESS(response->customer_address, customer, c);
    response->customer = customer.c_id;
    mrn_copy(response->first_name, customer.c_first);
    mrn_copy(response->middle_name, customer.c_middle);
    mrn_copy(response->last_name, customer.c_last);
    mrn_copy(response->phone, customer.c_phone);
    response->since_date = customer.c_since;
    mrn_copy(response->credit, customer.c_credit);
    response->credit_limit = customer.c_credit_lim;
    response->discount = customer.c_discount;
    response->balance = customer.c_balance;
    return MRN_CODE_OK;
}

/* ---- Order-Status (clause 2.6) ---- */

enum mrn_code tpcc_order_status(const struct tpcc_order_status_request *request,
                                struct tpcc_order_status_response *response) {
    struct tpcc_customer customer;
    struct tpcc_order order;
    find_customer(request->warehouse, request->district, request->customer, request->last_name,
                  &customer);
    struct tpcc_order_scan newest =
        tpcc_order_by_customer_down(request->warehouse, request->district, customer.c_id);
    require(tpcc_order_next(&newest, &order), "the customer has no order");
    for (uint32_t number = 1; number <= order.o_ol_cnt && number <= LINES_MAX; number++) {
        struct tpcc_order_line line;
        get_line(&order, number, &line);
        response->lines[response->lines_count++] =
            (struct tpcc_line_status){.item = line.ol_i_id,
                                      .warehouse = line.ol_supply_w_id,
                                      .quantity = line.ol_quantity,
                                      .amount = line.ol_amount,
                                      .delivery_date = line.ol_delivery_d};
    }
    response->customer = customer.c_id;
    mrn_copy(response->first_name, customer.c_first);
    mrn_copy(response->middle_name, customer.c_middle);
    mrn_copy(response->last_name, customer.c_last);
    response->balance = customer.c_balance;
    response->order_id = order.o_id;
    response->entry_date = order.o_entry_d;
    response->carrier = order.o_carrier_id;
    return MRN_CODE_OK;
}

/* ---- Delivery (clause 2.7) ---- */

/* Delivers the district's oldest pending order. Returns its id, or 0 if there is none. */
static uint32_t deliver(uint32_t warehouse, uint32_t district, uint32_t carrier, uint64_t now_us) {
    struct tpcc_new_order pending;
    struct tpcc_order order;
    struct tpcc_customer customer;
    struct tpcc_new_order_scan oldest = tpcc_new_order_with_no_d_id(warehouse, district);
    if (!tpcc_new_order_next(&oldest, &pending))
        return 0;
    tpcc_new_order_delete(warehouse, district, pending.no_o_id);
    require(tpcc_order_get(warehouse, district, pending.no_o_id, &order), "no such order");
    order.o_carrier_id = carrier;
    tpcc_order_save(&order);
    require(tpcc_customer_get(warehouse, district, order.o_c_id, &customer), "no such customer");
    for (uint32_t number = 1; number <= order.o_ol_cnt; number++) {
        struct tpcc_order_line line;
        get_line(&order, number, &line);
        line.ol_delivery_d = now_us;
        tpcc_order_line_save(&line);
        customer.c_balance += line.ol_amount;
    }
    customer.c_delivery_cnt++;
    tpcc_customer_save(&customer);
    return order.o_id;
}

enum mrn_code tpcc_delivery(const struct tpcc_delivery_request *request,
                            struct tpcc_delivery_response *response) {
    if (request->carrier < 1 || request->carrier > CARRIERS)
        return mrn_fail(MRN_CODE_INVALID_ARGUMENT, "carrier must be 1 to 10");
    uint64_t now_us = mrn_time_us();
    for (uint32_t district = 1; district <= DISTRICTS; district++)
        response->order_ids[response->order_ids_count++] =
            deliver(request->warehouse, district, request->carrier, now_us);
    return MRN_CODE_OK;
}

/* ---- Stock-Level (clause 2.8) ---- */

static bool contains(const uint32_t *items, uint32_t count, uint32_t item) {
    for (uint32_t i = 0; i < count; i++)
        if (items[i] == item)
            return true;
    return false;
}

enum mrn_code tpcc_stock_level(const struct tpcc_stock_level_request *request,
                               struct tpcc_stock_level_response *response) {
    struct tpcc_district district;
    uint32_t low[RECENT_ORDERS * LINES_MAX], count = 0;
    require(tpcc_district_get(request->warehouse, request->district, &district),
            "no such district");
    uint32_t end = district.d_next_o_id;
    for (uint32_t id = end > RECENT_ORDERS ? end - RECENT_ORDERS : 1; id < end; id++) {
        for (uint32_t number = 1; number <= LINES_MAX; number++) {
            struct tpcc_order_line line;
            struct tpcc_stock stock;
            if (!tpcc_order_line_get(request->warehouse, request->district, id, number, &line))
                break;
            require(tpcc_stock_get(request->warehouse, line.ol_i_id, &stock), "no such stock");
            if (stock.s_quantity < request->threshold && !contains(low, count, line.ol_i_id))
                low[count++] = line.ol_i_id;
        }
    }
    response->low_stock = count;
    return MRN_CODE_OK;
}

/* ---- Test data ---- */

enum mrn_code tpcc_seed(const struct tpcc_seed_request *request,
                        struct tpcc_seed_response *response) {
    struct tpcc_seed_request rows = *request;
    if (rows.has_warehouse)
        tpcc_warehouse_insert(&rows.warehouse);
    if (rows.has_district)
        tpcc_district_insert(&rows.district);
    if (rows.has_customer)
        tpcc_customer_insert(&rows.customer);
    if (rows.has_history)
        tpcc_history_insert(&rows.history);
    if (rows.has_order)
        tpcc_order_insert(&rows.order);
    if (rows.has_new_order)
        tpcc_new_order_insert(&rows.new_order);
    if (rows.has_order_line)
        tpcc_order_line_insert(&rows.order_line);
    if (rows.has_item)
        tpcc_item_insert(&rows.item);
    if (rows.has_stock)
        tpcc_stock_insert(&rows.stock);
    return MRN_CODE_OK;
}
