// node-postgres: a pool, parameters as text, named statements, errors, a notification.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { Pool } = require("pg");

(async () => {
  const pool = new Pool({ max: 4 });
  await pool.query("CREATE TABLE things (id bigserial PRIMARY KEY, name text UNIQUE, at timestamptz, tags text[], data jsonb, raw bytea)");
  const row = { name: "ünï", at: new Date("2024-02-29T12:00:00.005Z"), tags: ['a"b', null], data: { k: [1] }, raw: Buffer.from([0, 255]) };
  const added = await pool.query("INSERT INTO things VALUES (DEFAULT, $1, $2, $3, $4, $5) RETURNING *", Object.values(row));
  assert.deepEqual(added.rows, [{ id: "1", ...row }]);
  assert.deepEqual([added.command, added.rowCount, added.fields[1].columnID], ["INSERT", 1, 2]);

  const add = (n) => pool.query({ name: "add", text: "INSERT INTO things (name) VALUES ($1)", values: [n] });
  await Promise.all(Array.from({ length: 40 }, (_, n) => add(n)));
  await assert.rejects(add(7), { code: "23505", constraint: "things_name_key", detail: "Key (name)=(7) already exists." });
  await assert.rejects(pool.query("SELECT nothing FROM things"), { code: "42703", position: "8" });
  assert.equal((await pool.query("SELECT id FROM things WHERE name = ANY($1)", [["1", "2", "x"]])).rowCount, 2);
  assert.equal((await pool.query({ text: "SELECT id FROM things", rows: 7 })).rows.length, 41);
  assert.deepEqual((await pool.query("SELECT 1; SELECT 2, 3")).map((result) => result.fields.length), [1, 2]);

  const client = await pool.connect();
  await client.query("BEGIN; DELETE FROM things; ROLLBACK; LISTEN news");
  const notified = once(client, "notification");
  await pool.query("SELECT pg_notify('news', count(*)::text) FROM things");
  assert.equal((await notified)[0].payload, "41");
  client.release();
  await pool.end();
  console.log(require("pg/package.json").version);
})();
