"""Clients that speak another encoding than UTF-8: in statements, names, values of both formats, COPY, errors and notifications."""

import psycopg

stored = psycopg.connect(autocommit=True)
for encoding, codec, word in [("LATIN1", "latin1", "grüße"), ("WIN1252", "cp1252", "œ€"), ("KOI8R", "koi8-r", "щука"), ("LATIN9", "latin9", "€uro")]:
    client = psycopg.connect(autocommit=True, client_encoding=encoding)
    client.execute(f'CREATE TABLE words ("{word}" text, more text[]); INSERT INTO words VALUES ($${word}$$, ARRAY[$${word}$$])')
    client.execute("INSERT INTO words VALUES (%t, %t), (%b, %b)", [word, [word]] * 2)
    with client.cursor().copy("COPY words FROM STDIN") as copy:
        copy.write_row([word, [word]])
    with stored.cursor().copy(f"COPY words FROM STDIN (ENCODING '{encoding}')") as copy:
        copy.write(line := f"{word}\t{{{word}}}\n".encode(codec))
    for connection, binary in [(stored, False), (client, False), (client, True)]:
        cursor = connection.execute("TABLE words", binary=binary)
        assert ([column.name for column in cursor.description], cursor.fetchall()) == ([word, "more"], [(word, [word])] * 5)
    with client.cursor().copy("COPY words TO STDOUT") as copy:
        assert b"".join(copy) == line * 5
    client.execute(f'LISTEN "{word}"')
    stored.execute("SELECT pg_notify(%s, %s)", [word, word])
    assert [(one.channel, one.payload) for one in client.notifies(stop_after=1)] == [(word, word)]
    for statement, state, said in [(f'TABLE "{word}"', "42P01", word), ("SELECT chr(26085)", "22P05", "0xe6 0x97 0xa5")]:
        try:
            client.execute(statement)
            raise AssertionError(statement)
        except psycopg.Error as error:
            assert error.sqlstate == state and said in str(error), error
    client.execute("SET client_encoding = UTF8; DROP TABLE words")
    assert client.execute("SELECT '日', length('日')").fetchone() == ("日", 1)

# What is not UTF-8 is an error of its statement alone.
assert stored.pgconn.exec_(b"SELECT '\xff'").error_field(psycopg.pq.DiagnosticField.SQLSTATE) == b"22021"
stored.execute("SELECT 1")
print(psycopg.__version__)
