# Runs a DAG with mapped tasks, which pass their results through the database.
# pip: apache-airflow==3.3.2 psycopg2-binary asyncpg
# isolation: read committed
export AIRFLOW_HOME=$PWD AIRFLOW__CORE__LOAD_EXAMPLES=false SCARF_ANALYTICS=false
export AIRFLOW__DATABASE__SQL_ALCHEMY_CONN=${DATABASE_URL/postgresql/postgresql+psycopg2}
mkdir dags
cat >dags/squares.py <<'END'
from airflow.sdk import DAG, task

@task
def square(n):
    return n * n

@task
def total(values):
    return sum(values)

with DAG("squares"):
    total(square.expand(n=[1, 2, 3]))
END
airflow db migrate
airflow dags test squares
rows "SELECT state, value FROM dag_run, xcom WHERE task_id = 'total'" 'success|14'
