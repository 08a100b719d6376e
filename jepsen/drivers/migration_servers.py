"""The PostgreSQL server and the three Meridian nodes of migration.py. All listen on loopback."""

import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
from servers import eventually, running

Connection = psycopg.Connection[tuple[Any, ...]]
NODES = 3


def url(ports: list[int], database: str) -> str:
    return f"postgresql://postgres@{','.join(f'127.0.0.1:{port}' for port in ports)}/{database}"


def connect(address: str) -> Connection:
    return psycopg.connect(address, autocommit=True, connect_timeout=5)


def query(address: str, statement: str) -> list[tuple[Any, ...]]:
    """Runs a statement in a new session, again after an outage."""

    def once() -> list[tuple[Any, ...]]:
        with connect(address) as db:
            cursor = db.execute(statement.encode())
            return cursor.fetchall() if cursor.description else []

    return eventually(once)


def postgresql_programs(version: int) -> Path:
    """Where .ci/tools installs them."""
    if version != 18:
        return Path(f"/usr/lib/postgresql/{version}/bin")
    drivers = Path(os.environ.get("MERIDIAN_DRIVERS", Path.home() / ".cache/meridian/drivers"))
    default = Path("/opt/meridian-postgres18") if os.geteuid() == 0 else drivers / "postgres18"
    return Path(os.environ.get("MERIDIAN_POSTGRES18", default)) / "bin"


@contextmanager
def postgresql(programs: Path, port: int, log: Path, syncs: bool = False, flags: Sequence[str] = ()) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as data:
        user = []
        if os.geteuid() == 0:
            shutil.chown(data, "postgres")
            user = [shutil.which("setpriv") or "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]

        initdb = [*user, f"{programs}/initdb", "--no-sync", "--auth=trust", "-U", "postgres", "--locale=C.UTF-8", data]
        subprocess.run(initdb, cwd=data, stdout=subprocess.DEVNULL, check=True, timeout=120)
        settings = [f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories="]
        settings += [f"--fsync={syncs}", "--wal_level=logical", "--wal_retrieve_retry_interval=500", "--log_statement=ddl"]
        with running([*user, f"{programs}/postgres", "-D", data, *settings, *flags], log):
            try:
                query(url([port], "postgres"), "SELECT 1")
                yield
            finally:
                # Killing the postmaster would leave its children running.
                stop = [*user, f"{programs}/pg_ctl", "stop", "-s", "-m", "immediate", "-D", data]
                subprocess.run(stop, cwd=data, check=False, timeout=120)


class Cluster:
    """Three processes on nine ports."""

    def __init__(self, binary: str, first_port: int, directory: Path, flags: list[str]) -> None:
        self.binary = binary
        self.flags = flags
        self.ports = [first_port + node for node in range(NODES)]
        self.directory = directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.kills = 0

    def start(self, node: int) -> None:
        port = self.ports[node]
        addresses = {"sql": port, "rpc": port + NODES, "http": port + 2 * NODES}
        flags = [f"--{kind}-addr=127.0.0.1:{number}" for kind, number in addresses.items()]
        flags += [f"--join={','.join(f'127.0.0.1:{other + NODES}' for other in self.ports)}", "--clock-error=1ms"]
        command = [self.binary, "start", "--insecure", f"--data={self.directory}/node{node}", *flags, *self.flags]
        with (self.directory / f"node{node}.log").open("a") as log:
            self.processes[node] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={})

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def restart_next(self) -> None:
        """Kills each node in turn, beginning with the one that clients try first."""
        node = self.kills % NODES
        self.kills += 1
        self.stop(node)
        self.start(node)
        query(url([self.ports[node]], "postgres"), "SELECT count(*) FROM pg_database")


@contextmanager
def cluster(binary: str, first_port: int, directory: Path, *flags: str) -> Iterator[Cluster]:
    nodes = Cluster(binary, first_port, directory, list(flags))
    try:
        for node in range(NODES):
            nodes.start(node)
        eventually(lambda: socket.create_connection(("127.0.0.1", first_port + NODES))).close()
        init = [binary, "init", "--insecure", f"--host=127.0.0.1:{first_port + NODES}"]
        subprocess.run(init, stdout=subprocess.DEVNULL, check=True, timeout=120)
        for port in nodes.ports:
            query(url([port], "postgres"), "SELECT count(*) FROM pg_database")
        yield nodes
    finally:
        for node in list(nodes.processes):
            nodes.stop(node)
