//! Reads locale names: `de-u-co-phonebk`, `de@collation=phonebook` and `de_DE.UTF-8`.
//!
//! Source: Unicode Technical Standard 35, part 5, section 3.4 (setting options).

use std::collections::BTreeMap;

use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_collator::{CollatorBorrowed, CollatorPreferences};
use icu_locale_core::{LanguageIdentifier, Locale};
use sql_error::{SqlError, code};

const NAME_BYTES_MAX: usize = 156;

/// The BCP 47 spelling of the keys and values in ICU's older syntax.
const ALIASES: [(&str, &str); 21] = [
    ("collation", "co"),
    ("colalternate", "ka"),
    ("colbackwards", "kb"),
    ("colcaselevel", "kc"),
    ("colcasefirst", "kf"),
    ("colnormalization", "kk"),
    ("colnumeric", "kn"),
    ("colreorder", "kr"),
    ("colstrength", "ks"),
    ("maxvariable", "kv"),
    ("yes", "true"),
    ("no", "false"),
    ("primary", "level1"),
    ("secondary", "level2"),
    ("tertiary", "level3"),
    ("quaternary", "level4"),
    ("identical", "identic"),
    ("non-ignorable", "noignore"),
    ("phonebook", "phonebk"),
    ("traditional", "trad"),
    ("dictionary", "dict"),
];

/// A language, and the settings that adjust its order.
pub(super) struct Tailoring {
    pub language: LanguageIdentifier,
    settings: BTreeMap<String, String>,
}

impl Tailoring {
    pub fn parse(name: &str) -> Result<Tailoring, SqlError> {
        if name.len() > NAME_BYTES_MAX {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "locale name is too long"));
        }
        let name = name.to_ascii_lowercase().replace('_', "-");
        let (tag, keywords) = name.split_once('@').unwrap_or((&name, ""));
        let tag = tag.split('.').next().and_then(|tag| tag.split("-x-").next()).unwrap_or_default();
        let (language, extension) = tag.split_once("-u-").unwrap_or((tag, ""));

        let mut settings = BTreeMap::new();
        let mut subtags = extension.split_terminator('-').peekable();
        while let Some(key) = subtags.next() {
            let values = Vec::from_iter(std::iter::from_fn(|| subtags.next_if(|value| value.len() != 2)));
            settings.insert(key.to_owned(), if values.is_empty() { "true".to_owned() } else { values.join("-") });
        }
        for (key, value) in keywords.split(';').filter_map(|keyword| keyword.split_once('=')) {
            settings.insert(canonical(key), canonical(value));
        }

        Ok(Tailoring { language: language.parse().unwrap_or(LanguageIdentifier::UNKNOWN), settings })
    }

    /// The canonical name.
    pub fn tag(&self) -> String {
        self.tag_in(&self.language.to_string())
    }

    pub fn load(&self) -> Result<CollatorBorrowed<'static>, SqlError> {
        let mut language = self.language.to_string();
        let mut options = CollatorOptions::default();
        for (key, value) in &self.settings {
            match (key.as_str(), value.as_str()) {
                ("ks", "level1") => options.strength = Some(Strength::Primary),
                ("ks", "level2") => options.strength = Some(Strength::Secondary),
                ("ks", "level3") => options.strength = Some(Strength::Tertiary),
                ("ks", "level4") => options.strength = Some(Strength::Quaternary),
                ("ks", "identic") => options.strength = Some(Strength::Identical),
                ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
                ("ka", "noignore") => options.alternate_handling = Some(AlternateHandling::NonIgnorable),
                ("kc", "true") => options.case_level = Some(CaseLevel::On),
                ("kc", "false") => options.case_level = Some(CaseLevel::Off),
                ("kv", "space") => options.max_variable = Some(MaxVariable::Space),
                ("kv", "punct") => options.max_variable = Some(MaxVariable::Punctuation),
                ("kv", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
                ("kv", "currency") => options.max_variable = Some(MaxVariable::Currency),
                // ICU4X lacks this setting, but it is all that Canadian French adds to the root order.
                ("kb", "true" | "false") if matches!(self.language.language.as_str(), "und" | "en" | "fr") => {
                    language = if value == "true" { "fr-CA" } else { "und" }.to_owned();
                }
                // ICU4X reads the first three from the tag, and always normalizes.
                ("co", _) | ("kf", "upper" | "lower" | "false") | ("kn" | "kk", "true" | "false") | ("kb", "false") => {
                }
                ("kr" | "va" | "vt" | "kh", _) | ("kb", "true") => {
                    return Err(SqlError::unsupported(format!("the setting \"{key}\" in locale \"{}\"", self.tag())));
                }
                _ => return Err(self.invalid(&format!("invalid setting \"{key}-{value}\""))),
            }
        }

        let locale = self.tag_in(&language).parse::<Locale>().map_err(|error| self.invalid(&error))?;
        CollatorBorrowed::try_new(CollatorPreferences::from(&locale), options).map_err(|error| self.invalid(&error))
    }

    fn tag_in(&self, language: &str) -> String {
        let settings = Vec::from_iter(self.settings.iter().map(|(key, value)| format!("{key}-{value}")));
        if settings.is_empty() { language.to_owned() } else { format!("{language}-u-{}", settings.join("-")) }
    }

    fn invalid(&self, reason: &dyn std::fmt::Display) -> SqlError {
        let message = format!("could not open collator for locale \"{}\": {reason}", self.tag());
        SqlError::new(code::INVALID_PARAMETER_VALUE, message)
    }
}

fn canonical(word: &str) -> String {
    let word = word.trim();
    ALIASES.into_iter().find(|(alias, _)| *alias == word).map_or(word, |(_, short)| short).to_owned()
}
