# Creates and alters a schema until no difference remains, and updates rows concurrently under row locks.
# conda: nodejs=22
# npm: @mikro-orm/core@7.2.5 @mikro-orm/postgresql@7.2.5
node --input-type=module <<'END'
import assert from 'node:assert/strict';
import { defineEntity, LockMode, MikroORM, p } from '@mikro-orm/postgresql';

async function open(extra) {
  const Tag = defineEntity({ name: 'Tag', properties: { id: p.uuid().primary().defaultRaw('gen_random_uuid()'), name: p.string().unique() } });
  const Book = defineEntity({
    name: 'Book',
    schema: 'shop',
    comment: 'For sale',
    checks: [{ name: 'in_stock', expression: 'stock >= 0' }],
    indexes: [{ properties: ['title'], type: 'fulltext' }, { properties: ['details.pages'] }],
    properties: {
      id: p.integer().primary(),
      title: p.text(),
      stock: p.integer().default(9),
      state: p.enum(['new', 'used']).nativeEnumName('state').default('new'),
      cover: p.enum(['hard', 'soft']).nullable(),
      details: p.json().nullable(),
      added: p.datetime().length(3).defaultRaw('now()'),
      version: p.integer().version(),
      tags: () => p.manyToMany(Tag),
      ...extra,
    },
  });
  const orm = await MikroORM.init({ entities: [Book, Tag], clientUrl: process.env.DATABASE_URL });
  await orm.schema.update();
  assert.equal(await orm.schema.getUpdateSchemaSQL({ wrap: false }), '');
  return { orm, Book, Tag };
}

await (await open({})).orm.close();
const { orm, Book, Tag } = await open({ stock: p.smallint().default(9), price: p.decimal().precision(8).scale(2).default(1.5) });
const em = orm.em.fork(), tags = await em.upsertMany(Tag, [{ name: 'fruit' }, { name: 'trees' }]);
const books = ['Ripe pears', 'Plums', 'More pears'].map((title, n) => em.create(Book, { title, tags, details: { pages: 100 * n } }));
await em.flush();

await Promise.all([...Array(6)].map(() => orm.em.fork().transactional(async em => {
  (await em.findOne(Book, books[2].id, { lockMode: LockMode.PESSIMISTIC_WRITE })).stock--;
})));
const where = { title: { $fulltext: 'pears' }, details: { pages: { $gt: 50 } }, tags: { $some: { name: 'fruit' } } };
const [found, count] = await orm.em.fork().findAndCount(Book, where, { populate: ['tags'], strategy: 'joined', limit: 2 });
assert.deepEqual([count, found[0].stock, found[0].version, found[0].tags.length], [1, 3, 7, 2]);
await orm.schema.drop();
await orm.close();
END
