-- A shop. Statements are separated by blank lines.

-- Read in every region, and seldom changed.
CREATE TABLE products (
    id int PRIMARY KEY,
    name text NOT NULL,
    price numeric(8, 2) NOT NULL
) LOCALITY GLOBAL;

-- Each row is stored in the region that inserted it. An email address is unique over all regions.
CREATE TABLE customers (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    email text NOT NULL UNIQUE
) LOCALITY REGIONAL BY ROW;

CREATE TABLE orders (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    customer_id uuid NOT NULL REFERENCES customers,
    product_id int NOT NULL REFERENCES products,
    quantity int NOT NULL CHECK (quantity > 0)
) LOCALITY REGIONAL BY ROW;

-- Used by the head office, in the primary region.
CREATE TABLE restocks (
    id serial PRIMARY KEY,
    product_id int NOT NULL REFERENCES products,
    quantity int NOT NULL
) LOCALITY REGIONAL BY TABLE;

INSERT INTO products
SELECT 4 * (i - 1) + j, colour || ' ' || item, 5 * j + i - 0.01
FROM unnest(ARRAY['red', 'green', 'blue', 'black', 'white']) WITH ORDINALITY AS colours (colour, i),
     unnest(ARRAY['mug', 'lamp', 'kettle', 'chair']) WITH ORDINALITY AS items (item, j);

INSERT INTO customers (crdb_region, email)
SELECT region, 'customer' || n || '@' || region::text || '.example'
FROM unnest(enum_range(NULL::crdb_internal_region)) AS region, generate_series(1, 20) AS n;

INSERT INTO orders (crdb_region, customer_id, product_id, quantity)
SELECT crdb_region, id, 1 + 7 * row_number() OVER (ORDER BY email, n) % 20, n
FROM customers, generate_series(1, 3) AS n;

INSERT INTO restocks (product_id, quantity) SELECT id, 100 FROM products ORDER BY id;
