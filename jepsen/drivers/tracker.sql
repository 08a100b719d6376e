-- An issue tracker, on which rows_read.py compares plans. Blank lines separate the requests.
-- One project and one author each have a tenth of the tickets. Open tickets are mostly recent.
CREATE COLLATION english (provider = icu, locale = 'en');
CREATE FUNCTION moment(n int) RETURNS timestamp LANGUAGE sql IMMUTABLE
  RETURN timestamp '2024-01-01' + n * interval '30 minutes';
CREATE FUNCTION scatter(n int, salt int, count int) RETURNS int LANGUAGE sql IMMUTABLE
  RETURN 1 + (n::bigint * n * 7919 + n::bigint * salt * 104729) % 1000003 % count;

CREATE TABLE orgs (id int PRIMARY KEY, slug text NOT NULL UNIQUE, tier int NOT NULL);
CREATE TABLE users (id int PRIMARY KEY, org_id int NOT NULL, manager_id int, email varchar(80) NOT NULL,
  name text COLLATE english NOT NULL, active bool NOT NULL);
CREATE TABLE projects (id int PRIMARY KEY, org_id int NOT NULL, owner_id int, slug text NOT NULL, public bool NOT NULL,
  UNIQUE (org_id, slug));
CREATE TABLE labels (id int PRIMARY KEY, slug text NOT NULL UNIQUE);
CREATE TABLE tickets (id bigint PRIMARY KEY, project_id int NOT NULL, author_id int NOT NULL, assignee_id int,
  parent_id bigint, state text NOT NULL, priority int NOT NULL, ref text COLLATE "C" NOT NULL,
  created timestamp NOT NULL, due date, cost numeric(8, 2), tags int[], fields jsonb);
CREATE TABLE comments (id int PRIMARY KEY, ticket_id bigint NOT NULL, author_id int, created timestamp NOT NULL,
  score int NOT NULL, visible bool NOT NULL, body text);
CREATE TABLE ticket_labels (ticket_id bigint, label_id int, weight int, PRIMARY KEY (ticket_id, label_id));
CREATE TABLE events (id int, created timestamp, ticket_id int NOT NULL, actor_id int, kind int NOT NULL,
  PRIMARY KEY (id, created)) PARTITION BY RANGE (created);
CREATE TABLE totals (id bigint PRIMARY KEY, amount bigint);

DO $$ BEGIN
  FOR part IN 0..7 LOOP
    EXECUTE format('CREATE TABLE events_%s PARTITION OF events FOR VALUES FROM (%L) TO (%L)',
      part, moment(part * 2500 + 1), moment(part * 2500 + 2501));
  END LOOP;
END $$;

INSERT INTO orgs SELECT n, 's' || n, n % 5 FROM generate_series(1, 100) n;
INSERT INTO labels SELECT n, 's' || n FROM generate_series(1, 500) n;
INSERT INTO totals SELECT n * 10, n FROM generate_series(1, 2000) n;
INSERT INTO projects SELECT n, scatter(n, 1, 100), CASE WHEN n % 9 > 0 THEN scatter(n, 2, 4000) END, 's' || n % 100 ||
  repeat('x', n / 100), n % 3 > 0 FROM generate_series(1, 500) n;
INSERT INTO users SELECT n, scatter(n, 3, 100), nullif(n / 5, 0), 'User' || n || '@example.test',
  translate(left(md5(n::text), 8), 'ace', 'ACE'), n % 13 > 0 FROM generate_series(1, 4000) n;

INSERT INTO tickets SELECT n,
  CASE WHEN n % 10 = 3 THEN 1 ELSE scatter(n, 4, 500) END,
  CASE WHEN scatter(n, 5, 10) = 1 THEN 1 ELSE scatter(n, 6, 4000) END,
  CASE WHEN n % 3 > 0 THEN scatter(n, 7, 4000) END,
  CASE WHEN n % 7 < 2 AND n > 20 THEN n - scatter(n, 8, 20) END,
  CASE WHEN n % 499 = 0 THEN 'blocked' WHEN n % 97 = 0 OR (n > 19000 AND n % 2 = 0) THEN 'open' ELSE 'closed' END,
  scatter(n, 9, 5) - 1, 'T-' || n, moment(n), CASE WHEN n % 4 = 0 THEN moment(scatter(n, 10, 20000))::date END,
  nullif(scatter(n, 11, 1000), 7) / 4.0, ARRAY[n % 5, scatter(n, 12, 500)],
  jsonb_build_object('customer', 'c' || scatter(n, 13, 2000))
FROM generate_series(1, 20000) n;

INSERT INTO comments SELECT n, CASE WHEN n % 50 = 0 THEN 1 ELSE greatest(1, n - scatter(n, 14, 200)) END,
  CASE WHEN n % 400 > 0 THEN scatter(n, 15, 4000) END, moment(n - n % 3), scatter(n, 16, 5) - 1, n % 101 > 0, md5(n::text)
FROM generate_series(1, 20000) n;

INSERT INTO ticket_labels SELECT n - n % 2 + 1, CASE WHEN n % 8 = 0 THEN 1 ELSE 2 * scatter(n, 17, 249) + n % 2 END, n % 5
FROM generate_series(0, 19999) n;

INSERT INTO events SELECT n, moment(n), scatter(n, 18, n), CASE WHEN n % 6 > 0 THEN scatter(n, 19, 4000) END, n % 5
FROM generate_series(1, 20000) n;

CREATE UNIQUE INDEX ON users (lower(email));
CREATE INDEX ON users (org_id, name);
CREATE INDEX ON users (name);
CREATE INDEX ON users (manager_id);
CREATE INDEX ON projects (owner_id);

CREATE UNIQUE INDEX ON tickets (ref);
CREATE INDEX ON tickets (project_id, created DESC);
CREATE INDEX ON tickets (author_id);
CREATE INDEX ON tickets (assignee_id, state);
CREATE INDEX ON tickets (parent_id) WHERE parent_id IS NOT NULL;
CREATE INDEX ON tickets (priority, created) WHERE state = 'open';
CREATE INDEX ON tickets (state);
CREATE INDEX ON tickets (created);
CREATE INDEX ON tickets (due);
CREATE INDEX ON tickets ((fields ->> 'customer'));
CREATE INDEX ON tickets USING gin (tags);

CREATE INDEX ON comments (ticket_id, created);
CREATE INDEX ON comments (author_id) INCLUDE (score);
CREATE INDEX ON comments (created, id);
CREATE INDEX ON comments (id) WHERE NOT visible;
CREATE INDEX ON ticket_labels (label_id, ticket_id);
CREATE INDEX ON events (ticket_id);
CREATE INDEX ON events (actor_id, created);
CREATE INDEX ON events (created);

ALTER TABLE comments ADD FOREIGN KEY (ticket_id) REFERENCES tickets ON DELETE CASCADE;
ALTER TABLE ticket_labels ADD FOREIGN KEY (ticket_id) REFERENCES tickets ON DELETE CASCADE;

CREATE VIEW open_tickets AS SELECT * FROM tickets WHERE state = 'open';
CREATE VIEW active_users WITH (security_barrier) AS SELECT * FROM users WHERE active;
CREATE VIEW ticket_cards AS
  SELECT t.id, t.project_id, p.org_id, t.author_id, t.assignee_id, t.state, t.ref, t.created, a.email, s.name
  FROM tickets t JOIN projects p ON p.id = t.project_id JOIN users a ON a.id = t.author_id
  LEFT JOIN users s ON s.id = t.assignee_id;
CREATE VIEW comment_counts AS SELECT ticket_id, count(*) AS total, max(created) AS latest FROM comments GROUP BY ticket_id;
CREATE VIEW workloads AS
  SELECT u.id, u.org_id, count(t.id) AS total FROM users u LEFT JOIN tickets t ON t.assignee_id = u.id GROUP BY u.id;
CREATE VIEW activity AS
  SELECT 0 AS source, id, ticket_id, author_id, created FROM comments
  UNION ALL SELECT 1, id, ticket_id::bigint, actor_id, created FROM events;
CREATE VIEW participants AS SELECT id AS ticket_id, author_id FROM tickets UNION SELECT ticket_id, author_id FROM comments;
CREATE VIEW numbered_comments AS
  SELECT id, ticket_id, score, row_number() OVER (PARTITION BY ticket_id ORDER BY created, id) AS place FROM comments;
CREATE VIEW last_comments AS
  SELECT DISTINCT ON (ticket_id) ticket_id, score, body FROM comments ORDER BY ticket_id, created DESC, id DESC;
CREATE FUNCTION tickets_of(who bigint) RETURNS SETOF tickets LANGUAGE sql STABLE
  AS 'SELECT * FROM tickets WHERE author_id = who';
CREATE FUNCTION user_by_email(address text) RETURNS int LANGUAGE sql STABLE
  AS 'SELECT id FROM users WHERE lower(email) = lower(address)';
CREATE FUNCTION has_comments(ticket bigint) RETURNS bool LANGUAGE sql STABLE
  AS 'SELECT EXISTS (SELECT FROM comments WHERE ticket_id = ticket)';
CREATE FUNCTION last_action(who bigint) RETURNS timestamp LANGUAGE plpgsql STABLE
  AS 'BEGIN RETURN (SELECT max(created) FROM events WHERE actor_id = who); END';

VACUUM ANALYZE;
