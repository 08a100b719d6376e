# Creates the schema, stores leases, and reads the counters that its triggers maintain. Serves no interface.
# apt: kea-admin=2.2.* kea-dhcp4-server=2.2.* kea-common socat
export KEA_PIDFILE_DIR=$PWD KEA_LOCKFILE_DIR=$PWD
psql -Xq -vON_ERROR_STOP=1 -f "$PREFIX/usr/share/kea/scripts/pgsql/dhcpdb_create.pgsql"
hooks=$(echo "$PREFIX"/usr/lib/*/kea/hooks)
cat >kea.conf <<END
{"Dhcp4": {
  "interfaces-config": {"interfaces": []},
  "control-socket": {"socket-type": "unix", "socket-name": "$PWD/control"},
  "lease-database": {"type": "postgresql", "host": "$PGHOST", "port": $PGPORT, "user": "$PGUSER", "name": "$PGDATABASE"},
  "hooks-libraries": [{"library": "$hooks/libdhcp_lease_cmds.so"}, {"library": "$hooks/libdhcp_stat_cmds.so"}],
  "subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.1 - 192.0.2.100"}]}]
}}
END
kea-dhcp4 -c kea.conf &
until [[ -S control ]]; do kill -0 $!; sleep 1; done

# call COMMAND ARGUMENTS FILTER
call() { socat -t 60 - UNIX:control <<<"{\"command\": \"$1\", \"arguments\": {$2}}" | jq -c "${3:-.result}"; }
for n in {10..19}; do
  equal "$(call lease4-add "\"ip-address\": \"192.0.2.$n\", \"hw-address\": \"02:00:00:00:00:$n\", \"hostname\": \"h$n\"")" 0
done
equal "$(call lease4-add '"ip-address": "192.0.2.10", "hw-address": "02:00:00:00:00:99"')" 1
equal "$(call lease4-update '"ip-address": "192.0.2.11", "hw-address": "02:00:00:00:00:11", "state": 1')" 0
equal "$(call lease4-del '"ip-address": "192.0.2.12"')" 0
equal "$(call lease4-get-page '"from": "192.0.2.11", "limit": 2' '[.arguments.leases[].hostname]')" '["h13","h14"]'
equal "$(call stat-lease4-get '"subnet-id": 1' '.arguments."result-set".rows[0][-2:]')" '[8,1]'
rows 'SELECT address, hwaddr, state FROM lease4DumpData() LIMIT 1' '192.0.2.10|02:00:00:00:00:10|0'
