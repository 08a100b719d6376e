"""Runs one permutation of an isolation spec on a server, and records when each step finishes and with which result.

The next step starts once every running step has finished or is blocked. Only the server decides what is blocked: a slow
step is waited for. So is a cycle of blocked steps, which the server must resolve.
"""

import graphlib
import re
import select
import time
from contextlib import suppress

import psycopg
from psycopg import pq

from psql_script import is_ordered
from spec_file import CONTROL, Spec, Step

# Meridian also reports waits that end by themselves, such as a reader's before it pushes a writer, or for a lock whose
# release is under way. A wait counts when it is still reported after this many seconds,
CONFIRM_WAIT = 0.1
# or after this many if the step is expected to finish.
CONFIRM_UNEXPECTED_WAIT = 3.0
# A step that neither finishes nor is reported as blocked for this many seconds ends its permutation.
HANG = 120.0
# The limit for a setup, which may load a million rows into a debug build.
SETUP_HANG = 1200.0

DISCONNECTED = "ERROR disconnected"
# Separates a result from its error message, which is not compared.
MESSAGE = "\n        "

# For each step that was started, the results of the steps that finished before the next one started, by name.
Trace = list[dict[str, str]]


def without_messages(trace: Trace) -> Trace:
    return [{name: result.partition(MESSAGE)[0] for name, result in finished.items()} for finished in trace]


def connect(port: int, database: str, application: str = "isolation") -> psycopg.Connection:
    return psycopg.connect(
        host="127.0.0.1",
        port=port,
        user="postgres",
        dbname=database,
        application_name=application,
        options=r"-c default_transaction_isolation=read\ committed -c TimeZone=UTC",
        autocommit=True,
    )


def describe(result: pq.abc.PGresult, sql: str) -> str:
    if result.status == pq.ExecStatus.FATAL_ERROR:
        state = result.error_field(pq.DiagnosticField.SQLSTATE)
        message = result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b""
        return f"ERROR {state.decode()}{MESSAGE}{message.decode()}" if state else DISCONNECTED

    rows = []
    for row in range(result.ntuples):
        values = (result.get_value(row, column) for column in range(result.nfields))
        rows.append(repr([None if value is None else value.decode() for value in values]))
    return " ".join([(result.command_status or b"").decode(), *(rows if is_ordered(sql) else sorted(rows))])


class Session:
    """A connection that runs one step at a time, without blocking its caller."""

    def __init__(self, connection: psycopg.Connection) -> None:
        self.connection = connection
        self.pid = connection.info.backend_pid
        self.step: Step | None = None
        self.results: list[str] = []

    def start(self, step: Step) -> None:
        self.step = step
        self.results = []
        with suppress(psycopg.OperationalError):  # `poll` reports a lost connection.
            self.connection.pgconn.send_query(step.sql.encode())

    def poll(self) -> dict[str, str]:
        """Returns the step's name and result if it has just finished."""
        if self.step is None:
            return {}

        wire = self.connection.pgconn
        try:
            wire.flush()
            wire.consume_input()
            while True:
                if wire.is_busy():
                    return {}
                if (result := wire.get_result()) is None:
                    break
                self.results.append(describe(result, self.step.sql))
        except psycopg.OperationalError:
            self.results.append(DISCONNECTED)

        name, self.step = self.step.name, None
        return {name: "; ".join(self.results)}

    def close(self) -> None:
        if self.step:
            self.connection.cancel()
        self.connection.close()


class Runner:
    """Runs a spec's permutations in a database of its own. The sessions are spread over `ports`."""

    def __init__(self, spec: Spec, database: str, ports: list[int], is_postgres: bool) -> None:
        self.spec = spec
        self.database = database
        self.ports = ports
        self.monitor = connect(ports[0], "postgres")
        self.blockers = "pg_blocking_pids(pid)" + (" || pg_safe_snapshot_blocking_pids(pid)" if is_postgres else "")
        self.is_clean = False

    def run(self, permutation: list[Step], expected: Trace | None = None) -> Trace:
        """The trace is cut short if the setup fails, or if a step cannot start because its session is still busy."""
        if not self.is_clean:
            self.drop_database()
            self.monitor.execute(f'CREATE DATABASE "{self.database}"')

        script = self.spec.script(permutation)
        sessions = {}
        try:
            for index, name in enumerate(self.spec.sessions):
                port = self.ports[index % len(self.ports)]
                sessions[name] = Session(connect(port, self.database, f"isolation/{self.spec.name}/{name}"))
            trace = self.run_script(script, sessions, expected or [])
        finally:
            for session in sessions.values():
                session.close()

        self.is_clean = len(trace) == len(script) and "ERROR" not in trace[-1].get(script[-1].name, "ERROR")
        return trace

    def run_script(self, script: list[Step], sessions: dict[str, Session], expected: Trace) -> Trace:
        trace: Trace = []
        for index, step in enumerate(script):
            sessions[step.session].start(step)

            # The next step needs its own session to be idle. The teardown needs all of them.
            is_last = index + 1 >= len(script) - len(self.spec.teardown)
            needed = list(sessions.values()) if is_last else [sessions[script[index + 1].session]]
            due = {session.step.name for session in needed if session.step}.union(*expected[index : index + 1])

            limit = SETUP_HANG if index < len(self.spec.setup) else HANG
            finished, hangs = self.settle(list(sessions.values()), due, limit)
            trace.append(finished)
            has_failed = step.session == CONTROL and "ERROR" in finished.get(step.name, "")
            if hangs or has_failed or any(session.step for session in needed):
                break
        return trace

    def settle(self, sessions: list[Session], due: set[str], limit: float) -> tuple[dict[str, str], bool]:
        """Waits until each session is idle or blocked. Returns the finished steps, and whether one hangs."""
        finished: dict[str, str] = {}
        started = time.monotonic()
        blocked_since = None
        is_quiet = False

        while True:
            for session in sessions:
                if result := session.poll():
                    finished |= result
                    blocked_since = None
            running = {session.step.name: session for session in sessions if session.step}
            if not running:
                return finished, False

            now = time.monotonic()
            if now - started > limit:
                return finished | dict.fromkeys(running, "hangs"), True
            if not is_quiet or not self.are_blocked([session.pid for session in running.values()]):
                blocked_since = None
            elif blocked_since is None:
                blocked_since = time.monotonic()
            elif now - blocked_since >= (CONFIRM_UNEXPECTED_WAIT if due & running.keys() else CONFIRM_WAIT):
                return finished, False

            pause = max(CONFIRM_WAIT, (now - started) / 4)
            is_quiet = not select.select([session.connection for session in running.values()], [], [], pause)[0]

    def are_blocked(self, pids: list[int]) -> bool:
        """Whether each of these sessions waits for another, and there is no deadlock."""
        query = f"SELECT pid, {self.blockers} FROM unnest(%s::int[]) AS pid"
        waits = {row[0]: row[1] for row in self.monitor.execute(query, [pids])}
        try:
            graphlib.TopologicalSorter(waits).prepare()
        except graphlib.CycleError:
            return False
        return all(waits.values())

    def drop_database(self) -> None:
        prepared = self.monitor.execute("SELECT gid FROM pg_prepared_xacts WHERE database = %s", [self.database])
        for (gid,) in prepared.fetchall():
            with connect(self.ports[0], self.database) as connection:
                connection.execute(f"ROLLBACK PREPARED '{gid}'")

        self.monitor.execute(f'DROP DATABASE IF EXISTS "{self.database}" WITH (FORCE)')
        for step in self.spec.setup:
            for role in re.findall(r"(?i)\bcreate\s+(?:role|user)\s+(\w+)", step.sql):
                self.monitor.execute(f"DROP ROLE IF EXISTS {role}")

    def close(self) -> None:
        self.drop_database()
        self.monitor.close()
