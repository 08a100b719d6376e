-- Statements over many rows, of the common types. They leave the tables that short.sql uses.
CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, email varchar(60) UNIQUE, visits bigint DEFAULT 0);
CREATE TABLE orders (
    id bigserial PRIMARY KEY,
    customer int NOT NULL,
    state char(4) NOT NULL,
    placed date NOT NULL,
    changed timestamptz DEFAULT now(),
    price numeric(12, 2) CHECK (price >= 0),
    weight float8,
    note text
);
INSERT INTO customers SELECT i, md5(i::text), i || '@example.org' FROM generate_series(1, 10000) AS g(i);
INSERT INTO orders (customer, state, placed, price, weight, note)
    SELECT 1 + i * 7919 % 10000, (ARRAY['new', 'paid', 'sent'])[1 + i % 3], date '2020-01-01' + i % 1500, i % 9973 / 7.0, i / 3.0, md5(i::text)
    FROM generate_series(1, 60000) AS g(i);
CREATE INDEX ON orders (customer, placed);
ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES customers;
ANALYZE;

CREATE TABLE archive (LIKE orders INCLUDING INDEXES);
\copy (SELECT * FROM orders ORDER BY note) TO 'orders.csv' CSV
\copy archive FROM 'orders.csv' CSV
UPDATE archive SET price = price + 1 WHERE state = 'paid';
DELETE FROM archive WHERE placed < '2021-01-01';
DROP TABLE archive;

SELECT count(*), sum(price), avg(weight), max(changed) FROM orders WHERE note LIKE '%ab%';
SELECT state, extract(year FROM placed), sum(price * (1 - 0.05)) FROM orders WHERE placed > '2020-06-01' GROUP BY 1, 2 ORDER BY 1, 2;
SELECT name, sum(price) FROM customers JOIN orders ON customer = customers.id GROUP BY name ORDER BY 2 DESC LIMIT 10;
SELECT count(*) FROM customers WHERE NOT EXISTS (SELECT FROM orders WHERE customer = customers.id AND state = 'new' AND price > 900);
SELECT * FROM orders ORDER BY placed, price;
