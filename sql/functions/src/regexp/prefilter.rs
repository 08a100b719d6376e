//! A fast search for where a match may begin, by the regex-automata crate.
//!
//! That crate prefers other matches than PostgreSQL does, but agrees on whether there is one and on where the leftmost begins. What it
//! lacks is left out of the pattern, which then matches in more places, never in fewer.

use std::cell::RefCell;

use regex_automata::{Input, meta};
use regex_syntax::hir::{Class, Hir, Look, Repetition};
use sql_error::{SqlError, checkpoint};

use super::stepwise::Stepwise;
use super::syntax::{Constraint, Node, Tree};

/// The ranges of characters that a pattern may have, beyond which it goes without a prefilter.
const RANGES_MAX: usize = 50_000;
/// The library's search cannot be interrupted, so it is used only while states times bytes of text is at most this.
const UNINTERRUPTED_COST_MAX: usize = 1 << 24;

pub struct Prefilter {
    regex: meta::Regex,
    hir: Hir,
    states: usize,
    /// Built for the first long search.
    stepwise: RefCell<Option<Stepwise>>,
    /// Whether nothing was left out.
    pub is_exact: bool,
}

impl Prefilter {
    /// None for a pattern that is too large.
    pub fn of(tree: &Tree, states: usize) -> Option<Prefilter> {
        let mut translator = Translator { is_exact: true, ranges: 0 };
        let hir = translator.translate(&tree.root)?;
        let regex = meta::Builder::new().build_from_hir(&hir).ok()?;
        Some(Prefilter { regex, hir, states, stepwise: RefCell::default(), is_exact: translator.is_exact })
    }

    /// The size of the compiled expression.
    pub fn bytes(&self) -> usize {
        self.regex.memory_usage()
    }

    /// Whether it matches anywhere.
    pub fn is_match(&self, text: &str) -> Result<bool, SqlError> {
        if self.is_short(text.len()) { Ok(self.regex.is_match(text)) } else { Ok(self.start(text, 0)?.is_some()) }
    }

    /// The start of the leftmost match at or after byte `from`.
    pub fn start(&self, text: &str, from: usize) -> Result<Option<usize>, SqlError> {
        let input = Input::new(text).range(from..);
        if self.is_short(text.len() - from) {
            return Ok(self.regex.search(&input).map(|found| found.start()));
        }

        let mut stepwise = self.stepwise.take().map_or_else(|| Stepwise::new(&self.hir, self.states), Ok)?;
        let start = stepwise.start(&input);
        self.stepwise.replace(Some(stepwise));
        start
    }

    fn is_short(&self, bytes: usize) -> bool {
        let cost = bytes.saturating_mul(self.states);
        checkpoint::work(cost);
        cost <= UNINTERRUPTED_COST_MAX
    }
}

struct Translator {
    is_exact: bool,
    ranges: usize,
}

impl Translator {
    fn translate(&mut self, node: &Node) -> Option<Hir> {
        checkpoint::step();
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
