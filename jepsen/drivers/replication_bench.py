"""Measures logical replication on three Meridian nodes and one PostgreSQL. Use a release build and an idle machine."""

import argparse
import re
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from bench_settings import PRODUCTION_FLAGS
from consumers import contents, new_database, until
from migration_servers import Cluster, cluster, connect, postgresql, postgresql_programs, query
from samples import record, save

PROGRAMS = postgresql_programs(15)
RUNS = 3
NODE_MIB_MIN = 256
# Far longer than the large transaction takes, so that a slow run gives a figure and only a stuck one fails.
CONFIRMATION_TIMEOUT_SECONDS = 900
SLOT_LAG = "SELECT pg_wal_lsn_diff('{}', confirmed_flush_lsn) FROM pg_replication_slots"
SPARE_BYTES = "SELECT safe_wal_size FROM pg_replication_slots"


def pgbench(address: str, *flags: str) -> float:
    """Returns the transactions per second, if it has run any."""
    done = subprocess.run([f"{PROGRAMS}/pgbench", *flags, address], check=True, capture_output=True, text=True)
    rate = re.search(r"tps = ([\d.]+)", done.stdout)
    return float(rate[1]) if rate else 0


def load(address: str, seconds: int, *flags: str) -> float:
    return pgbench(address, "-n", "-Mprepared", "-c15", "-j2", f"-T{seconds}", *flags)


def with_pgbench_tables(ports: list[int], name: str, scale: int, steps: str = "tgvp") -> str:
    address = new_database(ports, name)
    query(address, f"ALTER DATABASE {name} SET default_transaction_isolation = 'read committed'")
    pgbench(address, "-iq", f"-s{scale}", f"-I{steps}")
    query(address, "CREATE PUBLICATION everything FOR ALL TABLES")
    return address


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


@contextmanager
def consumer(address: str) -> Iterator[subprocess.Popen[bytes]]:
    """pg_recvlogical on a new slot. The caller must read its output."""
    command = [f"{PROGRAMS}/pg_recvlogical", "--no-loop", "-d", address, "-S", "bench"]
    subprocess.run([*command, "--create-slot", "--plugin=pgoutput"], check=True)
    options = ["-o", "proto_version=1", "-o", "publication_names=everything", "-o", "messages=true"]
    with subprocess.Popen([*command, "--start", "-f-", "-s1", "-F1", *options], stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()
    until("the slot's release", lambda: query(address, "SELECT NOT bool_or(active) FROM pg_replication_slots")[0][0])
    subprocess.run([*command, "--drop-slot"], check=True)


def watch(process: subprocess.Popen[bytes]) -> list[float]:
    """Returns a list that grows by the delay of each probe that arrives."""
    delays: list[float] = []

    def read() -> None:
        assert process.stdout
        with subprocess.Popen(
            ["grep", "-ao", "--line-buffered", "probe=[0-9.]*"], stdin=process.stdout, stdout=subprocess.PIPE, text=True
        ) as probes:
            delays.extend(time.time() - float(line.removeprefix("probe=")) for line in probes.stdout or [])

    threading.Thread(target=read, daemon=True).start()
    return delays


def probe(address: str, seconds: int) -> int:
    """Commits up to 25 messages a second with their times, and returns their number."""
    end, count = time.monotonic() + seconds, 0
    with connect(address) as db:
        while time.monotonic() < end:
            db.execute("SELECT pg_logical_emit_message(true, 'bench', %s::text)", [f"probe={time.time()}"])
            count += 1
            time.sleep(0.04)
    return count


def await_cleanup(address: str) -> None:
    """After the last slot, the sequencer deletes the records. That must not slow the next run."""
    until("the sequencer's end", lambda: not any({"CHANGE LOG", "running"} <= set(row) for row in query(address, "SHOW JOBS")))


def publishing(nodes: Cluster, scale: int, seconds: int, is_split: bool) -> None:
    address = with_pgbench_tables(nodes.ports, "publishing", scale)
    for table in ["accounts", "branches", "history", "tellers"] if is_split else []:
        query(address, f"ALTER TABLE pgbench_{table} SPLIT AT VALUES (0)")

    plain, recorded, consumed, delays = [], [], [], []
    for _ in range(RUNS):
        plain.append(load(address, seconds))
        query(address, "SELECT pg_create_logical_replication_slot('idle', 'pgoutput')")
        recorded.append(load(address, seconds) / plain[-1])
        query(address, "SELECT pg_drop_replication_slot('idle')")
        await_cleanup(address)

        with consumer(address) as process, ThreadPoolExecutor() as threads:
            arrived = watch(process)
            sent = threads.submit(probe, address, seconds)
            consumed.append(load(address, seconds) / plain[-1])
            sent.result()
            await_confirmation(address)
        assert len(arrived) == sent.result(), f"only {len(arrived)} of {sent.result()} probes arrived"
        delays += arrived
        await_cleanup(address)

    print(f"TPC-B without a slot: {spread(plain)} a second")
    print(f"with an unread slot: {spread(recorded)} of that; with a consumer: {spread(consumed)}")
    percentiles = statistics.quantiles(delays, n=100)
    print(f"delay of {len(delays)} probes: median {percentiles[49]:.2f} s, 99th percentile {percentiles[98]:.2f} s")

    record("throughput", "without a slot", *plain)
    record("share of throughput", "unread slot", *recorded)
    record("share of throughput", "consumer", *consumed)
    record("delay", "median", percentiles[49])
    record("delay", "p99", percentiles[98])


def sequencer(nodes: Cluster, seconds: int) -> None:
    """Lets records pile up behind the paused job, and times one step over all of them."""
    address = new_database(nodes.ports, "sequencing")
    script = nodes.directory / "message.sql"
    script.write_text("SELECT pg_logical_emit_message(true, 'bench', 'x')")
    query(address, "SELECT pg_create_logical_replication_slot('idle', 'pgoutput')")
    job = next(row[0] for row in query(address, "SHOW JOBS") if "CHANGE LOG" in row)
    query(address, f"PAUSE JOB {job}")

    rates = []
    for _ in range(RUNS):
        time.sleep(2)
        spare = query(address, SPARE_BYTES)[0][0]
        transactions = load(address, seconds, f"--file={script}") * seconds
        time.sleep(2)
        assert query(address, SPARE_BYTES)[0][0] == spare, "the log has grown although its job is paused"

        with connect(address) as db:
            start = time.monotonic()
            db.execute("SELECT pg_current_wal_lsn()")
            rates.append(transactions / (time.monotonic() - start))

        left = query(address, SPARE_BYTES)[0][0]
        query(address, "SELECT pg_current_wal_lsn()")
        assert query(address, SPARE_BYTES)[0][0] == left < spare, "the timed step has not logged all transactions"
    query(address, f"RESUME JOB {job}")
    query(address, "SELECT pg_drop_replication_slot('idle')")
    print(f"the sequencer orders {spread(rates)} transactions a second")
    record("sequencer", "per second", *rates)


def subscribing(nodes: Cluster, port: int, scale: int, seconds: int) -> None:
    source = with_pgbench_tables([port], "subscribing", scale)
    peak = statistics.median(load(source, seconds) for _ in range(RUNS))

    target = with_pgbench_tables(nodes.ports, "subscribing", scale, "tp")
    query(target, f"CREATE SUBSCRIPTION s CONNECTION '{source}' PUBLICATION everything")
    until("the copy", lambda: query(target, "SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel")[0][0])

    behind, rates = [], []
    for _ in range(RUNS):
        rates.append(load(source, 2 * seconds, f"-R{peak / 2:.0f}"))
        start = time.monotonic()
        await_confirmation(source)
        behind.append(time.monotonic() - start)
    assert contents(source) == contents(target), "the subscriber differs"
    print(f"PostgreSQL's peak is {peak:.0f} a second. At {spread(rates)}, the subscriber ends {spread(behind)} s behind")
    record("subscriber", "per second", *rates)
    record("subscriber", "seconds behind", *behind)
    query(target, "DROP SUBSCRIPTION s")


def await_confirmation(address: str) -> None:
    end = query(address, "SELECT pg_current_wal_lsn()::text")[0][0]
    deadline = time.monotonic() + CONFIRMATION_TIMEOUT_SECONDS
    while query(address, SLOT_LAG.format(end))[0][0] > 0:
        assert time.monotonic() < deadline, f"the slot has not confirmed {end} after {CONFIRMATION_TIMEOUT_SECONDS} s"
        time.sleep(0.2)


def large_transaction(nodes: Cluster, port: int, megabytes: int) -> None:
    """One transaction goes from PostgreSQL to Meridian, and on to a consumer."""
    source, target = new_database([port], "large"), new_database(nodes.ports, "large")
    for address in [source, target]:
        query(address, "CREATE TABLE t (id int PRIMARY KEY, v text); CREATE PUBLICATION everything FOR TABLE t")
    query(target, f"CREATE SUBSCRIPTION s CONNECTION '{source}' PUBLICATION everything WITH (copy_data = false)")

    with consumer(target) as process:
        counter = subprocess.Popen(["wc", "-c"], stdin=process.stdout, stdout=subprocess.PIPE)
        query(source, f"INSERT INTO t SELECT n, repeat(md5(n::text), 32) FROM generate_series(1, {megabytes << 10}) n")
        start = time.monotonic()
        await_confirmation(source)
        applied = time.monotonic() - start
        await_confirmation(target)
        sent = time.monotonic() - start - applied

    assert int(counter.communicate()[0]) > megabytes << 20, "the consumer lacks rows"
    assert query(target, "SELECT count(*) FROM t") == [(megabytes << 10,)]
    status = [Path(f"/proc/{node.pid}/status").read_text() for node in nodes.processes.values()]
    peak = max(int(re.findall(r"VmHWM:\s*(\d+)", text)[0]) for text in status) >> 10
    print(f"{megabytes} MiB in one transaction: applied in {applied:.0f} s, sent on in {sent:.0f} s; peak {peak} MiB a node")
    for column, figure in {"MiB": megabytes, "applied": applied, "sent": sent, "peak MiB": peak}.items():
        record("large transaction", column, figure)
    query(target, "DROP SUBSCRIPTION s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("measurement", choices=["publishing", "sequencer", "subscribing", "large"])
    parser.add_argument("--port", type=int, default=27400, help="the first of 10 free ports")
    parser.add_argument("--seconds", type=int, default=8, help="the length of a run")
    parser.add_argument("--megabytes", type=int, default=1024, help="the large transaction, and then each node's memory")
    parser.add_argument("--split", action="store_true", help="when publishing, give pgbench's tables separate ranges")
    parser.add_argument("--scale", type=int, default=10, help="pgbench's scale factor")
    parser.add_argument("--report", type=Path, help="a directory for the figures, as JSON")
    arguments = parser.parse_args()

    port = arguments.port + 9
    flags = [f"--memory-mib={max(arguments.megabytes, NODE_MIB_MIN)}"] if arguments.measurement == "large" else []
    with (
        tempfile.TemporaryDirectory() as name,
        cluster(arguments.meridian, arguments.port, Path(name), *flags) as nodes,
        postgresql(PROGRAMS, port, Path(name) / "postgresql.log", syncs=True, flags=PRODUCTION_FLAGS),
    ):
        if arguments.measurement == "publishing":
            publishing(nodes, arguments.scale, arguments.seconds, arguments.split)
        elif arguments.measurement == "sequencer":
            sequencer(nodes, arguments.seconds)
        elif arguments.measurement == "subscribing":
            subscribing(nodes, port, arguments.scale, arguments.seconds)
        else:
            large_transaction(nodes, port, arguments.megabytes)
    save(arguments.report)


if __name__ == "__main__":
    main()
