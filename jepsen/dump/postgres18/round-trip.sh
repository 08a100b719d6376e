#!/usr/bin/env bash
# round-trip.sh BIN SOURCE MERIDIAN TARGET: copies database.sql from PostgreSQL 18 to Meridian, and from there to another
# PostgreSQL 18. All three must give the same dump, and the same output for answers.sql.
#
# BIN holds PostgreSQL 18's programs. The other arguments are the loopback ports of three fresh servers. Files go into the
# current directory.
set -euo pipefail
here=$(dirname "$0") source=$2 meridian=$3 target=$4
export PATH=$1:$PATH PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres PGTZ=UTC PGMINPROTOCOLVERSION=3.2

run() {
  psql -X -q -v ON_ERROR_STOP=1 -p "$@"
}

dump() {
  pg_dumpall -p "$1" --roles-only | grep ' shop_' >"$1.roles"
  pg_dump -p "$1" --format custom --statistics --file "$1.archive" shop
  pg_dump -p "$1" --restrict-key key shop | grep -v '^-- Dumped from' >"$1.dump"
}

# restore FROM TO
restore() {
  run "$2" -f "$1.roles"
  pg_restore -p "$2" --exit-on-error --create --dbname postgres "$1.archive" 2>"$2.log" || { cat "$2.log" >&2; return 1; }
}

run "$meridian" -c 'ALTER ROLE ALL SET postgresql_version = 18'
run "$source" -f "$here/database.sql" >/dev/null
dump "$source"
restore "$source" "$meridian"
dump "$meridian"
restore "$meridian" "$target"
dump "$target"

# Every describe command of psql must succeed.
for command in d da dA dAc dAf dAo dAp db dc dconfig dC dd ddp dD des det deu dew dE df dF dFd dFp dFt dg di dl dL dm dn do \
  dO dp dP drds drg dRp dRs ds dt dT du dv dx dX dy l z; do
  echo "\\$command"
  [[ $command == @(dd|ddp|dp|dF|dFp|drds|drg|dRp|dX|z) ]] || echo "\\$command+"
done | run "$meridian" --dbname shop -f - >/dev/null

for port in "$source" "$meridian" "$target"; do
  psql -X -p "$port" --dbname shop --echo-all -v VERBOSITY=sqlstate <"$here/answers.sql" >"$port.answers" 2>&1
done

status=0
for port in "$meridian" "$target"; do
  for kind in roles dump answers; do
    diff -u "$source.$kind" "$port.$kind" || status=1
  done
done
((status == 0))
echo "$(wc -l <"$source.dump") lines of dump and $(wc -l <"$source.answers") of answers are equal on all three"
