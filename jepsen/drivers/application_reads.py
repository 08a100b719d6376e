"""Compares the rows read by the statements of jepsen/applications with PostgreSQL's.

Each application runs on PostgreSQL, through a proxy that records its statements. The tables that they name are filled with synthetic
rows, the database is copied to Meridian, and each distinct statement runs once on both. Replaces the databases app_* of both servers.
"""

import argparse
import re
import subprocess
import sys
from contextlib import suppress

import psycopg
from applications import SCRIPTS, Application, check
from read_counts import REQUIRED_SHARE, Comparison, Server, Statement, connect
from statement_recorder import Request, recording

MAY_READ = re.compile(r"(\s|\(|--[^\n]*\n|/\*.*?\*/)*(select|with|update|delete|merge|insert\b.*\bselect)\b", re.IGNORECASE | re.DOTALL)
# The catalog, OIDs, transaction IDs and the version differ between the servers.
READS_SERVER = re.compile(r"\b(from|join)\s+\"?(pg_|information_schema)|\bpg_current_snapshot\b|::regclass::oid|\bversion\(\)", re.IGNORECASE)
# Only the number of rows is compared for a statement that may depend on the time, a sequence or an unspecified order.
MAY_VARY = re.compile(r"\b(limit|fetch|insert|now|random|nextval|distinct on)\b|current_|_timestamp\(|_agg\(", re.IGNORECASE)
LITERALS = re.compile(r"(('[^']*'|\$?\b\d[\d.]*)(, ?)?)+")

COLUMNS = """
SELECT quote_ident(attname), format_type(atttypid, atttypmod), typcategory::text, attnotnull,
  EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisunique AND attnum = ANY (indkey))
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
WHERE attrelid = $1::regclass AND attnum > 0 AND attgenerated = '' ORDER BY attnum"""
CONSTRAINTS = """
SELECT conrelid::regclass::text, quote_ident(conname), contype = 'f', pg_get_constraintdef(oid)
FROM pg_constraint WHERE contype IN ('c', 'f') AND conrelid >= 16384 AND coninhcount = 0"""


def synthetic_value(ty: str, category: str, number: str) -> str:
    by_type = {"uuid": f"md5({number}::text)", "bytea": f"{number}::text", "json": "'{}'", "jsonb": "'{}'", "tsvector": f"{number}::text"}
    by_category = {
        "N": number,
        "S": number,
        "B": f"{number} % 2 = 0",
        "D": f"timestamp '2024-01-01' + {number} * interval '1 hour'",
        "T": f"{number} * interval '1 second'",
        "E": f"(enum_range(NULL::{ty}))[1 + {number} % cardinality(enum_range(NULL::{ty}))]",
        "A": "'{}'",
    }
    return f"({by_type.get(ty) or by_category.get(category, 'NULL')})::{ty}"


def fill(postgres: psycopg.Connection, tables: list[str], rows: int) -> None:
    """Values outside unique indexes occur about ten times each. CHECK constraints are dropped, and foreign keys become NOT VALID."""
    constraints = postgres.execute(CONSTRAINTS).fetchall()
    for table, name, _, _ in constraints:
        postgres.execute(f"ALTER TABLE {table} DROP CONSTRAINT {name}".encode())

    postgres.execute("SET session_replication_role = replica")
    for table in tables:
        values = {}
        for at, (name, ty, category, is_required, is_unique) in enumerate(postgres.execute(COLUMNS, [table])):
            value = synthetic_value(ty, category, "n" if is_unique else f"(1 + n % {rows // 10 + at})")
            values[name] = value if is_required else f"CASE WHEN (n + {at}) % 7 > 0 THEN {value} END"
        source = f"SELECT {', '.join(values.values())} FROM generate_series(1, {rows}) n"
        try:
            postgres.execute(f"INSERT INTO {table} ({', '.join(values)}) OVERRIDING SYSTEM VALUE {source} ON CONFLICT DO NOTHING".encode())
        except psycopg.Error as error:
            print(f"{table} stays small: {error.diag.message_primary}")
    postgres.execute("RESET session_replication_role")
    # Loading the dump refreshes them too.
    for (view,) in postgres.execute("SELECT oid::regclass::text FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid"):
        postgres.execute(f"REFRESH MATERIALIZED VIEW {view}".encode())
    postgres.execute("SELECT setval(seqrelid, least(seqmax, $1)) FROM pg_sequence WHERE seqincrement > 0", [2 * rows])

    for table, name, is_foreign_key, definition in constraints:
        # A partitioned table cannot have such a key.
        with suppress(psycopg.errors.WrongObjectType):
            if is_foreign_key:
                postgres.execute(f"ALTER TABLE {table} ADD CONSTRAINT {name} {definition} NOT VALID".encode())


def with_text_parameters(postgres: psycopg.Connection, request: Request) -> Statement:
    """Turns the declared types of parameters into casts, and binary values into text."""
    statement = Statement(request.sql.strip(), is_write=True)
    postgres.pgconn.prepare(b"", request.sql.encode(), request.types)
    described = postgres.pgconn.describe_prepared(b"")
    for at in range(described.nparams):
        oid = described.param_type(at)
        text = postgres.pgconn.exec_params(b"SELECT $1", [request.values[at]], [oid], [request.formats[at]]).get_value(0, 0)
        statement.parameters.append(None if text is None else text.decode())
        if at < len(request.types) and request.types[at] == oid:
            name = postgres.execute("SELECT format_type($1::oid, -1)", [oid]).fetchall()[0][0]
            statement.sql = re.sub(rf"\${at + 1}\b", f"(${at + 1}::{name})", statement.sql)
    return statement


def words(sql: str) -> set[str]:
    return set(re.findall(r"\w+", sql.lower()))


def prepare(postgres: psycopg.Connection, requests: list[Request], rows: int) -> list[Statement]:
    """Chooses the last request of each shape that may read the application's tables, and fills those."""
    sources = "SELECT lower(proname), string_agg(prosrc, ' ') FROM pg_proc WHERE oid >= 16384 GROUP BY 1"
    routines: dict[str, str] = dict(postgres.execute(sources))
    relations = "SELECT lower(relname), {} FROM pg_class WHERE oid >= 16384 AND relkind IN ({})"
    bodies = routines | dict(postgres.execute(relations.format("pg_get_viewdef(oid)", "'v'").encode()))
    tables = postgres.execute(relations.format("oid::regclass::text", "'r', 'p'").encode()).fetchall()

    statements, used = [], set()
    for request in {LITERALS.sub("?", request.sql): request for request in requests}.values():
        named = words(request.sql)
        named = named.union(*(words(bodies[name]) for name in named & bodies.keys()))
        own = {table for name, table in tables if name in named}
        if own and MAY_READ.match(request.sql) and not READS_SERVER.search(request.sql):
            statements.append(with_text_parameters(postgres, request))
            statements[-1].features = own
            statements[-1].compared_columns = 0 if MAY_VARY.search(request.sql) or named & routines.keys() else None
            used |= own
    fill(postgres, sorted(used), rows)
    return statements


def compare(application: Application, requests: list[Request], arguments: argparse.Namespace) -> Comparison:
    application.create_database(arguments.port)
    database = application.database
    with connect(arguments.port, database) as meridian, connect(arguments.postgres_port, database) as postgres:
        schemas = "SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname !~ '^pg_|^information_schema' ORDER BY oid"
        set_path = f"SET search_path = {', '.join(name for (name,) in postgres.execute(schemas))}".encode()
        postgres.execute(set_path)
        statements = prepare(postgres, requests, arguments.rows)

        if statements:
            options = ["--host=127.0.0.1", "--username=postgres", f"--dbname={database}"]
            dump = subprocess.check_output(["pg_dump", "--no-owner", "--no-privileges", f"--port={arguments.postgres_port}", *options])
            subprocess.check_output(["psql", "-Xq", "-vON_ERROR_STOP=1", f"--port={arguments.port}", *options], input=dump)
        for connection in (meridian, postgres):
            connection.execute(set_path).execute("VACUUM ANALYZE")

        comparison = Comparison(Server.meridian(meridian), Server.postgres(postgres))
        for statement in statements:
            statement.name = application.name
            comparison.add(statement)
        comparison.print_cliffs(plans=1)
        print(f"{application.name}: {comparison if statements else 'no statement reads its tables'}", flush=True)
        return comparison


def main() -> None:
    # Debian's PostgreSQL 15 has no third-party extensions.
    names = sorted(script.stem for script in SCRIPTS.glob("*.sh") if not Application(script.stem).needs("extension"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("postgres_port", type=int)
    parser.add_argument("--free-port", type=int, default=27200, help="the first of 3 free ports")
    parser.add_argument("--rows", type=int, default=20_000, help="the rows to add to each table")
    parser.add_argument("--only", nargs="+", choices=names, default=names)
    arguments = parser.parse_args()

    compared = cliffs = failures = 0
    for application in map(Application, arguments.only):
        with recording(arguments.free_port, arguments.postgres_port) as requests:
            failures += not check(application, arguments.free_port, arguments.free_port + 1)
        if requests:
            comparison = compare(application, requests, arguments)
            compared += comparison.counts["compared"]
            cliffs += len(comparison.cliffs)
            failures += comparison.counts["wrong"] + (comparison.counts["theirs"] > 0 and not comparison.counts["ours"])

    print(f"{compared} statements, {cliffs} cliffs, {failures} wrong answers or failed applications")
    sys.exit(failures > 0 or not compared or 1 - cliffs / compared < REQUIRED_SHARE)


if __name__ == "__main__":
    main()
