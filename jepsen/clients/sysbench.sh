# sysbench: its read-only load and its mixed one, which tries again what meets a conflict.
bench() { sysbench "$@" --db-driver=pgsql --pgsql-host="$PGHOST" --pgsql-port="$PGPORT" --pgsql-user="$PGUSER" --pgsql-db="$PGDATABASE" --table-size=1000; }
bench oltp_read_write prepare
for load in oltp_read_only oltp_read_write; do
  grep -E 'transactions: +40 ' <<<"$(bench "$load" run --threads=4 --events=40 --time=0)"
done
[[ $(psql -X -At -c 'SELECT count(*) FROM sbtest1') == 1000 ]]
bench oltp_read_write cleanup
sysbench --version | cut -d' ' -f2
