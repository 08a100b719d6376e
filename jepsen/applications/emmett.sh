# A consumer follows three writers, which then race to extend one stream and its projection.
# npm: @event-driven-io/emmett@0.42.0 @event-driven-io/emmett-postgresql@0.42.0
node --input-type=module <<'END'
import assert from 'node:assert/strict';
import { CommandHandler, projections } from '@event-driven-io/emmett';
import { getPostgreSQLEventStore, pongoSingleStreamProjection } from '@event-driven-io/emmett-postgresql';
import { pongoClient } from '@event-driven-io/pongo';
import pg from 'pg';

const url = process.env.DATABASE_URL, numbers = [...Array(30).keys()], added = n => ({ type: 'Added', data: { n } });
const totals = pongoSingleStreamProjection({
  collectionName: 'totals',
  canHandle: ['Added'],
  evolve: (document, { data }) => ({ total: (document?.total ?? 0) + data.n }),
});
const stores = [];
for (const _ of [1, 2, 3]) {
  const connectionOptions = { pool: new pg.Pool({ connectionString: url }) };
  stores.push(getPostgreSQLEventStore(url, { connectionOptions, projections: projections.inline([totals]) }));
  await stores.at(-1).schema.migrate();
}

// The writers take turns: also on PostgreSQL, the consumer skips events whose positions and transaction IDs differ in order.
const seen = [], consumer = stores[0].consumer();
consumer.reactor({ processorId: 'reader', eachMessage: ({ data }) => void seen.push(data.n), stopAfter: ({ data }) => data.n === 29 });
const consumed = consumer.start();
for (const n of numbers) await stores[n % 3].appendToStream(`writer-${n % 3}`, [added(n)]);
await consumed;
assert.deepEqual(seen, numbers);

const retry = { onVersionConflict: { retries: 30, factor: 1, minTimeout: 20 } };
const handle = CommandHandler({ initialState: () => 0, evolve: count => count + 1, retry });
await handle(stores[0], 'shared', added);
await Promise.all(stores.map(async store => {
  for (const _ of [1, 2, 3]) await handle(store, 'shared', added);
}));
assert.deepEqual((await stores[1].readStream('shared')).events.map(event => event.data.n), numbers.slice(0, 10));
assert.equal((await pongoClient(url).db().collection('totals').findOne({ total: 45 }))._id, 'shared');
process.exit();
END
