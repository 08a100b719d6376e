"""pg8000, which speaks the protocol itself: untyped parameters, prepared statements, COPY, errors."""

import datetime
import decimal
import io
import ipaddress
import os

import pg8000.native

connection = pg8000.native.Connection("postgres", "127.0.0.1", os.environ["PGDATABASE"], int(os.environ["PGPORT"]))
run = connection.run
run("CREATE TABLE things (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL, n numeric, day date, grid int[][], host inet)")
row = ["grüß", decimal.Decimal("-0.001"), datetime.date(2001, 2, 3), [[1, 2], [3, None]], ipaddress.ip_address("10.0.0.1")]
found = run("INSERT INTO things (name, n, day, grid, host) VALUES (:a, :b, :c, :d, :e) RETURNING *", **dict(zip("abcde", row)))
assert found == [[1] + row], found
assert [column["name"] for column in connection.columns][:2] == ["id", "name"]

run("COPY things (name) FROM STDIN", stream=io.StringIO("a\nb\nc\n"))
assert connection.row_count == 3
named = connection.prepare("SELECT name FROM things WHERE id = ANY(:ids) ORDER BY id LIMIT :most")
assert named.run(ids=[2, 3, 4], most=2) == [["a"], ["b"]]
named.close()
assert run("SELECT :t::timestamp + :d::interval", t=datetime.datetime(2020, 1, 1), d=datetime.timedelta(hours=25)) == [
    [datetime.datetime(2020, 1, 2, 1)]]

run("START TRANSACTION")
run("DELETE FROM things")
try:
    run("INSERT INTO things (name) VALUES (:name)", name=None)
    raise SystemExit("a NULL was accepted")
except pg8000.native.DatabaseError as error:
    assert (error.args[0]["C"], error.args[0]["c"]) == ("23502", "name"), error
run("ROLLBACK")
assert run("SELECT count(*) FROM things") == [[4]]
run("DROP TABLE IF EXISTS nothing")
assert connection.notices.pop()[b"M"] == b'table "nothing" does not exist, skipping'
connection.close()
print(pg8000.__version__)
