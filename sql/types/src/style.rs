//! The settings that say how values are written as text: DateStyle, IntervalStyle, bytea_output, xmloption,
//! xmlbinary, extra_float_digits and client_encoding.
//!
//! Whatever is stored as text is in the default style, so that it means the same to every session.
//!
//! Source: PostgreSQL 15 manual, 8.5.2, 8.5.5 and 20.11.2.

use crate::Encoding;

/// See the module. The default is PostgreSQL's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TextStyle {
    /// How dates and timestamps are written.
    pub dates: DateStyle,
    /// Which field of a date comes first where the text does not tell.
    pub order: DateOrder,
    /// How intervals are written.
    pub intervals: IntervalStyle,
    /// What text is converted to on its way to the client.
    pub encoding: Encoding,
    /// bytea is written with escapes, not in hexadecimal.
    pub escapes_bytea: bool,
    /// What is read as xml must be a document, not only content.
    pub xml_is_document: bool,
    /// bytea within XML is written in hexadecimal, not in base64.
    pub xml_binary_is_hex: bool,
    /// Floats are rounded to so many digits less than their type has, from 0 to 15; `None` for the shortest that read back the same.
    pub float_digits_less: Option<u8>,
}

/// How dates and timestamps are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateStyle {
    /// `1997-12-17 07:37:16-08`.
    #[default]
    Iso,
    /// `12/17/1997 07:37:16 PST`.
    Sql,
    /// `Wed Dec 17 07:37:16 1997 PST`.
    Postgres,
    /// `17.12.1997 07:37:16 PST`.
    German,
}

/// Which field of a date comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateOrder {
    /// The month.
    #[default]
    Mdy,
    /// The day.
    Dmy,
    /// The year.
    Ymd,
}

/// How intervals are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IntervalStyle {
    /// `3 days 04:05:06`.
    #[default]
    Postgres,
    /// `@ 3 days 4 hours 5 mins 6 secs`.
    PostgresVerbose,
    /// `3 4:05:06`. In what is read, a minus before the first field holds for all, unless another has a sign.
    SqlStandard,
    /// `P3DT4H5M6S`.
    Iso8601,
}
