"""psqlODBC, through pyodbc: parameters, arrays of them, and the catalog functions that reporting tools call."""

import datetime
import decimal
import os

import pyodbc

connection = pyodbc.connect("DRIVER={{PostgreSQL Unicode}};SERVER={PGHOST};PORT={PGPORT};UID={PGUSER};DATABASE={PGDATABASE}".format(**os.environ))
cursor = connection.cursor()
cursor.execute("CREATE TABLE authors (id int PRIMARY KEY, name varchar(40) NOT NULL UNIQUE, born date, fee numeric(8, 2) DEFAULT 0)")
cursor.execute("CREATE TABLE books (id serial PRIMARY KEY, author int REFERENCES authors ON DELETE CASCADE, cover bytea)")
cursor.execute("CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n'")
rows = [(n, f"näme {n}", datetime.date(1900 + n, 1, 1), decimal.Decimal(n) / 4) for n in range(20)]
cursor.executemany("INSERT INTO authors VALUES (?, ?, ?, ?)", rows)
cursor.execute("INSERT INTO books (author, cover) VALUES (?, ?)", 3, b"\0\1")
connection.commit()
assert [tuple(row) for row in cursor.execute("SELECT * FROM authors WHERE id >= ? ORDER BY id", 0)] == rows
assert cursor.execute("SELECT {fn UCASE('a')} || {fn YEAR({d '2020-02-03'})}").fetchval() == "A2020"

try:
    cursor.execute("INSERT INTO books (author) VALUES (?)", 99)
    raise SystemExit("a book without an author was accepted")
except pyodbc.IntegrityError as error:
    assert error.args[0] == "23503", error
    connection.rollback()

assert [row.table_name for row in cursor.tables(schema="public", tableType="TABLE")] == ["authors", "books"]
columns = [(row.column_name, row.type_name, row.column_size, row.nullable) for row in cursor.columns("authors")]
assert columns == [("id", "int4", 10, 0), ("name", "varchar", 40, 0), ("born", "date", 10, 1), ("fee", "numeric", 8, 1)], columns
assert [row.column_name for row in cursor.primaryKeys("authors")] == ["id"]
keys = [(row.pktable_name, row.fkcolumn_name, row.delete_rule) for row in cursor.foreignKeys(foreignTable="books")]
assert keys == [("authors", "author", 0)], keys
assert sorted(row.index_name for row in cursor.statistics("authors", unique=True)) == ["authors_name_key", "authors_pkey"]
assert [row.procedure_name for row in cursor.procedures("twice")] == ["twice"]
print(connection.getinfo(pyodbc.SQL_DRIVER_VER))
