// Knex: migrations under its lock, one of which fails and leaves nothing, and their rollback.
const assert = require("node:assert/strict");

const migrations = {
  users: {
    up: ({ schema }) =>
      schema.createTable("users", (table) => {
        table.increments();
        table.string("name", 30).notNullable().unique();
        table.enu("role", ["guest", "owner"]).defaultTo("guest");
        table.timestamps(true, true);
      }),
    down: ({ schema }) => schema.dropTable("users"),
  },
  posts: {
    up: async (knex) => {
      await knex("users").insert([{ name: "ada" }, { name: "grace" }]);
      await knex.schema.createTable("posts", (table) => {
        table.uuid("id").primary().defaultTo(knex.fn.uuid());
        table.integer("author").references("users.id").onDelete("CASCADE").index();
        table.jsonb("data");
      });
      await knex.schema.alterTable("users", (table) => table.text("name").notNullable().alter());
      await knex.schema.createView("authors", (view) => view.as(knex("users").whereIn("id", knex("posts").select("author"))));
    },
    down: ({ schema }) => schema.dropView("authors").dropTable("posts"),
  },
};
const migrationSource = { getMigrations: async () => Object.keys(migrations), getMigrationName: String, getMigration: (name) => migrations[name] };
const knex = require("knex")({ client: "pg", connection: {}, migrations: { migrationSource }, log: { warn() {}, error() {} } });

(async () => {
  assert.deepEqual(await knex.migrate.latest(), [1, ["users", "posts"]]);
  migrations.broken = { up: ({ schema }) => schema.renameTable("posts", "articles").dropTable("nothing"), down: async () => {} };
  await assert.rejects(knex.migrate.latest(), { code: "42P01" });
  assert.deepEqual([await knex.schema.hasTable("articles"), await knex.migrate.currentVersion()], [false, "users"]);

  await knex("posts").insert({ author: 1, data: { stars: 5 } });
  await knex("users").insert({ name: "ada", role: "owner" }).onConflict("name").merge(["role"]);
  assert.deepEqual(await knex("authors").select("name", "role"), [{ name: "ada", role: "owner" }]);
  assert.equal((await knex("posts").whereJsonSupersetOf("data", { stars: 5 })).length, 1);
  assert.deepEqual(await knex("posts").jsonExtract("data", "$.stars", "stars"), [{ stars: 5 }]);
  assert.deepEqual(await knex("users").columnInfo("role"), { type: "text", maxLength: null, nullable: true, defaultValue: "'guest'::text" });

  await knex.migrate.rollback(undefined, true);
  assert.equal(await knex.schema.hasTable("users"), false);
  await knex.destroy();
  console.log(require("knex/package.json").version);
})();
