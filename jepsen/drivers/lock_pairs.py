"""Records what a server does with each pair of statements in a file of sql/tests/lock-pairs.

    python3 lock_pairs.py URL rows.statements > rows.postgresql

sql/tests/integration/lock_pairs.rs describes the steps. The schema `lock_pairs` and the role `lock_pairs_clerk` are replaced.
"""

import sys
from concurrent.futures import Future, ThreadPoolExecutor, wait
from itertools import product
from pathlib import Path

import psycopg
from psycopg.rows import TupleRow

Session = psycopg.Connection[TupleRow]


def outcome(session: Session, text: str) -> str:
    """The sorted rows, `ok` if there are none, or the SQLSTATE."""
    try:
        cursor = session.execute(text.encode())
    except psycopg.Error as error:
        return str(error.sqlstate)
    rows = cursor.fetchall() if cursor.description else []
    return " ".join(sorted(row[0] for row in rows)) or "ok"


def is_blocked(observer: Session, pid: int, statement: Future[str]) -> bool:
    """Waits until a statement has ended or waits for a lock."""
    while not wait([statement], timeout=0.02).done:
        if observer.execute("SELECT cardinality(pg_blocking_pids(%s)) > 0", [pid]).fetchone() == (True,):
            return not wait([statement], timeout=0.03).done
    return False


def main(url: str, path: str) -> None:
    """Prints a line for each pair whose first statement succeeds."""
    lines = [line for line in Path(path).read_text().splitlines() if not line.startswith("#")]
    (_, setup), (_, reset), (_, final), *statements = (line.split(": ", 1) for line in lines)
    one, other, observer = (psycopg.connect(url, autocommit=True, options="-c search_path=lock_pairs") for _ in range(3))
    observer.execute("DROP SCHEMA IF EXISTS lock_pairs CASCADE; DROP ROLE IF EXISTS lock_pairs_clerk")
    observer.execute(f"CREATE SCHEMA lock_pairs; GRANT USAGE ON SCHEMA lock_pairs TO PUBLIC; {setup}".encode())

    with ThreadPoolExecutor() as pool:
        for (first_name, first), (second_name, second) in product(statements, repeat=2):
            observer.execute(reset.encode())
            one.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            if outcome(one, first).startswith("23"):
                one.execute("ROLLBACK")
                continue

            other.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            running = pool.submit(outcome, other, second)
            verb = "waits" if is_blocked(observer, other.info.backend_pid, running) else "runs"
            # A deferred check may in turn wait for the second transaction.
            committing = pool.submit(outcome, one, "COMMIT")
            is_blocked(observer, one.info.backend_pid, committing)
            result, second_end = running.result(), outcome(other, "COMMIT")
            ends = f"{committing.result()} {second_end}"
            print(f"{first_name}, {second_name}: {verb} {result}; {ends}; {outcome(observer, final)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
