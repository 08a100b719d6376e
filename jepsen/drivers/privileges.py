"""Compares the rights that each statement needs in Meridian and in PostgreSQL.

A statement's candidate rights are the ownership of, and each privilege on, every object that it reaches. Their subsets are
too many to try, but more rights never hurt. So PostgreSQL is searched for the boundary: the smallest sets that suffice and
the largest that do not. A server that agrees on the boundary agrees on all subsets.

Each refused statement runs again while the tables of other roles are locked. It may wait only if it does in PostgreSQL.

Meridian runs with `strict_privileges`. Databases and roles whose names start with `matrix` are replaced on both servers.
"""

import argparse
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import cache

import psycopg
from privilege_model import ACTOR, SUPERUSER, Object, Right, Rights, Statement, read_objects, read_statements
from psycopg.rows import TupleRow

DATABASE = "matrix_here"
WAITED = "55P03"


@dataclass(frozen=True)
class Cell:
    """The actor's rights, and the mode in which another session has locked the tables that the actor does not own."""

    rights: Rights
    lock: str | None = None


class Server:
    """A server with the objects, and a session of the actor."""

    def __init__(self, port: int, objects: list[Object], rights: Rights, lock_timeout: str) -> None:
        self.port = port
        self.lock_timeout = lock_timeout
        self.held: Rights = frozenset()
        self.warnings: set[str] = set()
        self.message = ""

        self.clear()
        with self.connect("postgres", "postgres") as session:
            session.execute(f"CREATE DATABASE {DATABASE}")
            session.execute(f"CREATE ROLE {ACTOR} LOGIN NOINHERIT")
        self.admin = self.connect("postgres")
        self.actor = self.connect(ACTOR)
        self.actor.add_notice_handler(self.note)
        self.actor.execute("SELECT set_config(name, 'on', false) FROM pg_settings WHERE name = 'strict_privileges'")

        self.create(objects, rights)
        self.bystanders = [self.connect("matrix_peer"), self.connect("matrix_super")]

    def connect(self, user: str, database: str = DATABASE) -> psycopg.Connection[TupleRow]:
        address = f"host=127.0.0.1 port={self.port} user={user} dbname={database}"
        return psycopg.connect(address, autocommit=True, prepare_threshold=None)

    def create(self, objects: list[Object], rights: Rights) -> None:
        for each in objects:
            if each.kind != "RIGHT":
                self.admin.execute(each.definition)
            setups = [right.setup for right in each.rights(with_options=True) if right in rights or right == each.ownership()]
            self.admin.execute("; ".join(setups))

    def clear(self) -> None:
        with self.connect("postgres", "postgres") as session:
            for (name,) in session.execute("SELECT datname FROM pg_database WHERE datname LIKE 'matrix%'").fetchall():
                session.execute(f"ALTER DATABASE {name} IS_TEMPLATE false")
                session.execute(f"DROP DATABASE {name} WITH (FORCE)")

            found = session.execute("SELECT quote_ident(rolname) FROM pg_roles WHERE rolname LIKE 'matrix%'")
            if roles := ", ".join(name for (name,) in found):
                session.execute(f"DROP OWNED BY {roles}; DROP ROLE {roles}")

    def close(self) -> None:
        for session in (self.actor, *self.bystanders, self.admin):
            session.close()
        self.clear()

    def note(self, notice: psycopg.errors.Diagnostic) -> None:
        if notice.severity == "WARNING":
            self.warnings.add(f"warning {notice.sqlstate}")
            self.message = str(notice.message_primary)

    def hold(self, rights: Rights) -> None:
        changes = []
        for right in rights ^ self.held:
            if right.is_attribute:
                changes.append(f"ALTER ROLE {ACTOR} {'' if right in rights else 'NO'}{right.name}")
        for change, chosen in (("GRANT {} TO {}", rights - self.held), ("REVOKE {} FROM {}", self.held - rights)):
            if roles := ", ".join(right.name for right in chosen if not right.is_attribute):
                changes.append(change.format(roles, ACTOR))

        if changes:
            self.admin.execute("; ".join(changes))
        self.held = rights

    def outcome(self, statement: Statement, cell: Cell) -> str:
        self.hold(cell.rights)
        if not cell.lock:
            return self.run(statement)

        self.actor.execute(f"SET lock_timeout = '{self.lock_timeout}'")
        self.admin.execute(f"BEGIN; LOCK {foreign_tables(statement, cell.rights)} IN {cell.lock} MODE")
        outcome = self.run(statement)
        self.admin.execute("ROLLBACK")
        self.actor.execute("RESET lock_timeout")
        return outcome

    def run(self, statement: Statement) -> str:
        """The SQLSTATE; or `ok`, any warnings, and the result if it is a boolean."""
        self.warnings.clear()
        self.message = ""
        try:
            result = self.execute(statement.text if statement.undo is not None else f"BEGIN; {statement.text}")
        except psycopg.Error as error:
            if not error.sqlstate:
                raise
            self.message = str(error.diag.message_primary)
            return error.sqlstate
        finally:
            if statement.undo is None:
                self.actor.execute("ROLLBACK")

        if statement.undo:
            for step in statement.undo.split(";"):
                self.admin.execute(step)
        return ", ".join(["ok", *sorted(self.warnings), *result])

    def execute(self, text: str) -> list[str]:
        if text.startswith("BEGIN; COPY"):
            self.actor.execute("BEGIN")
            with self.actor.cursor().copy(text.removeprefix("BEGIN; ")) as copy:
                return [f"{len(list(copy))} rows"] if "STDOUT" in text else []

        cursor = self.actor.execute(text)
        while cursor.nextset():
            pass
        rows = cursor.fetchall() if cursor.description else []
        return [str(value) for row in rows for value in row if isinstance(value, bool)]


def foreign_tables(statement: Statement, rights: Rights) -> str:
    tables = (each for each in statement.objects if each.kind in ("TABLE", "VIEW") and each.ownership() not in rights)
    return ", ".join(f"ONLY {table.name}" for table in tables)


def shrink(rights: Rights, candidates: list[Right], suffices: Callable[[Rights], bool]) -> Rights:
    """Removes as many of the candidates as possible from a sufficient set, by bisection."""
    if suffices(rights.difference(candidates)):
        return rights.difference(candidates)
    if len(candidates) == 1:
        return rights
    half = len(candidates) // 2
    return shrink(shrink(rights, candidates[:half], suffices), candidates[half:], suffices)


def boundary(rights: Rights, suffices: Callable[[Rights], bool]) -> tuple[list[Rights], list[Rights]]:
    """The minimal sufficient and the maximal insufficient subsets."""
    minimal: list[Rights] = []
    # The maximal sets that contain none of `minimal`.
    maximal = [rights]
    while (sufficient := next(filter(suffices, maximal), None)) is not None:
        found = shrink(sufficient, sorted(sufficient), suffices)
        minimal.append(found)

        smaller = {each - {right} for each in maximal for right in found}
        maximal = sorted((each for each in smaller if not any(each < other for other in smaller)), key=sorted)
    return minimal, maximal


def expected_cells(postgres: Server, statement: Statement) -> Iterator[tuple[Cell, str]]:
    """The cells to compare, with PostgreSQL's outcomes."""
    outcome = cache(lambda rights: postgres.outcome(statement, Cell(rights)))
    superuser = frozenset({SUPERUSER})
    success = outcome(superuser)
    if not success.startswith("ok"):
        raise ValueError(f"PostgreSQL refuses a superuser: {statement.text}: {postgres.message}")

    minimal, maximal = boundary(statement.rights(), lambda rights: outcome(rights) == success)
    for rights in (minimal or [superuser]) + maximal:
        yield Cell(rights), outcome(rights)

        if outcome(rights) != success and foreign_tables(statement, rights):
            cells = (Cell(rights, mode) for mode in ("ACCESS EXCLUSIVE", "ROW EXCLUSIVE", "ACCESS SHARE"))
            strongest = next((cell for cell in cells if postgres.outcome(statement, cell) != WAITED), None)
            # A GRANT that succeeds in part is not refused.
            if strongest and not postgres.message.startswith("not all"):
                yield strongest, outcome(rights)


def describe(cell: Cell, statement: Statement) -> str:
    lacking = statement.rights() - cell.rights
    word, rights = ("without", lacking) if len(lacking) < len(cell.rights) else ("with only", cell.rights)
    names = ", ".join(right.name.strip('"').removeprefix("matrix ") for right in sorted(rights))
    return f"{word} [{names}]" + (f" behind {cell.lock} locks" if cell.lock else "")


def compare(meridian: Server, statement: Statement, cells: list[tuple[Cell, str]]) -> int:
    """Prints the cells that differ, and returns their number."""
    differences = []
    for cell, expected in cells:
        actual = meridian.outcome(statement, cell)
        if actual != expected:
            differences.append(f"{describe(cell, statement)}: expected {expected}, got {actual} {meridian.message}")
    if differences:
        print(statement.text, *differences, sep="\n    ", flush=True)
    return len(differences)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--meridian", type=int, required=True, metavar="PORT")
    parser.add_argument("--postgres", type=int, required=True, metavar="PORT")
    parser.add_argument("--only", default="", metavar="REGEX")
    arguments = parser.parse_args()

    objects = read_objects()
    statements = [each for each in read_statements(objects) if re.search(arguments.only, each.text)]
    if not statements:
        sys.exit("no statement was selected")
    rights = frozenset(right for statement in statements for right in statement.rights())

    total = differing = 0
    # Waits are common in PostgreSQL, and failures in Meridian.
    with (
        closing(Server(arguments.postgres, objects, rights, lock_timeout="1ms")) as postgres,
        closing(Server(arguments.meridian, objects, rights, lock_timeout="500ms")) as meridian,
    ):
        for statement in statements:
            cells = list(expected_cells(postgres, statement))
            total += len(cells)
            differing += compare(meridian, statement, cells)

    print(f"{len(statements)} statements, {len(rights)} rights: {total - differing} of {total} cells agree")
    sys.exit(differing > 0)


if __name__ == "__main__":
    main()
