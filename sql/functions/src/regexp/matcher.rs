//! The match that PostgreSQL finds: the leftmost; of those the longest, or the shortest if the expression prefers that; and within it, the
//! parts from left to right each as long or as short as it prefers.
//!
//! ```text
//!   prefilter ─▶ a start ─ automaton ─▶ its ends, best first ─ parts ─▶ groups, and back references checked
//! ```
//!
//! Without back references the first end is the match. With them a choice may turn out wrong, and the next one is tried.
//!
//! Source: PostgreSQL 15 manual, 9.7.3.5.

use std::collections::HashSet;
use std::ops::Range;

use sql_error::{SqlError, checkpoint};

use super::automaton::{Automaton, Fragment, Run, Runner};
use super::parts::{self, Kind, Part};
use super::prefilter::Prefilter;
use super::syntax::{self, Options};

/// The bytes of a match, and behind them those of each group that took part in it.
pub type Groups = Vec<Option<Range<usize>>>;

/// A compiled regular expression.
pub struct Regex {
    automaton: Automaton,
    whole: Part,
    prefilter: Option<Prefilter>,
    group_count: usize,
    ignores_case: bool,
}

impl Regex {
    pub fn new(pattern: &str, options: Options) -> Result<Regex, SqlError> {
        let tree = syntax::parse(pattern, options)?;
        let (mut automaton, whole) = parts::build(&tree)?;
        automaton.letters = options.letters;
        let (group_count, ignores_case) = (tree.groups.len(), tree.options.ignores_case);
        let prefilter = Prefilter::of(&tree, automaton.size());
        Ok(Regex { automaton, whole, prefilter, group_count, ignores_case })
    }

    /// Whether it takes more than about a mebibyte.
    pub fn is_large(&self) -> bool {
        self.automaton.size() > 5_000 || self.prefilter.as_ref().is_some_and(|prefilter| prefilter.bytes() > 1 << 20)
    }

    pub fn is_match(&self, text: &str) -> Result<bool, SqlError> {
        match &self.prefilter {
            Some(prefilter) if prefilter.is_exact => prefilter.is_match(text),
            _ => Ok(self.search(text, 0, false).next().transpose()?.is_some()),
        }
    }

    /// The matches from a byte on, one behind the other. Their groups are told only if they are wanted.
    pub fn search<'a>(&'a self, text: &'a str, from: usize, wants_groups: bool) -> Search<'a> {
        Search { regex: self, text, from, wants_groups, runner: Runner::new(&self.automaton, text), groups: Vec::new() }
    }
}

pub struct Search<'a> {
    regex: &'a Regex,
    text: &'a str,
    /// Beyond the text when all is found.
    from: usize,
    wants_groups: bool,
    runner: Runner<'a>,
    groups: Groups,
}

impl Iterator for Search<'_> {
    type Item = Result<(Range<usize>, Groups), SqlError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.find().transpose()
    }
}

/// The places at which a part can end, in the order of its preference.
enum Ends {
    Shortest(Run),
    Longest(Vec<usize>),
}

impl Search<'_> {
    fn find(&mut self) -> Result<Option<(Range<usize>, Groups)>, SqlError> {
        let (regex, text) = (self.regex, self.text);
        while self.from <= text.len() {
            let start = match &regex.prefilter {
                Some(prefilter) => match prefilter.start(text, self.from)? {
                    Some(start) => start,
                    None => break,
                },
                None => self.from,
            };
            // Behind no match or an empty one, the search goes on one character further.
            self.from = start + text[start..].chars().next().map_or(1, char::len_utf8);
            let mut ends = self.ends(&regex.whole, start, text.len())?;
            while let Some(end) = self.next_end(&mut ends)? {
                checkpoint::allocate(regex.group_count * size_of::<Range<usize>>());
                self.groups = vec![None; regex.group_count + 1];
                if !(self.wants_groups || regex.whole.has_references) || self.share(&regex.whole, start, end)? {
                    (self.from, self.groups[0]) = (self.from.max(end), Some(start..end));
                    return Ok(Some((start..end, std::mem::take(&mut self.groups))));
                }
            }
        }
        Ok(None)
    }

    fn ends(&mut self, part: &Part, start: usize, limit: usize) -> Result<Ends, SqlError> {
        let mut run = Run::new(part.fragment, start, limit);
        if part.prefers_shortest {
            return Ok(Ends::Shortest(run));
        }
        std::iter::from_fn(|| self.runner.next_end(&mut run).transpose()).collect::<Result<_, _>>().map(Ends::Longest)
    }

    fn next_end(&mut self, ends: &mut Ends) -> Result<Option<usize>, SqlError> {
        match ends {
            Ends::Shortest(run) => self.runner.next_end(run),
            Ends::Longest(all) => Ok(all.pop()),
        }
    }

    /// Shares bytes out within a part whose fragment matches them, and fills its groups. False if back references do not allow it.
    fn share(&mut self, part: &Part, start: usize, end: usize) -> Result<bool, SqlError> {
        checkpoint::work(part.groups.len());
        self.groups[part.groups.clone()].fill(None);
        let is_shared = match &part.kind {
            Kind::Plain => true,
            Kind::Group(number, inner) => {
                self.groups[*number] = Some(start..end);
                self.share(inner, start, end)?
            }
            Kind::BackReference(number, counts) => self.repeats(*number, *counts, &self.text[start..end]),
            Kind::Repeat(inner, counts) => self.share_rounds(inner, *counts, start, end)?,
            Kind::Sequence(parts) => self.share_sequence(parts, start, end)?,
            Kind::Alternatives(branches) => {
                for branch in branches {
                    if self.runner.spans(branch.fragment, start, end)? && self.share(branch, start, end)? {
                        return Ok(true);
                    }
                }
                false
            }
        };
        if !is_shared {
            self.groups[part.groups.clone()].fill(None);
        }
        Ok(is_shared)
    }

    /// Whether a text is that of a group, between so many times.
    fn repeats(&self, group: usize, (min, max): (u32, Option<u32>), text: &str) -> bool {
        checkpoint::work(self.text.len());
        let Some(once) = self.groups[group].clone().map(|bytes| &self.text[bytes]) else { return false };
        if once.is_empty() {
            return text.is_empty();
        }
        let (length, all) = (once.chars().count(), text.chars().count());
        let is_same = |(a, b): (char, char)| {
            a == b
                || (self.regex.ignores_case
                    && self.regex.automaton.letters.lower(a) == self.regex.automaton.letters.lower(b))
        };
        all % length == 0
            && (min as usize..=max.map_or(usize::MAX, |max| max as usize)).contains(&(all / length))
            && text.chars().zip(once.chars().cycle()).all(is_same)
    }

    fn share_sequence(&mut self, parts: &[Part], start: usize, end: usize) -> Result<bool, SqlError> {
        let exit = parts[parts.len() - 1].fragment.exit;
        // For each part so far, where it begins and where else it could end.
        let mut choices = vec![(start, self.ends(&parts[0], start, end)?)];
        while let Some(place) = choices.len().checked_sub(1) {
            let (part, (from, ends)) = (&parts[place], &mut choices[place]);
            let Some(to) = self.next_end(ends)? else {
                choices.pop();
                continue;
            };
            let rest = Fragment { entry: part.fragment.exit, exit };
            if self.runner.spans(rest, to, end)? && self.share(part, *from, to)? {
                let Some(next) = parts.get(place + 1) else { return Ok(true) };
                choices.push((to, self.ends(next, to, end)?));
            }
        }
        Ok(false)
    }

    /// Shares bytes out among the rounds of a repeated part, of which the last fills the groups.
    fn share_rounds(
        &mut self,
        part: &Part,
        (min, max): (u32, Option<u32>),
        start: usize,
        end: usize,
    ) -> Result<bool, SqlError> {
        let needs_no_round = min == 0 && start == end;
        if needs_no_round && part.prefers_shortest {
            return Ok(true);
        }
        let (min, max) = (min.max(1) as usize, max.map_or(usize::MAX, |max| max as usize));
        // Places from which, with so many rounds behind, the end cannot be reached; without an upper bound only the first few count.
        let (mut dead, counted) = (HashSet::new(), if max == usize::MAX { min } else { max });
        let mut rounds = vec![(start, self.ends(part, start, end)?)];
        while let count @ 1.. = rounds.len() {
            let (from, ends) = &mut rounds[count - 1];
            let (from, to) = (*from, self.next_end(ends)?);
            let Some(to) = to else {
                dead.insert((from, (count - 1).min(counted)));
                rounds.pop();
                continue;
            };
            let is_last = to == end && count >= min;
            // A round is empty only where the rounds that are required would otherwise run out of text.
            let is_idle = to == from && (count >= min || min - count < end - to);
            if !is_last && (count == max || is_idle || dead.contains(&(to, count.min(counted)))) {
                continue;
            }
            if (is_last || part.has_references) && !self.share(part, from, to)? {
                continue;
            }
            if is_last {
                return Ok(true);
            }
            rounds.push((to, self.ends(part, to, end)?));
        }
        self.groups[part.groups.clone()].fill(None);
        Ok(needs_no_round)
    }
}
