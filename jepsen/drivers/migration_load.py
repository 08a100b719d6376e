"""The load of migration.py, and its checks of the data."""

import itertools
import re
import subprocess
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path

import psycopg
from migration_servers import connect, query

# Each node reserves a block of the sequence, which the other database must not hand out again.
LEDGER = "CREATE TABLE ledger (id bigint GENERATED ALWAYS AS IDENTITY (CACHE 50) PRIMARY KEY, token uuid NOT NULL)"
BALANCES = """SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches), (SELECT coalesce(sum(delta), 0) FROM pgbench_history)"""
CONVERGENCE_SECONDS = 90


class WrongDataError(Exception):
    """A write was lost, or a snapshot was inconsistent."""


class Load:
    """pgbench follows the database that accepts writes. The ledger's writers try to write to both, all the time."""

    def __init__(self, databases: dict[str, str]) -> None:
        self.databases = databases
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []
        self.faults: list[str] = []
        self.transactions = 0
        self.snapshots = dict.fromkeys(databases, 0)
        # The time and the side of each acknowledged token.
        self.acknowledged: dict[uuid.UUID, tuple[float, str]] = {}

    def repeat(self, action: Callable[[], None], pause: float) -> None:
        def loop() -> None:
            while not self.stopping.wait(pause):
                try:
                    action()
                except psycopg.OperationalError:
                    pass
                except Exception as error:
                    self.faults.append(repr(error))
                    return

        self.threads.append(threading.Thread(target=loop, daemon=True))
        self.threads[-1].start()

    def start_pgbench(self, programs: Path, address: str, rate: int) -> None:
        def run() -> None:
            command = [f"{programs}/pgbench", "-n", "-c2", "-T3", f"-R{rate}", "--max-tries=10"]
            command.append(f"{address}?target_session_attrs=read-write&connect_timeout=5")
            output = subprocess.run(command, capture_output=True, text=True, check=False, timeout=180).stdout
            self.transactions += sum(int(count) for count in re.findall(r"actually processed: (\d+)", output))

        self.repeat(run, 0.1)

    def start_writer(self, side: str, addresses: list[str]) -> None:
        """Keeps its session for a while, and overrides the read-only default."""
        nodes = itertools.cycle(addresses)

        def write() -> None:
            with connect(next(nodes)) as db:
                db.execute("SET default_transaction_read_only = off")
                for _ in range(100):
                    if self.stopping.wait(0.03):
                        return
                    token = uuid.uuid4()
                    try:
                        db.execute("INSERT INTO ledger (token) VALUES (%s)", [token])
                    except psycopg.errors.ReadOnlySqlTransaction:
                        continue
                    self.acknowledged[token] = (time.monotonic(), side)

        self.repeat(write, 0.05)

    def start_auditor(self, side: str) -> None:
        def audit() -> None:
            with connect(self.databases[side]) as db:
                sums = db.execute(BALANCES).fetchall()[0]
            if len(set(sums)) != 1:
                raise WrongDataError(f"the balances of the {side} disagree: {sums}")
            self.snapshots[side] += 1

        self.repeat(audit, 2)

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join(200)

    def await_writes(self, side: str) -> None:
        """Waits until a side has accepted more writes of both kinds."""
        start, transactions = time.monotonic(), self.transactions
        while self.transactions == transactions or len(self.times(side, start)) < 50:
            self.require_no_fault()
            assert time.monotonic() < start + CONVERGENCE_SECONDS, f"the {side} accepts no writes"
            time.sleep(0.2)

    def times(self, side: str, start: float) -> list[float]:
        return [at for at, writer in list(self.acknowledged.values()) if writer == side and at > start]

    def pause(self, old: str, new: str, start: float) -> float:
        """The time between the last write of one side and the first of the other."""
        return min(self.times(new, start)) - max(self.times(old, 0))

    def require_no_fault(self) -> None:
        if self.faults:
            raise WrongDataError("; ".join(self.faults))

    def require_all_writes(self) -> None:
        """Both sides must come to have every write that is acknowledged by now."""
        tokens, transactions = set(self.acknowledged), self.transactions
        deadline = time.monotonic() + CONVERGENCE_SECONDS
        for side, address in self.databases.items():
            while True:
                self.require_no_fault()
                missing = len(tokens - {token for (token,) in query(address, "SELECT token FROM ledger")})
                missing += max(0, transactions - query(address, "SELECT count(*) FROM pgbench_history")[0][0])
                if not missing:
                    break
                if time.monotonic() > deadline:
                    raise WrongDataError(f"the {side} lacks {missing} acknowledged writes")
                time.sleep(1)
