# Runs durable workflows that wait for a message.
# pip: dbos==3.9.0
python - <<'END'
import os
from dbos import DBOS

DBOS(config={"name": "orchard", "system_database_url": os.environ["DATABASE_URL"], "run_admin_server": False})

@DBOS.step()
def square(n):
    return n * n

@DBOS.workflow()
def add(n):
    return square(n) + DBOS.recv()

DBOS.launch()
handles = [DBOS.start_workflow(add, n) for n in range(5)]
for handle in handles:
    DBOS.send(handle.workflow_id, 1)
assert [handle.get_result() for handle in handles] == [1, 2, 5, 10, 17]
DBOS.destroy()
END
rows 'SELECT DISTINCT status FROM dbos.workflow_status' SUCCESS
