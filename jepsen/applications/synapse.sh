# Registers a user, creates a room, sends messages, and finds them by sync and by search.
# pip: matrix-synapse==1.163.2 psycopg2-binary
cat >homeserver.yaml <<END
server_name: localhost
report_stats: false
trusted_key_servers: []
federation_domain_whitelist: []
signing_key_path: signing.key
macaroon_secret_key: test
enable_registration: true
enable_registration_without_verification: true
listeners: [{port: $HTTP_PORT, bind_addresses: [127.0.0.1], type: http, resources: [{names: [client]}]}]
database: {name: psycopg2, args: {dsn: "$DATABASE_URL", cp_min: 3, cp_max: 6}}
END
generate_signing_key -o signing.key
update_synapse_database --database-config homeserver.yaml --run-background-updates
rows 'SELECT count(*) FROM background_updates' 0
serve /health synapse_homeserver -c homeserver.yaml

api=/_matrix/client/v3
token=$(http $api/register -d '{"username": "ann", "password": "test", "auth": {"type": "m.login.dummy"}}' | jq -r .access_token)
call() { http "$api$1" -H "Authorization: Bearer $token" "${@:2}"; }

room=$(call /createRoom -d '{"name": "Fruit"}' | jq -r .room_id)
for word in apples pears plums; do
  call "/rooms/$room/send/m.room.message/$word" -X PUT -d "{\"msgtype\": \"m.text\", \"body\": \"ripe $word\"}"
done
equal "$(call /sync | jq -r '.rooms.join[].timeline.events[-1].content.body')" 'ripe plums'
found=$(call /search -d '{"search_categories": {"room_events": {"search_term": "pear"}}}')
equal "$(jq -c '.search_categories.room_events | [.count, .highlights]' <<<"$found")" '[1,["pears"]]'
