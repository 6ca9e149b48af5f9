-- The five transactions in PL/pgSQL, with the same effects and responses as examples/tpcc/tpcc.c.
--
-- They run at READ COMMITTED, so none is ever retried. A writer locks each row whose changing columns it reads, and the two
-- read-only functions are STABLE, which gives each call one snapshot. Locks are taken in a fixed order, so there are no deadlocks.

CREATE TYPE address AS (street1 text, street2 text, city text, state text, zip text);
CREATE TYPE priced_line AS (name text, stock int, brand text, price bigint, amount bigint);
CREATE TYPE line_status AS (item int, warehouse int, quantity int, amount bigint, delivery_date bigint);

CREATE FUNCTION now_us() RETURNS bigint LANGUAGE sql STABLE AS $$ SELECT (date_part('epoch', now()) * 1000000)::bigint $$;

CREATE FUNCTION middle_customer(w int, d int, wanted_name text) RETURNS int LANGUAGE plpgsql STABLE AS $$
DECLARE
    ids int[] := ARRAY(SELECT c_id FROM tpcc_customer WHERE c_w_id = w AND c_d_id = d AND c_last = wanted_name ORDER BY c_first, c_id);
BEGIN
    RETURN ids[(cardinality(ids) + 1) / 2];
END $$;

CREATE FUNCTION new_order(
    w int, d int, c int, items int[], suppliers int[], quantities int[],
    OUT order_id int, OUT entry_date bigint, OUT last_name text, OUT credit text, OUT discount int, OUT warehouse_tax int,
    OUT district_tax int, OUT total bigint, OUT lines priced_line[]) LANGUAGE plpgsql AS $$
DECLARE
    n int;
    item record;
    stock record;
    amounts bigint[];
    infos text[];
BEGIN
    entry_date := now_us();
    total := 0;
    SELECT w_tax, c_last, c_credit, c_discount INTO STRICT warehouse_tax, last_name, credit, discount
    FROM tpcc_warehouse, tpcc_customer WHERE w_id = w AND c_w_id = w AND c_d_id = d AND c_id = c;
    UPDATE tpcc_district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = w AND d_id = d
    RETURNING d_next_o_id - 1, d_tax INTO STRICT order_id, district_tax;
    INSERT INTO tpcc_order VALUES (w, d, order_id, c, entry_date, 0, cardinality(items), w = ALL (suppliers));
    INSERT INTO tpcc_new_order VALUES (w, d, order_id);

    -- An order can name an item twice, so each line updates its stock separately.
    FOR item IN
        SELECT number::int, i_name, i_price, i_data
        FROM unnest(items, suppliers) WITH ORDINALITY AS wanted(id, supplier, number) LEFT JOIN tpcc_item ON i_id = id
        ORDER BY id, supplier, number
    LOOP
        IF item.i_price IS NULL THEN
            RAISE 'item number is not valid';
        END IF;
        n := item.number;
        UPDATE tpcc_stock
        SET s_quantity = s_quantity - quantities[n] + CASE WHEN s_quantity < quantities[n] + 10 THEN 91 ELSE 0 END,
            s_ytd = s_ytd + quantities[n], s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + (s_w_id <> w)::int
        WHERE s_w_id = suppliers[n] AND s_i_id = items[n]
        RETURNING s_quantity, s_data,
            (ARRAY[s_dist_01, s_dist_02, s_dist_03, s_dist_04, s_dist_05, s_dist_06, s_dist_07, s_dist_08, s_dist_09, s_dist_10])[d] AS info
        INTO STRICT stock;
        amounts[n] := quantities[n] * item.i_price;
        infos[n] := stock.info;
        total := total + amounts[n];
        lines[n] := ROW(item.i_name, stock.s_quantity,
                        CASE WHEN item.i_data LIKE '%ORIGINAL%' AND stock.s_data LIKE '%ORIGINAL%' THEN 'B' ELSE 'G' END,
                        item.i_price, amounts[n])::priced_line;
    END LOOP;
    INSERT INTO tpcc_order_line
    SELECT w, d, order_id, i, items[i], suppliers[i], 0, quantities[i], amounts[i], infos[i] FROM generate_series(1, cardinality(items)) i;
    total := total * (10000 - discount) * (10000 + warehouse_tax + district_tax) / 100000000;
END $$;

CREATE FUNCTION payment(
    w int, d int, customer_w int, customer_d int, c int, wanted_name text, amount bigint,
    OUT payment_date bigint, OUT warehouse_address address, OUT district_address address, OUT customer_address address,
    OUT customer int, OUT first_name text, OUT middle_name text, OUT last_name text, OUT phone text, OUT since_date bigint,
    OUT credit text, OUT credit_limit bigint, OUT discount int, OUT balance bigint, OUT data text) LANGUAGE plpgsql AS $$
DECLARE
    number int;
    warehouse_name text;
    district_name text;
BEGIN
    payment_date := now_us();
    customer := CASE c WHEN 0 THEN middle_customer(customer_w, customer_d, wanted_name) ELSE c END;
    UPDATE tpcc_customer
    SET c_balance = c_balance - amount, c_ytd_payment = c_ytd_payment + amount, c_payment_cnt = c_payment_cnt + 1,
        c_data = CASE c_credit WHEN 'BC' THEN left(concat_ws(' ', c_id, c_d_id, c_w_id, d, w, amount, c_data), 500) ELSE c_data END
    WHERE c_w_id = customer_w AND c_d_id = customer_d AND c_id = customer
    RETURNING c_payment_cnt, c_first, c_middle, c_last, c_phone, c_since, c_credit, c_credit_lim, c_discount, c_balance,
        CASE c_credit WHEN 'BC' THEN left(c_data, 200) ELSE '' END, c_street_1, c_street_2, c_city, c_state, c_zip
    INTO STRICT number, first_name, middle_name, last_name, phone, since_date, credit, credit_limit, discount, balance, data,
        customer_address.street1, customer_address.street2, customer_address.city, customer_address.state, customer_address.zip;
    UPDATE tpcc_district SET d_ytd = d_ytd + amount WHERE d_w_id = w AND d_id = d
    RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip
    INTO STRICT district_name,
        district_address.street1, district_address.street2, district_address.city, district_address.state, district_address.zip;
    -- The most contended row is locked last.
    UPDATE tpcc_warehouse SET w_ytd = w_ytd + amount WHERE w_id = w
    RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip
    INTO STRICT warehouse_name,
        warehouse_address.street1, warehouse_address.street2, warehouse_address.city, warehouse_address.state, warehouse_address.zip;
    INSERT INTO tpcc_history VALUES (customer_w, customer_d, customer, number, w, d, payment_date, amount, warehouse_name || '    ' || district_name);
END $$;

CREATE FUNCTION order_status(
    w int, d int, c int, wanted_name text,
    OUT customer int, OUT first_name text, OUT middle_name text, OUT last_name text, OUT balance bigint, OUT order_id int,
    OUT entry_date bigint, OUT carrier int, OUT lines line_status[]) LANGUAGE plpgsql STABLE AS $$
BEGIN
    customer := CASE c WHEN 0 THEN middle_customer(w, d, wanted_name) ELSE c END;
    SELECT c_first, c_middle, c_last, c_balance INTO STRICT first_name, middle_name, last_name, balance
    FROM tpcc_customer WHERE c_w_id = w AND c_d_id = d AND c_id = customer;
    SELECT o_id, o_entry_d, o_carrier_id INTO STRICT order_id, entry_date, carrier
    FROM tpcc_order WHERE o_w_id = w AND o_d_id = d AND o_c_id = customer ORDER BY o_id DESC LIMIT 1;
    lines := ARRAY(SELECT ROW(ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d)::line_status
                   FROM tpcc_order_line WHERE ol_w_id = w AND ol_d_id = d AND ol_o_id = order_id ORDER BY ol_number);
END $$;

CREATE FUNCTION delivery(w int, carrier int, OUT order_ids int[]) LANGUAGE plpgsql AS $$
DECLARE
    delivery_date bigint := now_us();
    oldest int;
    customer int;
BEGIN
    FOR d IN 1..10 LOOP
        -- FOR UPDATE waits for a concurrent delivery, and then moves on to the next order.
        DELETE FROM tpcc_new_order
        WHERE ctid = (SELECT ctid FROM tpcc_new_order WHERE no_w_id = w AND no_d_id = d ORDER BY no_o_id LIMIT 1 FOR UPDATE)
        RETURNING no_o_id INTO oldest;
        order_ids[d] := coalesce(oldest, 0);
        CONTINUE WHEN oldest IS NULL;
        UPDATE tpcc_order SET o_carrier_id = carrier WHERE o_w_id = w AND o_d_id = d AND o_id = oldest RETURNING o_c_id INTO STRICT customer;
        WITH delivered AS (
            UPDATE tpcc_order_line SET ol_delivery_d = delivery_date WHERE ol_w_id = w AND ol_d_id = d AND ol_o_id = oldest RETURNING ol_amount
        )
        UPDATE tpcc_customer SET c_balance = c_balance + (SELECT sum(ol_amount)::bigint FROM delivered), c_delivery_cnt = c_delivery_cnt + 1
        WHERE c_w_id = w AND c_d_id = d AND c_id = customer;
    END LOOP;
END $$;

CREATE FUNCTION stock_level(w int, d int, threshold int, OUT low_stock int) LANGUAGE plpgsql STABLE AS $$
DECLARE
    next_order int;
BEGIN
    SELECT d_next_o_id INTO STRICT next_order FROM tpcc_district WHERE d_w_id = w AND d_id = d;
    SELECT count(*) INTO low_stock FROM tpcc_stock
    WHERE s_w_id = w AND s_quantity < threshold AND s_i_id = ANY (ARRAY(
        SELECT ol_i_id FROM tpcc_order_line WHERE ol_w_id = w AND ol_d_id = d AND ol_o_id >= next_order - 20 AND ol_o_id < next_order));
END $$;
