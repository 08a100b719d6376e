"""rolling_restart.py MERIDIAN [PORT]: restarts every node twice behind HAProxy, and checks that no transaction is lost.

Clients repeat a transaction only if its connection ends or it fails to serialize. Any other error fails the test,
including the duplicate key of a transaction that committed without being acknowledged.
"""

import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import psycopg
import yaml
from cluster import DEPLOY, NODES, Cluster, kubernetes_container, wait_until

CLIENTS = 6


class Client:
    def __init__(self, number: int) -> None:
        self.number = number
        self.commits = 0
        self.reconnects = 0
        self.retries = 0

    def run(self, cluster: Cluster, stop: threading.Event) -> None:
        connection = cluster.connect()
        while not stop.is_set():
            try:
                connection.execute("INSERT INTO entries VALUES (%s, %s)", [self.number, self.commits])
                # Most drains should meet an open transaction.
                time.sleep(0.03)
                connection.execute("UPDATE totals SET n = n + 1 WHERE client = %s", [self.number])
                connection.commit()
                self.commits += 1
            except psycopg.errors.SerializationFailure:
                connection.rollback()
                self.retries += 1
            except psycopg.OperationalError as error:
                if error.sqlstate not in (None, "57P01"):
                    raise
                connection.close()
                connection = cluster.connect()
                self.reconnects += 1
        connection.close()


def wait_for_progress(clients: list[Client], runs: list[Future[None]]) -> None:
    goals = {client: client.commits + 30 for client in clients}
    wait_until("commits", lambda: any(run.done() for run in runs) or all(c.commits >= n for c, n in goals.items()))
    for run in runs:
        if run.done():
            run.result()


def check_rolling_restart(cluster: Cluster) -> None:
    with cluster.connect() as connection:
        connection.autocommit = True
        connection.execute("CREATE TABLE entries (client int, id int, PRIMARY KEY (client, id))")
        connection.execute("CREATE TABLE totals (client int PRIMARY KEY, n int)")
        connection.execute("INSERT INTO totals SELECT generate_series(0, %s::int), 0", [CLIENTS - 1])
        connection.execute("ALTER TABLE entries SPLIT AT VALUES (2), (4)")

    clients = [Client(number) for number in range(CLIENTS)]
    stop = threading.Event()
    with ThreadPoolExecutor(CLIENTS) as pool:
        runs = [pool.submit(client.run, cluster, stop) for client in clients]
        try:
            wait_for_progress(clients, runs)
            # First as the manual says, then with SIGTERM alone, as supervisors do.
            for drains in (True, False):
                for node in NODES:
                    if drains:
                        cluster.run("node", "drain", "--host", cluster.address(node, "rpc"))
                    cluster.stop_node(node)
                    cluster.start_node(node)
                    cluster.wait_until_healthy()
                    wait_for_progress(clients, runs)
        finally:
            stop.set()

    with cluster.connect() as connection:
        for client, run in zip(clients, runs, strict=True):
            run.result()
            ids = connection.execute("SELECT id FROM entries WHERE client = %s ORDER BY id", [client.number]).fetchall()
            total = connection.execute("SELECT n FROM totals WHERE client = %s", [client.number]).fetchone()
            assert ids == [(number,) for number in range(client.commits)] and total == (client.commits,)
            assert client.reconnects >= 2, "each round must move every client"
    for count in ("commits", "reconnects", "retries"):
        print(count, sum(getattr(client, count) for client in clients))


def check_references(cluster: Cluster) -> None:
    """The probes and alerts name paths, metrics, tests and runbook entries that exist."""
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        assert cluster.get(2, kubernetes_container()[probe]["httpGet"]["path"]), probe

    with cluster.connect() as connection:
        assert any("region=eu,zone=eu-1a" in node for node in connection.execute("SHOW NODES")), "the pod has no locality"

    # The reference also has the labelled series that a healthy node lacks.
    reference = subprocess.check_output([cluster.binary, "debug", "reference", "metrics"], text=True)
    metrics = cluster.get(0, "/metrics") + reference
    known = set(re.findall(r"meridian_\w+", metrics))
    for rule in yaml.safe_load((DEPLOY / "alerts.yaml").read_text())["groups"][0]["rules"]:
        name = rule["alert"]
        page, heading = rule["annotations"]["runbook"].split("#")
        assert set(re.findall(r"meridian_\w+", rule["expr"])) <= known, f"{name} uses an unknown metric"
        assert f"\n## {heading}\n" in (DEPLOY.parents[1] / page).read_text().lower(), f"{name} has no runbook entry"
        assert f'"{name}"' in (DEPLOY / "alerts.test.yaml").read_text(), f"{name} has no test"


def main(binary: str, port: str = "26400") -> None:
    cluster = Cluster(binary, Path(tempfile.mkdtemp(prefix="meridian-deploy-")), int(port))
    print(f"after a failure, the logs stay in {cluster.home}")
    try:
        cluster.start()
        check_rolling_restart(cluster)
        check_references(cluster)
    finally:
        cluster.close()
    shutil.rmtree(cluster.home)


if __name__ == "__main__":
    main(*sys.argv[1:])
