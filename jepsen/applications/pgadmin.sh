# Registers the server, opens every tab of every object in the tree, and edits rows in the query tool.
# pip: pgadmin4==9.18 requests
psql -Xq -vON_ERROR_STOP=1 -f "${0%/*}/shop.sql"
cat >config_local.py <<END
SERVER_MODE = MASTER_PASSWORD_REQUIRED = USE_OS_SECRET_STORAGE = UPGRADE_CHECK_ENABLED = LLM_ENABLED = AUTO_DISCOVER_SERVERS = False
DATA_DIR = "$PWD/data"
DEFAULT_SERVER_PORT = $HTTP_PORT
END
PYTHONPATH=$PWD serve /misc/ping pgadmin4
python - <<'END'
import os, re, time
import requests

session = requests.Session()
root = f"http://127.0.0.1:{os.environ['HTTP_PORT']}"
session.get(f"{root}/browser/")
session.headers["X-pgA-CSRFToken"] = re.search(r"csrf_token'\] = '(.*?)'", session.get(f"{root}/browser/js/utils.js").text)[1]
routes = session.get(f"{root}/browser/js/endpoints.js").text
failures = []

def call(path, body=None, method=None):
    response = session.request(method or ("GET" if body is None else "POST"), root + path, json=body)
    if "Unimplemented method" in response.text:
        return {"data": []}
    if not response.ok:
        failures.append((path, response.text[-600:]))
        return {"data": []}
    return response.json() if response.content else None

login = {"host": os.environ["PGHOST"], "port": int(os.environ["PGPORT"]), "username": "postgres", "db": os.environ["PGDATABASE"]}
options = {"name": "test", "connect_now": True, "connection_params": [], "db_res": [login["db"]], "db_res_type": "databases"}
server = call("/browser/server/obj/1/", login | options)["node"]["_id"]
pages = {}

def browse(kind, ids, name):
    """Opens the tabs of an object, and then its children."""
    for tab in ["obj", "sql", "stats", "dependency", "dependent"]:
        if f"'NODE-{kind}.{tab}_id'" in routes and kind != "server":
            pages[kind, name, tab] = call(f"/browser/{kind}/{tab}/{ids}")
    if f"'NODE-{kind}.children_id'" not in routes or kind in ["trigger", "partition"]:
        return

    for child in call(f"/browser/{kind}/children/{ids}")["data"]:
        nodes = [child]
        if child["_type"].startswith("coll-"):
            collection = child["_type"].removeprefix("coll-")
            nodes = call(f"/browser/{collection}/nodes/{ids}/")["data"]
            pages[collection, name, "list"] = call(f"/browser/{collection}/obj/{ids}/")
        # The extensions' own objects would take most of the time.
        for node in nodes:
            if node["_type"] != "catalog" and not re.search("citext|gbt|_dist|^[^a-z]", node["label"]):
                browse(node["_type"], f"{ids}/{node['_id']}", node["label"])

browse("server", f"1/{server}", "test")
database = pages["database", login["db"], "obj"]["oid"]
for chart in ["activity", "locks", "prepared", "config"]:
    call(f"/dashboard/{chart}/{server}" + ("" if chart == "config" else f"/{database}"))
call(f"/dashboard/dashboard_stats/{server}/{database}?chart_names=session_stats,tps_stats,ti_stats,to_stats,bio_stats")
found = call(f"/search_objects/search/{server}/{database}?text=orders&type=all")["data"]
assert not failures, "\n".join(map(str, failures))

assert {"table", "view", "function", "index", "sequence", "foreign_key"} <= {match["type"] for match in found}
for kind, name, text in [
    ("table", "orders", "gross numeric GENERATED ALWAYS AS (((net)::numeric * 1.2)) STORED"),
    ("table", "orders", "GRANT UPDATE(state) ON public.orders TO PUBLIC"),
    ("table", "customers", "id integer NOT NULL GENERATED ALWAYS AS IDENTITY"),
    ("table", "visits", "PARTITION OF archive.visits"),
    ("index", "open_orders", "(customer ASC NULLS LAST, placed DESC NULLS FIRST)"),
    ("index", "by_name", "text_pattern_ops"),
    ("exclusion_constraint", "slots_room_during_excl", "during WITH &&"),
    ("trigger", "touch", "BEFORE UPDATE OF state"),
    ("function", "discount(amount numeric, percent integer)", "percent integer DEFAULT 10"),
    ("type", "state", "('new', 'paid')"),
    ("view", "paid_orders", "check_option=cascaded"),
]:
    assert text in pages[kind, name, "sql"], pages[kind, name, "sql"]
assert "public.paid_orders" in str(pages["table", "orders", "dependent"])

def query(sql):
    assert call("/sqleditor/query_tool/start/1", {"sql": sql})["data"]["status"]
    while (result := call("/sqleditor/poll/1")["data"])["status"] == "Busy":
        time.sleep(0.1)
    return result

call(f"/sqleditor/initialize/sqleditor/1/1/{server}/{database}", {"dbname": login["db"]})
result = query("SELECT id, net FROM orders ORDER BY id")
assert result["primary_keys"] == {"id": "int8"} and result["result"] == [["1", "10.00"], ["2", "20.00"]], result
change = {"updated": {"0": {"data": {"net": "15"}, "primary_keys": {"id": 1}}}, "added": {}, "deleted": {}}
assert call("/sqleditor/save/1", change)["data"]["status"]
assert query("SELECT sum(gross) FROM orders")["result"] == [["42.000"]]
completions = call("/sqleditor/autocomplete/1", ["SELECT o. FROM orders o", "SELECT o."])["data"]["result"]
assert {"net", "gross"} <= completions.keys(), completions
END
