-- The tables of examples/tpcc/tpcc.proto in PostgreSQL, with the same names and units.
-- The fill factors leave room for heap-only updates.

CREATE TABLE tpcc_warehouse (
    w_id int, w_name text, w_street_1 text, w_street_2 text, w_city text, w_state text, w_zip text, w_tax int, w_ytd bigint
) WITH (fillfactor = 10);

CREATE TABLE tpcc_district (
    d_w_id int, d_id int, d_name text, d_street_1 text, d_street_2 text, d_city text, d_state text, d_zip text, d_tax int,
    d_ytd bigint, d_next_o_id int
) WITH (fillfactor = 10);

CREATE TABLE tpcc_customer (
    c_w_id int, c_d_id int, c_id int, c_first text, c_middle text, c_last text, c_street_1 text, c_street_2 text, c_city text,
    c_state text, c_zip text, c_phone text, c_since bigint, c_credit text, c_credit_lim bigint, c_discount int, c_balance bigint,
    c_ytd_payment bigint, c_payment_cnt int, c_delivery_cnt int, c_data text
) WITH (fillfactor = 85);

CREATE TABLE tpcc_history (
    h_c_w_id int, h_c_d_id int, h_c_id int, h_number int, h_w_id int, h_d_id int, h_date bigint, h_amount bigint, h_data text
);

CREATE TABLE tpcc_order (
    o_w_id int, o_d_id int, o_id int, o_c_id int, o_entry_d bigint, o_carrier_id int, o_ol_cnt int, o_all_local boolean
) WITH (fillfactor = 90);

CREATE TABLE tpcc_new_order (
    no_w_id int, no_d_id int, no_o_id int
);

CREATE TABLE tpcc_order_line (
    ol_w_id int, ol_d_id int, ol_o_id int, ol_number int, ol_i_id int, ol_supply_w_id int, ol_delivery_d bigint, ol_quantity int,
    ol_amount bigint, ol_dist_info text
) WITH (fillfactor = 90);

CREATE TABLE tpcc_item (
    i_id int, i_im_id int, i_name text, i_price bigint, i_data text
);

CREATE TABLE tpcc_stock (
    s_w_id int, s_i_id int, s_quantity int, s_dist_01 text, s_dist_02 text, s_dist_03 text, s_dist_04 text, s_dist_05 text,
    s_dist_06 text, s_dist_07 text, s_dist_08 text, s_dist_09 text, s_dist_10 text, s_ytd int, s_order_cnt int, s_remote_cnt int,
    s_data text
) WITH (fillfactor = 85);
