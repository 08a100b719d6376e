# Sqitch holds a lock on its registry in one session while psql changes the schema in another.
export SQITCH_FULLNAME=Clerk SQITCH_EMAIL=clerk@example.com TZ=UTC
change() {
  sqitch add "$1" --note "$1" "${@:3}"
  echo "BEGIN; $2; COMMIT;" >"deploy/$1.sql"
  echo "DROP TABLE $1;" >"revert/$1.sql"
  echo "SELECT id FROM $1 WHERE false;" >"verify/$1.sql"
}
tables() { psql -X -At -c "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'"; }
sqitch init shop --engine pg --target "db:pg:$PGDATABASE"
change customers 'CREATE TABLE customers (id serial PRIMARY KEY, name text NOT NULL)'
sqitch tag first --note first
change orders 'CREATE TABLE orders (id serial PRIMARY KEY, customer int REFERENCES customers)' --requires customers
sqitch deploy --verify
sqitch verify
sqitch status
[[ $(tables) == 'customers orders' ]]
sqitch revert -y --to @first
[[ $(tables) == customers ]]

# A change that fails takes back those of its deployment.
change broken 'CREATE TABLE broken (id int REFERENCES nowhere)'
if sqitch deploy; then exit 1; fi
[[ $(tables) == customers ]]
[[ $(sqitch --no-pager log --format 'format:%e %n' --no-headers --reverse | tr '\n' ,) == 'deploy customers,deploy orders,revert orders,deploy orders,fail broken,revert orders,' ]]
sqitch --version | cut -d' ' -f3
