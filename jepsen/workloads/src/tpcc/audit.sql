-- 1: a warehouse has taken in what its districts have
SELECT 1 FROM warehouse WHERE w_ytd IS DISTINCT FROM (SELECT sum(d_ytd) FROM district WHERE d_w_id = w_id);
-- 2: a district's last order has the number before its next
SELECT 1 FROM district WHERE d_next_o_id - 1 IS DISTINCT FROM (SELECT max(o_id) FROM orders WHERE o_w_id = d_w_id AND o_d_id = d_id)
    OR d_next_o_id - 1 <> (SELECT max(no_o_id) FROM new_order WHERE no_w_id = d_w_id AND no_d_id = d_id);
-- 3: the new orders of a district have no gap
SELECT 1 FROM new_order GROUP BY no_w_id, no_d_id HAVING max(no_o_id) - min(no_o_id) + 1 <> count(*);
-- 4 and 6: an order has as many lines as it says
SELECT 1 FROM orders FULL JOIN (SELECT ol_w_id, ol_d_id, ol_o_id, count(*) FROM order_line GROUP BY 1, 2, 3) lines
    ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id WHERE o_ol_cnt IS DISTINCT FROM count;
-- 5: an order is new until it has a carrier
SELECT 1 FROM orders LEFT JOIN new_order ON no_w_id = o_w_id AND no_d_id = o_d_id AND no_o_id = o_id
    WHERE (o_carrier_id IS NULL) = (no_o_id IS NULL);
-- 7: a line is delivered with its order
SELECT 1 FROM orders JOIN order_line ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id
    WHERE (o_carrier_id IS NULL) <> (ol_delivery_d IS NULL);
-- 8 and 9: a district has taken in what the history says
SELECT 1 FROM district LEFT JOIN (SELECT h_w_id, h_d_id, sum(h_amount) FROM history GROUP BY 1, 2) paid
    ON h_w_id = d_w_id AND h_d_id = d_id WHERE d_ytd IS DISTINCT FROM sum;
-- 10: a customer has paid what the history says
SELECT 1 FROM customer LEFT JOIN (SELECT h_c_w_id, h_c_d_id, h_c_id, sum(h_amount) FROM history GROUP BY 1, 2, 3) paid
    ON h_c_w_id = c_w_id AND h_c_d_id = c_d_id AND h_c_id = c_id WHERE c_ytd_payment IS DISTINCT FROM sum;
-- 12: a customer owes what was delivered, less what was paid
SELECT 1 FROM customer LEFT JOIN (
    SELECT o_w_id, o_d_id, o_c_id, sum(ol_amount) FROM orders JOIN order_line ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id
    WHERE ol_delivery_d IS NOT NULL GROUP BY 1, 2, 3) delivered
    ON o_w_id = c_w_id AND o_d_id = c_d_id AND o_c_id = c_id WHERE c_balance + c_ytd_payment <> coalesce(sum, 0)
