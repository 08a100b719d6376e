// Postgres.js, which describes each statement before it sends values, and pipelines them.
const assert = require("node:assert/strict");
const { Readable } = require("node:stream");
const { pipeline } = require("node:stream/promises");
const sql = require("postgres")({ max: 3 });

(async () => {
  await sql`CREATE TYPE mood AS ENUM ('sad', 'glad')`;
  await sql`CREATE TABLE things (id serial PRIMARY KEY, name text NOT NULL, mood mood, sizes int[], data jsonb, at timestamptz)`;
  const row = { name: "one", mood: "glad", sizes: [1, 2], data: { k: null }, at: new Date(86400001) };
  assert.deepEqual({ ...(await sql`INSERT INTO things ${sql(row)} RETURNING *`)[0] }, { id: 1, ...row });
  await sql`INSERT INTO things ${sql([{ name: "two" }, { name: "three" }])}`;
  assert.equal((await sql`SELECT 1 FROM things WHERE id IN ${sql([1, 3, 5])}`).count, 2);
  await sql`UPDATE things SET name = new.name FROM (VALUES ${sql([[2, "zwei"]])}) AS new (id, name) WHERE things.id = new.id::int`;

  await sql.begin(async (sql) => {
    await assert.rejects(sql.savepoint((sql) => sql`INSERT INTO things (name) VALUES (${null})`), { code: "23502" });
    await Promise.all([sql`DELETE FROM things WHERE id = ${3}`, sql`UPDATE things SET mood = ${"sad"} WHERE id = ${2}`]);
  });
  await pipeline(Readable.from(["four\n", "five\n"]), await sql`COPY things (name) FROM STDIN`.writable());
  const pages = [];
  for await (const page of sql`SELECT name FROM things ORDER BY id`.cursor(3)) pages.push(page.map((row) => row.name));
  assert.deepEqual(pages, [["one", "zwei", "four"], ["five"]]);

  // A prepared statement whose result has changed its shape is prepared again.
  const first = () => sql`SELECT * FROM things WHERE id = ${1}`;
  await first();
  await sql`ALTER TABLE things ADD COLUMN more int DEFAULT 5`;
  assert.equal((await first())[0].more, 5);

  const sleeping = sql`SELECT pg_sleep(60)`.execute();
  setTimeout(() => sleeping.cancel(), 1000);
  await assert.rejects(sleeping, { code: "57014" });
  await sql.end();
  console.log(require(require.resolve("postgres").replace(/cjs.*/, "package.json")).version);
})();
