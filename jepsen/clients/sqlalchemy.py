"""SQLAlchemy: related models, a failure and its rollback, locks, reflection, and a test that is rolled back to a savepoint."""

import enum

import sqlalchemy
from sqlalchemy import CheckConstraint, ForeignKey, Index, MetaData, String, create_engine, func, inspect, select, text
from sqlalchemy.dialects.postgresql import ARRAY, JSONB, insert
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, joinedload, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Kind(enum.Enum):
    cat = 1
    hen = 2


class Person(Base):
    __tablename__ = "person"
    __table_args__ = (CheckConstraint("age >= 0", name="born"), Index("adults", "age", postgresql_where=text("age > 17")))
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(String(30), unique=True, comment="as called")
    age: Mapped[int | None]
    pets: Mapped[list["Pet"]] = relationship(cascade="all, delete-orphan", passive_deletes=True)


class Pet(Base):
    __tablename__ = "pet"
    id: Mapped[int] = mapped_column(sqlalchemy.Identity(start=10), primary_key=True)
    owner: Mapped[int] = mapped_column(ForeignKey("person.id", ondelete="CASCADE"))
    kind: Mapped[Kind]
    tricks: Mapped[list[str]] = mapped_column(ARRAY(String), server_default="{}")
    notes: Mapped[dict | None] = mapped_column(JSONB)


engine = create_engine("postgresql+psycopg://")
Base.metadata.create_all(engine)
with Session(engine) as session:
    pets = [Pet(kind=Kind.cat, tricks=["sit"], notes={"fur": {"colour": "red"}}), Pet(kind=Kind.hen)]
    session.add_all([Person(name="ada", age=36, pets=pets), Person(name="grace", age=85), Person(name="alan")])
    session.commit()
    ada = session.scalars(select(Person).where(Person.name == "ada").with_for_update()).one()
    ada.age += 1
    session.commit()
    assert len(session.scalars(select(Person).options(joinedload(Person.pets)).order_by(Person.id).limit(1)).unique().one().pets) == 2
    assert session.scalar(select(Pet.kind).where(Pet.notes["fur", "colour"].astext == "red", Pet.tricks.contains(["sit"]))) == Kind.cat

    session.add(Person(name="ada"))
    try:
        session.commit()
        raise SystemExit("a duplicate name was accepted")
    except IntegrityError:
        session.rollback()
    upsert = insert(Person).values(name="alan", age=41)
    assert session.scalar(upsert.on_conflict_do_update("person_name_key", set_={"age": upsert.excluded.age}).returning(Person.id)) == 3
    session.delete(ada)
    session.commit()
    assert session.scalar(select(func.count()).select_from(Pet)) == 0

# The recipe for test suites: whatever a test commits is rolled back.
with engine.connect() as connection, connection.begin() as outer:
    with Session(connection, join_transaction_mode="create_savepoint") as session:
        session.add(Person(name="guest"))
        session.commit()
    outer.rollback()
with Session(engine) as session:
    assert session.scalars(select(Person.name).order_by(Person.name)).all() == ["alan", "grace"]

reflected, inspector = MetaData(), inspect(engine)
reflected.reflect(engine)
assert [str(column.type) for column in reflected.tables["person"].columns] == ["INTEGER", "VARCHAR(30)", "INTEGER"]
assert reflected.tables["person"].c.name.comment == "as called"
assert reflected.tables["pet"].c.kind.type.enums == ["cat", "hen"]
assert reflected.tables["pet"].c.id.identity.start == 10
assert [(key["referred_table"], key["options"]) for key in inspector.get_foreign_keys("pet")] == [("person", {"ondelete": "CASCADE"})]
assert [(check["name"], check["sqltext"]) for check in inspector.get_check_constraints("person")] == [("born", "age >= 0")]
assert inspector.get_indexes("person")[0]["dialect_options"]["postgresql_where"] == "(age > 17)", inspector.get_indexes("person")
Base.metadata.drop_all(engine)
assert inspect(engine).get_table_names() == [] and inspect(engine).get_enums() == []
print(sqlalchemy.__version__)
