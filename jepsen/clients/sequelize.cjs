// Sequelize: models are synchronized and altered, associated, queried, described and truncated.
const assert = require("node:assert/strict");
const { DataTypes, ForeignKeyConstraintError, Op, Sequelize, UniqueConstraintError } = require("sequelize");

(async () => {
  const { PGDATABASE, PGUSER, PGHOST, PGPORT } = process.env;
  const database = new Sequelize(PGDATABASE, PGUSER, "", { dialect: "postgres", host: PGHOST, port: PGPORT, logging: false });
  const User = database.define("user", {
    name: { type: DataTypes.STRING(30), allowNull: false, unique: true },
    role: { type: DataTypes.ENUM("guest", "owner"), defaultValue: "guest" },
    data: { type: DataTypes.JSONB, comment: "anything" },
  });
  const Post = database.define("post", { title: DataTypes.TEXT, tags: DataTypes.ARRAY(DataTypes.STRING) }, { indexes: [{ fields: ["title"] }] });
  User.hasMany(Post, { onDelete: "CASCADE" });
  Post.belongsTo(User);
  await database.sync({ force: true });

  const posts = [{ title: "First", tags: ["a"] }, { title: "Second", tags: ["a", "b"] }];
  const ada = await User.create({ name: "ada", data: { home: { city: "London" } }, posts }, { include: Post });
  await assert.rejects(User.create({ name: "ada" }), (error) => error instanceof UniqueConstraintError && error.fields.name === "ada");
  await assert.rejects(Post.create({ userId: 99 }), ForeignKeyConstraintError);
  // It makes a temporary function that catches the violation.
  assert.equal((await User.findOrCreate({ where: { name: "grace" } }))[1], true);
  await User.upsert({ name: "grace", role: "owner" }, { conflictFields: ["name"] });
  const include = { model: Post, where: { title: { [Op.iLike]: "s%" }, tags: { [Op.contains]: ["b"] } } };
  const found = await User.findAndCountAll({ where: { "data.home.city": "London" }, include, limit: 5, distinct: true });
  assert.deepEqual([found.count, found.rows[0].posts.length], [1, 1]);
  await database.transaction(async (transaction) => {
    await (await User.findByPk(ada.id, { transaction, lock: true })).update({ role: "owner" }, { transaction });
  });

  await database.sync({ alter: true });
  const migration = database.getQueryInterface();
  await migration.addColumn("posts", "likes", { type: DataTypes.INTEGER, allowNull: false, defaultValue: 0 });
  await migration.renameColumn("posts", "likes", "stars");
  await migration.changeColumn("posts", "stars", { type: DataTypes.BIGINT });
  const { name, data, role } = await migration.describeTable("users");
  assert.deepEqual([name.type, data.comment, role.special, role.defaultValue], ["CHARACTER VARYING(30)", "anything", ["guest", "owner"], "guest"]);
  assert.deepEqual((await migration.showIndex("posts")).map((index) => index.name), ["posts_pkey", "posts_title"]);
  assert.equal((await migration.getForeignKeyReferencesForTable("posts"))[0].referencedTableName, "users");

  assert.equal(await User.count({ where: { role: "owner" } }), 2);
  await database.truncate({ cascade: true, restartIdentity: true });
  assert.equal((await User.create({ name: "alan" })).id, 1);
  await database.drop({});
  await database.close();
  console.log(Sequelize.version);
})();
