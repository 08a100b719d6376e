//! The encodings that a client may speak. Text is stored as UTF-8, and converted where it comes in and goes out.
//!
//! All but UTF-8 have one byte for each character, so that data can be converted however it is cut.
//!
//! Source: PostgreSQL 15 manual, 24.3.

use std::borrow::Cow;
use std::sync::LazyLock;

use sql_error::{SqlError, checkpoint, code};

use crate::input::utf8;

/// PostgreSQL's names in the order of its numbers, each with the WHATWG's label where it has a byte a character.
const ALL: [(&str, &str); 42] = [
    ("SQL_ASCII", ""),
    ("EUC_JP", ""),
    ("EUC_CN", ""),
    ("EUC_KR", ""),
    ("EUC_TW", ""),
    ("EUC_JIS_2004", ""),
    ("UTF8", ""),
    ("MULE_INTERNAL", ""),
    ("LATIN1", "iso-8859-1"),
    ("LATIN2", "iso-8859-2"),
    ("LATIN3", "iso-8859-3"),
    ("LATIN4", "iso-8859-4"),
    ("LATIN5", "iso-8859-9"),
    ("LATIN6", "iso-8859-10"),
    ("LATIN7", "iso-8859-13"),
    ("LATIN8", "iso-8859-14"),
    ("LATIN9", "iso-8859-15"),
    ("LATIN10", "iso-8859-16"),
    ("WIN1256", "windows-1256"),
    ("WIN1258", "windows-1258"),
    ("WIN866", "ibm866"),
    ("WIN874", "windows-874"),
    ("KOI8R", "koi8"),
    ("WIN1251", "windows-1251"),
    ("WIN1252", "windows-1252"),
    ("ISO_8859_5", "iso-8859-5"),
    ("ISO_8859_6", "iso-8859-6"),
    ("ISO_8859_7", "iso-8859-7"),
    ("ISO_8859_8", "iso-8859-8"),
    ("WIN1250", "windows-1250"),
    ("WIN1253", "windows-1253"),
    ("WIN1254", "windows-1254"),
    ("WIN1255", "windows-1255"),
    ("WIN1257", "windows-1257"),
    // The WHATWG's differs from PostgreSQL's.
    ("KOI8U", ""),
    ("SJIS", ""),
    ("BIG5", ""),
    ("GBK", ""),
    ("UHC", ""),
    ("GB18030", ""),
    ("JOHAB", ""),
    ("SHIFT_JIS_2004", ""),
];

/// The characters of the bytes from 0x80 on.
type UpperHalf = [Option<char>; 128];

static UPPER_HALVES: LazyLock<Vec<Option<UpperHalf>>> =
    LazyLock::new(|| ALL.iter().map(|(_, label)| upper_half(label)).collect());

/// The WHATWG fills the gaps of Windows' encodings with control characters, and takes some of ISO's for those of Windows. PostgreSQL does
/// neither.
fn upper_half(label: &str) -> Option<UpperHalf> {
    let encoding = encoding_rs::Encoding::for_label(label.as_bytes())?;
    Some(std::array::from_fn(|at| match [0x80 + at as u8] {
        [control @ ..0xa0] if label.starts_with("iso") => Some(char::from(control)),
        byte => {
            encoding.decode_without_bom_handling_and_without_replacement(&byte)?.chars().find(|one| !one.is_control())
        }
    }))
}

/// One of PostgreSQL's encodings; by default UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(u8);

impl Default for Encoding {
    fn default() -> Self {
        Encoding::UTF8
    }
}

impl Encoding {
    /// That of all that is stored.
    pub const UTF8: Encoding = Encoding(6);
    /// Stands for bytes that are not converted.
    const SQL_ASCII: Encoding = Encoding(0);

    /// The one of a name, of which only letters and digits count: drivers quote it, or write `utf-8`.
    pub fn named(name: &str) -> Option<Encoding> {
        let bare = |name: &str| name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "");
        match &*bare(name) {
            "" => None,
            "UNICODE" => Some(Encoding::UTF8),
            name => ALL
                .iter()
                .position(|(own, label)| bare(own) == name || bare(label) == name)
                .map(|at| Encoding(at as u8)),
        }
    }

    /// The same if text can be converted from and to it.
    ///
    /// # Errors
    /// 22023 for an unknown name, 0A000 for another of PostgreSQL's.
    pub fn supported(name: &str) -> Result<Encoding, SqlError> {
        match Encoding::named(name) {
            Some(found) if found.is_verbatim() || found.upper_half().is_some() => Ok(found),
            Some(found) => Err(SqlError::unsupported(format!("the encoding {}", found.name()))),
            None => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid encoding name \"{name}\""))),
        }
    }

    /// The one of PostgreSQL's number.
    pub fn numbered(number: i64) -> Option<Encoding> {
        u8::try_from(number).ok().filter(|at| usize::from(*at) < ALL.len()).map(Encoding)
    }

    /// That number.
    pub fn number(self) -> i32 {
        self.0.into()
    }

    /// PostgreSQL's name.
    pub fn name(self) -> &'static str {
        ALL[usize::from(self.0)].0
    }

    /// Whether its bytes are those that are stored.
    #[inline]
    pub fn is_verbatim(self) -> bool {
        matches!(self, Encoding::UTF8 | Encoding::SQL_ASCII)
    }

    /// The text of bytes in this encoding.
    ///
    /// # Errors
    /// 22021 for NUL and for what is not UTF-8, 22P05 for a byte without a character.
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>, SqlError> {
        let Some(upper) = self.upper_half().filter(|_| !bytes.contains(&0)) else {
            return utf8(bytes).map(Cow::Borrowed);
        };
        let character = |byte: &u8| match byte.checked_sub(0x80) {
            None => Ok(char::from(*byte)),
            Some(at) => upper[usize::from(at)].ok_or_else(|| untranslatable(&[*byte], self, Encoding::UTF8)),
        };
        checkpoint::each(bytes.iter()).map(character).collect()
    }

    /// A text in this encoding.
    ///
    /// # Errors
    /// 22P05 for a character that it lacks.
    #[inline]
    pub fn encode(self, text: &str) -> Result<Cow<'_, [u8]>, SqlError> {
        let Some(upper) = self.upper_half() else { return Ok(Cow::Borrowed(text.as_bytes())) };
        let byte = |one: char| {
            byte_of(upper, one).ok_or_else(|| untranslatable(one.to_string().as_bytes(), Encoding::UTF8, self))
        };
        checkpoint::each(text.chars()).map(byte).collect()
    }

    /// The same with `?` for such a character, as in a message that has to be sent.
    #[inline]
    pub fn encode_lossy(self, text: &str) -> Cow<'_, [u8]> {
        let Some(upper) = self.upper_half() else { return text.as_bytes().into() };
        text.chars().map(|one| byte_of(upper, one).unwrap_or(b'?')).collect()
    }

    #[inline]
    fn upper_half(self) -> Option<&'static UpperHalf> {
        if self.is_verbatim() { None } else { UPPER_HALVES[usize::from(self.0)].as_ref() }
    }
}

fn byte_of(upper: &UpperHalf, one: char) -> Option<u8> {
    if one.is_ascii() {
        Some(one as u8)
    } else {
        upper.iter().position(|own| *own == Some(one)).map(|at| 0x80 + at as u8)
    }
}

fn untranslatable(bytes: &[u8], from: Encoding, to: Encoding) -> SqlError {
    let (bytes, from, to) =
        (Vec::from_iter(bytes.iter().map(|byte| format!("{byte:#04x}"))).join(" "), from.name(), to.name());
    SqlError::new(
        "22P05",
        format!("character with byte sequence {bytes} in encoding \"{from}\" has no equivalent in encoding \"{to}\""),
    )
}
