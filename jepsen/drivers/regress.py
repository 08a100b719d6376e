"""Runs PostgreSQL's regression scripts on Meridian and on PostgreSQL in lockstep, and tells how many statements end alike.

usage: regress.py MERIDIAN_PORT POSTGRESQL_PORT SCRIPTS [--only NAME,...] [--output DIRECTORY] [--floor PERCENT]

SCRIPTS is `src/test/regress` of PostgreSQL's source. The scripts run in the order of its schedule, in one database, each in a session of
its own. Two outcomes are equal if both are errors of one SQLSTATE, or if command tags, column names, built-in column types and rows
are the same; the order of rows counts where the statement says ORDER BY outside parentheses. Every statement counts, EXPLAIN too.

A statement that fails because an earlier one did is put down to what blocked that one. It ends with status 1 if Meridian has
ended a connection, or answered with an internal error, or if the share of equal outcomes is below the floor.
"""

import argparse
import re
import sys
from collections import Counter
from pathlib import Path

from psycopg import OperationalError, pq

from psql_script import Script, is_ordered

TIMEOUT = "10s"
FIRST_USER_OID = 16384
DISCONNECTED = "the connection was ended"
CREATES = re.compile(r'(?is)create\b.*?\b(?:table|view|type|domain|function|procedure|aggregate|schema|sequence|index)\s+(?:\w+\.)?"?(\w+)')


class Server:
    def __init__(self, port, database):
        self.where = f"host=127.0.0.1 port={port} user=postgres dbname={database}".encode()
        self.connect()

    def connect(self):
        self.connection = pq.PGconn.connect(self.where)
        if self.connection.status != pq.ConnStatus.OK:
            sys.exit(self.connection.error_message.decode())
        self.connection.notice_handler = lambda notice: None
        # The settings that the scripts were written under.
        settings = "SET TimeZone = 'PST8PDT'; SET DateStyle = 'Postgres, MDY'; SET IntervalStyle = postgres_verbose"
        self.connection.exec_(f"{settings}; SET statement_timeout = '{TIMEOUT}'".encode())

    def outcome(self, statement):
        """What is compared, and the message of an error."""
        try:
            result, copied = self.last_result(statement)
        except OperationalError:
            self.connection.finish()
        if self.connection.status != pq.ConnStatus.OK:
            self.connect()
            return [DISCONNECTED], DISCONNECTED
        if result.status == pq.ExecStatus.FATAL_ERROR:
            fields = (pq.DiagnosticField.SQLSTATE, pq.DiagnosticField.MESSAGE_PRIMARY)
            state, message = ((result.error_field(field) or b"").decode(errors="replace") for field in fields)
            return [state], f"{state} {message}"
        columns = range(result.nfields)
        rows = copied + [tuple(result.get_value(row, column) for column in columns) for row in range(result.ntuples)]
        if not is_ordered(statement.text):
            rows.sort(key=repr)
        heading = [(result.fname(column), min(result.ftype(column), FIRST_USER_OID)) for column in columns]
        return [result.command_status, heading, *rows], None

    def last_result(self, statement):
        """That of the last command in a text, and the lines that any of them has copied out."""
        last, copied = None, []
        self.connection.send_query(statement.text.encode(errors="surrogateescape"))
        for last in iter(self.connection.get_result, None):
            if last.status == pq.ExecStatus.COPY_IN:
                self.connection.put_copy_data(statement.data)
                self.connection.put_copy_end()
            elif last.status == pq.ExecStatus.COPY_OUT:
                while (piece := self.connection.get_copy_data(0))[0] > 0:
                    copied.append((bytes(piece[1]),))
        return last, copied


class Blockers:
    """Tells why a statement has ended differently."""

    def __init__(self):
        # What kept each object from being made, and what has last failed on Meridian alone.
        self.of_objects, self.last = {}, "an earlier difference"

    def of(self, statement, ours, theirs):
        if ours is None:
            return "no error" if theirs else "EXPLAIN" if statement.text.lower().startswith("explain") else "other rows"
        if ours.startswith("25P02"):
            return self.last
        named = re.findall(r"\w+", ours) if "does not exist" in ours else []
        blocker = next((self.of_objects[name] for name in named[2:-3] if name in self.of_objects), None)
        if blocker is None:
            keeps_names = ours.startswith(("0A000", "42704", "42601"))
            blocker = re.sub(r"\(.*" if keeps_names else r'\(.*|"[^"]*"', "…", ours.splitlines()[0])[:90]
        if theirs is None and (created := CREATES.match(statement.text)):
            self.of_objects[created[1].lower()] = blocker
        self.last = blocker
        return blocker


def run_script(text, environment, ports, blockers):
    """Returns how many statements there were, what blocked how many, and the differences in words."""
    meridian, postgresql = (Server(port, "regression") for port in ports)
    count, blocked, differences = 0, Counter(), []
    for statement in Script(text, environment):
        (ours, our_error), (theirs, their_error) = meridian.outcome(statement), postgresql.outcome(statement)
        count += 1
        if ours != theirs:
            blocker = blockers.of(statement, our_error, their_error)
            blocked[blocker] += 1
            differences.append(
                f"-- line {statement.line}: {blocker}\n{statement.text};\n"
                f"--   Meridian:   {our_error or ours!s:.400}\n--   PostgreSQL: {their_error or theirs!s:.400}\n"
            )
    for server in (meridian, postgresql):
        server.connection.finish()
    return count, blocked, differences


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("ports", type=int, nargs=2)
    parser.add_argument("scripts", type=Path)
    parser.add_argument("--only", type=lambda names: names.split(","))
    parser.add_argument("--output", type=Path)
    parser.add_argument("--floor", type=float, default=0)
    arguments = parser.parse_args()
    schedule = (arguments.scripts / "parallel_schedule").read_text().splitlines()
    names = [name for line in schedule if line.startswith("test:") for name in line.split()[1:]]
    if unknown := set(arguments.only or []) - set(names):
        sys.exit(f"there is no script {', '.join(unknown)}; valid names: {', '.join(sorted(names))}")
    for port in arguments.ports:
        Server(port, "postgres").connection.exec_(b"CREATE DATABASE regression")
    environment, blockers, total, all_blocked = {"PG_ABS_SRCDIR": str(arguments.scripts.resolve())}, Blockers(), 0, Counter()
    for name in (name for name in names if not arguments.only or name in arguments.only or name == "test_setup"):
        text = (arguments.scripts / "sql" / f"{name}.sql").read_text(errors="surrogateescape")
        count, blocked, differences = run_script(text, environment, arguments.ports, blockers)
        total, all_blocked = total + count, all_blocked + blocked
        most = "".join(f"{times:5}  {blocker}" for blocker, times in blocked.most_common(1))
        print(f"{name:28}{count - blocked.total():6} of {count:5}{1 - blocked.total() / max(count, 1):6.0%}  {most}", flush=True)
        if arguments.output:
            arguments.output.mkdir(parents=True, exist_ok=True)
            (arguments.output / f"{name}.sql").write_text("\n".join(differences), errors="replace")
    print("\nWhat blocks most:", *(f"{times:6}  {blocker}" for blocker, times in all_blocked.most_common(40)), sep="\n")
    faults = sum(times for blocker, times in all_blocked.items() if blocker == DISCONNECTED or blocker.startswith("XX"))
    equal = total - all_blocked.total()
    print(f"\n{equal} of {total} statements end alike: {equal / total:.1%}; {faults} meet a disconnect or an internal error")
    if 100 * equal / total < arguments.floor:
        sys.exit(f"{equal / total:.2%} is below the floor of {arguments.floor}%")
    sys.exit(1 if faults else 0)


main()
