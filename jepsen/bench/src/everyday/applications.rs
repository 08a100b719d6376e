//! The application cases: the statements of a forum, a ledger, telemetry, hotel bookings and a permissions tree.
//!
//! Each schema loads about `$n` rows. A case repeats its statements for a number of rounds, and most cases that write
//! end with a query of the result. The cases were written without knowledge of Meridian's planner or executor.

use super::cases::Case;

const FORUM: &str = include_str!("applications/forum.sql");
const LEDGER: &str = include_str!("applications/ledger.sql");
const TELEMETRY: &str = include_str!("applications/telemetry.sql");
const BOOKING: &str = include_str!("applications/booking.sql");
const ACCESS: &str = include_str!("applications/access.sql");

/// All application cases. `rows` is rounded up to a multiple of 1,000, so that no table is empty.
pub(super) fn all(rows: u64) -> Vec<Case> {
    let n = rows.next_multiple_of(1000);
    let case = |name: &'static str, schema: &str| {
        Case::new(name).setup([schema.replace("$n", &n.to_string())]).setup(["VACUUM ANALYZE"])
    };

    vec![
        case("forum-topic-list", FORUM).time(repeat(FORUM_TOPIC_LIST, 36, n / 50)),
        case("forum-thread", FORUM).time(repeat(FORUM_THREAD, 60, n / 20)),
        case("forum-tag-feed", FORUM).time(repeat(FORUM_TAG_FEED, 80, 97)),
        case("forum-reply", FORUM).time(repeat(FORUM_REPLY, 120, n / 50)).time([FORUM_REPLY_RESULT]),
        case("ledger-statement", LEDGER).time(repeat(LEDGER_STATEMENT, 25, n / 200)),
        case("ledger-trial-balance", LEDGER).time(repeat(LEDGER_TRIAL_BALANCE, 3, 12)),
        case("ledger-transfer", LEDGER).time(repeat(LEDGER_TRANSFER, 300, n / 200)).time([LEDGER_TRANSFER_RESULT]),
        case("ledger-reconcile", LEDGER).time(repeat(LEDGER_RECONCILE, 5, 10)).time([LEDGER_RECONCILE_RESULT]),
        case("telemetry-chart", TELEMETRY).time(repeat(TELEMETRY_CHART, 10, 25)),
        case("telemetry-fleet", TELEMETRY).time(repeat(TELEMETRY_FLEET, 100, 7)),
        case("telemetry-outages", TELEMETRY).time(repeat(TELEMETRY_OUTAGES, 2, 4)),
        case("telemetry-ingest", TELEMETRY).time(repeat(TELEMETRY_INGEST, 14, 5)).time([TELEMETRY_INGEST_RESULT]),
        case("booking-search", BOOKING).time(repeat(BOOKING_SEARCH, 50, 20)),
        case("booking-occupancy", BOOKING).time(repeat(BOOKING_OCCUPANCY, 10, 20)),
        case("booking-reserve", BOOKING).time(repeat(BOOKING_RESERVE, 60, n / 50)),
        case("booking-retention", BOOKING).time(repeat(BOOKING_RETENTION, 3, 10)).time([BOOKING_RETENTION_RESULT]),
        case("access-check", ACCESS).time(repeat(ACCESS_CHECK, 15, n / 50)),
        case("access-recent-files", ACCESS).time(repeat(ACCESS_RECENT_FILES, 45, n / 50)),
        case("access-folder-usage", ACCESS).time(repeat(ACCESS_FOLDER_USAGE, 5, 25)),
        case("access-move-folder", ACCESS).time(repeat(ACCESS_MOVE_FOLDER, 20, 100)).time([ACCESS_MOVE_FOLDER_RESULT]),
    ]
}

/// Repeats the statements. `$round` counts from 1 to `rounds`, and `$key` is scattered over 1 to `keys`, inclusive.
fn repeat(statements: &[&str], rounds: u64, keys: u64) -> Vec<String> {
    let mut timed = Vec::new();
    for round in 1..=rounds {
        let key = 1 + round * 37 % keys;
        for statement in statements {
            timed.push(statement.replace("$round", &round.to_string()).replace("$key", &key.to_string()));
        }
    }
    timed
}

/// A page of a board with authors, last posters and unread counts, and the paginator's count.
const FORUM_TOPIC_LIST: &[&str] = &[
    "SELECT t.id, t.title, a.handle, l.handle, t.post_count - coalesce(r.last_read, 0) AS unread
     FROM topics t JOIN members a ON a.id = t.author_id
     LEFT JOIN posts p ON p.topic_id = t.id AND p.number = t.post_count
     LEFT JOIN members l ON l.id = p.author_id
     LEFT JOIN read_marks r ON r.topic_id = t.id AND r.member_id = $key
     WHERE t.board_id = 1 + $round % 12 AND t.deleted_at IS NULL
     ORDER BY t.pinned DESC, t.bumped_at DESC, t.id LIMIT 25 OFFSET $round % 4 * 25",
    "SELECT count(*) FROM (SELECT DISTINCT t.id FROM topics t JOIN members a ON a.id = t.author_id
         WHERE t.board_id = 1 + $round % 12 AND t.deleted_at IS NULL) page",
];

/// An ORM loads a topic, and then its posts, their authors and their reactions.
const FORUM_THREAD: &[&str] = &[
    "SELECT topics.* FROM topics WHERE topics.deleted_at IS NULL AND topics.id = $key LIMIT 1",
    "SELECT posts.* FROM posts WHERE posts.topic_id = $key ORDER BY posts.number LIMIT 20",
    "SELECT m.id, m.handle, m.profile ->> 'avatar', (SELECT count(*) FROM posts p WHERE p.author_id = m.id)
     FROM members m WHERE m.id IN (SELECT author_id FROM posts WHERE topic_id = $key) ORDER BY m.id",
    "SELECT r.post_id, r.kind, count(*), bool_or(r.member_id = $round)
     FROM reactions r JOIN posts p ON p.id = r.post_id WHERE p.topic_id = $key GROUP BY 1, 2 ORDER BY 1, 2",
];

/// Topics with followed tags, without muted topics and suspended authors, and counts of related tags.
const FORUM_TAG_FEED: &[&str] = &[
    "SELECT t.id, t.title, t.tags FROM topics t
     WHERE t.tags && ARRAY['tag$key', 'tag$round'] AND t.deleted_at IS NULL
         AND NOT EXISTS (SELECT 1 FROM read_marks r WHERE r.topic_id = t.id AND r.member_id = $round AND r.muted)
         AND t.author_id NOT IN (SELECT id FROM members WHERE suspended)
     ORDER BY t.bumped_at DESC, t.id LIMIT 30",
    "SELECT tag, count(*) FROM topics, unnest(tags) tag WHERE tags @> ARRAY['tag$key'] AND tag <> 'tag$key'
     GROUP BY tag ORDER BY 2 DESC, tag LIMIT 10",
];

/// A reply in one transaction: a trigger numbers it, and an upsert marks the topic as read.
const FORUM_REPLY: &[&str] = &[
    "BEGIN",
    "INSERT INTO posts (id, topic_id, author_id, body, created_at)
     VALUES (1000000000 + $round, 1 + $round % 50, $key, repeat('Reply $round. ', 20),
         timestamp '2026-01-01' + interval '$round min') RETURNING number",
    "INSERT INTO read_marks (member_id, topic_id, last_read)
     SELECT $key, id, post_count FROM topics WHERE id = 1 + $round % 50
     ON CONFLICT (member_id, topic_id) DO UPDATE SET last_read = greatest(read_marks.last_read, excluded.last_read)",
    "UPDATE members SET profile = jsonb_set(profile, '{last_post}', '$round') WHERE id = $key",
    "COMMIT",
];
const FORUM_REPLY_RESULT: &str = "SELECT sum(post_count), max(bumped_at) FROM topics";

/// An account's statement for a quarter, with an opening balance and a running balance.
const LEDGER_STATEMENT: &[&str] = &["WITH opening AS (
         SELECT coalesce(sum(amount), 0) AS balance FROM posted_entries
         WHERE account_id = $key AND booked_on < '2025-07-01')
     SELECT e.booked_on, e.reference, e.amount,
         o.balance + sum(e.amount) OVER (ORDER BY e.booked_on, e.journal_id, e.line)
     FROM posted_entries e CROSS JOIN opening o
     WHERE e.account_id = $key AND e.booked_on BETWEEN '2025-07-01' AND '2025-09-30'
     ORDER BY e.booked_on, e.journal_id, e.line"];

/// Debits and credits up to the end of a month, with subtotals by currency.
const LEDGER_TRIAL_BALANCE: &[&str] =
    &["SELECT a.currency, a.kind, count(DISTINCT a.id), sum(e.amount) FILTER (WHERE e.amount > 0) AS debit,
         -sum(e.amount) FILTER (WHERE e.amount < 0) AS credit
     FROM accounts a JOIN posted_entries e ON e.account_id = a.id
     WHERE e.booked_on < date '2025-01-01' + interval '$key months'
     GROUP BY ROLLUP (a.currency, a.kind) ORDER BY a.currency NULLS LAST, a.kind NULLS LAST"];

/// Idempotent transfers by a PL/pgSQL function. The last requests are retries.
const LEDGER_TRANSFER: &[&str] = &["SELECT transfer('request' || $round % 270, $key, 1 + $round % 5, $round.25)"];
const LEDGER_TRANSFER_RESULT: &str = "SELECT sum(balance), sum(abs(balance)) FROM accounts";

/// MERGE applies batches of a bank's feed and matches the lines to journals.
const LEDGER_RECONCILE: &[&str] = &["MERGE INTO bank_lines b
     USING (SELECT f.*, j.id AS journal_id FROM bank_feed f LEFT JOIN journals j USING (reference)
         WHERE f.batch = $round) s ON b.reference = s.reference
     WHEN MATCHED AND s.reversed THEN DELETE
     WHEN MATCHED THEN UPDATE SET amount = s.amount, state = 'settled', journal_id = s.journal_id
     WHEN NOT MATCHED AND NOT s.reversed THEN INSERT VALUES (s.reference, s.amount, 'new', s.journal_id)"];
const LEDGER_RECONCILE_RESULT: &str =
    "SELECT state, count(*), count(journal_id), sum(amount) FROM bank_lines GROUP BY 1 ORDER BY 1";

/// A site's chart in half-hour buckets, with percentiles and with empty buckets filled in.
const TELEMETRY_CHART: &[&str] = &["WITH buckets AS (
         SELECT date_bin('30 min', r.taken_at, timestamptz '2026-03-01 00:00+00') AS bucket,
             round(avg(r.watts), 1) AS mean, percentile_disc(0.95) WITHIN GROUP (ORDER BY r.watts) AS p95,
             max(r.celsius) AS hottest
         FROM readings r JOIN devices d ON d.id = r.device_id
         WHERE d.site_id = $key AND r.taken_at >= '2026-03-01 16:00+00' AND r.taken_at < '2026-03-02 06:00+00'
         GROUP BY 1)
     SELECT extract(epoch FROM bucket)::bigint, coalesce(mean, 0), p95, hottest
     FROM generate_series(timestamptz '2026-03-01 16:00+00', '2026-03-02 05:30+00', '30 min') bucket
     LEFT JOIN buckets USING (bucket) ORDER BY 1"];

/// The latest reading of each device that matches a filter on its labels.
const TELEMETRY_FLEET: &[&str] =
    &["SELECT s.name, d.serial, d.labels #>> '{firmware,minor}', r.watts, r.details ->> 'status'
     FROM devices d JOIN sites s ON s.id = d.site_id
     LEFT JOIN LATERAL (
         SELECT watts, details FROM readings WHERE device_id = d.id ORDER BY taken_at DESC LIMIT 1) r ON true
     WHERE d.labels @> jsonb_build_object('model', 'm' || $key - 1) AND (d.labels -> 'firmware' ->> 'major')::int < 2
     ORDER BY (r.details ->> 'battery')::int, d.id LIMIT 50"];

/// Window functions divide each device's readings into runs without a gap.
const TELEMETRY_OUTAGES: &[&str] = &["WITH marked AS (
         SELECT r.device_id, r.taken_at, r.details ->> 'status' = 'fault' AS fault,
             CASE WHEN r.taken_at - lag(r.taken_at) OVER w > interval '15 min' THEN 1 ELSE 0 END AS gap
         FROM readings r JOIN devices d ON d.id = r.device_id JOIN sites s ON s.id = d.site_id
         WHERE s.region = 'region' || $key - 1 WINDOW w AS (PARTITION BY r.device_id ORDER BY r.taken_at)),
     numbered AS (SELECT *, sum(gap) OVER (PARTITION BY device_id ORDER BY taken_at) AS run FROM marked),
     runs AS (
         SELECT device_id, max(taken_at) - min(taken_at) AS uptime, count(*) FILTER (WHERE fault) AS faults
         FROM numbered GROUP BY device_id, run)
     SELECT device_id, count(*) - 1 AS outages, max(uptime), sum(faults) FROM runs
     GROUP BY device_id HAVING count(*) > 1 ORDER BY outages DESC, device_id LIMIT 20"];

/// Batches of readings: duplicates are skipped, and new rows are added to the hourly summary.
const TELEMETRY_INGEST: &[&str] = &["WITH added AS (
         INSERT INTO readings
         SELECT d.id, timestamptz '2026-03-02 03:00+00' + interval '$round min' * 10 + d.id % 60 * interval '1 s',
             (d.id * $round) % 1000, 20.5, jsonb_build_object('status', 'ok', 'battery', 100 - $round)
         FROM generate_series(1, 200) g JOIN devices d ON d.serial = md5(g::text)::uuid
         ON CONFLICT DO NOTHING RETURNING device_id, taken_at, watts),
     seen AS (UPDATE devices SET last_seen = taken_at FROM added WHERE id = device_id)
     INSERT INTO hourly AS h
     SELECT device_id, date_trunc('hour', taken_at, 'UTC'), count(*), sum(watts), max(watts) FROM added
     GROUP BY 1, 2
     ON CONFLICT (device_id, hour) DO UPDATE
     SET samples = h.samples + excluded.samples, watts = h.watts + excluded.watts,
         peak = greatest(h.peak, excluded.peak)"];
const TELEMETRY_INGEST_RESULT: &str = "SELECT count(*), sum(samples), sum(watts), sum(peak) FROM hourly";

/// A city's hotels that have a free room, with the lowest price from a SQL function.
const BOOKING_SEARCH: &[&str] = &["SELECT h.id, h.name, count(*) AS free,
         min(stay_price(r.rate, date '2026-02-01' + $round, date '2026-02-03' + $round)) AS price
     FROM hotels h JOIN rooms r ON r.hotel_id = h.id
     WHERE h.city_id = $key AND r.beds >= 2 AND 'wifi' = ANY (r.amenities) AND NOT EXISTS (
         SELECT 1 FROM reservations v WHERE v.room_id = r.id AND v.status <> 'cancelled'
             AND v.arrives < date '2026-02-03' + $round AND v.departs > date '2026-02-01' + $round)
     GROUP BY h.id ORDER BY price, h.id LIMIT 10"];

/// Room nights and payments by hotel and month, with a rank and the change from the previous month.
const BOOKING_OCCUPANCY: &[&str] = &["WITH monthly AS (
         SELECT h.id, to_char(v.arrives, 'YYYY-MM') AS month, sum(v.departs - v.arrives) AS nights,
             count(DISTINCT v.guest_id) AS guests,
             sum((SELECT sum(p.amount) FROM payments p WHERE p.reservation_id = v.id)) AS paid
         FROM hotels h JOIN rooms r ON r.hotel_id = h.id JOIN reservations v ON v.room_id = r.id
         WHERE h.city_id = $key AND v.status = 'confirmed' GROUP BY 1, 2)
     SELECT *, rank() OVER (PARTITION BY month ORDER BY nights DESC),
         paid - lag(paid) OVER (PARTITION BY id ORDER BY month)
     FROM monthly ORDER BY month, id"];

/// Locks a room, holds it if it is free, takes the payment and confirms with a version check.
const BOOKING_RESERVE: &[&str] = &[
    "BEGIN",
    "SELECT id, rate FROM rooms WHERE id = $key FOR UPDATE",
    "INSERT INTO reservations (id, room_id, guest_id, arrives, departs, status)
     SELECT 1000000000 + $round, $key, g.id, date '2026-05-01' + $round, date '2026-05-03' + $round, 'held'
     FROM guests g WHERE lower(g.email) = lower('GUEST$key@example.test') AND NOT EXISTS (
         SELECT 1 FROM reservations WHERE room_id = $key AND status <> 'cancelled'
             AND (arrives, departs) OVERLAPS (date '2026-05-01' + $round, date '2026-05-03' + $round))",
    "INSERT INTO payments (reservation_id, amount)
     SELECT v.id, stay_price(r.rate, v.arrives, v.departs) FROM reservations v JOIN rooms r ON r.id = v.room_id
     WHERE v.id = 1000000000 + $round RETURNING amount",
    "UPDATE reservations SET status = 'confirmed', version = version + 1
     WHERE id = 1000000000 + $round AND version = 0",
    "COMMIT",
];

/// A retention job deletes in batches, and foreign keys cascade or set NULL.
const BOOKING_RETENTION: &[&str] = &[
    "DELETE FROM reservations WHERE id IN (
         SELECT id FROM reservations WHERE status = 'cancelled' AND departs < '2026-05-01' ORDER BY id LIMIT 200)",
    "DELETE FROM guests WHERE id IN (
         SELECT g.id FROM guests g
         WHERE NOT EXISTS (SELECT 1 FROM reservations v WHERE v.guest_id = g.id AND v.departs >= '2026-06-01')
         ORDER BY g.id LIMIT 100)",
];
const BOOKING_RETENTION_RESULT: &str =
    "SELECT count(*), count(guest_id), (SELECT sum(amount) FROM payments), (SELECT count(*) FROM messages)
     FROM reservations";

/// A recursive SQL function finds a person's access level for each file of a result page.
const ACCESS_CHECK: &[&str] =
    &["SELECT f.id, f.name, CASE WHEN f.owner_id = $key THEN 3 ELSE access_level($key, f.folder_id) END
     FROM files f WHERE f.id = ANY (ARRAY(SELECT $round + 41 * generate_series(0, 19))) ORDER BY f.id"];

/// A keyset page of the recent files that a person owns or that are in a folder shared with them.
const ACCESS_RECENT_FILES: &[&str] = &["SELECT f.id, f.name, f.modified_at, o.name, d.name
     FROM files f JOIN people o ON o.id = f.owner_id JOIN folders d ON d.id = f.folder_id
     WHERE NOT f.trashed AND (f.modified_at, f.id) < (timestamp '2025-10-01' - interval '$round days', 0)
         AND (f.owner_id = $key
             OR EXISTS (SELECT 1 FROM person_grants g WHERE g.person_id = $key AND g.folder_id = f.folder_id))
     ORDER BY f.modified_at DESC, f.id DESC LIMIT 20"];

/// The storage used by a subtree for each file type, as one JSON document.
const ACCESS_FOLDER_USAGE: &[&str] = &["WITH RECURSIVE subtree AS (
         SELECT id, 0 AS depth FROM folders WHERE id = 6 + $key
         UNION ALL
         SELECT f.id, s.depth + 1 FROM folders f JOIN subtree s ON f.parent_id = s.id),
     usage AS (
         SELECT split_part(f.name, '.', 2) AS type, count(*) AS files, sum(f.bytes) AS bytes, max(s.depth) AS depth
         FROM subtree s JOIN files f ON f.folder_id = s.id WHERE NOT f.trashed GROUP BY 1)
     SELECT jsonb_object_agg(type, jsonb_build_object('files', files, 'bytes', bytes, 'depth', depth)) FROM usage"];

/// Moves a subtree: its paths are rewritten, a statement trigger logs them, and grants are copied.
const ACCESS_MOVE_FOLDER: &[&str] = &[
    "BEGIN",
    "UPDATE folders f SET path = p.path || f.path[array_position(f.path, 31 + $key):],
         parent_id = CASE WHEN f.id = 31 + $key THEN p.id ELSE f.parent_id END
     FROM folders p WHERE p.id = 2 + $round % 30 AND f.path @> ARRAY[31 + $key]",
    "INSERT INTO grants
     SELECT f.id, g.team_id, g.level FROM folders f JOIN grants g ON g.folder_id = f.parent_id
     WHERE f.id = 31 + $key
     ON CONFLICT (folder_id, team_id) DO UPDATE SET level = excluded.level WHERE grants.level < excluded.level",
    "COMMIT",
];
const ACCESS_MOVE_FOLDER_RESULT: &str = "SELECT count(*), sum(jsonb_array_length(change -> 'to')) FROM folder_events";
