# Stores JSON records, and filters and deletes them.
# pip: kinto==26.5.0 sqlalchemy<2.1 zope.sqlalchemy psycopg2-binary
cat >kinto.ini <<END
[server:main]
use = egg:waitress#main
listen = 127.0.0.1:$HTTP_PORT
[app:main]
use = egg:kinto
multiauth.policies = basicauth
kinto.userid_hmac_secret = test
END
for part in storage cache permission; do
  printf 'kinto.%s\n' "${part}_backend = kinto.core.$part.postgresql" "${part}_url = $DATABASE_URL" >>kinto.ini
done
kinto migrate --ini kinto.ini
serve /v1/ kinto start --ini kinto.ini

call() { http "/v1/buckets/orchard$1" -u ann:test "${@:2}"; }
call '' -X PUT
call /collections/fruit -X PUT
for n in 1 2 3 4; do call /collections/fruit/records -d "{\"data\": {\"n\": $n}}"; done
call '/collections/fruit/records?n=3' -X DELETE
equal "$(call '/collections/fruit/records?min_n=2&_sort=-n' | jq -c '[.data[].n]')" '[4,2]'
