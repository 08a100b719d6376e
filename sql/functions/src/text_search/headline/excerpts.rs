//! Chooses the tokens of a headline: one excerpt that starts at a match, or several fragments centered on matches.

use std::cmp::Reverse;

use sql_error::{SqlError, checkpoint};

use super::document::{Document, Token};
use super::options::Options;

/// The positions of a first and a last token.
type Run = (usize, usize);

/// Whether each token is shown.
pub(super) fn choose(document: &Document<'_>, options: &Options) -> Result<Vec<bool>, SqlError> {
    let count = document.tokens.len();
    if count == 0 || (options.highlights_all && options.max_fragments == 0) {
        return Ok(vec![true; count]);
    }

    let cover_max = (options.max_words * 10).max(100).saturating_mul(options.max_fragments.max(1));
    let covers = document.covers(cover_max as usize)?;
    let ruler = Ruler::new(&document.tokens, options);
    let mut shown = vec![false; count];
    if covers.is_empty() {
        shown[..=ruler.reach(0, options.min_words)].fill(true);
    } else if options.max_fragments != 0 {
        ruler.show_fragments(&covers, &mut shown);
    } else if let Some((first, last)) = ruler.best_excerpt(&covers) {
        shown[first..=last].fill(true);
    }
    Ok(shown)
}

/// Measures runs of tokens.
struct Ruler<'a> {
    tokens: &'a [Token<'a>],
    options: &'a Options,
    /// The numbers of words and of hits before each position.
    before: Vec<(i64, i64)>,
}

impl<'a> Ruler<'a> {
    fn new(tokens: &'a [Token<'a>], options: &'a Options) -> Self {
        let mut before = vec![(0, 0)];
        for (at, token) in tokens.iter().enumerate() {
            let (words, hits) = before[at];
            before.push((words + i64::from(token.is_word()), hits + i64::from(token.is_hit())));
        }
        Ruler { tokens, options, before }
    }

    fn words(&self, (first, last): Run) -> i64 {
        checkpoint::step();
        self.before[last + 1].0 - self.before[first].0
    }

    fn hits(&self, (first, last): Run) -> i64 {
        self.before[last + 1].1 - self.before[first].1
    }

    fn is_good_end(&self, at: usize) -> bool {
        checkpoint::step();
        self.tokens[at].is_good_end(self.options.short_word)
    }

    /// Where a run has this many words, or else the last token.
    fn reach(&self, first: usize, words: i64) -> usize {
        let length = self.before[first + 1..].partition_point(|(all, _)| all - self.before[first].0 < words);
        (first + length).min(self.tokens.len() - 1)
    }

    /// Prefers an excerpt that has its whole cover, then more hits, then a good ending, then an early start.
    fn best_excerpt(&self, covers: &[Run]) -> Option<Run> {
        let excerpts = covers.iter().map(|cover| (self.excerpt(*cover), cover.1));
        let best = excerpts.min_by_key(|(run, end)| Reverse((run.1 >= *end, self.hits(*run), self.is_good_end(run.1))));
        best.map(|(run, _)| run)
    }

    /// Lengthens or shortens a cover to between MinWords and MaxWords.
    fn excerpt(&self, (first, last): Run) -> Run {
        let Options { min_words, max_words, .. } = *self.options;
        let limit = self.reach(first, max_words);
        if self.words((first, last)) >= max_words {
            let next = last.min(limit + 1);
            let is_end = |at: &usize| self.is_good_end(*at) || max_words - self.words((at + 1, next)) <= min_words;
            return (first, (first..=next).rfind(is_end).unwrap_or(first).min(limit));
        }

        let last =
            (last..=limit).find(|at| self.is_good_end(*at) && self.words((first, *at)) >= min_words).unwrap_or(limit);
        if self.words((first, last)) >= min_words {
            return (first, last);
        }
        let is_start =
            |at: &usize| self.words((*at, last)) >= if self.is_good_end(*at) { min_words } else { max_words };
        ((0..first).rfind(is_start).unwrap_or(0), last)
    }

    /// Shows the pieces of covers that have the most hits in the fewest words, each with its surroundings.
    fn show_fragments(&self, covers: &[Run], shown: &mut [bool]) {
        let mut pieces = Vec::new();
        for (mut first, last) in covers.iter().copied() {
            while first <= last {
                checkpoint::allocate(size_of::<(Run, i64, i64)>());
                let piece @ ((_, end), ..) = self.first_piece((first, last));
                pieces.push(piece);
                first = end + 1;
            }
        }
        pieces.sort_by_key(|(_, hits, words)| (Reverse(*hits), *words));

        let mut wanted = self.options.max_fragments;
        for (run, _, words) in pieces {
            checkpoint::work(run.1 - run.0);
            if wanted > 0 && !shown[run.0..=run.1].contains(&true) {
                let (first, last) = self.centered(run, self.options.max_words - words, shown);
                shown[first..=last].fill(true);
                wanted -= 1;
            }
        }
    }

    /// The start of a run, from hit to hit and within MaxWords; and the hits and words that it counts as.
    fn first_piece(&self, (first, last): Run) -> (Run, i64, i64) {
        let is_hit = |at: &usize| self.tokens[*at].is_hit();
        let first = checkpoint::each(first..=last).find(is_hit).unwrap_or(last);
        let counted = (first, self.reach(first, self.options.max_words).min(last));

        let next = last.min(counted.1 + 1);
        let end = if next < last { (first..=next).rfind(is_hit).unwrap_or(first) } else { last };
        ((first, end), self.hits(counted), self.words(counted) - self.words((end + 1, next)))
    }

    /// Adds up to `spare` words that are not shown yet, half of them before the run.
    fn centered(&self, (first, last): Run, spare: i64, shown: &[bool]) -> Run {
        let added_before = |at: usize| self.before[first].0 - self.before[at].0;
        let earlier = (0..first).rev().take_while(|at| !shown[*at] && added_before(at + 1) < spare / 2);
        let start = earlier.filter(|at| self.is_good_end(*at)).last().unwrap_or(first);

        let spare = spare - added_before(start);
        let later = (last + 1..shown.len()).take_while(|at| !shown[*at] && self.words((last + 1, at - 1)) < spare);
        (start, later.filter(|at| self.is_good_end(*at)).last().unwrap_or(last))
    }
}
