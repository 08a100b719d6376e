"""What a tool reads of functions, operators, aggregates and casts is true: each of PostgreSQL's is tried, and is listed if it is taken.

With a directory, it writes the rows of those that are taken, and of the functions that these name, as the server's source keeps them:

    catalog.py sql/catalog/src/pg_catalog/builtin

Run that against PostgreSQL 15, and then against 18, for which it writes only the additional functions and aggregates.
"""

import os
import sys
from pathlib import Path

import psycopg

ours = psycopg.connect(autocommit=True)
theirs = psycopg.connect(autocommit=True, port=os.environ["POSTGRES_PORT"], dbname="template1")
ours.execute("CREATE TYPE sample AS ENUM ('a'); CREATE TYPE pair AS (a int, b int)")
SAMPLES = {"": "int", "element": "int", "nonarray": "int", "array": "int[]", "range": "int4range", "multirange": "int4multirange", "enum": "sample"}
TYPES = dict(theirs.execute("SELECT oid, typname FROM pg_type WHERE oid < 10000"))


def column(server, query):
    return {row[0] for row in server.execute(query)}


def value(oid, number):
    """A parameter of a type, or of one that a polymorphic type may stand for."""
    name = TYPES[oid]
    sample = SAMPLES[name[3:].removeprefix("compatible")] if name.startswith("any") else "pair" if name == "record" else f'"{name}"'
    return f"${number}::{sample}"


def is_taken(expression):
    return ours.pgconn.prepare(b"", f"SELECT {expression}".encode()).status == psycopg.pq.ExecStatus.COMMAND_OK


def calls(name, kind, direct, defaults, types):
    values = [value(oid, number) for number, oid in enumerate(types[: len(types) - defaults], 1)]
    call = f'"{name}"({", ".join(values)})'
    ordered = f'{name}({", ".join(values[:direct])}) WITHIN GROUP (ORDER BY {"".join(values[-1:])})'
    return {"w": [call + " OVER ()"], "a": [call if values else f"{name}(*)", ordered]}.get(kind, [call, f"* FROM {call} AS t (a int)"])


functions = theirs.execute("""SELECT oid, proname, prokind, aggnumdirectargs, pronargdefaults, (proargtypes::oid[])[:]
    FROM pg_proc LEFT JOIN pg_aggregate ON aggfnoid = oid WHERE oid < 10000""").fetchall()
operators = theirs.execute("SELECT oid, oprname, oprleft, oprright FROM pg_operator").fetchall()
casts = theirs.execute("SELECT oid, castsource, casttarget FROM pg_cast").fetchall()
taken = {
    "pg_proc": {oid for oid, *function in functions if any(map(is_taken, calls(*function)))},
    "pg_operator": {oid for oid, name, left, right in operators if is_taken(f"{value(left, 2) if left else ''} {name} {value(right, 1)}")},
    "pg_cast": {oid for oid, source, target in casts if is_taken(f'{value(source, 1)}::"{TYPES[target]}"')},
}


def among(oids):
    return f"= ANY ('{{{','.join(map(str, oids))}}}'::oid[])"


def columns_of(table):
    return theirs.execute(f"SELECT attname, atttypid::regtype::text FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attnum > 0 ORDER BY attnum")


def write(file, query):
    file += "_18" if theirs.info.server_version >= 160000 else ""
    with theirs.cursor().copy(f"COPY ({query} ORDER BY 1) TO STDOUT") as copy:
        Path(sys.argv[1], f"{file}.tsv").write_bytes(b"".join(copy))


def listed(table):
    return {int(line.split("\t")[0]) for line in Path(sys.argv[1], f"{table}.tsv").read_text().splitlines()}


def write_all():
    is_newer = theirs.info.server_version >= 160000
    types = among(column(ours, "SELECT oid FROM pg_type WHERE oid < 10000") | column(theirs, "SELECT oid FROM pg_type WHERE typtype = 'p'"))
    families, known = among(column(ours, "SELECT oid FROM pg_opfamily")), among(taken["pg_operator"])
    tables = {
        "pg_type": f"oid {types}",
        "pg_operator": f"oid {known}",
        "pg_cast": f"oid {among(taken['pg_cast'])}",
        "pg_aggregate": f"aggfnoid {among(taken['pg_proc'])}",
        "pg_amop": f"amopfamily {families} AND amopopr {known}",
    }
    if is_newer:
        tables = {"pg_aggregate": f"aggfnoid {among(taken['pg_proc'] - listed('pg_proc'))}"}
    named = taken["pg_proc"] | column(ours, "SELECT amhandler::oid FROM pg_am")
    named |= column(ours, "SELECT oid FROM pg_proc WHERE oid < 10000 AND prorettype = 2279")  # Trigger functions
    named |= column(theirs, "SELECT oid FROM pg_proc WHERE proname ~ '^(enum|domain)_(in|out|recv|send)$'")  # Of users' types
    for table, condition in {**tables, "pg_range": "true"}.items():
        for name in (name for name, ty in columns_of(table) if ty == "regproc" or name == "castfunc"):
            named |= column(theirs, f"SELECT {name}::oid FROM {table} WHERE {condition}")
    if is_newer:
        named -= listed("pg_proc")
    # An output parameter of the type pg_node_tree is text here.
    parameter_types = "array_replace(proallargtypes, 194::oid, 25::oid)"
    all_types = f"unnest(prorettype || coalesce({parameter_types}, proargtypes::oid[]))"
    tables["pg_proc"] = f"oid {among(named)} AND (SELECT bool_and(one {types}) FROM {all_types} one)"
    if not is_newer:
        tables["pg_amproc"] = f"amprocfamily {families} AND amproc IN (SELECT oid FROM pg_proc WHERE {tables['pg_proc']})"
    other = {"prosupport": "0", "prosrc": "proname", "proacl": "NULL", "prosqlbody": "NULL", "proargdefaults": "pg_get_expr(proargdefaults, 0)"}
    other["proallargtypes"] = parameter_types
    other |= {name: f"CASE WHEN {name} {known} THEN {name} ELSE 0 END" for name in ("oprcom", "oprnegate")}
    for table, condition in tables.items():
        shown = (other.get(name, f"{name}::oid" if ty == "regproc" else name) for name, ty in columns_of(table))
        write(table, f"SELECT {', '.join(shown)} FROM {table} WHERE {condition}")
    parameters = "replace(pg_get_function_arguments(oid), 'pg_node_tree', 'text')"
    write("function_signatures", f"SELECT oid, pg_get_function_result(oid), {parameters} FROM pg_proc WHERE {tables['pg_proc']}")


if sys.argv[1:]:
    write_all()
    sys.exit()
for table in ("pg_operator", "pg_cast"):
    assert not (differing := taken[table] ^ column(ours, f"SELECT oid FROM {table}")), (table, differing)
# A few give a type that another stands in for here, such as text for aclitem.
known_types = among(column(ours, "SELECT oid FROM pg_type"))
listable = column(theirs, f"SELECT oid FROM pg_proc WHERE prorettype {known_types}")
assert not (unlisted := (taken["pg_proc"] & listable) - column(ours, "SELECT oid FROM pg_proc")), unlisted
for named, listed in [
    ("SELECT unnest(prorettype || coalesce(proallargtypes, proargtypes::oid[])) FROM pg_proc", "SELECT oid FROM pg_type"),
    ("SELECT oprcode::oid FROM pg_operator", "SELECT oid FROM pg_proc"),
    ("SELECT oid FROM pg_proc WHERE prokind = 'a'", "SELECT aggfnoid::oid FROM pg_aggregate"),
]:
    assert not (missing := column(ours, named) - column(ours, listed)), (named, missing)
totals = {"pg_proc": functions, "pg_operator": operators, "pg_cast": casts}
print(f"({', '.join(f'{table} {len(taken[table])} of {len(rows)}' for table, rows in totals.items())})")
