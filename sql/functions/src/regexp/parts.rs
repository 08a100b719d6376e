//! A regular expression as the parts among which a match is shared out, and what each of them prefers.
//!
//! A part prefers the longest or the shortest text, as the first quantifier in it does; alternatives prefer the longest. Neighbours
//! without groups and of one preference are a single part, since nobody can tell where one ends.
//!
//! Source: PostgreSQL 15 manual, 9.7.3.5.

use sql_error::{SqlError, checkpoint};

use super::automaton::{Automaton, Fragment, Mode};
use super::syntax::{Node, Tree};

pub struct Part {
    pub fragment: Fragment,
    pub prefers_shortest: bool,
    /// The numbers of the groups within.
    pub groups: std::ops::Range<usize>,
    pub has_references: bool,
    pub kind: Kind,
}

pub enum Kind {
    /// Without groups and back references.
    Plain,
    Group(usize, Box<Part>),
    /// A group's text, between so many times.
    BackReference(usize, (u32, Option<u32>)),
    Repeat(Box<Part>, (u32, Option<u32>)),
    /// The fragment of each ends where the next one's begins.
    Sequence(Vec<Part>),
    Alternatives(Vec<Part>),
}

/// What a node holds, at any depth outside of look-arounds.
#[derive(Clone, Default)]
struct Traits {
    /// By its first quantifier that has a preference.
    is_greedy: Option<bool>,
    /// Whether there are both greedy and other quantifiers.
    is_mixed: bool,
    groups: std::ops::Range<usize>,
    has_references: bool,
}

impl Traits {
    fn of(node: &Node) -> Traits {
        checkpoint::step();
        let preferring = |is_greedy| Traits { is_greedy, ..Traits::default() };
        match node {
            Node::Class(_) | Node::Constraint(_) | Node::Look { .. } => Traits::default(),
            Node::BackReference(_) => Traits { has_references: true, ..Traits::default() },
            Node::Group(number, inner) => {
                Traits { groups: *number..number + 1, ..Traits::default() }.then(&Traits::of(inner))
            }
            Node::Repeat { inner, is_greedy, .. } => preferring(*is_greedy).then(&Traits::of(inner)),
            Node::Sequence(items) => items.iter().fold(Traits::default(), |all, item| all.then(&Traits::of(item))),
            Node::Alternatives(branches) => {
                branches.iter().fold(preferring(Some(true)), |all, branch| all.then(&Traits::of(branch)))
            }
        }
    }

    fn then(&self, next: &Traits) -> Traits {
        Traits {
            is_greedy: self.is_greedy.or(next.is_greedy),
            is_mixed: self.is_mixed || next.is_mixed || self.is_greedy.zip(next.is_greedy).is_some_and(|(a, b)| a != b),
            groups: if self.groups.is_empty() {
                next.groups.clone()
            } else {
                self.groups.start..self.groups.end.max(next.groups.end)
            },
            has_references: self.has_references || next.has_references,
        }
    }

    fn is_plain(&self) -> bool {
        self.groups.is_empty() && !self.has_references
    }

    fn part(self, entry: usize, exit: usize, kind: Kind) -> Part {
        let Traits { is_greedy, groups, has_references, .. } = self;
        Part {
            fragment: Fragment { entry, exit },
            prefers_shortest: is_greedy == Some(false),
            groups,
            has_references,
            kind,
        }
    }
}

/// The automaton of a tree, and the part that is all of it.
pub fn build(tree: &Tree) -> Result<(Automaton, Part), SqlError> {
    let mut builder = Builder { tree, automaton: Automaton::default() };
    let exit = builder.automaton.end();
    let whole = builder.part(&tree.root, exit)?;
    Ok((builder.automaton, whole))
}

struct Builder<'a> {
    tree: &'a Tree,
    automaton: Automaton,
}

impl Builder<'_> {
    fn states(&mut self, node: &Node, exit: usize) -> Result<usize, SqlError> {
        self.automaton.add(self.tree, node, exit, Mode::default())
    }

    fn part(&mut self, node: &Node, exit: usize) -> Result<Part, SqlError> {
        let traits = Traits::of(node);
        let (entry, kind) = match node {
            Node::Group(number, inner) => {
                let inner = self.part(inner, exit)?;
                (inner.fragment.entry, Kind::Group(*number, Box::new(inner)))
            }
            Node::BackReference(number) => (self.states(node, exit)?, Kind::BackReference(*number, (1, Some(1)))),
            Node::Repeat { inner, min, max, .. } if !traits.is_plain() => match **inner {
                Node::BackReference(number) => (self.states(node, exit)?, Kind::BackReference(number, (*min, *max))),
                // Only the last round fills the groups, and those before it take what the quantifier prefers.
                _ if *min > 0 && !traits.has_references => {
                    let last = self.part(inner, exit)?;
                    let (next, counts) = (last.fragment.entry, (min - 1, max.map(|max| max - 1)));
                    let entry = self.automaton.add_repeated(self.tree, inner, counts, next, Mode::default())?;
                    let before =
                        Traits { is_greedy: traits.is_greedy, ..Traits::default() }.part(entry, next, Kind::Plain);
                    (entry, Kind::Sequence(vec![before, last]))
                }
                _ => (self.states(node, exit)?, Kind::Repeat(Box::new(self.part(inner, exit)?), (*min, *max))),
            },
            Node::Sequence(items) if !traits.is_plain() => {
                let parts = self.sequence(items, exit)?;
                (parts[0].fragment.entry, Kind::Sequence(parts))
            }
            Node::Alternatives(branches) if !traits.is_plain() => {
                let parts = branches.iter().map(|branch| self.part(branch, exit)).collect::<Result<Vec<_>, _>>()?;
                let entry =
                    parts.iter().map(|part| part.fragment.entry).reduce(|one, other| self.automaton.fork(one, other));
                (entry.unwrap_or(exit), Kind::Alternatives(parts))
            }
            _ => (self.states(node, exit)?, Kind::Plain),
        };
        Ok(traits.part(entry, exit, kind))
    }

    fn sequence(&mut self, items: &[Node], mut exit: usize) -> Result<Vec<Part>, SqlError> {
        // An item that does not go with the run before it stands alone, and the next begins a new run.
        let mut runs: Vec<(Traits, Vec<&Node>)> = Vec::new();
        let mut is_open = false;
        for item in items {
            let own = Traits::of(item);
            let joined = runs.last().filter(|_| is_open).map_or_else(|| own.clone(), |(run, _)| run.then(&own));
            let was_open = std::mem::replace(&mut is_open, joined.is_plain() && !joined.is_mixed);
            match runs.last_mut() {
                Some((run, nodes)) if was_open && is_open => {
                    *run = joined;
                    nodes.push(item);
                }
                _ => runs.push((own, vec![item])),
            }
        }
        let mut parts = Vec::new();
        for (traits, nodes) in runs.into_iter().rev() {
            let part = match traits.is_plain() {
                true => {
                    traits.part(nodes.iter().try_rfold(exit, |next, node| self.states(node, next))?, exit, Kind::Plain)
                }
                false => self.part(nodes[0], exit)?,
            };
            exit = part.fragment.entry;
            parts.push(part);
        }
        parts.reverse();
        Ok(parts)
    }
}
