//! A nondeterministic automaton, and where in a text a fragment of it can end.
//!
//! It knows nothing of groups and of greed. A back reference is taken to match whatever its group could, so that the automaton accepts
//! too much where there is one.
//!
//! Source: K. Thompson, "Regular Expression Search Algorithm" (1968).

use std::rc::Rc;

use regex_syntax::hir::ClassUnicode;
use sql_error::{SqlError, checkpoint};

use super::class;
use super::syntax::{Constraint, Node, Tree, too_complex};

/// Bounds multiply the states; this bounds the nodes that are compiled, and with them the states.
const NODES_MAX: usize = 200_000;
/// Back references nest beyond the parentheses.
const DEPTH_MAX: usize = 400;

/// The states from one up to another, which is not itself a part of the fragment.
#[derive(Clone, Copy)]
pub struct Fragment {
    pub entry: usize,
    pub exit: usize,
}

enum State {
    Accept,
    Take(Rc<ClassUnicode>, usize),
    Fork(usize, usize),
    Check(Constraint, usize),
    Look { inner: Fragment, is_ahead: bool, is_negated: bool, next: usize },
}

/// How a node is compiled.
#[derive(Clone, Copy, Default)]
pub struct Mode {
    /// For a look-behind, which reads the text from right to left.
    is_backward: bool,
    /// For a back reference, which repeats a group's text but not its surroundings.
    is_unconstrained: bool,
    depth: usize,
}

#[derive(Default)]
pub struct Automaton {
    states: Vec<State>,
    nodes: usize,
    /// Decides where words begin and end.
    pub letters: crate::letters::Letters,
}

impl Automaton {
    /// The number of states.
    pub fn size(&self) -> usize {
        self.states.len()
    }

    /// A state at which a fragment may end.
    pub fn end(&mut self) -> usize {
        self.push(State::Accept)
    }

    /// A state that goes on to both of these.
    pub fn fork(&mut self, one: usize, other: usize) -> usize {
        self.push(State::Fork(one, other))
    }

    fn push(&mut self, state: State) -> usize {
        self.states.push(state);
        self.states.len() - 1
    }

    /// Adds the states of a node, which lead to `next`, and gives the first.
    pub fn add(&mut self, tree: &Tree, node: &Node, next: usize, mode: Mode) -> Result<usize, SqlError> {
        checkpoint::step();
        self.nodes += 1;
        if self.nodes > NODES_MAX || mode.depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let mode = Mode { depth: mode.depth + 1, ..mode };
        Ok(match node {
            Node::Class(class) => self.push(State::Take(class.clone(), next)),
            Node::Constraint(_) | Node::Look { .. } if mode.is_unconstrained => next,
            Node::Constraint(constraint) => self.push(State::Check(*constraint, next)),
            &Node::Look { is_ahead, is_negated, ref inner } => {
                let exit = self.end();
                let entry = self.add(tree, inner, exit, Mode { is_backward: !is_ahead, ..mode })?;
                self.push(State::Look { inner: Fragment { entry, exit }, is_ahead, is_negated, next })
            }
            Node::Group(_, inner) => self.add(tree, inner, next, mode)?,
            Node::BackReference(number) => match &tree.groups[number - 1] {
                Some(group) => self.add(tree, group, next, Mode { is_unconstrained: true, ..mode })?,
                None => next,
            },
            Node::Repeat { inner, min, max, .. } => self.add_repeated(tree, inner, (*min, *max), next, mode)?,
            Node::Sequence(items) if mode.is_backward => {
                items.iter().try_fold(next, |next, item| self.add(tree, item, next, mode))?
            }
            Node::Sequence(items) => items.iter().try_rfold(next, |next, item| self.add(tree, item, next, mode))?,
            Node::Alternatives(branches) => {
                let first = self.add(tree, &branches[0], next, mode)?;
                branches[1..].iter().try_fold(first, |others, branch| {
                    self.add(tree, branch, next, mode).map(|entry| self.fork(others, entry))
                })?
            }
        })
    }

    /// As [`Automaton::add`], for a node that is repeated between so many times.
    pub fn add_repeated(
        &mut self,
        tree: &Tree,
        node: &Node,
        (min, max): (u32, Option<u32>),
        next: usize,
        mode: Mode,
    ) -> Result<usize, SqlError> {
        let (mut entry, mut required) = (next, min);
        if let Some(max) = max {
            for _ in min..max {
                entry = self.add(tree, node, entry, mode).map(|once| self.fork(once, next))?;
            }
        } else {
            let again = self.end();
            let once = self.add(tree, node, again, mode)?;
            self.states[again] = State::Fork(once, next);
            (entry, required) = if min == 0 { (again, 0) } else { (once, min - 1) };
        }
        (0..required).try_fold(entry, |next, _| self.add(tree, node, next, mode))
    }
}

/// An automaton at work on one text.
pub struct Runner<'a> {
    automaton: &'a Automaton,
    text: &'a str,
    /// For each state, the step in which it was last reached. Look-arounds have states of their own, so all runs can share this.
    reached: Vec<usize>,
    steps: usize,
}

/// A fragment on its way through the text.
pub struct Run {
    exit: usize,
    /// The states that are reached at this byte, before those that they lead to without a character.
    states: Vec<usize>,
    at: usize,
    /// Where it stops: before its start if it reads backward.
    limit: usize,
}

impl Run {
    pub fn new(fragment: Fragment, start: usize, limit: usize) -> Run {
        Run { exit: fragment.exit, states: vec![fragment.entry], at: start, limit }
    }
}

impl<'a> Runner<'a> {
    pub fn new(automaton: &'a Automaton, text: &'a str) -> Runner<'a> {
        Runner { automaton, text, reached: vec![0; automaton.states.len()], steps: 0 }
    }

    /// The next byte at which the run's fragment can end.
    pub fn next_end(&mut self, run: &mut Run) -> Result<Option<usize>, SqlError> {
        let (automaton, mut onward) = (self.automaton, Vec::new());
        while !run.states.is_empty() {
            self.steps += 1;

            let (step, at, mut ends_here) = (self.steps, run.at, false);
            let c = if run.limit < at {
                self.text[..at].chars().next_back()
            } else {
                self.text[at..run.limit].chars().next()
            };
            while let Some(state) = run.states.pop() {
                checkpoint::step();
                ends_here |= state == run.exit;
                if state == run.exit || std::mem::replace(&mut self.reached[state], step) == step {
                    continue;
                }
                match automaton.states[state] {
                    State::Accept => {}
                    State::Take(ref class, next) => {
                        onward.extend(c.filter(|c| class::contains(class, *c)).map(|_| next))
                    }
                    State::Fork(one, other) => run.states.extend([one, other]),
                    State::Check(constraint, next) => run.states.extend(self.holds(constraint, at).then_some(next)),
                    State::Look { inner, is_ahead, is_negated, next } => {
                        let mut look = Run::new(inner, at, if is_ahead { self.text.len() } else { 0 });
                        run.states.extend((self.next_end(&mut look)?.is_some() != is_negated).then_some(next));
                    }
                }
            }
            let length = c.map_or(0, char::len_utf8);
            run.at = if run.limit < at { at - length } else { at + length };
            std::mem::swap(&mut run.states, &mut onward);
            if ends_here {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Whether a fragment matches exactly these bytes.
    pub fn spans(&mut self, fragment: Fragment, start: usize, end: usize) -> Result<bool, SqlError> {
        let mut run = Run::new(fragment, start, end);
        while let Some(found) = self.next_end(&mut run)? {
            if found == end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn holds(&self, constraint: Constraint, at: usize) -> bool {
        let (before, after) = (self.text[..at].chars().next_back(), self.text[at..].chars().next());
        let is_word = |c| class::is_word(c, self.automaton.letters);
        let words = || (before.is_some_and(is_word), after.is_some_and(is_word));
        match constraint {
            Constraint::TextStart => before.is_none(),
            Constraint::TextEnd => after.is_none(),
            Constraint::LineStart => before.is_none_or(|c| c == '\n'),
            Constraint::LineEnd => after.is_none_or(|c| c == '\n'),
            Constraint::WordStart => words() == (false, true),
            Constraint::WordEnd => words() == (true, false),
            Constraint::WordEdge => words().0 != words().1,
            Constraint::NoWordEdge => words().0 == words().1,
        }
    }
}
