# Searches, replaces and deletes nodes, as vector and as halfvec. Each HNSW index starts on an empty table.
# pip: llama-index-vector-stores-postgres==0.9.0 llama-index-core==0.14.26
# extension: vector
PYTHONPATH=${0%/*} python -B - <<'END'
import os, subprocess
from llama_index.core.schema import TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.postgres import PGVectorStore
from sqlalchemy import Engine, event
from vectors import DIMENSIONS, LIMIT, Library, embed, shelf

def add(texts):
    store.add([TextNode(id_=str(n), text=text, embedding=embed(text), metadata={"shelf": shelf(n)}) for n, text in texts.items()])

def search(query, **options):
    found = store.query(VectorStoreQuery(query_embedding=embed(query), similarity_top_k=LIMIT, **options))
    return [(int(n), 1 - similarity) for n, similarity in zip(found.ids, found.similarities)]

def shelves(operator, value):
    return MetadataFilters(filters=[MetadataFilter(key="shelf", value=value, operator=operator)])

def check():
    library.check(search)
    library.check(lambda query: search(query, filters=shelves("!=", "bottom")), "top")
    library.check(lambda query: search(query, filters=shelves("==", "top")), "top", needs_index=False)

for kind in ["vector", "halfvec"]:
    store = PGVectorStore.from_params(
        connection_string=os.environ["DATABASE_URL"].replace("postgresql", "postgresql+psycopg2", 1),
        async_connection_string=os.environ["DATABASE_URL"].replace("postgresql", "postgresql+asyncpg", 1),
        table_name=kind,
        embed_dim=DIMENSIONS,
        use_halfvec=kind == "halfvec",
        hnsw_kwargs={"hnsw_m": 16, "hnsw_ef_construction": 64, "hnsw_ef_search": 40, "hnsw_dist_method": f"{kind}_cosine_ops"},
    )
    library = Library(f"data_{kind}_embedding_idx")
    event.listen(Engine, "before_cursor_execute", library.explain)
    add(library.texts)
    subprocess.run(["psql", "-Xqc", "ANALYZE"], check=True)
    check()

    changed = library.rewrite()
    store.delete_nodes([str(n) for n in changed])
    add(changed)
    store.delete_nodes([str(n) for n in library.remove()])
    check()
    event.remove(Engine, "before_cursor_execute", library.explain)
END
rows 'SELECT pg_typeof(embedding), count(*) FROM data_vector GROUP BY 1' 'vector|2300'
rows 'SELECT pg_typeof(embedding), count(*) FROM data_halfvec GROUP BY 1' 'halfvec|2300'
