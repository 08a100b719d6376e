"""The two servers of vector_bench.py, each with one session and a clock for its CPU time."""

import struct
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench_settings import PRODUCTION_FLAGS
from migration_servers import connect, postgresql, postgresql_programs, url
from psycopg.adapt import Dumper
from psycopg.pq import Format
from psycopg.types import TypeInfo
from servers import eventually, running
from vector_data import Vectors

POSTGRESQL_FLAGS = [
    *PRODUCTION_FLAGS,
    "--max_parallel_workers_per_gather=0",
    "--max_parallel_maintenance_workers=0",
    "--wal_level=replica",
    "--autovacuum=off",
    "--jit=off",
]
# Longer than the pause before Meridian retires a split leaf.
QUIET_SECONDS = 6
# A server is idle if it uses at most this much more of a core than after its start.
QUIET_LOAD = 0.02
SETTLE_TIMEOUT_SECONDS = 1800


class Encoded(bytes):
    """A vector in pgvector's binary format."""


def encode(vectors: Vectors) -> list[Encoded]:
    header = struct.pack(">HH", vectors.shape[1], 0)
    return [Encoded(header + vector.tobytes()) for vector in vectors.astype(">f4")]


@dataclass
class Cost:
    """Seconds of the server's CPU time and of wall time."""

    cpu: float = 0
    wall: float = 0


class Server:
    def __init__(self, port: int, pid: int | None = None) -> None:
        """`pid` is Meridian's process. PostgreSQL lists its own processes."""
        self.is_meridian = pid is not None
        self.name = "Meridian" if self.is_meridian else "PostgreSQL"
        self.db = eventually(lambda: connect(url([port], "postgres")))
        self.run("CREATE EXTENSION vector")
        vector = TypeInfo.fetch(self.db, "vector")
        assert vector
        self.vector_oid = vector.oid

        class VectorDumper(Dumper):
            format = Format.BINARY
            oid = self.vector_oid

            def dump(self, value: Encoded) -> bytes:
                return value

        self.db.adapters.register_dumper(Encoded, VectorDumper)

        # Another client is a session that is about to end.
        lasting = "SELECT pid FROM pg_stat_activity WHERE backend_type <> 'client backend' OR pid = pg_backend_pid()"
        self.pids = [pid] if pid else [row[0] for row in self.db.execute(lasting)]
        time.sleep(1)
        self.idle_load = min(self.load() for _ in range(3)) if self.is_meridian else 0

    def run(self, statement: str) -> None:
        self.db.execute(statement.encode(), prepare=False)

    def copy(self, table: str, rows: Sequence[tuple[int, int, Encoded]]) -> None:
        with self.db.cursor().copy(f"COPY {table} FROM STDIN (FORMAT binary)".encode()) as copy:
            copy.set_types(["int4", "int4", self.vector_oid])
            for row in rows:
                copy.write_row(row)

    def cpu_seconds(self) -> float:
        # This is the ID that clock_getcpuclockid returns on Linux. The times in /proc have a resolution of only 10 ms.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    @contextmanager
    def timed(self) -> Iterator[Cost]:
        cost, cpu, wall = Cost(), self.cpu_seconds(), time.perf_counter()
        yield cost
        cost.wall = time.perf_counter() - wall
        cost.cpu = self.cpu_seconds() - cpu

    def load(self) -> float:
        """The share of a core that the server uses during the next second."""
        with self.timed() as cost:
            time.sleep(1)
        return cost.cpu / cost.wall

    def settle(self) -> None:
        """Waits until Meridian's background work has ended."""
        deadline, quiet = time.monotonic() + SETTLE_TIMEOUT_SECONDS, 0
        while self.is_meridian and quiet < QUIET_SECONDS:
            assert time.monotonic() < deadline, "Meridian does not become idle"
            quiet = quiet + 1 if self.load() <= self.idle_load + QUIET_LOAD else 0

    @contextmanager
    def timed_with_upkeep(self) -> Iterator[Cost]:
        """Adds the CPU time of the background work that follows, less that of an idle server. The wait is not wall time."""
        with self.timed() as cost:
            yield cost
        with self.timed() as wait:
            self.settle()
        cost.cpu += max(0, wait.cpu - self.idle_load * wait.wall)


@contextmanager
def both_servers(binary: str, port: int, directory: Path) -> Iterator[tuple[Server, Server]]:
    """PostgreSQL 18 and one Meridian node, on four ports. Both sync their commits."""
    flags = [f"--{kind}-addr=127.0.0.1:{port + offset}" for offset, kind in enumerate(["sql", "rpc", "http"])]
    command = [binary, "start-single-node", "--insecure", f"--data={directory}/node", *flags]
    with (
        running(command, directory / "meridian.log") as pid,
        postgresql(postgresql_programs(18), port + 3, directory / "postgresql.log", syncs=True, flags=POSTGRESQL_FLAGS),
    ):
        yield Server(port + 3), Server(port, pid)
