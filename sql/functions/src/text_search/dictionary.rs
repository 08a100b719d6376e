//! From tokens to lexemes: a configuration passes each token through the dictionaries for its type.
//!
//! Source: PostgreSQL 15 manual, 12.6.

use std::borrow::Cow;

use sql_catalog::{Catalog, DictionaryDefinition, DictionaryTemplate, ObjectDefinition, TokenMappings};
use sql_context::ObjectClass;
use sql_error::{SqlError, checkpoint, code};
use sql_types::TsVector;
use sql_types::identifiers::qualified_name;
use sql_types::text_search::{TokenType, configuration_oid};
use sql_types::tsvector::{LEXEME_BYTES_MAX, POSITION_MAX, Position};

use super::languages::{is_stop_word, stem};
use super::parser::for_each_token;
use crate::letters::Letters;
use crate::registry::FunctionContext;

/// A text search configuration, with the catalog that has its dictionaries.
#[derive(Clone, Copy)]
pub struct Configuration<'a> {
    pub(super) id: u32,
    pub(super) letters: Letters,
    catalog: &'a Catalog,
    mappings: &'a TokenMappings,
}

/// A dictionary's answer for a token.
pub(super) enum Lexized {
    Unknown,
    StopWord,
    Lexeme(String),
    /// The next dictionary gets this instead of the token.
    Filtered(String),
}

impl<'a> Configuration<'a> {
    /// The configuration with this OID.
    ///
    /// # Errors
    /// 42704.
    pub fn of_oid(context: FunctionContext<'a>, id: u32) -> Result<Self, SqlError> {
        let catalog = context.catalog;
        let missing =
            || SqlError::new(code::UNDEFINED_OBJECT, format!("text search configuration {id} does not exist"));
        let mappings = catalog.object(id).and_then(|object| object.mappings()).ok_or_else(missing)?;
        Ok(Configuration { id, letters: context.database_letters(), catalog, mappings })
    }

    /// The configuration with this possibly qualified name.
    ///
    /// # Errors
    /// As [`Catalog::find_object`].
    pub fn named(context: FunctionContext<'a>, name: &str) -> Result<Self, SqlError> {
        let id = match configuration_oid(name) {
            Some(built_in) => built_in,
            None => {
                context.catalog.find_object(context.session, ObjectClass::Configuration, &qualified_name(name)?)?.id
            }
        };
        Self::of_oid(context, id)
    }

    pub(super) fn dictionaries(self, kind: TokenType) -> &'a [u32] {
        self.mappings.get(&(kind as u8)).map_or(&[], Vec::as_slice)
    }

    /// `None` if no dictionary recognizes a token. Otherwise its lexeme, unless it is a stop word.
    pub(super) fn lexize(self, kind: TokenType, token: &str) -> Option<Option<String>> {
        let mut token = Cow::Borrowed(token);
        for id in self.dictionaries(kind) {
            match lexize(
                dictionary(self.catalog, *id).filter(|_| token.len() <= LEXEME_BYTES_MAX)?,
                &token,
                self.letters,
            ) {
                Lexized::Unknown => {}
                Lexized::Filtered(replacement) => token = replacement.into(),
                Lexized::StopWord => return Some(None),
                Lexized::Lexeme(word) => return Some(Some(word)),
            }
        }
        None
    }
}

pub(super) fn dictionary(catalog: &Catalog, id: u32) -> Option<&DictionaryDefinition> {
    if let ObjectDefinition::Dictionary(found) = &catalog.object(id)?.definition { Some(found) } else { None }
}

pub(super) fn lexize(dictionary: &DictionaryDefinition, token: &str, letters: Letters) -> Lexized {
    checkpoint::allocate(token.len());
    if dictionary.template == DictionaryTemplate::Unaccent {
        let plain = sql_extensions::unaccent::unaccent(token);
        return if plain == token { Lexized::Unknown } else { Lexized::Filtered(plain) };
    }

    let word = letters.lowercase(token);
    if word.is_empty() || dictionary.option("stopwords").is_some_and(|list| is_stop_word(list, &word)) {
        return Lexized::StopWord;
    }
    match dictionary.option("language") {
        Some(language) => Lexized::Lexeme(stem(language, word)),
        None if dictionary.option("accept") == Some("false") => Lexized::Unknown,
        None => Lexized::Lexeme(word),
    }
}

/// The lexemes of a text, each with its place, counted on from `places`. A stop word takes a place too.
pub(super) fn lexemes(
    configuration: Configuration<'_>,
    text: &str,
    places: &mut u16,
) -> Result<Vec<(String, u16)>, SqlError> {
    let mut lexemes = Vec::new();
    for_each_token(text, configuration.letters, |kind, token| {
        if let Some(lexeme) = configuration.lexize(kind, token) {
            *places = POSITION_MAX.min(*places + 1);
            lexemes.extend(lexeme.map(|word| (word, *places)));
        }
    })?;
    Ok(lexemes)
}

/// The vector of texts, with a gap between them so that no phrase reaches from one into the next.
pub(super) fn to_vector(configuration: Configuration<'_>, texts: Vec<&str>) -> Result<TsVector, SqlError> {
    let (mut all, mut places) = (Vec::new(), 0);
    for text in texts {
        let more = lexemes(configuration, text, &mut places)?;
        places += u16::from(!more.is_empty());
        all.extend(more);
    }
    unweighted(all)
}

/// The vector of texts whose positions run on without a gap.
///
/// # Errors
/// 54000 if the vector is too large.
pub fn concatenated_tsvector(configuration: Configuration<'_>, texts: &[&str]) -> Result<TsVector, SqlError> {
    let (mut all, mut places) = (Vec::new(), 0);
    for text in texts {
        all.extend(lexemes(configuration, text, &mut places)?);
    }
    unweighted(all)
}

fn unweighted(lexemes: Vec<(String, u16)>) -> Result<TsVector, SqlError> {
    TsVector::normalized(lexemes.into_iter().map(|(word, place)| (word, vec![Position { place, weight: 0 }])))
}
