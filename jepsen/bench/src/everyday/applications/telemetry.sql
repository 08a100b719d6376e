-- Devices that report every ten minutes, with gaps, and an hourly summary of their readings.
CREATE TABLE sites (id int PRIMARY KEY, name text NOT NULL, region text NOT NULL);
CREATE TABLE devices (id int PRIMARY KEY, site_id int NOT NULL REFERENCES sites, serial uuid NOT NULL UNIQUE,
    labels jsonb NOT NULL, last_seen timestamptz);
CREATE TABLE readings (device_id int REFERENCES devices, taken_at timestamptz, watts int NOT NULL,
    celsius double precision, details jsonb NOT NULL, PRIMARY KEY (device_id, taken_at));
CREATE TABLE hourly (device_id int REFERENCES devices, hour timestamptz, samples int NOT NULL, watts bigint NOT NULL,
    peak int NOT NULL, PRIMARY KEY (device_id, hour));

INSERT INTO sites SELECT g, 'site ' || g, 'region' || g % 4 FROM generate_series(1, 25) g;
INSERT INTO devices
SELECT g, 1 + g % 25, md5(g::text)::uuid,
    jsonb_build_object('model', 'm' || g % 7, 'firmware', jsonb_build_object('major', g % 3, 'minor', g % 11))
FROM generate_series(1, $n / 200) g;
INSERT INTO readings
SELECT d, timestamptz '2026-03-01 00:00+00' + t * interval '10 min' + d % 60 * interval '1 s', (d * 37 + t * t) % 1000,
    15 + (d + t) % 80 / 4.0,
    jsonb_build_object('status', CASE WHEN (d + t / 3) % 19 = 0 THEN 'fault' ELSE 'ok' END, 'battery', 100 - d * t % 90)
FROM generate_series(0, 167) t, generate_series(1, $n / 200) d WHERE (d * 3 + t / 4) % 23 <> 0 ORDER BY t, d;

CREATE INDEX ON devices (site_id);
CREATE INDEX ON devices USING gin (labels jsonb_path_ops);
CREATE INDEX ON readings (taken_at);
