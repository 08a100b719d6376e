"""Measures a role's rate of key reads while another role of equal weight floods the node.

After each flood, a superuser connects and cancels it. Fails if the reader keeps less than 40 % of its rate. Needs pgbench.
"""

import argparse
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
from servers import eventually, running

AIM = 0.4
SETTLE_SECONDS = 2
CANCEL_SECONDS = 60
SCHEMA = """
    CREATE USER reader; CREATE USER flood;
    CREATE TABLE items (k int PRIMARY KEY, v text); CREATE TABLE sink (k int, v text);
    INSERT INTO items SELECT g, md5(g::text) FROM generate_series(1, 5000) g;
    GRANT ALL ON items, sink TO PUBLIC
"""
READ = "\\set k random(1, 5000)\nSELECT v FROM items WHERE k = :k\n"
FLOODS = {
    "joins": "SELECT count(*) FROM items a, items b WHERE md5(a.v || b.v) < '1'",
    "routines": "DO $$ DECLARE s text := ''; BEGIN LOOP s := md5(s); END LOOP; END $$",
    "scans": "SELECT max(md5(v)) FROM items WHERE k < 2000",
    "casts": "SELECT cardinality(('{' || repeat('1.5,', 50000 + (random() * 2)::int) || '1}')::numeric[])",
    "writes": "INSERT INTO sink SELECT * FROM items WHERE k <= 500",
}


@dataclass
class Node:
    port: int

    def address(self, user: str) -> str:
        return f"host=127.0.0.1 port={self.port} dbname=postgres user={user}"

    def connect(self, user: str) -> psycopg.Connection[Any]:
        return psycopg.connect(self.address(user), autocommit=True)

    def read_rate(self, sessions: int, seconds: int) -> float:
        command = ["pgbench", "-n", "-Mprepared", "-f-", f"-c{sessions}", f"-T{seconds}", self.address("reader")]
        output = subprocess.check_output(command, input=READ, text=True)
        return float(re.findall(r"tps = ([\d.]+)", output)[0])


@contextmanager
def flooding(node: Node, statement: str, sessions: int) -> Iterator[None]:
    """On exit, a new superuser session cancels the flood's statements, and waits until all have ended."""
    is_over = threading.Event()

    def repeat(db: psycopg.Connection[Any]) -> None:
        with db:
            while not is_over.is_set():
                with suppress(psycopg.errors.QueryCanceled):
                    db.execute(statement)

    connections = [node.connect("flood") for _ in range(sessions)]
    pool = ThreadPoolExecutor(sessions)
    workers = [pool.submit(repeat, db) for db in connections]
    time.sleep(SETTLE_SECONDS)
    yield

    deadline = time.monotonic() + CANCEL_SECONDS
    with node.connect("postgres") as admin:
        while not all(worker.done() for worker in workers):
            if time.monotonic() > deadline:
                raise TimeoutError("the flood could not be canceled")
            admin.execute("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE usename = 'flood'")
            is_over.set()
            wait(workers, timeout=0.1)
    for worker in workers:
        worker.result()


def measure(node: Node, arguments: argparse.Namespace) -> float:
    """Prints a line for each flood, and returns the lowest fraction that the reader kept."""
    with eventually(lambda: node.connect("postgres")) as admin:
        admin.execute(SCHEMA)

    print("flood      reads/s alone   flooded   kept   connect and cancel")
    fractions = []
    for name in arguments.floods:
        # A role competes for three seconds after its last statement.
        time.sleep(3)
        alone = node.read_rate(arguments.readers, arguments.seconds)
        with flooding(node, FLOODS[name], arguments.sessions):
            flooded = node.read_rate(arguments.readers, arguments.seconds)
            begun = time.monotonic()
        fractions.append(flooded / alone)
        print(f"{name:10} {alone:13.0f} {flooded:9.0f} {flooded / alone:6.0%} {time.monotonic() - begun:18.2f} s")
    return min(fractions)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("--port", type=int, default=26400, help="the first of three ports")
    parser.add_argument("--sessions", type=int, default=64, help="sessions of the flood")
    parser.add_argument("--readers", type=int, default=4, help="sessions of the reader")
    parser.add_argument("--seconds", type=int, default=4, help="duration of each measurement")
    parser.add_argument("--floods", nargs="+", choices=FLOODS, default=list(FLOODS))
    arguments = parser.parse_args()

    addresses = [f"--{kind}-addr=127.0.0.1:{arguments.port + n}" for n, kind in enumerate(["sql", "rpc", "http"])]
    with tempfile.TemporaryDirectory() as directory:
        command = [arguments.meridian, "start-single-node", "--insecure", f"--data={directory}/data", *addresses]
        with running(command, Path(directory, "log")):
            lowest = measure(Node(arguments.port), arguments)
    sys.exit(lowest < AIM)


if __name__ == "__main__":
    main()
