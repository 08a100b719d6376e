"""Runs the scenarios of a file on Meridian and on PostgreSQL, at each isolation level, and prints the outcomes side by side.

    isolation.py MERIDIAN_PORT POSTGRES_PORT FILE

A scenario begins with `== name`. Its steps are `1: statement`, for session 1; after `1 &:` the next step follows as soon as the
statement is done or waits for a lock. `0:` is a session outside any transaction. The outcome is what the steps answer, in their order:
rows, the counts of changed rows, or SQLSTATEs. `LEVEL = outcome` is what both servers must give; `LEVEL, PostgreSQL = outcome` is what
that gives instead, and the scenario's comments say why.
"""

import os
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg

LEVELS = ["read committed", "repeatable read", "serializable"]
PATIENCE = 60
SET_UP = """DROP TABLE IF EXISTS child, test CASCADE;
CREATE TABLE test (id int PRIMARY KEY, value int); INSERT INTO test VALUES (1, 10), (2, 20);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES test)"""


def connect(port):
    return psycopg.connect(host="127.0.0.1", port=port, user="postgres", dbname="postgres", autocommit=True)


def answer(connection, statement):
    try:
        cursor = connection.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate
    if cursor.description:
        return "(" + " ".join("=".join(map(str, row)) for row in cursor.fetchall()) + ")"
    return cursor.statusmessage if re.match("UPDATE|DELETE", cursor.statusmessage) else None


def waiters(monitor):
    return monitor.execute("SELECT count(*) FROM pg_locks WHERE NOT granted").fetchone()[0]


def run(port, steps, level):
    monitor, sessions, answers = connect(port), {}, []
    monitor.execute(SET_UP)
    for session, may_wait, statement in steps:
        if session not in sessions:
            sessions[session] = (connect(port), ThreadPoolExecutor(1))
            if session != "0":
                sessions[session][0].execute(f"BEGIN ISOLATION LEVEL {level}")
        connection, thread = sessions[session]
        before, end = waiters(monitor), time.monotonic() + PATIENCE
        answers.append(thread.submit(answer, connection, statement))
        while not answers[-1].done() and not (may_wait and waiters(monitor) > before):
            if time.monotonic() > end:
                print(f"{statement} does not end, at {level}", flush=True)
                os._exit(1)
            time.sleep(0.002)
    outcome = [told for told in (future.result(PATIENCE) for future in answers) if told]
    for connection in [monitor, *(connection for connection, _ in sessions.values())]:
        connection.close()
    return ", ".join(outcome)


def scenarios(text):
    for block in text.split("\n== ")[1:]:
        name, *lines = block.splitlines()
        steps = [match.groups() for line in lines if (match := re.match(r"(\d)( &)?: (.*)", line))]
        expected = dict(line.split(" = ", 1) for line in lines if line.startswith(tuple(LEVELS)))
        yield name, steps, expected


def main(ours, theirs, path):
    rows, wrong, differing = [], [], 0
    for name, steps, expected in scenarios(open(path).read()):
        for level in LEVELS:
            got = [run(port, steps, level) for port in (ours, theirs)]
            wanted = [expected.get(level), expected.get(f"{level}, PostgreSQL", expected.get(level))]
            differing += got[0] != got[1]
            rows.append(f"| {name} | {level} | {got[0]} | {'the same' if got[0] == got[1] else got[1]} |")
            if got != wanted:
                wrong.append(f"{rows[-1]} NOT AS EXPECTED: {wanted}")
    print(f"{len(rows)} outcomes, of which {differing} differ from PostgreSQL's, and {len(wrong)} are not as expected\n")
    print("| scenario | level | Meridian | PostgreSQL |\n|---|---|---|---|", *(wrong or rows), sep="\n")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
