//! The vertices and edges of the dependency graph.

use sql_types::PgType;

/// A catalog object: a descriptor or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectAddress {
    /// The ID of the descriptor that holds the object.
    pub descriptor: u32,
    /// The object within it.
    pub part: Part,
}

/// An object within a descriptor, in the order in which PostgreSQL creates them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The array type of a type, or of a relation's row type.
    ArrayType,
    /// The row type of a relation.
    RowType,
    /// The relation, sequence, type, routine, extension or schema itself.
    Whole,
    /// The column or composite attribute with this ID.
    Column(u32),
    /// The default or generation expression of the column with this ID; 0 for a domain's default.
    Default(u32),
    /// The query of a view.
    Rule,
    /// The index with this OID.
    Index(u32),
    /// The table or domain constraint with this OID. A key shares the OID of its index.
    Constraint(u32),
    /// The trigger with this OID.
    Trigger(u32),
    /// The policy with this OID.
    Policy(u32),
    /// The statistics object with this OID.
    Statistics(u32),
    /// A table's membership in a publication, by its OID.
    PublishedTable(u32),
    /// A schema's membership, by its OID. It is a part of the publication.
    PublishedSchema(u32),
}

/// One object's dependency on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edge {
    /// The object that cannot exist without `referenced`.
    pub dependent: ObjectAddress,
    /// The object that it needs.
    pub referenced: ObjectAddress,
    /// The effect on DROP.
    pub kind: DependencyKind,
}

/// How DROP treats a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DependencyKind {
    /// Dropping the referenced object requires CASCADE.
    Normal,
    /// The dependent object is dropped silently with the referenced one.
    Auto,
    /// Like `Auto`, and the dependent object cannot be dropped alone.
    Internal,
    /// From a partition's index, foreign key or trigger to its parent's. Like `Auto`, and DROP cannot name the dependent.
    Partition,
}

impl ObjectAddress {
    /// A part of a descriptor.
    pub const fn new(descriptor: u32, part: Part) -> Self {
        ObjectAddress { descriptor, part }
    }

    /// A whole descriptor.
    pub const fn whole(descriptor: u32) -> Self {
        Self::new(descriptor, Part::Whole)
    }

    /// A user's or an extension's type, or its array type; `None` for a built-in type.
    pub fn of_type(ty: PgType) -> Option<Self> {
        if ty.is_from_extension() {
            return Some(Self::whole(ty.oid()));
        }
        Some(Self::new(ty.user_oid()?, if ty.is_array() { Part::ArrayType } else { Part::Whole }).canonical())
    }

    /// Turns the OID of a row type, or of its array type, into that part of its relation.
    pub(crate) fn canonical(self) -> Self {
        let Some(relation) = PgType::relation_of_oid(self.descriptor) else { return self };
        let is_array = self.part == Part::ArrayType || self.descriptor != PgType::row_of(relation).oid();
        Self::new(relation, if is_array { Part::ArrayType } else { Part::RowType })
    }

    /// Stands for a table's primary key where the constraint's OID is not known.
    pub(crate) const fn primary_key(table: u32) -> Self {
        Self::new(table, Part::Constraint(0))
    }

    /// Whether `other` is this object or one of its columns.
    pub fn contains(self, other: Self) -> bool {
        self == other || (self == Self::whole(other.descriptor) && matches!(other.part, Part::Column(_)))
    }

    /// The object's own OID, or else that of its descriptor.
    pub fn oid(self) -> u32 {
        match self.part {
            Part::Index(id) | Part::Constraint(id) | Part::Trigger(id) | Part::Policy(id) | Part::Statistics(id) => id,
            Part::PublishedTable(id) | Part::PublishedSchema(id) => id,
            _ => self.descriptor,
        }
    }
}
