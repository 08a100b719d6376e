//! Macros that label entries, and that fail to compile if a field or variant is left out.

/// Opens `tests/formats/<name>.golden` of the calling crate.
#[macro_export]
macro_rules! open {
    ($name:literal) => {
        $crate::Golden::open(&$crate::crate_dir(file!()), $name)
    };
}

/// Pins every field of protobuf messages as `Type.field`, given a complete struct literal of each message.
///
/// Each entry sets one field. A new field therefore leaves the existing entries unchanged, and swapped tags are noticed
/// even between two booleans.
#[macro_export]
macro_rules! fields {
    ($golden:ident: $($message:ident { $($field:ident: $value:expr),+ $(,)? })+) => {$(
        let _is_exhaustive = |$message { $($field: _),+ }: $message| ();
        $($golden.field::<$message>(
            concat!(stringify!($message), ".", stringify!($field)),
            |message| message.$field = $value,
        );)+
    )+};
}

/// Lists a value of every variant of an enum, each labelled `Type::Variant`.
#[macro_export]
macro_rules! variants {
    ($name:ident: $($variant:ident $(($($tuple:tt)*))? $({$($named:tt)*})?),+ $(,)?) => {{
        let _is_exhaustive = |value: $name| match value {
            $($name::$variant { .. } => ()),+
        };
        vec![$((
            concat!(stringify!($name), "::", stringify!($variant)),
            $name::$variant $(($($tuple)*))? $({$($named)*})?,
        )),+]
    }};
}
