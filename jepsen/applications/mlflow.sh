# Three processes log runs and register model versions, which are then searched.
# pip: mlflow==3.18.0 psycopg2-binary
# isolation: read committed
export MLFLOW_TRACKING_URI=${DATABASE_URL/postgresql/postgresql+psycopg2} MLFLOW_DISABLE_TELEMETRY=true
cat >train.py <<'END'
import mlflow

mlflow.set_experiment("fruit")
for size in [1, 2]:
    with mlflow.start_run() as run:
        mlflow.log_params({"size": size})
        for step in range(5):
            mlflow.log_metrics({"loss": size / (step + 1), "unknown": float("nan")}, step=step)
mlflow.MlflowClient().create_model_version("pears", f"runs:/{run.info.run_id}/model", run.info.run_id)
END
python -c 'import mlflow; mlflow.create_experiment("fruit"); mlflow.MlflowClient().create_registered_model("pears")'
three python train.py
python - <<'END'
import mlflow

client, experiment = mlflow.MlflowClient(), mlflow.set_experiment("fruit").experiment_id
runs = client.search_runs([experiment], "metrics.loss < 1", order_by=["metrics.loss DESC"], max_results=4)
assert [run.data.params["size"] for run in runs] == ["2", "2", "2", "1"]
assert [metric.step for metric in client.get_metric_history(runs[0].info.run_id, "loss")] == [0, 1, 2, 3, 4]
assert sorted(int(model.version) for model in client.search_model_versions("name ILIKE 'PEA%'")) == [1, 2, 3]

with mlflow.start_span("weigh") as span:
    span.set_inputs({"fruit": "quince"})
mlflow.flush_trace_async_logging()
assert len(client.search_traces(locations=[experiment], filter_string="span.name = 'weigh'")) == 1
END
