# Derives a GraphQL API from a schema, and serves mutations and a nested query.
# conda: nodejs=22
# npm: postgraphile@5.1.5
psql -Xc "CREATE TABLE authors (id int PRIMARY KEY, name text NOT NULL);
  CREATE TABLE books (id serial PRIMARY KEY, author_id int REFERENCES authors, title text);
  CREATE INDEX ON books (author_id);
  CREATE FUNCTION authors_initial(a authors) RETURNS text LANGUAGE sql STABLE AS 'SELECT left(a.name, 1)';
  INSERT INTO authors VALUES (1, 'Ann')"
postgraphile -P postgraphile/presets/amber -c "$DATABASE_URL" -n 127.0.0.1 -p "$HTTP_PORT" &

query() { http /graphql --retry-connrefused --retry 6 --max-time 120 -d "$(jq -n --arg query "$1" '{$query}')"; }
three query 'mutation { createBook(input: {book: {authorId: 1, title: "Pears"}}) { book { rowId } } }'
found=$(query '{ allAuthors { nodes { initial booksByAuthorId(first: 1) { totalCount nodes { title } } } } }')
equal "$(jq -c '[.. | scalars]' <<<"$found")" '["A",3,"Pears"]'
