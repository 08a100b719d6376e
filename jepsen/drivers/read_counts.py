"""Runs a statement on Meridian and on PostgreSQL, and compares the answers and the numbers of rows read.

Both numbers come from the cumulative statistics, so they include the reads of functions, triggers and cascades. A row counts when a
table scan or an index returns it. Meridian also counts the rows that it reads ahead and never uses. It omits the parent checks of
foreign keys and the probes of ON CONFLICT, which PostgreSQL counts.
"""

from collections import Counter
from dataclasses import dataclass, field
from textwrap import indent

import psycopg

# A statement is a cliff if it reads more than this multiple of PostgreSQL's rows, and at least this many.
FACTOR_MAX = 10
FEW_ROWS = 100
REQUIRED_SHARE = 0.99

# Statements that PostgreSQL cannot answer within these limits are not sent to Meridian, and count neither way.
READ_ROWS_MAX = 100_000
RESULT_ROWS_MAX = 2_000

# Below this many rows in PostgreSQL, one needless table scan is a cliff.
SELECTIVE_ROWS = 2_000
TIMED_OUT = "57014"


@dataclass
class Statement:
    sql: str
    is_ordered: bool = False
    # Only so many leading columns are determined, as when LIMIT cuts through ties.
    compared_columns: int | None = None
    is_write: bool = False
    name: str = ""
    features: set[str] = field(default_factory=set)
    parameters: list[str | None] = field(default_factory=list)
    earlier_parameters: list[list[str | None]] = field(default_factory=list)

    def __str__(self) -> str:
        return f"[{self.name}] {self.sql}" + (f" -- {self.parameters}" if self.parameters else "")


@dataclass
class Outcome:
    rows_read: int = 0
    row_count: int = 0
    rows: list[str] = field(default_factory=list)
    error: str = ""


def connect(port: int, database: str = "postgres") -> psycopg.Connection:
    return psycopg.connect(
        host="127.0.0.1", port=port, user="postgres", dbname=database, autocommit=True, cursor_factory=psycopg.RawCursor
    )


class Server:
    """A session that rolls back what it runs. Nothing else may use its database."""

    def __init__(self, connection: psycopg.Connection, counter: str, settings: str) -> None:
        self.connection = connection
        self.counter = counter
        connection.execute(f"SET stats_fetch_consistency = none; SET TimeZone = UTC; {settings}".encode())

    @classmethod
    def meridian(cls, connection: psycopg.Connection) -> "Server":
        counter = "SELECT tup_returned FROM pg_stat_database WHERE datname = current_database()"
        return cls(connection, counter, "SET statement_timeout = '60s'")

    @classmethod
    def postgres(cls, connection: psycopg.Connection) -> "Server":
        counter = """SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class
            WHERE oid >= 16384 AND relnamespace <> 'pg_toast'::regnamespace"""
        # A session's counters omit the reads of parallel workers.
        return cls(connection, counter, "SET statement_timeout = '1s'; SET jit = off; SET max_parallel_workers_per_gather = 0")

    def rows_read(self) -> int:
        return int(self.connection.execute(self.counter.encode(), prepare=False).fetchall()[0][0])

    def run(self, statement: Statement) -> Outcome:
        sql, is_prepared = statement.sql.encode(), bool(statement.earlier_parameters)
        try:
            with self.connection.transaction(force_rollback=True):
                for parameters in statement.earlier_parameters:
                    self.connection.execute(sql, parameters, prepare=True)
                before = self.rows_read()
                cursor = self.connection.execute(sql, statement.parameters, prepare=is_prepared)
                found = cursor.fetchmany(RESULT_ROWS_MAX) if cursor.description else []
                rows = [repr(row[: statement.compared_columns]) for row in found]
                return Outcome(self.rows_read() - before, cursor.rowcount, rows if statement.is_ordered else sorted(rows))
        except psycopg.Error as error:
            if self.connection.closed:
                raise
            return Outcome(error=f"{error.sqlstate} {error.diag.message_primary or error}")

    def plan(self, statement: Statement, runs: bool = True) -> str:
        try:
            with self.connection.transaction(force_rollback=True):
                sql = f"EXPLAIN (ANALYZE {runs}, TIMING OFF, SUMMARY OFF) {statement.sql}"
                return "\n".join(row[0] for row in self.connection.execute(sql.encode(), statement.parameters))
        except psycopg.Error as error:
            return str(error)


@dataclass
class Cliff:
    statement: Statement
    ours: Outcome
    theirs: Outcome

    def __str__(self) -> str:
        return f"{'a timeout' if self.ours.error else f'{self.ours.rows_read} rows'} against {self.theirs.rows_read}: {self.statement}"


class Comparison:
    """The results of many statements."""

    def __init__(self, meridian: Server, postgres: Server) -> None:
        self.meridian = meridian
        self.postgres = postgres
        self.counts: Counter[str] = Counter()
        self.features: Counter[str] = Counter()
        self.cliffs: list[Cliff] = []
        self.refused: list[str] = []

    def add(self, statement: Statement) -> None:
        theirs = self.postgres.run(statement)
        if statement.is_write and (theirs.row_count or theirs.error):
            # The index entries of aborted rows would count as later reads.
            self.vacuum()
        if theirs.error.startswith(TIMED_OUT) or theirs.rows_read > READ_ROWS_MAX or theirs.row_count > RESULT_ROWS_MAX:
            self.counts["large"] += 1
            return
        if theirs.error:
            self.refused.append(f"{statement}\n    {theirs.error}")
            return

        ours = self.meridian.run(statement)
        self.features.update(statement.features)
        self.counts.update(compared=1, ours=ours.rows_read, theirs=theirs.rows_read, with_rows=int(theirs.row_count > 0))
        self.counts["selective"] += theirs.rows_read < SELECTIVE_ROWS
        has_timed_out = ours.error.startswith(TIMED_OUT)
        if has_timed_out or ours.rows_read > max(FACTOR_MAX * theirs.rows_read, FEW_ROWS - 1):
            self.cliffs.append(Cliff(statement, ours, theirs))
        if not has_timed_out and (ours.error or (ours.row_count, ours.rows) != (theirs.row_count, theirs.rows)):
            self.counts["wrong"] += 1
            answers = f"Meridian: {ours.error or str(ours)[:300]}\n    PostgreSQL: {str(theirs)[:300]}"
            print(f"WRONG ANSWER {statement}\n    {answers}", flush=True)

    def vacuum(self) -> None:
        connection = self.postgres.connection
        connection.execute("SELECT pg_stat_force_next_flush(); SET statement_timeout = 0")
        for (table,) in connection.execute("SELECT relid::regclass::text FROM pg_stat_user_tables WHERE n_dead_tup > 0").fetchall():
            connection.execute(f"VACUUM (INDEX_CLEANUP ON) {table}".encode())
        connection.execute("SET statement_timeout = '1s'")

    def print_cliffs(self, plans: int) -> None:
        """Groups the cliffs by the feature that best predicts them. The shortest of each group come with both plans."""
        rest = sorted(self.cliffs, key=lambda cliff: len(cliff.statement.sql))
        while rest:
            counts = Counter(feature for cliff in rest for feature in sorted(cliff.statement.features))
            _, shape = max(((count**2 / self.features[feature], feature) for feature, count in counts.items()), default=(0, ""))
            group = [cliff for cliff in rest if not shape or shape in cliff.statement.features]
            rest = [cliff for cliff in rest if cliff not in group]

            print(f"\n== {shape or 'other'}: {len(group)} of {self.features[shape] or self.counts['compared']}")
            for number, cliff in enumerate(group):
                print(cliff)
                for name, server in [("Meridian", self.meridian), ("PostgreSQL", self.postgres)] * (number < plans):
                    print(f"  {name}:\n{indent(server.plan(cliff.statement, runs=not cliff.ours.error), '    ')}")

    def share(self) -> float:
        return 1 - len(self.cliffs) / max(self.counts["compared"], 1)

    def has_passed(self) -> bool:
        # Without any counted read, the statistics are off and the share means nothing.
        return self.share() >= REQUIRED_SHARE and not self.counts["wrong"] and self.counts["ours"] > 0

    def __str__(self) -> str:
        counts = self.counts
        return (
            f"{self.share():.2%} of {counts['compared']} statements read at most {FACTOR_MAX} times PostgreSQL's rows, "
            f"or under {FEW_ROWS}; {len(self.cliffs)} cliffs, {counts['wrong']} wrong answers. "
            f"Meridian read {counts['ours']} rows, and PostgreSQL {counts['theirs']}. {counts['with_rows']} statements had rows, "
            f"and PostgreSQL read under {SELECTIVE_ROWS} for {counts['selective']}. "
            f"Not compared: {counts['large']} too large for PostgreSQL, {len(self.refused)} refused by it."
        )
