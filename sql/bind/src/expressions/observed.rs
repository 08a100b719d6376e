//! What type inference reports to the resolver, beyond the type of each expression.

use std::collections::BTreeMap;

use sql_catalog::UserCast;
use sql_catalog::definition::NodeId;
use sql_types::{Datum, PgType, Type};

use super::ExprBuilder;
use crate::tree::{Expr, Tag};

/// The conversions and comparisons that expressions imply.
#[derive(Default)]
pub(crate) struct Observed {
    /// The conversions of each node, in a new definition. An expression names its node by its [`Tag`].
    pub coercions: BTreeMap<NodeId, Vec<Coercion>>,
    /// The built-in comparisons that a user-defined operator of the same symbol might replace.
    pub comparisons: Vec<(String, [Type; 2])>,
}

/// One use of a value as a type.
pub(crate) struct Coercion {
    pub to: PgType,
    /// The constant that replaces the node: an untyped literal read as that type, or a sequence's OID.
    pub constant: Option<Datum>,
    pub user_cast: Option<UserCast>,
}

impl Observed {
    /// The conversion of a node, if all its uses agree.
    pub fn only_coercion(&self, node: NodeId) -> Option<&Coercion> {
        let all = self.coercions.get(&node)?;
        all.first().filter(|first| all.iter().all(|other| other.to == first.to))
    }
}

impl ExprBuilder<'_> {
    /// Whether conversions are reported, to be stored.
    pub(crate) fn observes_coercions(&self) -> bool {
        self.is_defining && self.observed.is_some()
    }

    pub(crate) fn observe(&mut self, tag: Tag, coercion: impl FnOnce() -> Coercion) {
        if let (true, Some(observed), Some(node)) = (self.is_defining, &mut self.observed, tag.index()) {
            observed.coercions.entry(NodeId(node)).or_default().push(coercion());
        }
    }

    /// Reports that a value of type `from` is used as `to`. An untyped literal has been parsed into `value` by now.
    pub(crate) fn observe_conversion(&mut self, tag: Tag, value: &mut Expr, from: PgType, to: PgType) {
        let constant = || value.as_const().filter(|_| from == PgType::Unknown).cloned();
        self.observe(tag, || Coercion { to, constant: constant(), user_cast: None });

        // Further conversions apply to the result, which has no node.
        if from != to {
            value.tag = Tag::default();
        }
    }

    pub(crate) fn observe_comparison(&mut self, symbol: &str, left: &Type, right: &Type) {
        if let Some(observed) = &mut self.observed
            && self.context.catalog.has_routine_named(symbol)
        {
            observed.comparisons.push((symbol.to_owned(), [left.clone(), right.clone()]));
        }
    }
}
