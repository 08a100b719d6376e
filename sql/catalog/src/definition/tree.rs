//! A whole definition.

use std::ops::{Deref, Index};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sql_types::{PgType, Type};

use super::constant::Constant;
use super::node::{Call, CallSyntax, Callee, ColumnRef, Node, NodeId, NodeKind, QueryId, RangeId, Window, WindowId};
use super::query::Query;
use super::range::{Range, RangeKind};

/// The format version that this build reads and writes.
const FORMAT: u32 = 1;

/// An immutable [`Tree`] that is cheap to clone.
#[derive(Clone, Debug)]
pub struct Definition(Arc<Tree>);

impl PartialEq for Definition {
    fn eq(&self, other: &Definition) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

/// A resolved expression or query. It can be indexed by each kind of ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tree {
    /// The format version.
    #[serde(rename = "format", deserialize_with = "supported_format")]
    pub format: u32,
    /// The top of the tree.
    #[serde(rename = "root")]
    pub root: Root,
    /// The nesting depth of a view or condition, as the parser measured it. 0 for other definitions.
    #[serde(rename = "levels")]
    pub levels: usize,
    /// All expression nodes.
    #[serde(rename = "nodes", default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// All queries.
    #[serde(rename = "queries", default, skip_serializing_if = "Vec::is_empty")]
    pub queries: Vec<Query>,
    /// All range entries. Those of [`RangeKind::Owner`] come first.
    #[serde(rename = "ranges", default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<Range>,
    /// All windows.
    #[serde(rename = "windows", default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<Window>,
    /// The tables whose primary key lets a query select columns that it does not group by.
    #[serde(rename = "grouped_tables", default, skip_serializing_if = "Vec::is_empty")]
    pub grouped_tables: Vec<u32>,
    /// What its set operations and `USING` joins rely on. Needs cluster version 6.
    #[serde(rename = "derivations", default, skip_serializing_if = "Vec::is_empty")]
    pub derivations: Vec<Derivation>,
}

/// Says that a table's rows are converted to its ancestor's row type where both meet, also after the inheritance has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Derivation {
    /// The table's OID.
    #[serde(rename = "table")]
    pub table: u32,
    /// The ancestor's OID.
    #[serde(rename = "ancestor")]
    pub ancestor: u32,
}

/// The top of a [`Tree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Root {
    /// An expression, without the assignment cast to its column's type.
    #[serde(rename = "expression")]
    Expression(NodeId),
    /// The query of a view.
    #[serde(rename = "query")]
    Query(QueryId),
}

impl Tree {
    /// Appends a node.
    pub fn add(&mut self, kind: NodeKind, args: Vec<NodeId>, ty: impl Into<Type>) -> NodeId {
        self.nodes.push(Node { kind, args, ty: stored_type(ty.into()) });
        NodeId(self.nodes.len() - 1)
    }

    /// Changes the type of a node.
    pub fn set_type(&mut self, id: NodeId, ty: Type) {
        self.nodes[id.0].ty = stored_type(ty);
    }

    /// The column of an assignment's target, which may be a field or an element of it.
    pub fn assigned_column(&self, mut target: NodeId) -> Option<ColumnRef> {
        loop {
            match self[target].kind {
                NodeKind::Column(column) => return Some(column),
                _ => target = *self[target].args.first()?,
            }
        }
    }

    /// The top node, unless this is a query.
    pub fn expression(&self) -> Option<&Node> {
        if let Root::Expression(root) = self.root { Some(&self[root]) } else { None }
    }

    /// Whether it calls the built-in function with this name.
    pub fn calls_built_in(&self, name: &str) -> bool {
        self.built_in_calls().any(|called| called == name)
    }

    /// The name of the function in each call of a built-in.
    pub fn built_in_calls(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().filter_map(|node| match &node.kind {
            NodeKind::Call(call) if let Callee::BuiltIn(name) = &call.callee => Some(name.as_str()),
            _ => None,
        })
    }
}

impl Definition {
    /// `nextval` of a sequence: the default of a serial column.
    pub fn next_value(sequence_id: u32) -> Definition {
        let mut tree = Tree::default();
        let sequence = tree.add(NodeKind::Constant(Constant::Object(sequence_id)), Vec::new(), PgType::Regclass);
        let call = Call::new(Callee::BuiltIn("nextval".to_owned()), CallSyntax::Plain);

        tree.root = Root::Expression(tree.add(NodeKind::Call(Box::new(call)), vec![sequence], PgType::Int8));
        tree.into()
    }

    /// A copy in which the owning table's columns have other IDs, as for `CREATE TABLE … (LIKE …)`.
    #[must_use]
    pub fn with_column_ids(&self, new_id: impl Fn(u32) -> u32) -> Definition {
        let mut tree = Tree::clone(self);
        for node in &mut tree.nodes {
            if let NodeKind::Column(ColumnRef { range, column }) = &mut node.kind
                && self[*range].kind == RangeKind::Owner
            {
                *column = new_id(*column);
            }
        }
        tree.into()
    }
}

impl Default for Tree {
    fn default() -> Tree {
        Tree {
            format: FORMAT,
            root: Root::Expression(NodeId(0)),
            levels: 0,
            nodes: Vec::new(),
            queries: Vec::new(),
            ranges: Vec::new(),
            windows: Vec::new(),
            grouped_tables: Vec::new(),
            derivations: Vec::new(),
        }
    }
}

impl Index<NodeId> for Tree {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}

impl Index<QueryId> for Tree {
    type Output = Query;

    fn index(&self, id: QueryId) -> &Query {
        &self.queries[id.0]
    }
}

impl Index<RangeId> for Tree {
    type Output = Range;

    fn index(&self, id: RangeId) -> &Range {
        &self.ranges[id.0]
    }
}

impl Index<WindowId> for Tree {
    type Output = Window;

    fn index(&self, id: WindowId) -> &Window {
        &self.windows[id.0]
    }
}

impl From<Tree> for Definition {
    fn from(tree: Tree) -> Definition {
        Definition(Arc::new(tree))
    }
}

impl Deref for Definition {
    type Target = Tree;

    fn deref(&self) -> &Tree {
        &self.0
    }
}

impl Serialize for Definition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Tree::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Definition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Definition, D::Error> {
        Tree::deserialize(deserializer).map(Definition::from)
    }
}

fn supported_format<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    match u32::deserialize(deserializer)? {
        FORMAT => Ok(FORMAT),
        other => Err(serde::de::Error::custom(format!("expected definition format {FORMAT}, found {other}"))),
    }
}

fn stored_type(ty: Type) -> Type {
    Type { fields: None, has_explicit_collation: false, hides_typmod: false, ..ty }
}
