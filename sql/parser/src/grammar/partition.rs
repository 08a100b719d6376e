//! Partition keys and bounds, ATTACH PARTITION and DETACH PARTITION.

use sql_error::{SqlError, code};

use super::{Grammar, Result};
use crate::partition_clause::{BoundClause, DetachMode, LinkChange, PartitionByClause};

impl Grammar<'_, '_> {
    /// `strategy (key, …)`, after PARTITION BY.
    pub(super) fn partition_key(&mut self) -> Result<PartitionByClause> {
        let strategy = self.name()?;
        let keys = self.tuple(Self::index_column)?;

        if keys.iter().any(|key| key.column.options.asc.is_some() || key.column.options.nulls_first.is_some()) {
            return Err(SqlError::syntax("a partition key cannot have a sort order"));
        }
        if self.at("( partition") {
            return Err(SqlError::unsupported("a list of partitions in CREATE TABLE")
                .hint("Use CREATE TABLE ... PARTITION OF, or ALTER TABLE ... PARTITION BY."));
        }
        Ok(PartitionByClause { strategy, keys })
    }

    /// `DEFAULT`, or `FOR VALUES …`.
    pub(super) fn bound_clause(&mut self) -> Result<BoundClause> {
        if self.take("default") {
            return Ok(BoundClause::Default);
        }
        self.expect("for values")?;
        if self.take("in") {
            return self.tuple(Self::expression).map(BoundClause::List);
        }
        if self.take("with") {
            return self.hash_bound();
        }

        let from = self.expect("from").and_then(|()| self.tuple(Self::expression))?;
        let to = self.expect("to").and_then(|()| self.tuple(Self::expression))?;
        Ok(BoundClause::Range { from, to })
    }

    fn hash_bound(&mut self) -> Result<BoundClause> {
        let items = self.tuple(|grammar| {
            let word = grammar.one_of(["modulus", "remainder"].map(|word| (word, word)))?;
            let value = i32::try_from(grammar.integer()?);
            Ok((word, value.map_err(|_| SqlError::syntax(format!("{word} for hash partition is out of range")))?))
        })?;

        let value_of = |word: &str| match Vec::from_iter(items.iter().filter(|(own, _)| *own == word))[..] {
            [(_, value)] => Ok(value.unsigned_abs()),
            [] => Err(SqlError::syntax(format!("{word} for hash partition must be specified"))),
            _ => {
                Err(SqlError::new(code::DUPLICATE_OBJECT, format!("{word} for hash partition provided more than once")))
            }
        };
        Ok(BoundClause::Hash { modulus: value_of("modulus")?, remainder: value_of("remainder")? })
    }

    /// `[ATTACH PARTITION … | DETACH PARTITION …]`.
    pub(super) fn attach_or_detach(&mut self) -> Result<Option<LinkChange>> {
        if let Some(name) = self.behind("attach partition", Self::qualified_name)? {
            return Ok(Some(LinkChange::Attach(name, self.bound_clause()?)));
        }
        let modes = [("concurrently", DetachMode::Concurrently), ("finalize", DetachMode::Finalize)];
        self.behind("detach partition", |grammar| {
            Ok(LinkChange::Detach(grammar.qualified_name()?, grammar.choose(modes)))
        })
    }
}
