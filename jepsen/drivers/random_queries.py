"""Runs random statements on Meridian and on PostgreSQL, and prints those whose answers differ, cut down to what it takes.

usage: random_queries.py MERIDIAN_PORT[,PORT...] POSTGRESQL_PORT SEED COUNT [regional] [vectorized | distributed]

The tables have NULLs, duplicates, equal values that are written differently, and indexes of several kinds; one is empty. Each statement
runs on Meridian in every execution mode, or only in the forced one, whose plans are then counted. Odd seeds analyze the tables.
Compared are the types of the columns and the rows: in order where the statement
has one, and numbers by value, since of `1.0` and `1.00` either may stand for their group. No statement can fail on its data, and none
depends on an order that it does not say. It ends with status 1 if answers differ.

With `regional`, the tables are REGIONAL BY ROW, and the gateways take turns at inserting rows and running statements.
"""

import random
import sys

import psycopg
from execution_modes import SETTINGS, PlanCounts, remote_gateway
from regional_tables import add_regions

VALUES = {
    "int": ["0", "1", "2", "3", "5", "(-1)"],
    "numeric": ["1.0", "1.00", "2.5", "0.0", "3::numeric", "(-0.5)"],
    "numeric(12,2)": ["1::numeric(12,2)", "2.5::numeric(12,2)", "0::numeric(12,2)", "(-0.07)::numeric(12,2)", "'NaN'::numeric(12,2)"],
    "text": ["'a'::text", "'ab'::text", "'b'::text", "''::text", "'abc'::text"],
    "bool": ["true", "false"],
    "date": ["date '2020-01-01'", "date '2020-01-02'", "date '1969-12-31'"],
    "interval": ["interval '1 day'", "interval '24 hours'", "interval '1 hour'"],
    "float8": ["0::float8", "'-0'::float8", "1.5::float8", "2::float8", "'NaN'::float8", "'Infinity'::float8", "'-Infinity'::float8"],
    "int8": ["1::int8", "2::int8", "4294967297", "(-4294967295)"],
    "float4": ["0.1::float4", "1.5::float4", "2::float4", "'-0'::float4"],
    "timestamp": ["timestamp '2020-01-01'", "timestamp '2020-01-01 12:00'", "timestamp '1969-12-31 23:59:59.5'"],
    "char(3)": ["'a'::char(3)", "'a '::char(3)", "'ab'::char(3)", "'abc'::char(3)"],
    "bytea": [r"'\x'::bytea", r"'\x00'::bytea", r"'\x00ff'::bytea", r"'\xff'::bytea"],
    "jsonb": ["'1'::jsonb", "'1.0'::jsonb", "'null'::jsonb", "'[1]'::jsonb", "'{\"a\": 1}'::jsonb"],
    "int[]": ["'{}'::int[]", "'{1}'::int[]", "'{1,2}'::int[]", "'{NULL}'::int[]"],
}
# The operators that make one value of two, and the aggregates, where a type has others than these.
OPERATORS = {"text": ["||"], "bytea": ["||"], "int[]": ["||"], "date": [], "timestamp": [], "char(3)": [], "jsonb": [], "float4": []}
AGGREGATES = {"int": ["count", "sum", "min", "max"], "bool": ["bool_and", "bool_or"], "bytea": [], "jsonb": []}
AGGREGATES |= {ty: ["min", "max"] for ty in ("text", "date", "timestamp", "char(3)", "int[]", "float4")}
COLUMNS = {"id": "int", "a": "int", "b": "int", "n": "numeric", "s": "text", "f": "bool", "d": "date", "i": "interval", "x": "float8"}
COLUMNS |= {"l": "int8", "r": "float4", "ts": "timestamp", "c": "char(3)", "y": "bytea", "j": "jsonb", "v": "int[]", "m": "numeric(12,2)"}
# Rows, primary key, indexes.
TABLES = {
    "t1": (9, "id", ["a, b", "s", "d DESC", "l", "c"]),
    "t2": (6, None, []),
    "t3": (14, "b, id", ["a DESC NULLS LAST, s DESC", "n", "f, a NULLS FIRST", "x", "r", "ts DESC"]),
    "t4": (0, "id", ["a"]),
    "t5": (40, "id", ["b", "i", "y"]),
}
# Functions that the planner may inline. `first_b` returns the first of several rows.
FUNCTIONS = [
    "a_of(k int) RETURNS int STABLE AS 'SELECT a FROM t1 WHERE id = k'",
    "first_b(k int) RETURNS int STABLE AS 'SELECT b FROM t3 WHERE a = k OR k IS NULL ORDER BY id DESC'",
    "strict_count(k int) RETURNS int STABLE STRICT AS 'SELECT count(*) FROM t5 WHERE b = k'",
    "or_two(k int) RETURNS int IMMUTABLE AS 'SELECT coalesce(k + k, 2)'",
    "all_a(k int) RETURNS SETOF int STABLE AS 'SELECT a FROM t3 WHERE b = coalesce(k, b)'",
]
PARAMETERS = [("$1", "int"), ("$2", "text"), ("$3", "bool")]
ARGUMENTS = ["1, 'a', true", "NULL, NULL, NULL", "2, 'ab', false"]
LOCALITY = " LOCALITY REGIONAL BY ROW"
COMPARISONS = ["=", "=", "=", "<>", "<", "<=", ">", ">="]


class Generator(random.Random):
    """A scope is a list of the columns that can be named, each with its type."""

    names = 0

    def chance(self, part):
        return self.random() < part

    def name(self):
        self.names += 1
        return f"r{self.names}"

    def type(self):
        return self.choice(["int"] * 9 + list(VALUES))

    def types(self):
        return [self.type() for _ in range(self.randint(1, 3))]

    def literal(self, ty, nulls=0.1):
        return f"NULL::{ty}" if self.chance(nulls) else self.choice(VALUES[ty])

    def leaf(self, ty, scope):
        columns = [name for name, of in scope if of == ty]
        return self.choice(columns) if columns and self.chance(0.85) else self.literal(ty)

    def value(self, ty, scope, depth):
        if depth <= 0 or self.chance(0.55):
            return self.leaf(ty, scope)
        if ty == "bool":
            return self.condition(scope, depth - 1)
        one = lambda: self.value(ty, scope, depth - 1)
        forms = [
            lambda: f"coalesce({one()}, {one()})",
            lambda: f"nullif({one()}, {one()})",
            lambda: f"greatest({one()}, {one()})",
            lambda: f"CASE WHEN {self.condition(scope, depth - 1)} THEN {one()} ELSE {one()} END",
            lambda: f"CASE {self.value('int', scope, depth - 1)} WHEN 1 THEN {one()} WHEN 2 THEN {one()} END",
            lambda: f"({self.body([ty], scope, depth - 1)} {self.order(1)} LIMIT 1)",
            lambda: f"({self.select([ty], scope, depth - 1, 'total')})",
        ]
        if ty == "int":
            forms.append(lambda: f"{self.choice(['a_of', 'first_b', 'strict_count', 'or_two'])}({one()})")
        if ty == "numeric":
            # Mixes the fixed-scale and the general representation.
            fixed = lambda: self.value("numeric(12,2)", scope, depth - 1)
            forms += [lambda: f"({one()} * {fixed()})", lambda: f"coalesce({fixed()}, {one()})"]
        if operators := OPERATORS.get(ty, ["+", "-"]):
            forms += [lambda: f"({one()} {self.choice(operators)} {one()})"] * 2
        return self.choice(forms)()

    def condition(self, scope, depth):
        ty, by, maybe = self.type(), self.choice(COMPARISONS), self.choice(["", "", "NOT "])
        one = lambda of=ty: self.value(of, scope, depth)
        other = lambda: self.condition(scope, depth - 1)
        forms = [
            lambda: f"{one()} {by} {one()}",
            lambda: f"{one()} {by} {self.literal(ty)}",
            lambda: f"{one('int')} {by} {self.literal(self.choice(['int', 'int8', 'numeric', 'float8']))}",
            lambda: f"{one('float4')} {by} {self.choice(['0.1', '1.5', '0.1::float8', '2'])}",
            lambda: f"{one('numeric(12,2)')} {by} {one(self.choice(['numeric', 'int', 'float8']))}",
            lambda: f"{one('char(3)')} {by} {one('text')}",
            lambda: f"{one('date')} {by} timestamp '2020-01-01 {self.choice(['00', '12'])}:00'",
            lambda: f"{one()} IS {maybe}NULL",
            lambda: f"{one()} IS {maybe}DISTINCT FROM {one()}",
            lambda: f"{one()} {maybe}IN ({self.literal(ty)}, {self.literal(ty)}, {self.choice([self.literal(ty), one()])})",
            lambda: f"{one()} {by} {self.choice(['ANY', 'ALL'])} (ARRAY[{self.literal(ty)}, {one()}])" if ty != "int[]" else "true",
            lambda: f"{one()} {maybe}BETWEEN {self.literal(ty)} AND {self.literal(ty)}",
            lambda: f"({one('int')}, {one()}) {by} ({self.literal('int')}, {self.literal(ty)})",
            lambda: f"{one('text')} {maybe}LIKE '{self.choice(['a%', 'ab', '_b%', 'a_', '%'])}'",
            lambda: maybe + self.leaf("bool", scope),
            lambda: f"{one('bool')} IS {maybe}{self.choice(['TRUE', 'FALSE'])}",
            lambda: f"{one('text')} {self.choice(['~', '^@'])} '{self.choice(['^a', '^ab?', '^a|b', '^ab*c', '^ab$', 'a', ''])}'",
            lambda: f"{self.condition([], 0)} {self.choice(['AND', 'OR'])} {one()} {by} coalesce({self.literal(ty, 0.4)}, {one()})",
        ]
        deeper = [
            lambda: f"{other()} AND {other()}",
            lambda: f"{other()} OR {other()}",
            lambda: f"NOT ({other()} {self.choice(['AND', 'OR'])} {other()})",
            lambda: f"{maybe}EXISTS ({self.query([ty], scope, depth - 1)})",
            lambda: f"{one()} {maybe}IN ({self.query([ty], self.choice([scope, []]), depth - 1)})",
            lambda: f"({one('int')}, {one()}) {maybe}IN ({self.query(['int', ty], scope, depth - 1)})",
            lambda: f"{one()} {by} {self.choice(['ANY', 'ALL'])} ({self.query([ty], scope, depth - 1)})",
        ]
        return f"({self.choice(deeper if depth > 0 and self.chance(0.6) else forms)()})"

    def link(self, one, other):
        """An equality between columns of two scopes."""
        pairs = [(a, b) for a, ty in one for b, of in other if ty == of]
        return "{} = {}".format(*self.choice(pairs)) if pairs else "true"

    def item(self, outer, before, depth):
        name, types = self.name(), self.types()
        if depth <= 0 or self.chance(0.65):
            table = self.choices(list(TABLES), [6, 6, 4, 1, 1])[0]
            return f"{table} {name}", [(f"{name}.{column}", ty) for column, ty in COLUMNS.items()]
        if self.chance(0.15):
            return f"generate_series(1, least(3, {self.leaf('int', outer + before)})) {name}(c0)", [(f"{name}.c0", "int")]
        if self.chance(0.08):
            return f"all_a({self.leaf('int', outer + before)}) {name}(c0)", [(f"{name}.c0", "int")]
        before = self.choice([before, []])
        columns = [f"c{at}" for at in range(len(types))]
        text = f"{'LATERAL ' if before else ''}({self.query(types, outer + before, depth - 1)}) {name}({', '.join(columns)})"
        return text, [(f"{name}.{column}", ty) for column, ty in zip(columns, types)]

    def source(self, outer, depth):
        text, scope = self.item(outer, [], depth)
        for _ in range(self.choice([0, 0, 1, 1, 2] if depth > 0 else [0, 0, 0, 1])):
            kind = self.choice(["INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"])
            is_sided = kind in ("INNER", "LEFT")
            right, added = self.item(outer, scope if is_sided else [], depth)
            on = [self.link(scope, added)] if not is_sided or self.chance(0.85) else []
            if not on or (on != ["true"] and self.chance(0.4)):
                on.append(self.condition(scope + added, depth - 1))
            text, scope = f"{text} {kind} JOIN {right} ON {' AND '.join(on)}", scope + added
        return text, scope

    def aggregate(self, ty, scope, over=""):
        names = AGGREGATES.get(ty, ["sum", "min", "max"])
        if not names:
            return f"(CASE WHEN count(*){over} > 1 THEN {self.literal(ty)} END)"
        name = self.choice(names)
        argument = self.leaf(self.type() if name == "count" else ty, scope)
        distinct = "DISTINCT " if not over and self.chance(0.15) else ""
        only = f" FILTER (WHERE {self.condition(scope, 0)})" if self.chance(0.15) else ""
        if ty == "numeric" and self.chance(0.3):
            argument = self.leaf(self.choice(["int", "int8", "numeric", "numeric(12,2)"]), scope)
            return f"round(avg({distinct}{argument}){only}{over}, 4)"
        return f"({name}({distinct}{argument}){only}{over})::{ty}"

    def direction(self):
        return self.choice(["", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS LAST"])

    def window(self, ty, scope):
        window = self.choice(["", f"PARTITION BY {self.choice(scope)[0]} "]) + f"ORDER BY {self.leaf('int', scope)}{self.direction()}"
        if ty == "int" and self.chance(0.3):
            return f"({self.choice(['rank', 'dense_rank'])}() OVER ({window}))::int"
        bounds = ["UNBOUNDED PRECEDING", "2 PRECEDING", "1 PRECEDING", "CURRENT ROW", "1 FOLLOWING", "2 FOLLOWING", "UNBOUNDED FOLLOWING"]
        start, end = sorted(self.sample(range(len(bounds)), 2))
        frame = self.choice(["", *(f" {units} BETWEEN {bounds[start]} AND {bounds[end]}" for units in ("RANGE", "GROUPS"))])
        return self.aggregate(ty, scope, f" OVER ({window}{frame})")

    def positional(self, ty: str, scope: list[tuple[str, str]]) -> str:
        """A window function that depends on the row's position. Rows that tie have the same argument, so the results are a fixed set."""
        column = self.leaf(ty, scope)
        window = self.choice(["", f"PARTITION BY {self.choice(scope)[0]} "]) + f"ORDER BY {column}{self.direction()}"
        frame = self.choice(["", " ROWS 1 PRECEDING", " ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING", " ROWS 2 PRECEDING EXCLUDE CURRENT ROW"])
        calls = [f"lag({column})", f"lead({column}, 2, {self.literal(ty)})", f"first_value({column})", f"last_value({column})"]
        calls += [f"nth_value({column}, 2)", *(f"{name}({column})" for name in AGGREGATES.get(ty, ["sum", "min", "max"]))]
        if ty == "int":
            calls += ["row_number()", "ntile(3)"]
        return f"({self.choice(calls)} OVER ({window}{frame}))::{ty}"

    def correlated(self, outer: list[tuple[str, str]], levels: int) -> str:
        """A condition with nested subqueries, each of which may refer to any level above it."""
        table, own = self.item([], [], 0)
        inner = self.correlated(outer + own, levels - 1) if levels > 1 else self.condition(own + outer, 0)
        rest = f"FROM {table} WHERE {self.link(own, outer)} {self.choice(['AND', 'AND', 'OR'])} {inner}"
        maybe, tested = self.choice(["", "NOT "]), self.leaf("int", outer)
        forms = [
            f"{maybe}EXISTS (SELECT {rest})",
            f"{tested} {maybe}IN (SELECT {self.leaf('int', own)} {rest})",
            f"{tested} {self.choice(COMPARISONS)} (SELECT {self.aggregate('int', own)} {rest})",
        ]
        return f"({self.choice(forms)})"

    def indexed(self) -> str:
        """A query that indexes can answer without reading every row: minima and maxima, or a page of an order."""
        table, scope = self.item([], [], 0)
        columns = [name for name, ty in scope if "min" in AGGREGATES.get(ty, ["min"])]
        rest = f"FROM {table}" + self.choice(["", f" WHERE {self.condition(scope, 0)}"])
        if self.chance(0.5):
            calls = [f"{self.choice(['min', 'max'])}({column})" for column in self.sample(columns, self.randint(1, 3))]
            return f"SELECT {', '.join(calls)} {rest}"
        page = f"LIMIT {self.randint(1, 4)} OFFSET {self.randint(0, 9)}"
        return f"SELECT {self.choice(columns)}, id, {self.choice(columns)} {rest} {self.order(2)} {page}"

    def semi_joined(self) -> str:
        """Tests of existence above joins. Their selective conditions invite a plan that starts from the subquery."""
        source, scope = self.source([], 1)
        tests = []
        for _ in range(self.randint(1, 2)):
            inner, own = self.source([], self.choice([0, 0, 1]))
            maybe, (column, ty) = self.choice(["", "", "NOT "]), self.choice(own + own[:3] * 4)
            rest = f"FROM {inner} WHERE {self.leaf('int', own)} {self.choice(COMPARISONS)} {self.literal('int')}"
            extra = self.choice(["", "", f" AND {self.condition(own + scope, 0)}"])
            exists = f"{maybe}EXISTS (SELECT {rest} AND {self.link(own, scope)}{extra})"
            tests.append(self.choice([exists, f"{self.leaf(ty, scope)} {maybe}IN (SELECT {column} {rest}{extra})"]))
        return f"SELECT {scope[0][0]}, {self.choice(scope)[0]} FROM {source} WHERE {' AND '.join(tests)} {self.order(2)}"

    def unused_join(self) -> str:
        """A left join whose columns are not returned. Some have at most one match for a row, and others only seem to."""
        table, scope = self.item([], [], 0)
        other = self.choice(list(TABLES))
        derived = [
            f"(SELECT a AS id, max(b) AS b FROM {other} GROUP BY {self.choice(['a', 'a, f', 'ROLLUP (a, f)'])})",
            f"(SELECT DISTINCT a AS id, b FROM {other})",
            f"(SELECT id, b FROM t1 UNION {self.choice(['', 'ALL'])} SELECT id, b FROM {other})",
            f"(SELECT p.id, q.b FROM t1 p {self.choice(['', 'LEFT', 'FULL'])} JOIN {other} q ON q.{self.choice(['id', 'b'])} = p.a)",
            f"(SELECT id, generate_series(1, b) AS b FROM {other})",
        ]
        columns = self.choice([["u.id"], ["u.id"], ["u.b"], ["u.id", "u.b"], ["u.id / 2"]])
        on = self.choice([" AND ", " AND ", " OR "]).join(f"{column} = {self.leaf('int', scope)}" for column in columns)
        where = self.choice(["", "", "", " WHERE u.id IS NULL", " WHERE u.b IS NULL"])
        right = self.choice([other] * 3 + derived)
        return f"SELECT {scope[0][0]}, {self.choice(scope)[0]} FROM {table} LEFT JOIN {right} u ON {on}{where} {self.order(2)}"

    def ordered_groups(self) -> str:
        """Groups that an index may deliver in order, wholly or in part."""
        source, scope = self.source([], self.choice([0, 0, 1]))
        keys = ", ".join(self.choice(scope + scope[:3] * 4)[0] for _ in range(2))
        fixed = f"{self.leaf('int', scope)} = {self.literal('int')}"
        rest = f"FROM {source} WHERE {self.choice(['true', fixed, self.condition(scope, 0)])}"
        forms = [
            f"SELECT {keys}, {self.aggregate('int', scope)} {rest} GROUP BY 2, 1 {self.order(2)}",
            f"SELECT DISTINCT {keys} {rest} {self.order(2)}",
            f"SELECT DISTINCT ON (1) {keys} {rest} {self.order(2)}",
        ]
        return self.choice(forms)

    def select(self, types, outer, depth, kind=None):
        kind = kind or self.choice(["plain"] * 5 + ["distinct", "total", "grouped", "grouped", "window"])
        source, own = self.source(outer, depth)
        conditions = [self.condition(own + own + outer, depth) for _ in range(self.choice([0, 0, 1, 1, 1, 2]))]
        if outer and self.chance(0.6):
            conditions.append(self.link(own, outer))
        tail = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        if kind == "window" and self.chance(0.4):
            items = [self.positional(types[0], own), *map(self.literal, types[1:])]
        elif kind == "total":
            items = [self.aggregate(ty, own) for ty in types]
        elif kind == "grouped":
            keys = self.sample(own, min(len(own), self.randint(1, 2)))
            items = [self.value(ty, keys, depth) if self.chance(0.4) else self.aggregate(ty, own) for ty in types]
            tail += f" GROUP BY {self.choice(['', '', '', 'ROLLUP ', 'CUBE '])}({', '.join(name for name, _ in keys)})"
            tail += self.choice(["", "", " HAVING count(*) > 1", f" HAVING {self.condition(keys, 0)}"])
        else:
            items = [self.window(ty, own) if kind == "window" and self.chance(0.7) else self.value(ty, own * 3 + outer, depth) for ty in types]
        return f"SELECT {'DISTINCT ' if kind == 'distinct' else ''}{', '.join(items)} FROM {source}{tail}"

    def body(self, types, outer, depth):
        if depth <= 0 or self.chance(0.8):
            return self.select(types, outer, depth)
        one = lambda: self.query(types, outer, depth - 1)
        if self.chance(0.6):
            return f"SELECT * FROM (({one()}) {self.choice(['UNION', 'INTERSECT', 'EXCEPT'])}{self.choice(['', ' ALL'])} ({one()})) {self.name()}"
        name, columns = self.name(), ", ".join(f"c{at}" for at in range(len(types)))
        if self.chance(0.4):
            step = ", ".join(self.leaf(ty, [(f"e.{column}", of) for column, of in COLUMNS.items()]) for ty in types)
            column = self.choice([column for column, ty in COLUMNS.items() if ty == types[0]])
            return f"WITH RECURSIVE {name}({columns}) AS (({one()}) UNION SELECT {step} FROM t1 e JOIN {name} ON c0 = e.{column}) SELECT * FROM {name}"
        again = self.choice(["", f" JOIN {name} q USING (c0)", f" WHERE c0 >= ALL (SELECT c0 FROM {name} WHERE c0 IS NOT NULL)"])
        return f"WITH {name}({columns}) AS ({one()}) SELECT p.* FROM {name} p{again}"

    def order(self, width):
        return "ORDER BY " + ", ".join(f"{at + 1}{self.direction()}" for at in range(width))

    def query(self, types, outer, depth):
        limit = f" {self.order(len(types))} LIMIT {self.randint(0, 5)} OFFSET {self.choice([0, 0, 1])}" if self.chance(0.2) else ""
        return self.body(types, outer, depth) + limit

    def statement(self):
        """A statement, and whether its rows have an order."""
        self.names, types, depth = 0, self.types(), self.choice([0, 1, 1, 2, 2])
        if self.chance(0.1):
            table, scope = self.item([], [], 0)
            change = self.choice([f"DELETE FROM {table}", f"UPDATE {table} SET a = {self.value('int', scope, depth)}"])
            return f"{change} WHERE {self.condition(scope, depth)} RETURNING id, a, {self.value(types[0], scope, depth)}", False
        if self.chance(0.08):
            return self.indexed(), True
        if self.chance(0.08):
            table, scope = self.item([], [], 0)
            test = self.correlated(scope, self.randint(1, 3))
            return self.choice([f"SELECT id FROM {table} WHERE {test}", f"SELECT id, {test} FROM {table}"]), False
        if self.chance(0.2):
            return self.choice([self.semi_joined, self.unused_join, self.ordered_groups])() + self.choice(["", " LIMIT 3"]), True
        if self.chance(0.06):
            return self.body(types, PARAMETERS, min(depth, 1)), False
        if self.chance(0.4):
            return f"{self.body(types, [], depth)} {self.order(len(types))}{self.choice(['', ' LIMIT 3', ' OFFSET 2'])}", True
        return self.body(types, [], depth), False

    def tables(self):
        """The statements that create and fill the tables."""
        yield "DROP SCHEMA IF EXISTS random CASCADE; CREATE SCHEMA random; SET search_path = random"
        for name, (rows, key, indexes) in TABLES.items():
            columns = ", ".join(f"{column} {ty}" for column, ty in COLUMNS.items()) + (f", PRIMARY KEY ({key})" if key else "")
            yield "; ".join([f"CREATE TABLE {name} ({columns}){LOCALITY}", *(f"CREATE INDEX ON {name} ({index})" for index in indexes)])
            for row in range(rows):
                rest = [self.literal(ty, 0 if column in (key or "").split(", ") else 0.2) for column, ty in COLUMNS.items()][1:]
                yield f"INSERT INTO {name} VALUES ({row}, {', '.join(rest)})"
        yield "CREATE INDEX ON t5 (a) WHERE f; CREATE INDEX ON t5 (s) WHERE a > 1; CREATE INDEX ON t5 ((a + b))"
        yield "; ".join(f"CREATE FUNCTION {function} LANGUAGE sql" for function in FUNCTIONS)


def comparable(value):
    """Equal where the values are, and with an order."""
    if isinstance(value, (list, dict)):
        return 2, type(value).__name__, tuple(map(comparable, value.items() if isinstance(value, dict) else value))
    if isinstance(value, str):
        # The padding of character(n) says nothing.
        return 3, value.rstrip(" ")
    if str(value).lower() == "nan":
        return (4,)
    return (0,) if value is None else (1, value)


def has_parameters(statement: str) -> bool:
    return any(name in statement for name, _ in PARAMETERS)


def outcome(connection, statement, is_ordered):
    """A statement with parameters runs with each list of arguments, in custom plans and in a generic one."""

    def answer(sql):
        cursor = connection.execute(sql.encode(), prepare=False)
        rows = [tuple(map(comparable, row)) for row in cursor.fetchall()]
        return [column.type_code for column in cursor.description], rows if is_ordered else sorted(rows)

    try:
        with connection.transaction(force_rollback=True):
            if not has_parameters(statement):
                return answer(statement)
            connection.execute(f"DEALLOCATE ALL; PREPARE p({', '.join(ty for _, ty in PARAMETERS)}) AS {statement}".encode(), prepare=False)
            answers = []
            for mode in ("force_custom_plan", "force_generic_plan"):
                connection.execute(f"SET LOCAL plan_cache_mode = {mode}", prepare=False)
                answers += [answer(f"EXECUTE p({arguments})") for arguments in ARGUMENTS]
            return answers[0][0], [(run, row) for run, (_, rows) in enumerate(answers) for row in rows]
    except psycopg.Error as error:
        if connection.closed:
            raise
        return f"ERROR {error.diag.sqlstate} {error.diag.message_primary}"


def reductions(statement):
    """Shorter statements: what stands in some parentheses gives way to a constant, or to what stands in parentheses within them."""
    groups, opened = [], []
    for at, character in enumerate(statement):
        if character == "(":
            opened.append(at)
        elif character == ")":
            groups.append((opened.pop(), at + 1))
    for start, end in sorted(groups, key=lambda group: group[0] - group[1]):
        inner = [statement[first:last] for first, last in groups if start < first and last < end]
        for shorter in ["(true)", "(1)", "(NULL)", *sorted(inner, key=len)[-4:]]:
            if len(shorter) < end - start:
                yield statement[:start] + shorter + statement[end:]


def main():
    ports, (theirs, seed, count) = sys.argv[1].split(","), map(int, sys.argv[2:5])
    forced = next((word for word in sys.argv[5:] if word in SETTINGS), None)
    is_regional = "regional" in sys.argv[5:]
    connect = lambda port: psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True)
    postgresql, meridian, generator = connect(theirs), connect(ports[0]), Generator(seed)
    writers = [meridian, *(connect(port).execute("SET search_path = random").connection for port in ports[1:] if is_regional)]
    if is_regional:
        add_regions(writers)
    for number, statement in enumerate(generator.tables()):
        plain = statement.replace(LOCALITY, "")
        postgresql.execute(plain)
        writers[number % len(writers)].execute(statement if is_regional else plain)
    postgresql.execute("SET jit = off")
    if seed % 2:
        meridian.execute(f"ANALYZE {', '.join(TABLES)}")
    if forced == "distributed" and not is_regional:
        meridian.execute("ALTER TABLE t1 SPLIT AT VALUES (3), (6)")
        meridian.execute("ALTER TABLE t3 SPLIT AT VALUES (2)")

    def session(port: str, mode: str) -> psycopg.Connection:
        return connect(port).execute(f"SET search_path = random; {SETTINGS[mode]}").connection

    engines = {mode: session(ports[0], mode) for mode in ([forced] if forced else SETTINGS)}
    gateways = [session(port, "distributed") for port in ports if "distributed" in engines]
    by_region = [{mode: session(port, mode) for mode in engines} for port in ports if is_regional]
    plans = PlanCounts()

    def difference(statement, is_ordered, expected):
        """In words; None if there is none, or PostgreSQL refuses the statement."""
        for setting, connection in engines.items():
            if not isinstance(expected, str) and (found := outcome(connection, statement, is_ordered)) != expected:
                return f"{setting}: {str(found)[:200]}\n    PostgreSQL: {str(expected)[:200]}"

    differing, refused, with_rows = [], 0, 0
    for number in range(count):
        if by_region:
            engines = by_region[number % len(by_region)]
        elif gateways and number % 100 == 0:
            # Leases follow their readers.
            engines["distributed"] = remote_gateway(gateways, list(TABLES))
        statement, is_ordered = generator.statement()
        expected = outcome(postgresql, statement, is_ordered)
        refused += isinstance(expected, str)
        with_rows += not isinstance(expected, str) and bool(expected[1])
        if first := difference(statement, is_ordered, expected):
            differing.append((statement, is_ordered, engines, first))
        elif forced and not isinstance(expected, str) and not statement.startswith(("UPDATE", "DELETE")) and not has_parameters(statement):
            plans.add(engines[forced], statement)
    for statement, is_ordered, engines, first in sorted(differing, key=lambda found: len(found[0]))[:5]:
        # A difference that depends on timing may not survive shrinking.
        print(f"{statement}\n    {first}\nshrinks to")
        differs = lambda text: difference(text, is_ordered, outcome(postgresql, text, is_ordered))
        while shorter := next(filter(differs, reductions(statement)), None):
            statement = shorter
        print(f"{statement}\n    {differs(statement)}")
    problems = plans.problems(forced) if forced else []
    for problem in problems:
        print(problem)
    ran = f"; {plans}" if forced else ""
    print(f"seed {seed}: {count} statements, {refused} refused by PostgreSQL, {with_rows} with rows, {len(differing)} differ{ran}")
    sys.exit(1 if differing or problems or refused > count // 10 else 0)


main()
