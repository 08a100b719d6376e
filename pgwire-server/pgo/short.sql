-- What a client of an application does, for pgbench: reads by key, by index and by range, and writes alone and in a block.
\set customer random(1, 10000)
\set order random(1, 60000)
SELECT name, email FROM customers WHERE id = :customer;
SELECT id, placed, price FROM orders WHERE customer = :customer ORDER BY placed DESC LIMIT 5;
SELECT count(*), sum(visits) FROM customers WHERE id BETWEEN :customer AND :customer + 50;
SELECT DISTINCT note FROM orders WHERE id BETWEEN :order AND :order + 50 ORDER BY note;
SELECT name, price FROM orders JOIN customers ON customers.id = customer WHERE orders.id = :order;
UPDATE customers SET visits = visits + 1 WHERE id = :customer;
INSERT INTO customers (id, name) VALUES (:order + 10000, 'guest') ON CONFLICT (id) DO UPDATE SET visits = customers.visits + 1;
BEGIN;
SELECT state FROM orders WHERE id = :order FOR UPDATE;
UPDATE orders SET state = 'sent', placed = placed + 1, changed = now() WHERE id = :order;
INSERT INTO orders (customer, state, placed, price) VALUES (:customer, 'new', current_date, 9.95) RETURNING id \gset
DELETE FROM orders WHERE id = :id;
COMMIT;
