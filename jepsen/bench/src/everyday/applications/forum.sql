-- A discussion forum. A trigger maintains each topic's reply counter.
CREATE TABLE members (id int PRIMARY KEY, handle varchar(40) NOT NULL UNIQUE, suspended boolean NOT NULL,
    profile jsonb NOT NULL);
CREATE TABLE topics (id int PRIMARY KEY, board_id int NOT NULL, author_id int NOT NULL REFERENCES members,
    title varchar(200) NOT NULL, tags text[] NOT NULL, pinned boolean NOT NULL, post_count int NOT NULL,
    bumped_at timestamp NOT NULL, deleted_at timestamp);
CREATE TABLE posts (id bigint PRIMARY KEY, topic_id int NOT NULL REFERENCES topics, number int NOT NULL,
    author_id int NOT NULL REFERENCES members, body text NOT NULL, created_at timestamp NOT NULL,
    UNIQUE (topic_id, number));
CREATE TABLE reactions (post_id bigint REFERENCES posts, member_id int REFERENCES members, kind text NOT NULL,
    PRIMARY KEY (post_id, member_id));
CREATE TABLE read_marks (member_id int REFERENCES members, topic_id int REFERENCES topics, last_read int NOT NULL,
    muted boolean NOT NULL DEFAULT false, PRIMARY KEY (member_id, topic_id));

INSERT INTO members
SELECT g, 'member' || g, g % 41 = 0, jsonb_build_object('avatar', md5(g::text), 'level', g % 5)
FROM generate_series(1, $n / 50) g;
INSERT INTO topics
SELECT g, 1 + g % 12, 1 + g * 31 % ($n / 50), 'Topic ' || md5(g::text), ARRAY['tag' || g % 97, 'tag' || 97 + g % 13],
    g % 251 = 0, 10, timestamp '2025-01-01' + (g * 7919::bigint % $n) * interval '5 min',
    CASE WHEN g % 29 = 0 THEN timestamp '2025-12-31' END
FROM generate_series(1, $n / 20) g;
INSERT INTO posts
SELECT g, 1 + (g - 1) % ($n / 20), 1 + (g - 1) / ($n / 20), 1 + (g * 17 + g / 101) % ($n / 50),
    repeat(md5(g::text), 1 + g % 8), timestamp '2024-01-01' + g * interval '10 min'
FROM generate_series(1, $n / 2) g;
INSERT INTO reactions
SELECT 1 + g / 3 * 7 % ($n / 2), 1 + g * 13 % ($n / 50), (ARRAY['like', 'laugh', 'thanks', 'like'])[1 + g % 4]
FROM generate_series(1, $n / 5) g;
INSERT INTO read_marks
SELECT m, 1 + (m * 53 + k * 487) % ($n / 20), 1 + (m + k) % 10, k = 0
FROM generate_series(1, $n / 50) m, generate_series(0, 9) k;

CREATE INDEX ON topics (board_id, pinned DESC, bumped_at DESC) WHERE deleted_at IS NULL;
CREATE INDEX ON topics (author_id);
CREATE INDEX ON topics USING gin (tags);
CREATE INDEX ON posts (author_id, created_at);
CREATE INDEX ON reactions (member_id);
CREATE INDEX ON read_marks (topic_id);

CREATE FUNCTION number_post() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE topics SET post_count = post_count + 1, bumped_at = NEW.created_at WHERE id = NEW.topic_id
    RETURNING post_count INTO NEW.number;
    RETURN NEW;
END $$;
CREATE TRIGGER number_post BEFORE INSERT ON posts FOR EACH ROW EXECUTE FUNCTION number_post();
