"""psycopg2: values written into the statement, its extras, a cursor on the server, COPY, a notification."""

import datetime
import decimal
import io
import select
import uuid

import psycopg2
import psycopg2.errors
import psycopg2.extras as extras

extras.register_uuid()
connection = psycopg2.connect("")
cursor = connection.cursor()
cursor.execute("CREATE TYPE point2 AS (x int, y int)")
cursor.execute("""CREATE TABLE things (id serial PRIMARY KEY, name text UNIQUE, price numeric(8, 2), at timestamptz, took interval,
    tags text[], data jsonb, raw bytea, key uuid, span int4range, place point2)""")
extras.register_composite("point2", cursor)
at = datetime.datetime(2024, 2, 29, 12, 0, 0, 5, datetime.timezone.utc)
row = ("o'ne\\", decimal.Decimal("1.50"), at, datetime.timedelta(1, 2, 3), ["a", "b c", None], {"k": [1, None]}, b"\0\xff",
       uuid.uuid4(), extras.NumericRange(1, 5), (3, 4))
cursor.execute("INSERT INTO things VALUES (DEFAULT, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s) RETURNING *",
               row[:5] + (extras.Json(row[5]),) + row[6:])
found = tuple(bytes(value) if isinstance(value, memoryview) else value for value in cursor.fetchone()[1:])
assert found == row, found
assert (cursor.description[2].precision, cursor.description[2].scale, cursor.description[2].table_column) == (8, 2, 3)
extras.execute_values(cursor, "INSERT INTO things (name) VALUES %s ON CONFLICT DO NOTHING", [(str(n % 150),) for n in range(300)])
connection.commit()

try:
    cursor.execute("INSERT INTO things (name) VALUES ('7')")
    raise SystemExit("a duplicate was accepted")
except psycopg2.errors.UniqueViolation as error:
    assert (error.diag.schema_name, error.diag.table_name, error.diag.constraint_name) == ("public", "things", "things_name_key")
    assert connection.get_transaction_status() == psycopg2.extensions.TRANSACTION_STATUS_INERROR
    connection.rollback()

with connection.cursor("pages", scrollable=True) as pages:
    pages.execute("SELECT name FROM things WHERE price IS NULL ORDER BY name::int")
    assert pages.fetchmany(2) == [("0",), ("1",)]
    pages.scroll(100, "absolute")
    assert len(pages.fetchall()) == 50

cursor.copy_from(io.StringIO("x\t2.5\ny\t\\N\n"), "things", columns=("name", "price"))
copied = io.StringIO()
cursor.copy_expert("COPY (SELECT name, price FROM things WHERE name IN ('x', 'y') ORDER BY 1) TO STDOUT CSV HEADER", copied)
assert copied.getvalue() == "name,price\nx,2.50\ny,\n", copied.getvalue()
cursor.callproc("lower", ["ABC"])
assert cursor.fetchone() == ("abc",)
connection.commit()

large = connection.lobject(0, "wb")
large.write(bytes(range(256)) * 100)
large.truncate(25_000)
connection.commit()
large = connection.lobject(large.oid, "rb")
assert large.seek(-1_000, 2) == 24_000 and large.read() == (bytes(range(256)) * 100)[24_000:25_000]
large.unlink()
connection.commit()

listener = psycopg2.connect("")
listener.autocommit = True
listener.cursor().execute("LISTEN news")
cursor.execute("NOTIFY news, 'hello'")
connection.commit()
assert select.select([listener], [], [], 20)[0], "no notification came"
listener.poll()
assert listener.notifies[0].payload == "hello"
connection.reset()
print(psycopg2.__version__.split()[0])
