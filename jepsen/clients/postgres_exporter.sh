# Prometheus's postgres_exporter gets a number from each group of its built-in metrics, and logs no error.
port=${EXPORTER_PORT:-$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')}
DATA_SOURCE_NAME="postgresql://$PGUSER@$PGHOST:$PGPORT/$PGDATABASE?sslmode=disable" \
  timeout 120 prometheus-postgres-exporter --web.listen-address "127.0.0.1:$port" 2>log &
exporter=$!
trap 'kill "$exporter"' EXIT
curl --silent --fail --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused --output metrics "http://127.0.0.1:$port/metrics"

if grep -E 'level=error|err=' log >&2; then exit 1; fi
grep -qx 'pg_exporter_last_scrape_error 0' metrics
for metric in database_size_bytes locks_count settings_max_connections stat_activity_count stat_archiver_archived_count \
  stat_bgwriter_buffers_alloc stat_database_conflicts_confl_lock stat_database_deadlocks stat_database_xact_commit; do
  grep -qE "^pg_$metric.* [0-9][0-9.e+]*$" metrics || { echo "pg_$metric is missing" >&2; exit 1; }
done
prometheus-postgres-exporter --version 2>&1 | sed -n 1p
