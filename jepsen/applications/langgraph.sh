# Searches, updates and deletes memories in the store. Its migrations create an HNSW index on an empty table.
# pip: langgraph-checkpoint-postgres==3.3.1 langgraph-checkpoint==4.4.2 psycopg[binary]
# extension: vector
PYTHONPATH=${0%/*} python -B - <<'END'
import psycopg
from langgraph.store.base import PutOp
from langgraph.store.postgres import PostgresStore
from psycopg.rows import dict_row
from vectors import DIMENSIONS, LIMIT, Library, embed, shelf

NAMESPACE = ("memories", "ada")
library = Library("store_vectors_embedding_idx")

class ExplainingCursor(psycopg.Cursor):
    def execute(self, query, params=None, **options):
        if "<=>" in query:
            super().execute(f"EXPLAIN {query}", params, **options)
            library.plans.append("\n".join(row["QUERY PLAN"] for row in self.fetchall()))
        return super().execute(query, params, **options)

def put(texts):
    store.batch([PutOp(NAMESPACE, str(n), {"text": text, "shelf": shelf(n)}) for n, text in texts.items()])

def search(query, prefix=(), **options):
    return [(int(item.key), 1 - item.score) for item in store.search(prefix, query=query, limit=LIMIT, **options)]

def check():
    library.check(search)
    library.check(lambda query: search(query, NAMESPACE))
    library.check(lambda query: search(query, NAMESPACE, filter={"shelf": {"$ne": "bottom"}}), "top")
    library.check(lambda query: search(query, NAMESPACE, filter={"shelf": "top"}), "top", needs_index=False)

# These are the options of PostgresStore.from_conn_string, and the cursor.
db = psycopg.connect(autocommit=True, prepare_threshold=0, row_factory=dict_row, cursor_factory=ExplainingCursor)
store = PostgresStore(db, index={"dims": DIMENSIONS, "embed": lambda texts: [embed(t) for t in texts], "fields": ["text"]})
store.setup()
put(library.texts)
db.execute("ANALYZE")
check()

put(library.rewrite())
store.batch([PutOp(NAMESPACE, str(n), None) for n in library.remove()])
check()
END
rows 'SELECT (SELECT count(*) FROM store), count(*) FROM store_vectors' '2300|2300'
