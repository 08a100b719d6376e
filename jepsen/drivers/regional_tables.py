"""Compares random lookups and writes on REGIONAL BY ROW tables with the same on ordinary tables of PostgreSQL.

usage: regional_tables.py MERIDIAN_PORT,PORT... POSTGRESQL_PORT SEED COUNT

Each port is in another region. Values come from small sets, so that they often collide across regions. No statement
depends on the order in which rows are stored. The run stops at the first difference, with status 1.
"""

import random
import re
import sys
from collections.abc import Callable

import psycopg

LEVELS = ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"]
TABLES = ["parent", "child", "derived", "zoned", "slot"]

# PostgreSQL does not get the parts in «», and Meridian gets those in ⟦⟧ only with odd seeds.
# The cascade is the older foreign key, because Meridian deliberately runs cascades before NO ACTION checks.
SCHEMA = """
CREATE TABLE parent (id int, r crdb_internal_region NOT NULL, u int, a int, s text, tags int[],
    PRIMARY KEY (id) ⟦USING HASH WITH (bucket_count = 2)⟧, UNIQUE (u)) «LOCALITY REGIONAL BY ROW AS r»;
CREATE UNIQUE INDEX ON parent (lower(s)) WHERE a = 0;
CREATE INDEX ON parent (a DESC) ⟦USING HASH WITH (bucket_count = 2)⟧;
CREATE INDEX ON parent USING gin (tags);
CREATE TABLE child (id int PRIMARY KEY, r crdb_internal_region NOT NULL, u int, a int, s text, tags int[],
    FOREIGN KEY (a) REFERENCES parent ON UPDATE CASCADE ON DELETE CASCADE,
    FOREIGN KEY (u) REFERENCES parent (u)) «LOCALITY REGIONAL BY ROW AS r»;
CREATE INDEX ON child (a);
CREATE TABLE derived (id int PRIMARY KEY, u int UNIQUE NULLS NOT DISTINCT, a int, s text, tags int[],
    r crdb_internal_region NOT NULL GENERATED ALWAYS AS
    (CASE WHEN id % 2 = 0 THEN FIRST::crdb_internal_region ELSE LAST END) STORED) «LOCALITY REGIONAL BY ROW AS r»;
CREATE TABLE zoned (id int, r crdb_internal_region NOT NULL, u int, a int, s text, tags int[],
    PRIMARY KEY (r, id), UNIQUE (u)) «LOCALITY REGIONAL BY ROW AS r»;
CREATE UNIQUE INDEX ON zoned (a, s, r);
CREATE TABLE slot (id int, r crdb_internal_region NOT NULL, u int UNIQUE DEFERRABLE INITIALLY DEFERRED, a int, s text,
    tags int[], EXCLUDE (id WITH =)) «LOCALITY REGIONAL BY ROW AS r»
"""

# {name} stands for a new draw of Generator.fields[name], and T for the table.
READS = [
    "SELECT {output} FROM T WHERE {filter}",
    "SELECT {output} FROM T WHERE {filter} FOR UPDATE",
    "SELECT {output} FROM T WHERE {filter} ORDER BY {order} LIMIT {small} OFFSET {small}",
    "SELECT {output} FROM T ORDER BY {order} LIMIT {key} OFFSET {small}",
    "SELECT count(*), count(DISTINCT (id, r)) FROM (SELECT * FROM T WHERE {filter} LIMIT {key} OFFSET {small}) q",
    "SELECT count(*), count(DISTINCT (id, r)) FROM (SELECT * FROM T LIMIT {key} OFFSET {small}) q",
    "SELECT min({column}), max({column}) FROM T WHERE {filter}",
    "SELECT n, x.* FROM generate_series(1, {key}) n LEFT JOIN T x ON x.{column} = n AND {filter}",
    "SELECT id, EXISTS (SELECT FROM T x WHERE x.{column} = p.id AND {filter}) FROM parent p",
    "SELECT p.id, x.id FROM parent p JOIN T x ON x.r = p.r AND x.{column} = p.a",
    "SELECT n, (SELECT max(id) FROM T WHERE a = n) FROM generate_series(0, {small}) n",
]
INSERTS = [
    "INSERT INTO T {row}",
    "INSERT INTO T {row}, {values}",
    "DO $$ BEGIN INSERT INTO T {row}; INSERT INTO T {row}; INSERT INTO T {row}; END $$",
]
UPSERTS = [
    "INSERT INTO T {row}, {values}, {values} ON CONFLICT DO NOTHING RETURNING *",
    "INSERT INTO T {row}, {values} ON CONFLICT ({unique}) DO UPDATE SET tags = excluded.tags RETURNING *",
    "INSERT INTO T {row} ON CONFLICT ({unique}) DO UPDATE SET {move}, u = excluded.u RETURNING *",
    "MERGE INTO T USING (SELECT {key} n) v ON id = n WHEN MATCHED THEN UPDATE SET {move} "
    "WHEN NOT MATCHED THEN INSERT {row}",
]
CHANGES = [
    "UPDATE T SET {move} WHERE {filter} RETURNING *",
    "UPDATE T SET tags = {tags} WHERE {filter} RETURNING *",
    "UPDATE T SET {column} = {key} WHERE {unique} = {key} RETURNING *",
    "UPDATE T SET {column} = {key}, {move} WHERE {unique} IN ({key}, {key}) RETURNING *",
    "DELETE FROM T WHERE {unique} = {key} RETURNING *",
    "DELETE FROM T WHERE {unique} IN ({key}, {key}) AND {filter} AND {unshared} RETURNING *",
]
TESTS = [
    "{column} = {key}",
    "{unique} = {key}",
    "a = {small}",
    "{column} IN ({key}, {key}, {small}, {small})",
    "{column} IN (SELECT u FROM parent WHERE a = {small})",
    "{column} BETWEEN {small} AND {key}",
    "{column} > {key}",
    "u IS NULL",
    "a = 0 AND lower(s) = {text}",
    "tags @> {tags}",
    "tags && {tags}",
    "r = {region}",
    "r IN ({region}, {region})",
    "(r, id) > ({region}, {key})",
    "true",
]
# If a statement deletes both parents of a child, their order decides whether the cascade or the check comes first.
UNSHARED = "NOT EXISTS (SELECT FROM child c WHERE c.u = parent.u AND c.a <> parent.id)"
ORDERS = ["id, r", "id DESC, r", "r, id", "u, id, r", "u DESC, id DESC, r", "a DESC, id, r", "a, id DESC, r", "a, id, r"]


def add_regions(gateways: list[psycopg.Connection]) -> list[str]:
    """Gives the database the regions of the gateways. Returns them as literals, in the order of the enum."""
    for number, gateway in enumerate(gateways):
        [(region,)] = gateway.execute("SELECT gateway_region()")
        clause = "ADD REGION IF NOT EXISTS" if number else "SET PRIMARY REGION"
        gateway.execute(f'ALTER DATABASE postgres {clause} "{region}"'.encode())

    labels = gateways[0].execute("SELECT unnest(enum_range(NULL::public.crdb_internal_region))")
    return [f"'{label}'" for (label,) in labels]


class Generator:
    """Draws statements."""

    def __init__(self, seed: int, regions: list[str]) -> None:
        self.random = random.Random(seed)
        self.table = TABLES[0]
        pick = self.random.choice
        self.fields: dict[str, Callable[[], str]] = {
            "key": lambda: str(self.random.randrange(40)),
            "small": lambda: str(self.random.randrange(5)),
            "nullable": lambda: pick(["{key}", "{key}", "NULL"]),
            "text": lambda: pick(["'a'", "'A'", "'b'", "NULL"]),
            "tags": lambda: pick(["ARRAY[{small}]", "ARRAY[{small}, {small}]"]),
            "region": lambda: pick(regions),
            "home": lambda: "DEFAULT" if self.table == "derived" else "{region}",
            "unshared": lambda: UNSHARED if self.table == "parent" else "true",
            "move": lambda: "r = {home}",
            "values": lambda: "({key}, {home}, {nullable}, {small}, {text}, {tags})",
            "row": lambda: "(id, r, u, a, s, tags) VALUES {values}",
            "unique": lambda: pick(["id", "u"]),
            "column": lambda: pick(["id", "u", "a"]),
            "output": lambda: pick(["*", "id, r", "id, a", "u"]),
            "order": lambda: pick(ORDERS),
            "test": lambda: pick(TESTS),
            "filter": lambda: pick(["{test}", "{test} AND {test}", "({test} OR {test})", "({test} AND {test} OR {test})"]),
        }

    def expand(self, template: str) -> str:
        """Replaces the fields, and those within them."""
        return re.sub(r"\{(\w+)\}", lambda field: self.expand(self.fields[field[1]]()), template)

    def statement(self) -> str:
        """A statement on one of the tables."""
        self.table = self.random.choice(["parent", *TABLES])
        kinds = [READS, READS, READS, INSERTS, CHANGES, INSERTS if self.table == "slot" else UPSERTS]
        return re.sub(r"\bT\b", self.table, self.expand(self.random.choice(self.random.choice(kinds))))


def outcome(connection: psycopg.Connection, level: str, statements: list[str], retries: int = 2) -> list[object]:
    """The results of a transaction's statements, up to the first error."""
    results: list[object] = []
    try:
        with connection.transaction():
            connection.execute(f"SET TRANSACTION ISOLATION LEVEL {level}".encode())
            for statement in statements:
                cursor = connection.execute(statement.encode(), prepare=False)
                rows = list(map(repr, cursor.fetchall())) if cursor.description else []
                results.append((cursor.statusmessage, rows if "ORDER BY" in statement else sorted(rows)))
    except psycopg.DatabaseError as error:
        # A lease that moves can abort even a lone transaction. A wrong conflict would recur.
        if error.sqlstate == "40001" and retries:
            print(f"retrying after: {error.diag.message_primary}")
            return outcome(connection, level, statements, retries - 1)

        # Which row and constraint an UPDATE, DELETE or commit reports depends on the order of the rows.
        is_insert = len(results) < len(statements) and statements[len(results)].startswith("INSERT")
        details = (error.diag.message_primary, error.diag.message_detail) if is_insert else ()
        results.append([str(error.sqlstate)[:2], *details])
    return results


def create_tables(postgresql: psycopg.Connection, meridian: psycopg.Connection, regions: list[str], seed: int) -> None:
    """Replaces the tables on both servers."""
    for connection in postgresql, meridian:
        connection.execute("DROP SCHEMA IF EXISTS regional CASCADE; CREATE SCHEMA regional")
    postgresql.execute(f"CREATE TYPE crdb_internal_region AS ENUM ({', '.join(regions)})".encode())

    schema = SCHEMA.replace("FIRST", regions[0]).replace("LAST", regions[-1])
    postgresql.execute(re.sub("«.*?»|⟦.*?⟧", "", schema).encode())
    meridian.execute(re.sub("[«»⟦⟧]" if seed % 2 else "[«»]|⟦.*?⟧", "", schema).encode())


def connect(port: str) -> psycopg.Connection:
    """A session in the tables' schema."""
    connection = psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True)
    return connection.execute("SET search_path = regional, public").connection


def main() -> None:
    """Runs one seed."""
    gateways = [connect(port) for port in sys.argv[1].split(",")]
    postgresql = connect(sys.argv[2])
    seed, count = map(int, sys.argv[3:5])
    regions = add_regions(gateways)
    create_tables(postgresql, gateways[0], regions, seed)

    generator = Generator(seed, regions)
    failed = 0
    for number in range(count):
        if number == count // 2:
            gateways[0].execute(f"ANALYZE {', '.join(TABLES)}".encode())
        gateway, level = generator.random.choice(gateways), generator.random.choice(LEVELS)
        statements = [generator.statement() for _ in range(generator.random.choice([1, 1, 3]))]

        expected, found = outcome(postgresql, level, statements), outcome(gateway, level, statements)
        failed += isinstance(expected[-1], list)
        if found != expected:
            print(f"seed {seed}, transaction {number}, {level}, port {gateway.info.port}", *statements, sep="\n")
            print(f"    Meridian:   {found}\n    PostgreSQL: {expected}")
            sys.exit(1)

    problems = [row for table in TABLES for row in gateways[0].execute(f"CHECK TABLE {table}".encode())]
    print(f"seed {seed}: {count} transactions agree, {failed} of them on an error", *problems, sep="\n")
    sys.exit(bool(problems))


if __name__ == "__main__":
    main()
