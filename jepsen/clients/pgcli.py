"""pgcli: what it reads at its start to complete names, and its own backslash commands."""

import os

import pgcli
from pgcli.pgexecute import PGExecute
from pgspecial.main import PGSpecial

session, special = PGExecute(os.environ["PGDATABASE"], "postgres", "", "127.0.0.1", os.environ["PGPORT"]), PGSpecial()


def run(text):
    """All that the statements print."""
    said = ""
    for title, rows, _, status, _, has_succeeded, _ in session.run(text, special):
        assert has_succeeded, (text, status)
        said += f"{title} {list(rows or [])} {status}"
    return said


run("""CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE authors (id serial PRIMARY KEY, mood mood CHECK (mood IS NOT NULL));
    CREATE TABLE books (author int REFERENCES authors); CREATE VIEW sad AS SELECT id FROM authors;
    CREATE FUNCTION twice(n int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT 2 * n'""")
assert session.search_path() == ["pg_catalog", "public"]
assert {("public", "authors"), ("public", "books")} <= set(session.tables()) and ("public", "sad") in session.views()
assert ("public", "authors", "id", "integer", True, "nextval('authors_id_seq'::regclass)") in session.table_columns()
assert [key.childcolumn for key in session.foreignkeys()] == ["author"]
assert [function.arg_names for function in session.functions() if function.func_name == "twice"] == [("n",)]
assert ("public", "mood") in session.datatypes() and os.environ["PGDATABASE"] in session.databases()
for command, expected in [(r"\d authors", "books_author_fkey"), (r"\d+ sad", "View definition"), (r"\dt+", "books"), (r"\di", "authors_pkey"),
                          (r"\ds", "authors_id_seq"), (r"\df+ twice", "SELECT 2 * n"), (r"\sf twice", "twice(n integer DEFAULT 1)"),
                          (r"\dT+", "mood"), (r"\dn+", "public"), (r"\du", "postgres"), (r"\dp", "books"), (r"\l", "UTF8"), (r"\dx", "plpgsql")]:
    assert expected in run(command), (command, run(command))
print(pgcli.__version__)
