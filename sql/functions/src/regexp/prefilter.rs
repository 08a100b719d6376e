//! A fast search for where a match may begin, by the regex-automata crate.
//!
//! That crate prefers other matches than PostgreSQL does, but agrees on whether there is one and on where the leftmost begins. What it
//! lacks is left out of the pattern, which then matches in more places, never in fewer.

use regex_automata::meta;
use regex_syntax::hir::{Class, Hir, Look, Repetition};

use super::syntax::{Constraint, Node, Tree};

/// The ranges of characters that a pattern may have, beyond which it goes without a prefilter.
const RANGES_MAX: usize = 50_000;

pub struct Prefilter {
    pub regex: meta::Regex,
    /// Whether nothing was left out.
    pub is_exact: bool,
}

impl Prefilter {
    /// None for a pattern that is too large.
    pub fn of(tree: &Tree) -> Option<Prefilter> {
        let mut translator = Translator { is_exact: true, ranges: 0 };
        let hir = translator.translate(&tree.root)?;
        Some(Prefilter { regex: meta::Builder::new().build_from_hir(&hir).ok()?, is_exact: translator.is_exact })
    }
}

struct Translator {
    is_exact: bool,
    ranges: usize,
}

impl Translator {
    fn translate(&mut self, node: &Node) -> Option<Hir> {
        // Not greedy, since the end of the match is of no use and the nearest is found soonest.
        let repeated = |inner, min, max| Hir::repetition(Repetition { min, max, greedy: false, sub: Box::new(inner) });
        Some(match node {
            Node::Class(class) => {
                self.ranges += class.ranges().len();
                (self.ranges <= RANGES_MAX).then(|| Hir::class(Class::Unicode((**class).clone())))?
            }
            Node::Constraint(Constraint::TextStart) => Hir::look(Look::Start),
            Node::Constraint(Constraint::TextEnd) => Hir::look(Look::End),
            Node::Constraint(Constraint::LineStart) => Hir::look(Look::StartLF),
            Node::Constraint(Constraint::LineEnd) => Hir::look(Look::EndLF),
            Node::Constraint(_) | Node::Look { .. } => {
                self.is_exact = false;
                Hir::empty()
            }
            Node::BackReference(_) => {
                self.is_exact = false;
                repeated(Hir::dot(regex_syntax::hir::Dot::AnyChar), 0, None)
            }
            Node::Group(_, inner) => self.translate(inner)?,
            Node::Repeat { inner, min, max, .. } => repeated(self.translate(inner)?, *min, *max),
            Node::Sequence(items) => Hir::concat(items.iter().map(|item| self.translate(item)).collect::<Option<_>>()?),
            Node::Alternatives(branches) => {
                Hir::alternation(branches.iter().map(|branch| self.translate(branch)).collect::<Option<_>>()?)
            }
        })
    }
}
