"""Meridian subscribes to PostgreSQL 15 and 18, in cases that could lose or alter a row without an error."""

import argparse
import tempfile
from collections.abc import Callable
from pathlib import Path

from consumers import new_database, until
from migration_servers import cluster, postgresql, postgresql_programs, query


class Pair:
    """A database on each side, and the subscription between them."""

    def __init__(self, name: str, publisher_port: int, subscriber_ports: list[int]) -> None:
        self.name = name
        self.source = new_database([publisher_port], name)
        self.target = new_database(subscriber_ports, name)

    def on_both(self, statement: str) -> None:
        query(self.source, statement)
        query(self.target, statement)

    def subscribe(self, options: str = "enabled", tables: str = "ALL TABLES") -> None:
        query(self.source, f"CREATE PUBLICATION p FOR {tables}")
        query(self.target, f"CREATE SUBSCRIPTION {self.name} CONNECTION '{self.source}' PUBLICATION p WITH ({options})")

    def status(self, value: str) -> str:
        statement = f"SELECT ({value})::text FROM pg_subscription_status WHERE subname = '{self.name}'"
        return str(query(self.target, statement)[0][0])

    def wait_for(self, state: str) -> None:
        until(f"{self.name} to be {state}", lambda: self.status("state") == state)

    def catch_up(self) -> None:
        end = query(self.source, "SELECT pg_current_wal_lsn()::text")[0][0]
        until(f"{self.name} to reach {end}", lambda: self.status(f"applied_lsn >= '{end}'") == "true")

    def assert_equal(self, table: str) -> None:
        self.catch_up()
        source, target = (sorted(query(side, f"SELECT r::text FROM {table} r")) for side in [self.source, self.target])
        assert source == target, f"{self.name}: {target} instead of {source}"


def late_slot(pair: Pair) -> None:
    pair.on_both("CREATE TABLE t (id int PRIMARY KEY)")
    pair.subscribe("create_slot = false")
    pair.wait_for("stopped")
    query(pair.source, "INSERT INTO t VALUES (1)")
    query(pair.source, f"SELECT pg_create_logical_replication_slot('{pair.name}', 'pgoutput')")
    pair.assert_equal("t")


def byte_order_mark(pair: Pair) -> None:
    pair.on_both("CREATE TABLE t (body text)")
    query(pair.source, "INSERT INTO t VALUES ('\ufeffa'), ('\ufeffb')")
    pair.subscribe()
    pair.assert_equal("t")


def casts_of_users(pair: Pair) -> None:
    pair.on_both("""
        CREATE TYPE letter AS ENUM ('a', 'b');
        CREATE TABLE t (value letter); ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE keyed (id letter PRIMARY KEY);
        CREATE FUNCTION read(text) RETURNS letter LANGUAGE sql AS $$SELECT 'a'::public.letter$$;
        CREATE FUNCTION print(letter) RETURNS text LANGUAGE sql AS $$SELECT 'x'$$;
        CREATE CAST (text AS letter) WITH FUNCTION read(text); CREATE CAST (letter AS text) WITH FUNCTION print(letter)
    """)
    pair.subscribe("copy_data = false")
    query(pair.source, "INSERT INTO t VALUES ('a'), ('b'), ('b'), (NULL); INSERT INTO keyed VALUES ('a'), ('b')")
    pair.assert_equal("t")
    query(pair.source, "DELETE FROM t WHERE value IS DISTINCT FROM 'a'; DELETE FROM keyed WHERE id = 'b'")
    pair.assert_equal("t")
    pair.assert_equal("keyed")


def settings(pair: Pair) -> None:
    query(pair.source, "CREATE TABLE t (at timestamp); INSERT INTO t VALUES ('2020-01-01 09:00')")
    query(pair.target, "CREATE TABLE t (at timestamptz, site text DEFAULT current_setting('app.site'))")
    for setting in ["TimeZone = 'Asia/Tokyo'", "app.site = 'east'", "statement_timeout = '1h'"]:
        query(pair.target, f"ALTER DATABASE {pair.name} SET {setting}")
    pair.subscribe()
    pair.wait_for("streaming")
    query(pair.source, "INSERT INTO t TABLE t")
    pair.catch_up()
    assert query(pair.target, "SELECT at = '2020-01-01 00:00+00', site FROM t") == [(True, "east")] * 2


def unsent_large_value(pair: Pair) -> None:
    pair.on_both("CREATE TABLE t (id int PRIMARY KEY, body text)")
    query(pair.source, "ALTER TABLE t ALTER body SET STORAGE EXTERNAL; INSERT INTO t VALUES (1, repeat('x', 9000))")
    pair.subscribe("copy_data = false", "TABLE t WHERE (id > 1)")
    query(pair.source, "UPDATE t SET id = 2")
    pair.wait_for("stopped")
    assert "INSERT of row (id)=(2)" in pair.status("error")

    query(pair.target, "INSERT INTO t VALUES (2, repeat('x', 9000))")
    query(pair.target, f"ALTER SUBSCRIPTION {pair.name} SKIP (lsn = '{pair.status('error_lsn')}')")
    pair.assert_equal("t")


def passing_duplicates(pair: Pair) -> None:
    """The row of the other table separates the duplicates from the delete that resolves them."""
    pair.on_both("CREATE TABLE t (id int PRIMARY KEY, place int UNIQUE DEFERRABLE); CREATE TABLE other ()")
    pair.subscribe("copy_data = false")
    duplicates = "SET CONSTRAINTS ALL DEFERRED; INSERT INTO t VALUES (1, 1), (2, 1), (3, 2)"
    query(pair.source, f"{duplicates}; TRUNCATE other; DELETE FROM t WHERE id = 1")
    query(pair.source, "UPDATE t SET place = 3 - place")
    pair.assert_equal("t")


def ordinary_owner(pair: Pair) -> None:
    pair.on_both("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    query(pair.target, f"CREATE ROLE {pair.name}; ALTER TABLE t OWNER TO {pair.name}")
    pair.subscribe("enabled = false, password_required = false, disable_on_error")
    query(pair.target, f"ALTER SUBSCRIPTION {pair.name} OWNER TO {pair.name}; ALTER SUBSCRIPTION {pair.name} ENABLE")
    pair.wait_for("disabled")
    assert pair.status("error_code") == "23505"


def replaced_publisher(pair: Pair, port: int, programs: Path, log: Path) -> None:
    pair.subscribe()
    for _ in range(2):
        query(pair.source, "SELECT pg_logical_emit_message(false, 'p', 'm'), pg_switch_wal()")
    pair.catch_up()

    with postgresql(programs, port, log):
        other = new_database([port], pair.name)
        query(other, f"SELECT pg_create_logical_replication_slot('{pair.name}', 'pgoutput')")
        query(pair.target, f"ALTER SUBSCRIPTION {pair.name} CONNECTION '{other}'")
        pair.wait_for("disabled")
        assert "the publisher is at LSN" in pair.status("error")
    query(pair.target, f"ALTER SUBSCRIPTION {pair.name} CONNECTION '{pair.source}'")


CASES: list[Callable[[Pair], None]] = [
    late_slot,
    byte_order_mark,
    casts_of_users,
    settings,
    unsent_large_value,
    passing_duplicates,
    ordinary_owner,
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("--port", type=int, default=27500, help="the first of 11 free ports")
    arguments = parser.parse_args()
    port = arguments.port + 9

    with tempfile.TemporaryDirectory() as name, cluster(arguments.meridian, arguments.port, Path(name)) as nodes:
        for version in [15, 18]:
            programs, log = postgresql_programs(version), nodes.directory / "postgresql.log"
            if not programs.exists():
                print(f"SKIPPED PostgreSQL {version} as a publisher: it is not installed")
                continue

            with postgresql(programs, port, log):
                for case in CASES:
                    pair = Pair(f"{case.__name__}_{version}", port, nodes.ports)
                    case(pair)
                    query(pair.target, f"DROP SUBSCRIPTION {pair.name}")
                    print(f"ok  {pair.name}")

                pair = Pair(f"replaced_publisher_{version}", port, nodes.ports)
                replaced_publisher(pair, port + 1, programs, log)
                query(pair.target, f"DROP SUBSCRIPTION {pair.name}")
                print(f"ok  {pair.name}")


if __name__ == "__main__":
    main()
