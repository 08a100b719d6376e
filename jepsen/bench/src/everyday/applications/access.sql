-- A tree of folders with files. A team's grant on a folder applies to its whole subtree.
CREATE TABLE people (id int PRIMARY KEY, name text NOT NULL);
CREATE TABLE memberships (person_id int REFERENCES people, team_id int, PRIMARY KEY (person_id, team_id));
CREATE TABLE folders (id int PRIMARY KEY, parent_id int REFERENCES folders, name text NOT NULL, path int[] NOT NULL,
    UNIQUE (parent_id, name));
CREATE TABLE grants (folder_id int REFERENCES folders, team_id int, level smallint NOT NULL,
    PRIMARY KEY (folder_id, team_id));
CREATE TABLE files (id int PRIMARY KEY, folder_id int NOT NULL REFERENCES folders,
    owner_id int NOT NULL REFERENCES people, name text NOT NULL, bytes bigint NOT NULL, trashed boolean NOT NULL,
    modified_at timestamp NOT NULL);
CREATE TABLE folder_events (id bigserial PRIMARY KEY, folder_id int NOT NULL, change jsonb NOT NULL);

INSERT INTO people SELECT g, 'Person ' || g FROM generate_series(1, $n / 50) g;
INSERT INTO memberships
SELECT p, 1 + (p * 7 + k * 61) % 200 FROM generate_series(1, $n / 50) p, generate_series(0, 3) k;
INSERT INTO folders
WITH RECURSIVE tree (id, parent_id, path) AS (
    SELECT 1, NULL::int, ARRAY[1]
    UNION ALL
    SELECT child, id, path || child FROM tree, generate_series(id * 5 - 3, id * 5 + 1) child WHERE child <= $n / 10
)
SELECT id, parent_id, 'folder' || id, path FROM tree ORDER BY id;
INSERT INTO grants
SELECT f, 1 + (f * 11 + k * 67) % 200, 1 + (f + k) % 3 FROM generate_series(2, $n / 25) f, generate_series(0, 2) k;
INSERT INTO files
SELECT g, 1 + g * 7919::bigint % ($n / 10), 1 + (g * 13 + g / 997) % ($n / 50),
    left(md5(g::text), 12) || (ARRAY['.pdf', '.png', '.txt', '.csv'])[1 + g / 7 % 4], g * 104729::bigint % 5000000,
    g % 23 = 0, timestamp '2025-01-01' + g * interval '7 min'
FROM generate_series(1, $n * 3 / 5) g;

CREATE INDEX ON memberships (team_id);
CREATE INDEX ON folders USING gin (path);
CREATE INDEX ON grants (team_id);
CREATE INDEX ON files (folder_id, name);
CREATE INDEX ON files (owner_id);
CREATE INDEX ON files (modified_at);
CREATE INDEX ON folder_events (folder_id);

CREATE VIEW person_grants AS SELECT m.person_id, g.folder_id, g.level FROM memberships m JOIN grants g USING (team_id);

CREATE FUNCTION access_level(person int, folder int) RETURNS int LANGUAGE sql STABLE AS $$
    WITH RECURSIVE ancestors AS (
        SELECT id, parent_id FROM folders WHERE id = folder
        UNION ALL
        SELECT f.id, f.parent_id FROM folders f JOIN ancestors a ON f.id = a.parent_id
    )
    SELECT coalesce(max(level), 0) FROM person_grants
    WHERE person_id = person AND folder_id IN (SELECT id FROM ancestors)
$$;

CREATE FUNCTION log_moves() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO folder_events (folder_id, change)
    SELECT id, jsonb_build_object('from', o.path, 'to', n.path) FROM old_rows o JOIN new_rows n USING (id)
    WHERE o.path IS DISTINCT FROM n.path;
    RETURN NULL;
END $$;
CREATE TRIGGER log_moves AFTER UPDATE ON folders REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows
FOR EACH STATEMENT EXECUTE FUNCTION log_moves();
