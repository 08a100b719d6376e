// TypeORM: the schema is synchronized, changed by a migration, and then read back and found to need nothing more.
const assert = require("node:assert/strict");
const { DataSource, EntitySchema, ILike, TableColumn } = require("typeorm");

const entities = (more) => [
  new EntitySchema({
    name: "user",
    columns: {
      id: { type: "uuid", primary: true, generated: "uuid" },
      name: { type: "varchar", length: 30, unique: true, default: "nobody" },
      role: { type: "enum", enum: more ? ["guest", "member", "owner"] : ["guest", "owner"], default: "guest" },
      fee: { type: "numeric", precision: 8, scale: 2, default: 0 },
      made: { type: "timestamptz", createDate: true },
      ...more,
    },
    checks: [{ expression: "fee >= 0" }],
    relations: { posts: { type: "one-to-many", target: "post", inverseSide: "author", cascade: true } },
  }),
  new EntitySchema({
    name: "post",
    columns: { id: { type: "int", primary: true, generated: true }, title: { type: "text" }, data: { type: "jsonb", default: {} } },
    indices: [{ columns: ["title"], where: "title <> ''" }],
    relations: { author: { type: "many-to-one", target: "user", onDelete: "CASCADE" } },
  }),
];

class AddAge1700000000000 {
  up = (runner) => runner.addColumn("user", new TableColumn({ name: "age", type: "int", isNullable: true }));
  down = (runner) => runner.dropColumn("user", "age");
}

const open = (more, options) => new DataSource({ type: "postgres", entities: entities(more), ...options }).initialize();
const pending = async (source) => (await source.driver.createSchemaBuilder().log()).upQueries.map((change) => change.query);

(async () => {
  let source = await open(undefined, { dropSchema: true, synchronize: true });
  assert.deepEqual(await pending(source), []);
  await source.getRepository("user").save([{ name: "ada", posts: [{ title: "One" }, { title: "Two" }] }, { name: "grace", role: "owner" }]);
  await source.destroy();

  source = await open({ age: { type: "int", nullable: true } }, { migrations: [AddAge1700000000000] });
  assert.equal((await source.runMigrations()).length, 1);
  await source.synchronize();
  assert.deepEqual(await pending(source), []);
  const users = source.getRepository("user");
  await users.upsert({ name: "ada", role: "member", age: 36 }, ["name"]);
  const [[ada], count] = await users.findAndCount({ where: { name: ILike("A%") }, relations: { posts: true }, order: { name: "ASC" }, take: 1 });
  assert.deepEqual([count, ada.role, ada.age, ada.posts.length], [1, "member", 36, 2]);
  await source.transaction("REPEATABLE READ", async (manager) => {
    await manager.remove("user", await manager.findOne("user", { where: { name: "ada" }, lock: { mode: "pessimistic_write" } }));
  });
  assert.equal(await source.getRepository("post").count(), 0);
  await source.undoLastMigration();
  await source.dropDatabase();
  assert.equal(await source.createQueryRunner().hasTable("user"), false);
  await source.destroy();
  console.log(require(require.resolve("typeorm").replace(/index.js$/, "package.json")).version);
})();
