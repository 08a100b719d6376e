//! The fixed names and numbers of text search: token types, languages and built-in configurations. They are PostgreSQL 15's.

use crate::unicode;

/// The OID of the configuration `simple`.
pub const SIMPLE_CONFIGURATION: u32 = 3748;
/// The OID of the configuration `english`.
pub const ENGLISH_CONFIGURATION: u32 = 13_164;
/// The OID of the only parser.
pub const DEFAULT_PARSER: u32 = 3722;

const FIRST_LANGUAGE_OID: u32 = 13_152;

/// In the order of their OIDs, which are stored.
const LANGUAGES: &str = "arabic armenian basque catalan danish dutch english finnish french german greek hindi \
    hungarian indonesian irish italian lithuanian nepali norwegian portuguese romanian russian serbian spanish \
    swedish tamil turkish yiddish";

/// The languages that have a list of stop words, and their ISO 639 codes.
pub const STOP_LISTS: [(&str, &str); 15] = [
    ("danish", "da"),
    ("dutch", "nl"),
    ("english", "en"),
    ("finnish", "fi"),
    ("french", "fr"),
    ("german", "de"),
    ("hungarian", "hu"),
    ("italian", "it"),
    ("nepali", "ne"),
    ("norwegian", "no"),
    ("portuguese", "pt"),
    ("russian", "ru"),
    ("spanish", "es"),
    ("swedish", "sv"),
    ("turkish", "tr"),
];

/// Each Snowball language with the OID of its configuration. Its dictionary has the OID before that.
pub fn languages() -> impl Iterator<Item = (u32, &'static str)> {
    (FIRST_LANGUAGE_OID..).step_by(2).zip(LANGUAGES.split(' '))
}

/// The OID of the built-in configuration with this possibly qualified name.
pub fn configuration_oid(name: &str) -> Option<u32> {
    let folded = unicode::lowercase(name).replace('"', "");
    let bare = folded.strip_prefix("pg_catalog.").unwrap_or(&folded);
    configurations().find(|(_, own)| *own == bare).map(|(oid, _)| oid)
}

/// The name of a built-in configuration.
pub fn configuration_name(oid: u32) -> Option<&'static str> {
    configurations().find(|(own, _)| *own == oid).map(|(_, name)| name)
}

fn configurations() -> impl Iterator<Item = (u32, &'static str)> {
    std::iter::once((SIMPLE_CONFIGURATION, "simple")).chain(languages())
}

/// A kind of token. Configurations store its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`TokenType::ALL` describes each")]
pub enum TokenType {
    AsciiWord = 1,
    Word = 2,
    NumWord = 3,
    Email = 4,
    Url = 5,
    Host = 6,
    Scientific = 7,
    Version = 8,
    NumPart = 9,
    Part = 10,
    AsciiPart = 11,
    Blank = 12,
    Tag = 13,
    Protocol = 14,
    NumCompound = 15,
    AsciiCompound = 16,
    Compound = 17,
    UrlPath = 18,
    File = 19,
    Decimal = 20,
    Signed = 21,
    Unsigned = 22,
    Entity = 23,
}

impl TokenType {
    /// Each with its name and description, in the order of their numbers.
    pub const ALL: [(TokenType, &str, &str); 23] = [
        (Self::AsciiWord, "asciiword", "Word, all ASCII"),
        (Self::Word, "word", "Word, all letters"),
        (Self::NumWord, "numword", "Word, letters and digits"),
        (Self::Email, "email", "Email address"),
        (Self::Url, "url", "URL"),
        (Self::Host, "host", "Host"),
        (Self::Scientific, "sfloat", "Scientific notation"),
        (Self::Version, "version", "Version number"),
        (Self::NumPart, "hword_numpart", "Hyphenated word part, letters and digits"),
        (Self::Part, "hword_part", "Hyphenated word part, all letters"),
        (Self::AsciiPart, "hword_asciipart", "Hyphenated word part, all ASCII"),
        (Self::Blank, "blank", "Space symbols"),
        (Self::Tag, "tag", "XML tag"),
        (Self::Protocol, "protocol", "Protocol head"),
        (Self::NumCompound, "numhword", "Hyphenated word, letters and digits"),
        (Self::AsciiCompound, "asciihword", "Hyphenated word, all ASCII"),
        (Self::Compound, "hword", "Hyphenated word, all letters"),
        (Self::UrlPath, "url_path", "URL path"),
        (Self::File, "file", "File or path name"),
        (Self::Decimal, "float", "Decimal notation"),
        (Self::Signed, "int", "Signed integer"),
        (Self::Unsigned, "uint", "Unsigned integer"),
        (Self::Entity, "entity", "XML entity"),
    ];
}
