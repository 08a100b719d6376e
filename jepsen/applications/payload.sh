# Pushes a schema, writes localized drafts concurrently, queries across relationships, and pushes a change.
# conda: nodejs=24
# npm: payload@3.94.0 @payloadcms/db-postgres@3.94.0
# Payload ignores an error from COMMIT, so at SERIALIZABLE it loses writes.
# isolation: read committed
cat >site.mjs <<'END'
import assert from 'node:assert/strict';
import { postgresAdapter } from '@payloadcms/db-postgres';
import { buildConfig, getPayload } from 'payload';

const isSecondRun = process.argv[2] === 'again';
const fields = [
  { name: 'title', type: 'text', localized: true, index: true },
  { name: 'author', type: 'relationship', relationTo: 'users' },
  { name: 'tags', type: 'select', hasMany: true, options: ['fruit', 'news'] },
  { name: 'lines', type: 'array', fields: [{ name: 'amount', type: 'number' }] },
  { name: 'details', type: 'json' },
  ...(isSecondRun ? [{ name: 'rating', type: 'number', defaultValue: 5 }] : []),
];
const payload = await getPayload({
  config: buildConfig({
    secret: 'test',
    telemetry: false,
    typescript: { autoGenerate: false },
    db: postgresAdapter({ pool: { connectionString: process.env.DATABASE_URL } }),
    localization: { locales: ['en', 'de'], defaultLocale: 'en' },
    collections: [
      { slug: 'users', auth: true, fields: [{ name: 'posts', type: 'join', collection: 'posts', on: 'author' }] },
      { slug: 'posts', versions: { drafts: true }, fields },
    ],
  }),
});

const login = { email: 'ann@example.com', password: 'test-password' }, collection = 'posts';
if (!isSecondRun) {
  const author = (await payload.create({ collection: 'users', data: login })).id;
  await Promise.all([1, 2, 3].map(async n => {
    const data = { title: `Pears ${n}`, author, tags: ['fruit'], lines: [{ amount: n }, { amount: 10 * n }], details: { size: n } };
    const { id } = await payload.create({ collection, data, draft: true });
    await payload.update({ collection, id, locale: 'de', data: { title: `Birnen ${n}`, _status: 'published' } });
  }));
}

const where = { 'author.email': { equals: login.email }, 'lines.amount': { greater_than: 15 }, 'details.size': { in: [1, 2, 3] } };
const { docs, totalDocs } = await payload.find({ collection, locale: 'de', where, sort: '-title' });
assert.deepEqual([totalDocs, docs.map(post => post.title)], [2, ['Birnen 3', 'Birnen 2']]);
assert.deepEqual([docs[0].lines.map(line => line.amount), docs[0].rating], [[3, 30], isSecondRun ? 5 : undefined]);
assert.equal((await payload.findVersions({ collection })).totalDocs, 6);
assert.equal((await payload.login({ collection: 'users', data: login })).user.posts.docs.length, 3);
process.exit();
END
node site.mjs
node site.mjs again
