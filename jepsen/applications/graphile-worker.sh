# Three workers run 30 jobs that were added in SQL, each exactly once.
# conda: nodejs=22
# npm: graphile-worker@0.18.0
# isolation: read committed
mkdir tasks
echo 'module.exports = ({ n }) => require("fs").appendFileSync("done", n + "\n");' >tasks/record.js
graphile-worker --schema-only
psql -Xc "SELECT count(graphile_worker.add_job('record', json_build_object('n', n), job_key := n::text,
  queue_name := CASE WHEN n > 20 THEN 'queue ' || n END)) FROM generate_series(1, 30) n"
three graphile-worker --once --jobs 2
equal "$(sort -n ./done)" "$(seq 30)"
rows 'SELECT count(*) FROM graphile_worker.jobs' 0
