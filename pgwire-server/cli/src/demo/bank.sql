-- Accounts that the demo's load moves money between. Their sum stays 100,000.
CREATE TABLE accounts (
    id int PRIMARY KEY,
    balance bigint NOT NULL
);

INSERT INTO accounts SELECT id, 100 FROM generate_series(0, 999) AS id;

ALTER TABLE accounts SPLIT AT VALUES (250), (500), (750);
