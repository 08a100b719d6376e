# Searches, updates and deletes documents in both vector stores, through an HNSW index.
# pip: langchain-postgres==0.0.19 langchain-core==1.9.8 psycopg[binary]
# extension: vector
PYTHONPATH=${0%/*} python -B - <<'END'
import os
import psycopg
from langchain_core.embeddings import Embeddings
from langchain_postgres import Column, PGEngine, PGVector, PGVectorStore
from langchain_postgres.v2.indexes import HNSWIndex, HNSWQueryOptions
from sqlalchemy import Engine, event
from vectors import DIMENSIONS, LIMIT, Library, embed, shelf

class Fake(Embeddings):
    def embed_query(self, text):
        return embed(text)

    def embed_documents(self, texts):
        return [embed(text) for text in texts]

def url(driver):
    return os.environ["DATABASE_URL"].replace("postgresql", f"postgresql+{driver}", 1)

def exercise(store, index, create_index):
    def add(texts):
        store.add_texts(list(texts.values()), [{"shelf": shelf(n)} for n in texts], ids=[str(n) for n in texts])

    def search(query, **options):
        return [(int(found.id), score) for found, score in store.similarity_search_with_score(query, LIMIT, **options)]

    def check():
        library.check(search)
        library.check(lambda query: search(query, filter={"shelf": {"$nin": ["bottom"]}}), "top")
        library.check(lambda query: search(query, filter={"shelf": "top"}), "top", needs_index=False)

    library = Library(index)
    event.listen(Engine, "before_cursor_execute", library.explain)
    add(library.texts)
    create_index()
    db.execute("ANALYZE")
    check()

    add(library.rewrite())
    store.delete([str(n) for n in library.remove()])
    check()
    assert len(store.max_marginal_relevance_search("topic3 question", k=4)) == 4
    event.remove(Engine, "before_cursor_execute", library.explain)

db = psycopg.connect(autocommit=True)
engine = PGEngine.from_connection_string(url("asyncpg"))
engine.init_vectorstore_table(
    "documents", DIMENSIONS, id_column=Column("langchain_id", "text"), metadata_columns=[Column("shelf", "text")]
)
store = PGVectorStore.create_sync(
    engine, Fake(), "documents", metadata_columns=["shelf"], index_query_options=HNSWQueryOptions(ef_search=60)
)
exercise(store, "documents_nearest", lambda: store.apply_vector_index(HNSWIndex("documents_nearest"), concurrently=True))
store.reindex("documents_nearest")
assert store.is_valid_index("documents_nearest")

# The older store has no API for indexes.
store = PGVector(Fake(), connection=url("psycopg"), embedding_length=DIMENSIONS)
create = "CREATE INDEX embedding_nearest ON langchain_pg_embedding USING hnsw (embedding vector_cosine_ops)"
exercise(store, "embedding_nearest", lambda: db.execute(create))
END
rows 'SELECT (SELECT count(*) FROM documents), count(*) FROM langchain_pg_embedding' '2300|2300'
