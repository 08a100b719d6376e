# Loads and signs a zone, edits it concurrently, and checks signatures and the order of NSEC and NSEC3 records.
# apt: pdns-server=4.7.* pdns-backend-pgsql=4.7.* bind9-dnsutils
psql -Xq -vON_ERROR_STOP=1 -f "$PREFIX/usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql"
cat >pdns.conf <<END
module-dir=$(echo "$PREFIX"/usr/lib/*/pdns)
socket-dir=$PWD
local-address=127.0.0.1:$HTTP_PORT
security-poll-suffix=
cache-ttl=0
query-cache-ttl=0
negquery-cache-ttl=0
zone-metadata-cache-ttl=0
dnssec-key-cache-ttl=0
launch=gpgsql
gpgsql-host=$PGHOST
gpgsql-port=$PGPORT
gpgsql-user=$PGUSER
gpgsql-dbname=$PGDATABASE
gpgsql-dnssec=yes
dnsupdate=yes
END
cat >zone <<'END'
$TTL 60
@ SOA ns admin 1 60 60 60 60
@ NS ns
ns A 192.0.2.1
_sip TXT "sip"
a A 192.0.2.2
z.a A 192.0.2.3
a-b A 192.0.2.4
*.wild A 192.0.2.5
END
util() { pdnsutil --config-dir=. "$@"; }
util load-zone fruit.test zone
util secure-zone fruit.test
util rectify-zone fruit.test
util check-zone fruit.test

pdns_server --config-dir=. &
ask() { dig @127.0.0.1 -p "$HTTP_PORT" +norecurse "$@"; }
until ask fruit.test SOA &>/dev/null; do kill -0 $!; sleep 1; done
equal "$(ask +short any.wild.fruit.test)" 192.0.2.5

# Canonical order compares labels from the right, by bytes.
name=fruit.test.
for next in _sip. a. z.a. a-b. ns. '*.wild.' ''; do
  name=$(ask +dnssec +noall +answer "$name" NSEC | awk '$4 == "NSEC" { print $5 }')
  equal "$name" "${next}fruit.test."
done
equal "$(ask +dnssec +noall +authority b.fruit.test | awk '$4 == "NSEC" { print $1, $5 }' | sort | xargs)" \
  'a-b.fruit.test. ns.fruit.test. fruit.test. _sip.fruit.test.'

add() { printf 'server 127.0.0.1 %s\nzone fruit.test\nadd h%s.fruit.test 60 A 192.0.2.9\nsend\n' "$HTTP_PORT" $BASHPID | nsupdate -v; }
three add
equal "$(ask +short fruit.test AXFR | grep -c 192.0.2.9)" 3

# delv validates answers and denials against the zone's key.
ask +short fruit.test DNSKEY | awk '{ printf "trust-anchors { fruit.test. static-key %s %s %s \"%s%s\"; };\n", $1, $2, $3, $4, $5 }' >anchor
validate() {
  for name in a 0 b y.a zz any.wild; do
    delv @127.0.0.1 -p "$HTTP_PORT" -a anchor +root=fruit.test $name.fruit.test | grep 'fully validated'
  done
}
three validate
util set-nsec3 fruit.test '1 0 0 -'
util rectify-zone fruit.test
ask +dnssec b.fruit.test | grep -w NSEC3
three validate
