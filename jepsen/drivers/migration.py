"""Moves pgbench and an application from PostgreSQL to three Meridian nodes and back, killing nodes and the command."""

import argparse
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import psycopg
from applications import Application
from migration_load import LEDGER, Load, WrongDataError
from migration_servers import Cluster, cluster, connect, postgresql, postgresql_programs, query, url

TIMEOUT_SECONDS = 1800
COMMAND_SECONDS = 600
PASSWORD = "not-for-the-log"
ACTIONS = {"target": "--switch-over", "source": "--fall-back"}
FENCED = "SELECT FROM pg_event_trigger WHERE evtname = 'meridian_migration'"
LEFTOVERS = """SELECT slot_name FROM pg_replication_slots UNION ALL SELECT subname FROM pg_subscription
    UNION ALL SELECT pubname FROM pg_publication"""
PAST_THE_FENCE = "?options=-cdefault_transaction_read_only%3Doff%20-csession_replication_role%3Dreplica"
SCHEMAS = "SELECT FROM pg_namespace WHERE nspname = 'meridian_migration'"


def at_step(step: str) -> str:
    return f"SELECT FROM meridian_migration.state WHERE step = '{step}'"


@dataclass
class Migration:
    """The command, for one database."""

    nodes: Cluster
    programs: Path
    source_port: int
    database: str
    mutant: str | None
    # A pause may include the recovery of a killed node.
    max_pause: str = "30s"

    @property
    def databases(self) -> dict[str, str]:
        return {"source": url([self.source_port], self.database), "target": url(self.nodes.ports, self.database)}

    def start(self, *flags: str) -> subprocess.Popen[str]:
        print(f"$ meridian migrate {' '.join(flags)}", flush=True)
        command = [self.nodes.binary, "migrate", "--from", self.databases["source"], "--to", self.databases["target"]]
        command.append(f"--advertise-to={self.databases['target']}?password={PASSWORD}")
        command += [f"--pg-dump={self.programs}/pg_dump", f"--max-pause={self.max_pause}", *flags]
        environment = {"MERIDIAN_MUTANT": self.mutant} if self.mutant else {}
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment)

    def run(self, *flags: str, fails_with: str | None = None) -> None:
        self.finish(self.start(*flags), fails_with)

    def finish(self, process: subprocess.Popen[str], fails_with: str | None = None) -> None:
        try:
            output = process.communicate(timeout=COMMAND_SECONDS)[0]
        except subprocess.TimeoutExpired:
            process.kill()
            output = process.communicate()[0]
        finally:
            process.kill()
        print(output, end="", flush=True)
        assert process.returncode == (1 if fails_with else 0), f"the command has exited with {process.returncode}"
        assert not fails_with or fails_with in output, f"expected {fails_with!r}"

    def await_row(self, process: subprocess.Popen[str], side: str, condition: str) -> None:
        """Returns when a query has a row, or the command has ended."""
        deadline = time.monotonic() + COMMAND_SECONDS
        while process.poll() is None and time.monotonic() < deadline:
            # The fence ends this session, and the command's tables may not exist yet.
            with suppress(psycopg.Error), connect(self.databases[side]) as db:
                while process.poll() is None and time.monotonic() < deadline:
                    if db.execute(condition.encode()).rowcount:
                        return
                    time.sleep(0.01)
            time.sleep(0.01)

    def kill_at(self, side: str, condition: str, *flags: str) -> None:
        process = self.start(*flags)
        try:
            self.await_row(process, side, condition)
        finally:
            process.kill()
        print(process.communicate()[0], end="")
        assert process.returncode in (0, -signal.SIGKILL), f"the command has exited with {process.returncode}"
        print("Killed the command." if process.returncode else "The command was too quick to be killed.")

    def interrupt_at(self, side: str, condition: str, *flags: str) -> bool:
        """Closes the command's output and interrupts it, as a logout would. Returns whether it has succeeded."""
        with self.start(*flags) as process:
            try:
                self.await_row(process, side, condition)
                assert process.stdout
                process.stdout.close()
                if "--fall-back" in flags:
                    process.send_signal(signal.SIGTERM)
                process.send_signal(signal.SIGHUP)
                status = process.wait(COMMAND_SECONDS)
            finally:
                process.kill()
        assert status >= 0, f"the command has died of signal {-status}"
        print("The command was too quick to be interrupted." if status == 0 else "Interrupted the command.")
        return status == 0

    def restart_node_at(self, side: str, condition: str, *flags: str) -> None:
        """The command must complete without being run again."""
        process = self.start(*flags)
        try:
            self.await_row(process, side, condition)
            self.nodes.restart_next()
            print("Killed a node.")
        finally:
            self.finish(process)

    def clean_up(self) -> None:
        self.kill_at("source", at_step("finishing"), "--finish")
        self.run("--finish")
        for address in self.databases.values():
            assert not query(address, LEFTOVERS), "a slot, subscription or publication is left"
        assert not query(self.databases["source"], f"{SCHEMAS} UNION ALL {FENCED}"), "the command's schema is left"


def check_obstacles(migration: Migration) -> None:
    source, nodes = migration.databases["source"], url(migration.nodes.ports, "postgres")
    objects = "SELECT datname FROM pg_database UNION ALL SELECT rolname FROM pg_roles ORDER BY 1"
    before = query(nodes, objects)
    query(source, "CREATE ROLE teller LOGIN PASSWORD 'test'; GRANT SELECT ON pgbench_accounts TO teller")

    # The database's owner can put a function before the built-in one.
    trap = "CREATE FUNCTION lower(text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RAISE ''called by the superuser''; END'"
    query(source, f"{trap}; ALTER DATABASE {migration.database} SET search_path = public, pg_catalog")

    remedy = "ALTER TABLE public.pgbench_history REPLICA IDENTITY FULL"
    migration.run("--check", fails_with=remedy)
    migration.run(fails_with=remedy)
    query(source, remedy)

    query(source, "CREATE TABLE doubled (n int, key int GENERATED ALWAYS AS (2 * n) STORED PRIMARY KEY)")
    migration.run("--check", fails_with="has the generated column key")
    query(source, "ALTER TABLE doubled ADD CHECK (n > 0) NOT VALID")
    migration.run("--check", fails_with="doubled_n_check of public.doubled is NOT VALID")
    query(source, "DROP TABLE doubled")
    migration.run("--check")
    assert query(nodes, objects) == before and not query(source, SCHEMAS), "the check has left something behind"
    query(source, f"DROP FUNCTION public.lower; ALTER DATABASE {migration.database} RESET search_path")


def check_copy(migration: Migration) -> None:
    migration.kill_at("source", at_step("schema"))
    migration.kill_at("source", "SELECT FROM pg_replication_slots")
    migration.run("--switch-over", fails_with="has not been verified")
    migration.restart_node_at("target", "SELECT FROM pg_subscription_tables WHERE rows_copied > 0")

    same = "SELECT current_setting('transaction_isolation'), rolpassword FROM pg_authid WHERE rolname = 'teller'"
    assert query(migration.databases["source"], same) == query(migration.databases["target"], same)


def check_refusals(migration: Migration) -> None:
    source, past_the_fence = migration.databases["source"], migration.databases["target"] + PAST_THE_FENCE

    # pgbench leaves this account alone.
    query(source, "INSERT INTO prices VALUES (1, 2.50); INSERT INTO pgbench_accounts VALUES (0, 1, 0, '')")
    migration.kill_at("source", at_step("aligning"))
    migration.run()
    query(past_the_fence, "UPDATE prices SET price = 2.5")
    migration.run("--switch-over", fails_with="table public.prices differs")
    migration.run(fails_with="without an equal on the target: (1)")
    migration.run("--switch-over", fails_with="has found a difference")

    # The repair damages a table that was equal.
    query(past_the_fence, "UPDATE prices SET price = 2.50; UPDATE pgbench_accounts SET bid = 2 WHERE aid = 0")
    migration.run(fails_with="differences in public.pgbench_accounts")
    query(past_the_fence, "UPDATE pgbench_accounts SET bid = 1 WHERE aid = 0")
    migration.run()

    with connect(source) as db:
        db.execute("BEGIN; UPDATE prices SET price = price")
        migration.run("--switch-over", fails_with="a long or prepared transaction is using table")


def check_schema_changes(migration: Migration) -> None:
    source, past_the_fence = migration.databases["source"], migration.databases["target"] + PAST_THE_FENCE

    query(source, "ALTER TABLE pgbench_accounts ALTER bid TYPE int USING CASE aid WHEN 0 THEN 2 ELSE bid END")
    replace(migration, max_pause="2m").run("--switch-over", fails_with="table public.pgbench_accounts differs")
    query(past_the_fence, "UPDATE pgbench_accounts SET bid = 2 WHERE aid = 0")

    query(source, "ALTER TABLE prices DROP price, ADD price numeric")
    migration.run(fails_with="column public.prices.price has changed")
    query(past_the_fence, "UPDATE prices SET price = NULL")

    [(name,)] = query(source, "SELECT pubname FROM pg_publication")
    for address in [source, past_the_fence]:
        query(address, "CREATE TABLE added (id int PRIMARY KEY)")
    migration.run("--accept-schema-changes", fails_with="table public.added is not published")
    query(source, f"ALTER PUBLICATION {name} ADD TABLE added")
    migration.run("--accept-schema-changes", fails_with="table public.added is not subscribed")
    query(past_the_fence, f"ALTER SUBSCRIPTION {name} REFRESH PUBLICATION WITH (copy_data = false)")
    migration.run("--accept-schema-changes")

    query(source, "CREATE TABLE unpublished ()")
    migration.run("--switch-over", fails_with="relation public.unpublished is new")
    query(source, "DROP TABLE unpublished")


def check_switches(migration: Migration, load: Load) -> None:
    directions = [("source", "target"), ("target", "source")]
    for old, new in directions:
        started = time.monotonic()
        migration.run(ACTIONS[new])
        load.await_writes(new)
        print(f"Clients saw writes pause for {load.pause(old, new, started):.1f} s on the way to the {new}.")
        load.require_all_writes()

    for old, new in directions:
        has_switched = migration.interrupt_at(old, FENCED, ACTIONS[new], "--verify-all")
        load.await_writes(new if has_switched else old)
        migration.run(ACTIONS[new])
        load.await_writes(new)

    for old, new in directions:
        migration.kill_at(old, FENCED, ACTIONS[new])
        migration.run()
        migration.kill_at("source", at_step("admitting"), ACTIONS[new])
        migration.nodes.restart_next()
        migration.run(ACTIONS[new])
        load.await_writes(new)
        migration.nodes.restart_next()
        load.require_all_writes()

    for old, new in directions:
        migration.restart_node_at(old, FENCED, ACTIONS[new])
        load.await_writes(new)
        load.require_all_writes()
        migration.run()


def move_pgbench(migration: Migration, scale: int, rate: int) -> None:
    source = migration.databases["source"]
    query(url([migration.source_port], "postgres"), f"CREATE DATABASE {migration.database}")
    initialize = [f"{migration.programs}/pgbench", "-iq", f"-s{scale}", source]
    subprocess.run(initialize, check=True, stderr=subprocess.DEVNULL, timeout=COMMAND_SECONDS)
    query(source, f"{LEDGER}; CREATE TABLE prices (id int PRIMARY KEY, price numeric)")

    load = Load(migration.databases)
    try:
        everywhere = url([migration.source_port, *migration.nodes.ports], migration.database)
        load.start_pgbench(migration.programs, everywhere, rate)
        load.start_writer("source", [source])
        check_obstacles(migration)
        check_copy(migration)

        load.start_writer("target", [url([port], migration.database) for port in migration.nodes.ports])
        for side in migration.databases:
            load.start_auditor(side)
        if not migration.mutant:
            check_refusals(migration)
            check_schema_changes(migration)
        check_switches(migration, load)
    finally:
        load.stop()

    load.require_all_writes()
    assert all(load.snapshots.values()), "a side was never audited"
    migration.clean_up()
    writes = f"{load.transactions} transactions of pgbench and {len(load.acknowledged)} other writes"
    print(f"ok: {writes} survived {migration.nodes.kills} killed nodes; {sum(load.snapshots.values())} snapshots agreed")


def move_application(migration: Migration, application: Application, directory: Path) -> None:
    """Jobs that procrastinate has queued in one database run in the other, exactly once."""
    application.install()
    assert application.run(migration.source_port, 0, directory), f"see {application.log}"

    def run(port: int, *command: str) -> None:
        environment = application.environment(port, 0, directory)
        environment |= {"PYTHONPATH": str(directory), "PROCRASTINATE_APP": "jobs.app"}
        subprocess.run(command, cwd=directory, env=environment, check=True, capture_output=True, timeout=COMMAND_SECONDS)

    migration.kill_at("source", at_step("copy"))
    migration.restart_node_at("source", "SELECT FROM pg_replication_slots")
    jobs = 30
    ports = {"source": migration.source_port, "target": migration.nodes.ports[1]}
    for old, new in [("source", "target"), ("target", "source")]:
        defer = f"with app.open(): record.batch_defer(*({{'n': n + 1}} for n in range({jobs}, {jobs + 10})))"
        run(ports[old], "python", "-c", f"from jobs import app, record\n{defer}")
        jobs += 10
        migration.kill_at(old, FENCED, ACTIONS[new])
        migration.run(ACTIONS[new])
        run(ports[new], "procrastinate", "worker", "--one-shot")
        migration.run()

    assert sorted(int(line) for line in (directory / "done").read_text().split()) == list(range(1, jobs + 1))
    for address in migration.databases.values():
        assert query(address, "SELECT status::text, count(*) FROM procrastinate_jobs GROUP BY 1") == [("succeeded", jobs)]
    migration.clean_up()
    print(f"ok: {application.name} ran {jobs} jobs once each")


def run_checks(arguments: argparse.Namespace, directory: Path) -> None:
    programs = postgresql_programs(arguments.postgresql_version)
    with ExitStack() as stack:
        stack.enter_context(postgresql(programs, arguments.port, directory / "postgresql.log"))
        nodes = stack.enter_context(cluster(arguments.meridian, arguments.port + 1, directory))

        if "pgbench" in arguments.only:
            migration = Migration(nodes, programs, arguments.port, "bench", arguments.mutant)
            move_pgbench(migration, arguments.scale, arguments.rate)
        if "application" in arguments.only and not arguments.mutant:
            application = Application("procrastinate")
            (directory / "application").mkdir()
            migration = Migration(nodes, programs, arguments.port, application.database, None)
            move_application(migration, application, directory / "application")

        assert PASSWORD not in (directory / "postgresql.log").read_text(), "PostgreSQL has logged the target's password"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--meridian", required=True, help="the server's binary")
    parser.add_argument("--postgresql-version", type=int, choices=[15, 18], default=15)
    parser.add_argument("--port", type=int, default=27300, help="the first of 10 free ports")
    parser.add_argument("--scale", type=int, default=1, help="pgbench's scale factor")
    parser.add_argument("--rate", type=int, default=20, help="pgbench's transactions per second")
    parser.add_argument("--only", nargs="+", choices=["pgbench", "application"], default=["pgbench", "application"])
    parser.add_argument("--mutant", help="run the command with this known bug, and succeed only if data is lost")
    parser.add_argument("--keep", type=Path, help="a new directory for the nodes' logs and data")
    arguments = parser.parse_args()

    for number in (signal.SIGALRM, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit("FAILED: out of time"))
    signal.alarm(TIMEOUT_SECONDS)

    with tempfile.TemporaryDirectory() as name:
        directory = arguments.keep or Path(name)
        directory.mkdir(exist_ok=not arguments.keep)
        try:
            run_checks(arguments, directory)
        except WrongDataError as error:
            if not arguments.mutant:
                raise
            print(f"ok: {arguments.mutant} was caught: {error}")
            return
    if arguments.mutant:
        sys.exit(f"FAILED: {arguments.mutant} was not caught")


if __name__ == "__main__":
    main()
