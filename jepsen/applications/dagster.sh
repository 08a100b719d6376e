# Three processes materialize partitions of assets, and a reader that follows the event log's cursor misses no event.
# pip: dagster==1.13.27 dagster-postgres==0.29.27 sqlalchemy==2.0.59
export DAGSTER_HOME=$PWD
cat >dagster.yaml <<END
telemetry: {enabled: false}
storage: {postgres: {postgres_url: "$DATABASE_URL"}}
END
cat >work.py <<'END'
import os
from concurrent.futures import ThreadPoolExecutor
import dagster as dg

partitions = dg.DynamicPartitionsDefinition(name="workers")

@dg.asset(partitions_def=partitions)
def numbers(context):
    for n in range(20):
        context.log.info(f"step {n}")
    return [1, 2, 3]

@dg.asset(partitions_def=partitions)
def total(numbers):
    return dg.Output(sum(numbers), metadata={"total": sum(numbers)})

instance, key = dg.DagsterInstance.get(), str(os.getpid())
instance.add_dynamic_partitions("workers", [key])
run_id = instance.add_run(dg.DagsterRun(job_name="followed")).run_id
assert dg.materialize([numbers, total], instance=instance, partition_key=key).success

# The writer's pooled connections lead to different nodes.
def write():
    for n in range(30):
        instance.report_engine_event(str(n), job_name="followed", run_id=run_id)

seen, cursor = [], None
with ThreadPoolExecutor() as pool:
    writer, is_done = pool.submit(write), False
    while not is_done:
        is_done = writer.done()
        page = instance.get_records_for_run(run_id, cursor)
        seen += [record.event_log_entry.message for record in page.records]
        cursor = page.cursor
    writer.result()
assert seen == [str(n) for n in range(30)], seen
END
dagster instance migrate
three python work.py
python - <<'END'
import dagster as dg

instance, total = dg.DagsterInstance.get(), dg.AssetKey("total")
assert instance.get_runs_count(dg.RunsFilter(statuses=[dg.DagsterRunStatus.SUCCESS])) == 3
assert instance.get_materialized_partitions(total) == set(instance.get_dynamic_partitions("workers"))
assert [r.asset_materialization.metadata["total"].value for r in instance.fetch_materializations(total, limit=9).records] == [6] * 3
instance.wipe_assets([total])
assert instance.get_asset_keys() == [dg.AssetKey("numbers")]
END
