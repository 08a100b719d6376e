# The scheduler runs a DAG with mapped tasks, which pass their results through the database.
# pip: apache-airflow==3.3.2 psycopg2-binary asyncpg
# isolation: read committed
export AIRFLOW_HOME=$PWD AIRFLOW__CORE__LOAD_EXAMPLES=false SCARF_ANALYTICS=false
export AIRFLOW__DATABASE__SQL_ALCHEMY_CONN=${DATABASE_URL/postgresql/postgresql+psycopg2}
export AIRFLOW__API__BASE_URL=http://127.0.0.1:$HTTP_PORT AIRFLOW__CORE__PARALLELISM=2
mkdir dags
cat >dags/squares.py <<'END'
from datetime import datetime
from airflow.sdk import DAG, task

@task
def square(n):
    return n * n

@task
def total(values):
    return sum(values)

with DAG("squares", schedule="@once", start_date=datetime(2020, 1, 1), is_paused_upon_creation=False):
    total(square.expand(n=[1, 2, 3]))
END
airflow db migrate
airflow dags reserialize
serve /execution/health airflow api-server --apps execution --host 127.0.0.1 --port "$HTTP_PORT"
airflow scheduler --skip-serve-logs &
until [[ $(psql -XAtc 'SELECT state FROM dag_run') =~ success|failed ]]; do
  kill -0 $!
  sleep 2
done
rows "SELECT run_type, state, value FROM dag_run, xcom WHERE task_id = 'total'" 'scheduled|success|14'
