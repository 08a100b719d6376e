-- Hotels with 20 rooms each, their guests, and reservations with payments.
CREATE TABLE hotels (id int PRIMARY KEY, city_id int NOT NULL, name text NOT NULL, stars smallint NOT NULL);
CREATE TABLE rooms (id int PRIMARY KEY, hotel_id int NOT NULL REFERENCES hotels, beds smallint NOT NULL,
    rate numeric(8, 2) NOT NULL, amenities text[] NOT NULL);
CREATE TABLE guests (id int PRIMARY KEY, email text NOT NULL, name text NOT NULL);
CREATE TABLE reservations (id bigint PRIMARY KEY, room_id int NOT NULL REFERENCES rooms,
    guest_id int REFERENCES guests ON DELETE SET NULL, arrives date NOT NULL, departs date NOT NULL,
    status text NOT NULL CHECK (status IN ('held', 'confirmed', 'cancelled')), version int NOT NULL DEFAULT 0,
    CHECK (arrives < departs));
CREATE TABLE payments (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    reservation_id bigint NOT NULL REFERENCES reservations ON DELETE CASCADE, amount numeric(10, 2) NOT NULL);
CREATE TABLE messages (id int PRIMARY KEY, guest_id int NOT NULL REFERENCES guests ON DELETE CASCADE, body text);

INSERT INTO hotels SELECT g, 1 + g % 20, 'Hotel ' || g, 1 + g / 3 % 5 FROM generate_series(1, $n / 1000) g;
INSERT INTO rooms
SELECT g, 1 + (g - 1) / 20, 1 + g % 4, 60 + g * 13 % 140,
    ARRAY['wifi', (ARRAY['balcony', 'bath', 'desk'])[1 + g % 3]]
FROM generate_series(1, $n / 50) g;
INSERT INTO guests SELECT g, 'Guest' || g || '@example.test', 'Guest ' || g FROM generate_series(1, $n / 10) g;
INSERT INTO reservations
SELECT w * ($n / 50) + r, r, 1 + (w * ($n / 50) + r) * 7919::bigint % ($n / 10), date '2026-01-01' + w * 7 + r % 7,
    date '2026-01-02' + w * 7 + r % 7 + (r + w) % 5,
    CASE WHEN (r + w * 3) % 11 = 0 THEN 'cancelled' ELSE 'confirmed' END
FROM generate_series(0, 24) w, generate_series(1, $n / 50) r;
INSERT INTO payments (reservation_id, amount) SELECT g * 2, 50 + g % 400 FROM generate_series(1, $n / 4) g;
INSERT INTO messages SELECT g, 1 + g / 3 * 2, md5(g::text) FROM generate_series(1, $n / 10) g;

CREATE INDEX ON hotels (city_id);
CREATE INDEX ON rooms (hotel_id);
CREATE UNIQUE INDEX ON guests (lower(email));
CREATE INDEX ON reservations (room_id, arrives);
CREATE INDEX ON reservations (guest_id);
CREATE INDEX ON payments (reservation_id);
CREATE INDEX ON messages (guest_id);

CREATE FUNCTION stay_price(rate numeric, arrives date, departs date) RETURNS numeric LANGUAGE sql IMMUTABLE AS $$
    SELECT round(sum(rate * CASE WHEN extract(isodow FROM arrives + night) IN (5, 6) THEN 1.25 ELSE 1 END), 2)
    FROM generate_series(0, departs - arrives - 1) night
$$;
