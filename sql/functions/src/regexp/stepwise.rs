//! An interruptible search for long texts: lazy DFAs that are advanced one byte at a time.
//!
//! A forward pass finds the end of the leftmost match. A backward pass from there finds its start.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::start;
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::hir::Hir;
use sql_error::{SqlError, checkpoint};

use super::syntax::too_complex;

/// The DFAs of one expression.
pub struct Stepwise {
    forward: Pass,
    backward: Pass,
}

impl Stepwise {
    /// For an expression whose NFA has about this many states.
    pub fn new(hir: &Hir, states: usize) -> Result<Self, SqlError> {
        Ok(Stepwise { forward: Pass::new(hir, states, false)?, backward: Pass::new(hir, states, true)? })
    }

    /// The start of the leftmost match. REQUIRES: the input's range extends to the end of the text.
    pub fn start(&mut self, input: &Input<'_>) -> Result<Option<usize>, SqlError> {
        let (text, from) = (input.haystack(), input.start());
        let config = start::Config::from_input_forward(input);
        let Some(length) = self.forward.match_length(&config, text[from..].iter(), None)? else { return Ok(None) };

        let end = from + length;
        let config = start::Config::new().anchored(Anchored::Yes).look_behind(text.get(end).copied());
        let length = self.backward.match_length(&config, text[from..end].iter().rev(), text[..from].last())?;
        Ok(length.map(|length| end - length))
    }
}

struct Pass {
    dfa: DFA,
    cache: Cache,
    /// A byte may need a new DFA state, which takes time in proportion to the NFA.
    cost_per_byte: usize,
}

impl Pass {
    fn new(hir: &Hir, states: usize, is_backward: bool) -> Result<Self, SqlError> {
        let config = thompson::Config::new().which_captures(WhichCaptures::None).reverse(is_backward);
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(hir).map_err(|_| too_complex())?;
        let kind = if is_backward { MatchKind::All } else { MatchKind::LeftmostFirst };
        let config = DFA::config().match_kind(kind).skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa).map_err(|_| too_complex())?;
        Ok(Pass { cache: dfa.create_cache(), dfa, cost_per_byte: 1 + states / 8 })
    }

    /// The number of bytes up to the last match. `beyond` is the byte of the text that follows `bytes`.
    fn match_length<'a>(
        &mut self,
        config: &start::Config,
        bytes: impl ExactSizeIterator<Item = &'a u8>,
        beyond: Option<&u8>,
    ) -> Result<Option<usize>, SqlError> {
        let mut state = self.dfa.start_state(&mut self.cache, config).map_err(SqlError::internal)?;
        let mut length = None;
        let total = bytes.len();
        for (count, byte) in bytes.enumerate() {
            checkpoint::work(self.cost_per_byte);
            state = self.dfa.next_state(&mut self.cache, state, *byte).map_err(SqlError::internal)?;
            // The DFA reports a match one byte late.
            if state.is_match() {
                length = Some(count);
            } else if state.is_dead() {
                return Ok(length);
            }
        }

        let last = match beyond {
            Some(byte) => self.dfa.next_state(&mut self.cache, state, *byte),
            None => self.dfa.next_eoi_state(&mut self.cache, state),
        };
        Ok(if last.map_err(SqlError::internal)?.is_match() { Some(total) } else { length })
    }
}
