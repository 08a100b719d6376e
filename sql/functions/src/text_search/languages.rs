//! Stemmers and stop words. Indexes store the results, so these are part of the format on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use pagefind_stem::{Algorithm, Stemmer};
use sql_types::text_search::STOP_LISTS;

/// The Snowball project's English stop words.
const ENGLISH: &str = "a about above after again against all am an and any are as at be because been before being below between both \
    but by can did do does doing don down during each few for from further had has have having he her here hers \
    herself him himself his how i if in into is it its itself just me more most my myself no nor not now of off on \
    once only or other our ours ourselves out over own s same she should so some such t than that the their theirs \
    them themselves then there these they this those through to too under until up very was we were what when \
    where which while who whom why will with you your yours yourself yourselves";

/// NLTK's other lists derive from Snowball's, as PostgreSQL's do. These words are removed and added to make them agree.
const CORRECTIONS: [(&str, &str, &str); 5] = [
    ("french", "ils les", ""),
    ("german", "dass unsere unserem unseren unseres", "unse unsem unsen unses"),
    ("hungarian", "elsõ elõ elõször elõtt õ õk õket", "első elő először előtt ő ők őket"),
    ("portuguese", "estar haver ser é", ""),
    ("spanish", "vosotras vosotros", "vosostras vosostros"),
];

static STOP_WORDS: LazyLock<BTreeMap<&str, BTreeSet<&str>>> =
    LazyLock::new(|| STOP_LISTS.into_iter().map(|(language, code)| (language, stop_list(language, code))).collect());

/// Whether a word in lower case is too common to search for.
pub(super) fn is_stop_word(language: &str, word: &str) -> bool {
    STOP_WORDS.get(language).is_some_and(|words| words.contains(word))
}

/// The stem of a word in lower case.
pub(super) fn stem(language: &str, word: String) -> String {
    /// PostgreSQL does not stem longer words, since some algorithms recurse. Existing English indexes had no limit.
    const STEMMED_BYTES_MAX: usize = 1000;

    let algorithm = match language {
        "english" => Algorithm::English,
        _ if word.len() > STEMMED_BYTES_MAX => return word,
        "arabic" => Algorithm::Arabic,
        "armenian" => Algorithm::Armenian,
        "basque" => Algorithm::Basque,
        "catalan" => Algorithm::Catalan,
        "danish" => Algorithm::Danish,
        "dutch" => Algorithm::Dutch,
        "finnish" => Algorithm::Finnish,
        "french" => Algorithm::French,
        "german" => Algorithm::German,
        "greek" => Algorithm::Greek,
        "hindi" => Algorithm::Hindi,
        "hungarian" => Algorithm::Hungarian,
        "indonesian" => Algorithm::Indonesian,
        "irish" => Algorithm::Irish,
        "italian" => Algorithm::Italian,
        "lithuanian" => Algorithm::Lithuanian,
        "nepali" => Algorithm::Nepali,
        "norwegian" => Algorithm::Norwegian,
        "portuguese" => Algorithm::Portuguese,
        "romanian" => Algorithm::Romanian,
        "russian" => Algorithm::Russian,
        "serbian" => Algorithm::Serbian,
        "spanish" => Algorithm::Spanish,
        "swedish" => Algorithm::Swedish,
        "tamil" => Algorithm::Tamil,
        "turkish" => Algorithm::Turkish,
        "yiddish" => Algorithm::Yiddish,
        _ => return word,
    };
    let stem = Stemmer::create(algorithm).stem(&word).into_owned();
    if stem.is_empty() { word } else { stem }
}

fn stop_list(language: &str, code: &str) -> BTreeSet<&'static str> {
    if language == "english" {
        return ENGLISH.split(' ').collect();
    }
    let (_, removed, added) = CORRECTIONS.into_iter().find(|(own, ..)| *own == language).unwrap_or_default();
    let listed = stop_words::lookup(code).unwrap_or_default().iter().map(|word| word.trim());
    listed.filter(|word| !removed.split(' ').any(|own| own == *word)).chain(added.split_whitespace()).collect()
}
