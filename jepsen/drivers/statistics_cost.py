"""Measures the server's CPU time for key reads with and without statistics, in alternating batches."""

import argparse
import statistics
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import psycopg
from psycopg.pq.abc import PGresult
from samples import record, save
from servers import eventually, running

BATCH = 100
# The settings with and without each feature.
FEATURES = {
    "pg_stat_statements": ("RESET ALL", "SET pg_stat_statements.track = none"),
    "all statistics": ("RESET ALL", "SET pg_stat_statements.track = none; SET track_counts = off"),
    "tracing": ("RESET ALL; SET statement_trace.enabled = on; SET statement_trace.min_duration = '1s'", "RESET ALL"),
}


def cpu_nanoseconds(pid: int) -> int:
    total = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            total += int((thread / "schedstat").read_text().split()[0])
    return total


def batch_time(db: psycopg.Connection[Any], pid: int, settings: str, read: Callable[[int], PGresult]) -> int:
    db.execute(settings)
    read(0)
    before = cpu_nanoseconds(pid)
    assert sum(read(key).ntuples for key in range(BATCH)) == BATCH
    return cpu_nanoseconds(pid) - before


def measure(db: psycopg.Connection[Any], pid: int, pairs: int) -> None:
    db.execute("CREATE TABLE t (k int PRIMARY KEY, n int)")
    db.execute(f"INSERT INTO t SELECT k, k FROM generate_series(0, {BATCH}) k")
    db.pgconn.prepare(b"read", b"SELECT n FROM t WHERE k = $1")
    reads: dict[str, Callable[[int], PGresult]] = {
        "prepared": lambda key: db.pgconn.exec_prepared(b"read", [b"%d" % key]),
        "simple": lambda key: db.pgconn.exec_(b"SELECT n FROM t WHERE k = %d" % key),
    }

    for what, (on, off) in FEATURES.items():
        for protocol, read in reads.items():
            percents = []
            for pair in range(pairs):
                times = {mode: batch_time(db, pid, mode, read) for mode in ([on, off] if pair % 2 else [off, on])}
                percents.append(100 * (times[on] / times[off] - 1))
            low, median, high = statistics.quantiles(percents)
            print(f"{what}, {protocol}: {median:.1f} % (quartiles {low:.1f} to {high:.1f})")
            record(what, f"{protocol}, quartiles", low, median, high)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("--port", type=int, default=27300, help="the first of 3 free ports")
    parser.add_argument("--pairs", type=int, default=500, help="the pairs of batches for each figure")
    parser.add_argument("--report", type=Path, help="a directory for the figures, as JSON")
    arguments = parser.parse_args()

    port = arguments.port
    flags = [f"--{name}-addr=127.0.0.1:{port + at}" for at, name in enumerate(["sql", "rpc", "http"])]
    with (
        tempfile.TemporaryDirectory() as name,
        running([arguments.meridian, "start-single-node", f"--data={name}/data", *flags], Path(name, "log")) as pid,
        eventually(lambda: psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True)) as db,
    ):
        measure(db, pid, arguments.pairs)
    save(arguments.report)


if __name__ == "__main__":
    main()
