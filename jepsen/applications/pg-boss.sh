# Three consumers drain a shared and a partitioned queue, and a failed job is retried.
# conda: nodejs=22
# npm: pg-boss@12.40.0
# isolation: read committed
node --input-type=module <<'END'
import assert from 'node:assert/strict';
import { PgBoss } from 'pg-boss';

const boss = await new PgBoss(process.env.DATABASE_URL).start();
for (const partition of [false, true]) {
  const queue = `partition-${partition}`, numbers = [...Array(30).keys()], done = [];
  await boss.createQueue(queue, { partition });
  await Promise.all(numbers.map(n => boss.send(queue, { n })));
  await boss.fail(queue, (await boss.fetch(queue))[0].id);

  await Promise.all([1, 2, 3].map(async () => {
    for (let job; ([job] = await boss.fetch(queue)).length; ) {
      done.push(job.data.n);
      await boss.complete(queue, job.id);
    }
  }));
  assert.deepEqual(done.sort((a, b) => a - b), numbers);
  await boss.supervise(queue);
  await boss.deleteQueue(queue);
}
await boss.stop();
END
