# Migrates a SQLite database with its indexes, foreign keys and sequences. pgloader is Debian's.
python3 - <<'END'
import sqlite3

with sqlite3.connect("source.db") as db:
    db.executescript("""
        CREATE TABLE authors (id integer PRIMARY KEY AUTOINCREMENT, name text UNIQUE);
        CREATE TABLE books (id integer PRIMARY KEY, author integer REFERENCES authors (id), price real);
        CREATE INDEX by_author ON books (author);
    """)
    db.executemany("INSERT INTO authors VALUES (?, ?)", [(n, f"author {n}") for n in range(1, 11)])
    db.executemany("INSERT INTO books VALUES (?, ?, 1.5)", [(n, n % 10 + 1) for n in range(1000)])
END
pgloader --root-dir "$PWD" --on-error-stop source.db "$DATABASE_URL" 2>&1 | tee log
equal "$(grep -cE 'ERROR|FATAL' log)" 0
rows 'SELECT count(*), sum(price) FROM books JOIN authors ON author = authors.id' '1000|1500'
rows "SELECT count(*) FROM pg_constraint WHERE conrelid = 'books'::regclass" 2
equal "$(psql -XAtqc 'INSERT INTO authors DEFAULT VALUES RETURNING id')" 11
