# The programs that come with PostgreSQL: for databases, roles and upkeep, pg_dumpall, pg_restore, pgbench's tables, psql's \d family.
ask() { psql -X -At -v ON_ERROR_STOP=1 -c "$@"; }
createuser --createdb --connection-limit 5 clerk
createdb --owner clerk --encoding UTF8 --template template0 ledger 'what is owed'
pg_isready
PGDATABASE=ledger
pgbench --quiet --initialize --init-steps dtpf --foreign-keys
ask 'INSERT INTO pgbench_branches VALUES (1, 0); GRANT SELECT ON pgbench_branches TO clerk; CREATE VIEW branches AS TABLE pgbench_branches'
vacuumdb --analyze --jobs 2
vacuumdb --full --table pgbench_branches
vacuumdb --analyze-in-stages
reindexdb --table pgbench_branches --concurrently
reindexdb --index pgbench_branches_pkey
reindexdb --schema public
clusterdb

# Left out: \dAo, \dP+ and \dx+ are refused, and \dF finds no text search.
for command in d da dA dAc dAf dAp db dc dconfig dC dd ddp dD des det deu dew dE df dg di dl dL dm dn do dO dp dP drds dRp dRs \
  ds dt dT du dv dx dX dy l z; do
  echo "\\$command"
  [[ $command == @(dd|ddp|dp|drds|dP|dRp|dx|dX|z) ]] || echo "\\$command+"
done | psql -X -v ON_ERROR_STOP=1 -f - -c '\d+ pgbench_accounts' -c '\d+ pgbench_accounts_pkey' -c '\sv branches' -c '\do +' -c '\dTS' >/dev/null

grep 'CREATE ROLE clerk' <<<"$(pg_dumpall --globals-only)"
pg_dump --format custom --file ledger.dump
createdb restored
pg_restore --exit-on-error --jobs 2 --dbname restored ledger.dump
pg_restore --exit-on-error --clean --if-exists --single-transaction --dbname restored ledger.dump
[[ $(ask "SET ROLE clerk; SELECT bid FROM pgbench_branches" -q -d restored) == 1 ]]
PGDATABASE=postgres
dropdb restored
dropdb ledger
dropuser clerk
psql --version | cut -d' ' -f3
