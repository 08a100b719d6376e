"""Compares the answers of generated statements, and the rows that they read, with PostgreSQL's. Loads tracker.sql unless it is there."""

import argparse
import hashlib
import sys
from pathlib import Path

import psycopg
from execution_modes import SETTINGS
from read_counts import Comparison, Server, connect
from tracker_statements import generate

SCHEMA = Path(__file__).with_name("tracker.sql").read_text()
DATABASE = "jepsen_rows_read"


def loaded(port: int) -> psycopg.Connection:
    """A connection to the tracker. The database's comment tells which script has filled it."""
    digest = hashlib.sha256(SCHEMA.encode()).hexdigest()
    with connect(port) as admin:
        comment = admin.execute("SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = $1", [DATABASE])
        if comment.fetchone() != (digest,):
            admin.execute(f"DROP DATABASE IF EXISTS {DATABASE}".encode())
            admin.execute(f"CREATE DATABASE {DATABASE} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'".encode())
            with connect(port, DATABASE) as connection:
                for request in [*SCHEMA.split("\n\n"), f"COMMENT ON DATABASE {DATABASE} IS '{digest}'"]:
                    connection.execute(request.encode())
    return connect(port, DATABASE)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ["port", "postgres_port", "seed", "count"]:
        parser.add_argument(name, type=int)
    parser.add_argument("--force", choices=SETTINGS, help="run in this execution mode, and check only the answers")
    parser.add_argument("--only", type=int, nargs="+", help="run only the statements with these numbers")
    parser.add_argument("--plans", type=int, default=1, help="print the plans of so many cliffs of each shape")
    arguments = parser.parse_args()

    comparison = Comparison(Server.meridian(loaded(arguments.port)), Server.postgres(loaded(arguments.postgres_port)))
    if arguments.force:
        comparison.meridian.connection.execute(SETTINGS[arguments.force].encode())
    for number in arguments.only or range(arguments.count):
        comparison.add(generate(f"{arguments.seed}/{number}"))

    if not arguments.force:
        comparison.print_cliffs(arguments.plans)
    for refusal in comparison.refused[:5]:
        print(f"REFUSED {refusal}")
    print(f"seed {arguments.seed}: {comparison}")
    has_timeouts = any(cliff.ours.error for cliff in comparison.cliffs)
    has_passed = not (comparison.counts["wrong"] or has_timeouts) if arguments.force else comparison.has_passed()
    sys.exit(not has_passed or len(comparison.refused) > arguments.count // 100)


if __name__ == "__main__":
    main()
