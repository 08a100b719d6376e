# Three processes run flows with mapped tasks under a concurrency limit, and the API filters their runs and events.
# pip: prefect==3.9.1
export PREFECT_SERVER_DATABASE_CONNECTION_URL=${DATABASE_URL/postgresql/postgresql+asyncpg} PREFECT_API_URL=http://127.0.0.1:$HTTP_PORT/api
export PREFECT_SERVER_ANALYTICS_ENABLED=false PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY=false PREFECT_SERVER_UI_ENABLED=false
cat >flow.py <<'END'
from prefect import flow, task
from prefect.concurrency.sync import concurrency

@task
def square(n):
    return n * n

@flow
def total(numbers):
    with concurrency("slots", strict=True):
        return sum(square.map(numbers).result())

assert total([1, 2, 3]) == 14
END
serve /api/health prefect server start --host 127.0.0.1 --port "$HTTP_PORT"
http /api/v2/concurrency_limits/ -d '{"name": "slots", "limit": 2}'
three python flow.py

completed='{"state": {"type": {"any_": ["COMPLETED"]}}}'
equal "$(http /api/flow_runs/count -d "{\"flow_runs\": $completed, \"flows\": {\"name\": {\"like_\": \"OTA\"}}}")" 3
until (($(http /api/task_runs/count -d "{\"task_runs\": $completed}") == 9)); do sleep 1; done
until (($(http /api/events/filter -d '{"filter": {"event": {"name": ["prefect.task-run.Completed"]}}}' | jq .total) == 9)); do sleep 1; done
run=$(http /api/flow_runs/filter -d '{}' | jq -r '.[0].id')
equal "$(http "/api/flow_runs/$run/graph-v2" | jq '.nodes | length')" 3
range=$(jq -n '{history_start: (now - 3600 | todate), history_end: (now + 3600 | todate), history_interval_seconds: 600}')
equal "$(http /api/flow_runs/history -d "$range" | jq '[.[].states[].count_runs] | add')" 3

flow=$(http /api/flows/name/total | jq -r .id)
http /api/deployments/ -d "{\"name\": \"hourly\", \"flow_id\": \"$flow\", \"schedules\": [{\"schedule\": {\"interval\": 3600}}]}"
until (($(http /api/flow_runs/count -d '{}') == 6)); do sleep 1; done
