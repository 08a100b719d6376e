# Three workers run 30 jobs, each exactly once.
# pip: procrastinate==3.10.0 psycopg[binary]
# isolation: read committed
export PYTHONPATH=$PWD PROCRASTINATE_APP=jobs.app
cat >jobs.py <<'END'
from procrastinate import App, PsycopgConnector

app = App(connector=PsycopgConnector())

@app.task(name="record")
def record(n):
    with open("done", "a") as done:
        done.write(f"{n}\n")
END
procrastinate schema --apply
python -c '
from jobs import app, record
with app.open():
    record.batch_defer(*({"n": n} for n in range(1, 21)))
    for n in range(21, 31):
        record.configure(lock=f"lock-{n}").defer(n=n)
'
three procrastinate worker --one-shot
equal "$(sort -n ./done)" "$(seq 30)"
rows 'SELECT status, count(*) FROM procrastinate_jobs GROUP BY 1' 'succeeded|30'
