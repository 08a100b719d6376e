//! The OIDs in types and resolved definitions.

use sql_types::{Domain, Field, PgType, Type};

use crate::definition::{
    Call, Callee, Constant, Derivation, FieldOwner, FieldRef, FunctionColumn, Node, NodeKind, Range, RangeKind,
    StoredDefinition, Tree,
};
use crate::descriptor::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};
use crate::{PartitionBound, RangeDatum};

visit_fields! {
    // `fields` is never stored.
    Type { ids: [], nested: [base, domain, collation], plain: [typmod, fields, has_explicit_collation, hides_typmod] }
    Domain { ids: [oid: Reference], nested: [base], plain: [] }
    Field { ids: [], nested: [ty], plain: [name] }

    // Queries and windows refer to objects only through nodes and range entries.
    Tree {
        ids: [grouped_tables: Reference],
        nested: [nodes, ranges, derivations],
        plain: [format, root, levels, queries, windows]
    }
    Derivation { ids: [table: Reference, ancestor: Reference], nested: [], plain: [] }
    Node { ids: [], nested: [kind, ty], plain: [args] }
    Call {
        ids: [],
        nested: [callee],
        plain: [syntax, is_cast, argument_names, is_variadic, is_distinct, order_by, within_group, filter, over]
    }
    Range { ids: [], nested: [kind], plain: [alias, columns, column_aliases, keeps_field_names] }
    FunctionColumn { ids: [], nested: [field], plain: [call, is_defined] }
}

impl VisitIds for PgType {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        let ty = *self;
        match self {
            PgType::User(_, oid) | PgType::UserArray(_, oid) => visit(IdKind::Type(ty), oid),
            // The types of extensions have the same OIDs everywhere.
            _ if ty.is_from_extension() => visit(IdKind::Type(ty), &mut ty.oid()),
            _ => {}
        }
    }
}

impl VisitIds for StoredDefinition {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            StoredDefinition::Resolved(definition) => {
                let mut tree = Tree::clone(definition);
                tree.visit_ids(visit);
                *definition = tree.into();
            }
            StoredDefinition::Legacy(_) => {}
        }
    }
}

impl VisitIds for NodeKind {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            NodeKind::Constant(constant) => constant.visit_ids(visit),
            NodeKind::Operator { symbol: _, extension } => {
                extension.iter_mut().for_each(|id| visit(IdKind::Reference, id))
            }
            NodeKind::Call(call) => call.visit_ids(visit),
            NodeKind::Collate(collation) => collation.visit_ids(visit),
            NodeKind::Field(field) => field.visit_ids(visit),
            NodeKind::Column(_)
            | NodeKind::WholeRow(_)
            | NodeKind::SystemColumn(_, _)
            | NodeKind::OutputColumn(_)
            | NodeKind::DomainValue
            | NodeKind::Parameter(_)
            | NodeKind::Cast
            | NodeKind::ImplicitCast
            | NodeKind::And
            | NodeKind::Or
            | NodeKind::Not
            | NodeKind::Is(_)
            | NodeKind::IsNot(_)
            | NodeKind::Distinct
            | NodeKind::Overlaps
            | NodeKind::Between { is_negated: _, is_symmetric: _ }
            | NodeKind::InList { is_negated: _ }
            | NodeKind::Any(_)
            | NodeKind::All(_)
            | NodeKind::Subquery(_, _)
            | NodeKind::Case { has_operand: _, has_else: _ }
            | NodeKind::Array
            | NodeKind::Row
            | NodeKind::SqlJson(_)
            | NodeKind::Subscripts(_) => {}
        }
    }
}

impl VisitIds for Constant {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            Constant::Null | Constant::Text(_) => {}
            Constant::Object(id) => visit(IdKind::Value, id),
            Constant::Label(id) => visit(IdKind::Reference, id),
            Constant::Array { dimensions: _, elements } => elements.visit_ids(visit),
            Constant::Record(fields) => fields.iter_mut().for_each(|(_, field)| field.visit_ids(visit)),
        }
    }
}

impl VisitIds for PartitionBound {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            PartitionBound::Default | PartitionBound::Hash { modulus: _, remainder: _ } => {}
            PartitionBound::List(values) => values.visit_ids(visit),
            PartitionBound::Range { from, to } => {
                for datum in from.iter_mut().chain(to) {
                    if let RangeDatum::Value(value) = datum {
                        value.visit_ids(visit);
                    }
                }
            }
        }
    }
}

impl VisitIds for Callee {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            Callee::BuiltIn(_) => {}
            Callee::Extension(id, _) | Callee::Routine(id) | Callee::Constructor(id) => visit(IdKind::Reference, id),
        }
    }
}

impl VisitIds for FieldRef {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            FieldRef::Declared(FieldOwner::Type(id) | FieldOwner::Relation(id), _) => visit(IdKind::Reference, id),
            FieldRef::Anonymous(_, _) => {}
        }
    }
}

impl VisitIds for RangeKind {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            RangeKind::Relation { id, is_only: _, sample: _ } | RangeKind::Sequence(id) => visit(IdKind::Reference, id),
            RangeKind::Functions { calls: _, outputs, column_types, with_ordinality: _, is_lateral: _ } => {
                outputs.visit_ids(visit);
                column_types.visit_ids(visit);
            }
            RangeKind::Owner
            | RangeKind::System { schema: _, name: _ }
            | RangeKind::Cte(_)
            | RangeKind::Subquery { query: _, is_lateral: _ }
            | RangeKind::Join(_)
            | RangeKind::AliasedJoin { join: _, inputs: _ } => {}
        }
    }
}
