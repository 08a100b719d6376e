# Lists every kind of object, edits tables concurrently, and generates TypeScript types.
# conda: nodejs=22
# npm: @supabase/postgres-meta@0.99.0
psql -Xq -vON_ERROR_STOP=1 -f "${0%/*}/shop.sql"
export PG_META_HOST=127.0.0.1 PG_META_PORT=$HTTP_PORT PG_META_DB_URL=$DATABASE_URL
serve /health node node_modules/@supabase/postgres-meta/dist/server/server.js

for kind in column-privileges columns config config/version extensions foreign-tables functions indexes materialized-views policies \
  publications roles schemas table-privileges tables triggers types views; do
  http /$kind >"${kind/\//-}.json" || { cat "${kind/\//-}.json"; false; }
done
# listed KIND NAME FILTER EXPECTED
listed() { equal "$(jq -c ".[] | select(.name == \"$2\") | $3" "$1.json")" "$4"; }
listed tables orders '[.comment, .primary_keys[].name, .relationships[].target_table_name]' '["One row for each purchase","id","customers"]'
listed columns mail 'select(.table == "customers") | [.format, .is_nullable, .is_unique]' '["citext",false,true]'
listed functions discount '[.argument_types, .behavior]' '["amount numeric, percent integer DEFAULT 10","IMMUTABLE"]'
listed extensions citext '[.schema, .installed_version]' '["public","1.6"]'
listed policies own '[.command, .roles]' '["SELECT",["public"]]'
listed triggers touch '[.activation, .events]' '["BEFORE",["UPDATE"]]'
listed types state .enums '["new","paid"]'
listed views paid_orders .is_updatable true

edit() {
  local name=t$BASHPID id
  id=$(http /tables -d "{\"name\": \"$name\"}" | jq .id)
  http /columns -d "{\"table_id\": $id, \"name\": \"id\", \"type\": \"int8\", \"is_identity\": true}"
  http /columns -d "{\"table_id\": $id, \"name\": \"n\", \"type\": \"int4\", \"is_unique\": true, \"check\": \"n > 0\"}"
  equal "$(http "/columns/$id.2" -X PATCH -d '{"name": "size", "type": "int8", "is_unique": false, "check": "n > 1"}' |
    jq -c '[.name, .format, .is_unique, .check]')" '["size","int8",false,"size > 1"]'
  equal "$(http "/tables/$id" -X PATCH -d '{"schema": "archive", "rls_enabled": true, "primary_keys": [{"name": "id"}]}' |
    jq -c '[.schema, .rls_enabled, .primary_keys[].name]')" '["archive",true,"id"]'
  http /policies -d "{\"name\": \"big\", \"schema\": \"archive\", \"table\": \"$name\", \"definition\": \"size > 9\"}"
  equal "$(http /query -d "{\"query\": \"INSERT INTO archive.$name (size) VALUES (2) RETURNING *\"}")" '[{"id":1,"size":2}]'
  http "/tables/$id" -X DELETE -d '{}'
}
three edit

http /generators/typescript >types.ts
grep -F 'state: "new" | "paid"' types.ts
grep -F 'foreignKeyName: "orders_customer_fkey"' types.ts
