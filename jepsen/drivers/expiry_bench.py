"""Measures what row TTL costs a concurrent pgbench, on three nodes. Use a release build and an idle machine.

TPC-B runs in turns with the job paused and with the job running. Then the job finishes alone.
"""

import argparse
import tempfile
import time
from pathlib import Path

from consumers import until
from migration_servers import Cluster, cluster, query
from replication_bench import load, spread, with_pgbench_tables
from samples import record, save

LOADED_AT_ONCE = 100_000
SECONDS_MAX = 1800


class ExpiryJob:
    """The job of a table whose rows have all expired."""

    def __init__(self, address: str, rows: int) -> None:
        self.address = address
        query(address, "CREATE TABLE sessions (id bigint PRIMARY KEY, expires timestamptz, data text)")
        for first in range(0, rows, LOADED_AT_ONCE):
            numbers = f"generate_series({first + 1}, {min(rows, first + LOADED_AT_ONCE)})"
            query(address, f"INSERT INTO sessions SELECT g, now() - interval '1 day', repeat(md5(g::text), 3) FROM {numbers} g")
        query(address, "ANALYZE")

        query(address, "ALTER TABLE sessions SET (ttl_expiration_expression = 'expires', ttl_job_cron = '1 seconds')")
        jobs = "SELECT job_id FROM pg_jobs WHERE description LIKE 'TTL for %' ORDER BY created"
        until("the job", lambda: query(address, jobs))
        self.id = query(address, jobs)[0][0]
        self.pause()

    def state(self) -> tuple[str, int]:
        """Its status, and the rows that it has deleted."""
        [(status, rows)] = query(self.address, f"SELECT status, rows_done FROM pg_jobs WHERE job_id = {self.id}")
        assert status not in ("failed", "canceled"), f"the job has {status}"
        return status, rows or 0

    def pause(self) -> None:
        query(self.address, f"PAUSE JOBS SELECT job_id FROM pg_jobs WHERE job_id = {self.id} AND status = 'running'")
        until("the pause", lambda: self.state()[0] in ("paused", "succeeded"))

    def resume(self) -> None:
        before = self.state()
        query(self.address, f"RESUME JOB {self.id}")
        until("the next batch", lambda: self.state()[1] > before[1] or self.state()[0] == "succeeded")


def measure(nodes: Cluster, scale: int, rows: int, runs: int, seconds: int) -> None:
    address = with_pgbench_tables(nodes.ports, "expiry", scale)
    job = ExpiryJob(address, rows)
    load(address, seconds)

    plain, ratios, rates = [], [], []
    for _ in range(runs):
        plain.append(load(address, seconds))
        job.resume()
        before = job.state()[1]
        ratios.append(load(address, seconds) / plain[-1])
        status, deleted = job.state()
        assert status == "running", "the job has ended during a run; use more rows or shorter runs"
        rates.append((deleted - before) / seconds)
        job.pause()
    print(f"TPC-B alone: {spread(plain)} a second")
    print(f"beside the job: {spread(ratios)} of that, while it deletes {spread(rates)} rows a second", flush=True)
    record("pgbench", "per second alone", *plain)
    record("pgbench", "share beside the job", *ratios)
    record("job", "rows a second beside pgbench", *rates)

    job.resume()
    start, before = time.monotonic(), job.state()[1]
    # Polling counts as a client's activity, so it is rare.
    while job.state()[0] == "running":
        assert time.monotonic() - start < SECONDS_MAX, "the job does not end"
        time.sleep(10)
    rate = (rows - before) / (time.monotonic() - start)
    print(f"alone, it deletes at least {rate:.0f} rows a second")
    record("job", "rows a second alone", rate)
    assert job.state() == ("succeeded", rows)
    assert query(address, "SELECT count(*) FROM sessions") == [(0,)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=5, help="the pairs of runs")
    parser.add_argument("--seconds", type=int, default=10, help="the length of a run")
    parser.add_argument("--port", type=int, default=27430, help="the first of 9 free ports")
    parser.add_argument("--scale", type=int, default=10, help="pgbench's scale factor")
    parser.add_argument("--report", type=Path, help="a directory for the figures, as JSON")
    arguments = parser.parse_args()

    with tempfile.TemporaryDirectory() as name, cluster(arguments.meridian, arguments.port, Path(name)) as nodes:
        measure(nodes, arguments.scale, arguments.rows, arguments.runs, arguments.seconds)
    save(arguments.report)


if __name__ == "__main__":
    main()
