"""Alembic: migrations are generated from models, applied over data, found complete, and taken back."""

import pathlib

import alembic
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from sqlalchemy.dialects import postgresql

ENVIRONMENT = """
from alembic import context
with context.config.attributes["engine"].connect() as connection:
    context.configure(connection, target_metadata=context.config.attributes["models"], compare_server_default=True)
    with context.begin_transaction():
        context.run_migrations()
"""


def models(version):
    tables = sa.MetaData()
    later = [sa.Column("seen", sa.DateTime(timezone=True), server_default=sa.func.now()), sa.Index("by_seen", "seen")]
    sa.Table("users", tables, sa.Column("id", sa.Integer, primary_key=True),
             sa.Column("name", sa.String(20 * version), nullable=False, server_default="nobody"),
             sa.Column("visits", sa.Integer if version == 1 else sa.BigInteger, server_default="0", comment=f"version {version}"),
             sa.Column("active", sa.Boolean, server_default=sa.true()), sa.Column("data", postgresql.JSONB, server_default="{}"),
             sa.UniqueConstraint("name", name="one_name"), *(later if version > 1 else []))
    sa.Index("by_lower", sa.func.lower(tables.tables["users"].c.name))
    if version > 1:
        sa.Table("posts", tables, sa.Column("id", sa.Uuid, primary_key=True, server_default=sa.text("gen_random_uuid()")),
                 sa.Column("author", sa.ForeignKey("users.id", name="by_user", ondelete="SET NULL", deferrable=True)))
    return tables


engine, config = sa.create_engine("postgresql+psycopg://"), Config("alembic.ini")
command.init(config, "migrations")
pathlib.Path("migrations/env.py").write_text(ENVIRONMENT)
config = Config("alembic.ini", attributes={"engine": engine})
for version in (1, 2):
    config.attributes["models"] = models(version)
    command.revision(config, f"version {version}", autogenerate=True)
    command.upgrade(config, "head")
    # It raises if the database differs from the models in anything.
    command.check(config)
    with engine.begin() as connection:
        connection.execute(sa.text("INSERT INTO users (name) VALUES (:name)"), {"name": "x" * 20 * version})

with engine.begin() as connection:
    assert connection.scalar(sa.text("DELETE FROM users WHERE length(name) > 20 RETURNING id")) == 2
command.downgrade(config, "-1")
with engine.begin() as connection:
    assert connection.execute(sa.text("SELECT * FROM users")).all() == [(1, "x" * 20, 0, True, {})]
command.downgrade(config, "base")
assert sa.inspect(engine).get_table_names() == ["alembic_version"]
print(alembic.__version__)
