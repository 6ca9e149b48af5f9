-- The twelve consistency conditions of TPC-C (clause 3.3.2), for both `maroonctl sql` and PostgreSQL.
-- Returns each condition's number of violations, and then three totals to compare with the driver's counts.
WITH line_totals AS MATERIALIZED (
    SELECT ol_w_id, ol_d_id, ol_o_id, count(*) AS lines, count(*) FILTER (WHERE ol_delivery_d <> 0) AS delivered_lines,
           sum(ol_amount) FILTER (WHERE ol_delivery_d <> 0) AS delivered_amount
    FROM tpcc_order_line GROUP BY 1, 2, 3
), order_totals AS MATERIALIZED (
    SELECT o_w_id AS w, o_d_id AS d, o_id, o_c_id AS c, o_carrier_id, o_ol_cnt, no_o_id,
           coalesce(lines, 0) AS lines, coalesce(delivered_lines, 0) AS delivered_lines, coalesce(delivered_amount, 0) AS delivered_amount
    FROM tpcc_order
    LEFT JOIN tpcc_new_order ON no_w_id = o_w_id AND no_d_id = o_d_id AND no_o_id = o_id
    LEFT JOIN line_totals ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id
), customer_totals AS MATERIALIZED (
    SELECT c_w_id, c_d_id, c_balance, c_ytd_payment, c_delivery_cnt, coalesce(billed, 0) AS billed, coalesce(paid, 0) AS paid
    FROM tpcc_customer
    LEFT JOIN (SELECT w, d, c, sum(delivered_amount) AS billed FROM order_totals GROUP BY 1, 2, 3) o
        ON w = c_w_id AND d = c_d_id AND c = c_id
    LEFT JOIN (SELECT h_c_w_id, h_c_d_id, h_c_id, sum(h_amount) AS paid FROM tpcc_history GROUP BY 1, 2, 3) h
        ON h_c_w_id = c_w_id AND h_c_d_id = c_d_id AND h_c_id = c_id
), history_totals AS MATERIALIZED (
    SELECT h_w_id, h_d_id, count(*) AS payments, sum(h_amount) AS paid FROM tpcc_history GROUP BY 1, 2
), district_totals AS MATERIALIZED (
    SELECT *
    FROM tpcc_district
    LEFT JOIN (SELECT w, d, count(*) AS orders, max(o_id) AS last_order, sum(o_ol_cnt) AS ordered_lines FROM order_totals GROUP BY 1, 2) o
        ON w = d_w_id AND d = d_id
    LEFT JOIN (SELECT no_w_id, no_d_id, count(*) AS pending, min(no_o_id) AS first_pending, max(no_o_id) AS last_pending
               FROM tpcc_new_order GROUP BY 1, 2) n
        ON no_w_id = d_w_id AND no_d_id = d_id
    LEFT JOIN (SELECT ol_w_id, ol_d_id, sum(lines) AS lines FROM line_totals GROUP BY 1, 2) l
        ON ol_w_id = d_w_id AND ol_d_id = d_id
    LEFT JOIN (SELECT c_w_id, c_d_id, count(*) AS customers, sum(c_delivery_cnt) AS deliveries FROM customer_totals GROUP BY 1, 2) c
        ON c_w_id = d_w_id AND c_d_id = d_id
    LEFT JOIN history_totals ON h_w_id = d_w_id AND h_d_id = d_id
)
SELECT '1' AS name, count(*) AS value FROM tpcc_warehouse WHERE w_ytd <> (SELECT coalesce(sum(d_ytd), 0) FROM tpcc_district WHERE d_w_id = w_id)
-- In 2 and 3, the comparisons with pending orders do not apply to a district that has none.
UNION ALL SELECT '2', count(*) FROM district_totals WHERE d_next_o_id - 1 <> coalesce(last_order, 0) OR d_next_o_id - 1 <> last_pending
UNION ALL SELECT '3', count(*) FROM district_totals WHERE last_pending - first_pending + 1 <> pending
UNION ALL SELECT '4', count(*) FROM district_totals WHERE coalesce(ordered_lines, 0) <> coalesce(lines, 0)
UNION ALL SELECT '5', count(*) FROM order_totals WHERE (o_carrier_id = 0) <> (no_o_id IS NOT NULL)
UNION ALL SELECT '6', count(*) FROM order_totals WHERE o_ol_cnt <> lines
UNION ALL SELECT '7', count(*) FROM order_totals WHERE delivered_lines <> CASE o_carrier_id WHEN 0 THEN 0 ELSE lines END
UNION ALL SELECT '8', count(*) FROM tpcc_warehouse WHERE w_ytd <> (SELECT coalesce(sum(paid), 0) FROM history_totals WHERE h_w_id = w_id)
UNION ALL SELECT '9', count(*) FROM district_totals WHERE d_ytd <> coalesce(paid, 0)
UNION ALL SELECT '10', count(*) FROM customer_totals WHERE c_balance <> billed - paid
-- The specified difference of 2,100, which is 70 % of the initial orders, grows by one with each delivered order.
UNION ALL SELECT '11', count(*) FROM district_totals WHERE coalesce(orders, 0) - coalesce(pending, 0) <> customers * 7 / 10 + deliveries
UNION ALL SELECT '12', count(*) FROM customer_totals WHERE c_balance + c_ytd_payment <> billed
-- Each customer starts with one order and one payment.
UNION ALL SELECT 'orders', sum(orders - customers) FROM district_totals
UNION ALL SELECT 'payments', sum(payments - customers) FROM district_totals
UNION ALL SELECT 'deliveries', sum(deliveries) FROM district_totals
