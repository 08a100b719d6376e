//! How a function or an operator is declared, and the call of one.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use sql_catalog::string_order::StringOrder;
use sql_catalog::{Catalog, pg_catalog};
use sql_context::{SessionView, interrupt};
use sql_error::{SqlError, checkpoint};
use sql_extensions::{Extension, Function, Volatility};
use sql_types::{Datum, Field, PgType, TimeZone, Type, TypeSettings};

use super::letters::Letters;

/// What functions know of where they are called.
#[derive(Clone, Copy)]
pub struct FunctionContext<'a> {
    /// The catalog of the statement.
    pub catalog: &'a Arc<Catalog>,
    /// Its session.
    pub session: &'a Arc<SessionView>,
}

impl FunctionContext<'_> {
    pub(crate) fn database_letters(self) -> Letters {
        Letters::of_database(self.catalog, self.session.database_id)
    }

    /// The same for system tables and their functions, which keep it.
    pub fn to_owned(self) -> pg_catalog::Context {
        pg_catalog::Context { catalog: self.catalog.clone(), session: self.session.clone() }
    }
}

/// One call, as a function's body sees it.
pub(super) struct Call<'a> {
    pub context: FunctionContext<'a>,
    /// The arguments' types, after casts.
    pub types: &'a [PgType],
    /// The arguments' type modifiers, where a cast has not done away with them.
    pub typmods: &'a [i32],
    pub result: PgType,
    pub origin: Option<&'static Origin>,
    /// See [`Resolved::letters`].
    pub letters: Letters,
    /// See [`Resolved::order`].
    pub order: Option<&'a StringOrder>,
    pub prepared: &'a Prepared,
}

/// The text of an argument in a call site's first call, and the result of [`Call::prepare`] for it.
pub(super) type Prepared = OnceLock<(String, Arc<dyn Any + Send + Sync>)>;

impl Call<'_> {
    /// Parses an argument that is normally constant, once for each call site. `parse` must depend only on the text.
    pub fn prepare<T: Any + Send + Sync>(
        &self,
        text: &str,
        parse: fn(&str) -> Result<T, SqlError>,
    ) -> Result<Arc<T>, SqlError> {
        let cached = self.prepared.get().filter(|(known, _)| known == text);
        if let Some(value) = cached.and_then(|(_, value)| value.clone().downcast::<T>().ok()) {
            return Ok(value);
        }

        let value = Arc::new(parse(text)?);
        self.prepared.get_or_init(|| (text.to_owned(), value.clone() as Arc<dyn Any + Send + Sync>));
        Ok(value)
    }

    pub fn settings(&self) -> &TypeSettings {
        &self.context.session.types
    }

    /// The time zone that an optional argument names, or else the session's.
    pub fn zone(&self, name: Option<&Datum>) -> Result<TimeZone, SqlError> {
        name.map_or(Ok(self.settings().timezone), |name| TimeZone::parse_in_expression(text(name)))
    }

    /// An argument in text.
    pub fn text(&self, arguments: &[Datum], place: usize) -> String {
        sql_types::to_text(&arguments[place], self.types[place], self.typmods[place], self.settings())
    }
}

/// The values of a set-returning function.
pub type Rows = Box<dyn Iterator<Item = Result<Datum, SqlError>> + Send>;

/// A function's body. Arguments are of the declared types; of strict functions none is NULL.
pub(super) type Body<T = Datum> = fn(&Call<'_>, &[Datum]) -> Result<T, SqlError>;

#[derive(Clone, Copy)]
pub(super) enum Implementation {
    Value(Body),
    Rows(Body<Rows>),
    Catalog(&'static pg_catalog::Definition),
    View(&'static pg_catalog::ViewFunction),
    /// A set of rows with printed definitions.
    PrintedRows(pg_catalog::PrintFunction),
}

/// What a function takes in one place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arg {
    Is(PgType),
    /// Anything, as it is.
    Any,
    /// The same, but an untyped value gets this type, if there is one, and a bpchar becomes text.
    Loose(Option<PgType>),
    NotArray,
    /// An array, and an element, of the type that all arguments so marked have in common.
    AnyArray,
    Element,
    /// A range, a multirange, and a bound, all of the same subtype. Only what has no type yet is cast to one.
    Range,
    Multirange,
    Bound,
    /// A value of the enum that all arguments so marked have in common.
    Enum,
}

/// What a function gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ret {
    Is(PgType),
    /// The type of an argument, and that of its elements.
    Same(usize),
    ElementOf(usize),
    /// That of an array of an argument.
    ArrayOf(usize),
    /// Of an argument that is a range or a multirange: the range type, the multirange type, and the subtype.
    RangeOf(usize),
    MultirangeOf(usize),
    BoundOf(usize),
    /// A value under this name, or a row if there are several.
    Columns(&'static [(&'static str, PgType)]),
}

/// One row of the table.
pub(super) struct Overload {
    pub args: Vec<Arg>,
    /// The last argument repeats, any number of times.
    pub is_variadic: bool,
    pub result: Ret,
    is_strict: bool,
    /// Its time and its result are in proportion to its arguments.
    is_cheap: bool,
    is_moderate: bool,
    volatility: Volatility,
    pub implementation: Implementation,
    pub origin: Option<Origin>,
}

/// The source of an overload that an extension provides.
pub(super) struct Origin {
    pub extension: &'static Extension,
    pub function: &'static Function,
    /// Other overloads of the same name take precedence, such as built-in ones.
    pub shares_name: bool,
    /// An argument must have this type, which is newer than the other overloads. Untyped arguments thus keep their meaning.
    pub needed_type: Option<PgType>,
}

impl Origin {
    /// Whether the overload is a candidate. It competes with built-in ones only if an argument has one of the extension's
    /// types, so databases without the extension are not affected.
    pub fn applies_to(&self, given: &[PgType]) -> bool {
        let is_own = |ty: &PgType| ty.is_from_extension() && self.extension.pg_types().any(|own| own == *ty);
        (!self.shares_name || given.iter().any(is_own)) && self.needed_type.is_none_or(|ty| given.contains(&ty))
    }
}

/// The table under construction.
#[derive(Default)]
pub(super) struct Registry(pub BTreeMap<&'static str, Vec<Overload>>);

impl Registry {
    fn add(
        &mut self,
        name: &'static str,
        args: Vec<Arg>,
        result: Ret,
        implementation: Implementation,
    ) -> &mut Overload {
        let (is_cheap, volatility) = (CHEAP.split(' ').any(|cheap| cheap == name), Volatility::Immutable);
        let overloads = self.0.entry(name).or_default();
        overloads.push(Overload {
            args,
            is_variadic: false,
            result,
            is_strict: true,
            is_cheap,
            is_moderate: MODERATE.split(' ').any(|moderate| moderate == name),
            volatility,
            implementation,
            origin: None,
        });
        overloads.last_mut().expect("one was just added")
    }

    /// A function that is NULL when an argument is.
    pub fn strict(&mut self, name: &'static str, args: &[PgType], result: PgType, body: Body) -> &mut Overload {
        self.add(name, args.iter().copied().map(Arg::Is).collect(), Ret::Is(result), Implementation::Value(body))
    }

    /// A function of arguments of any kind.
    pub fn polymorphic(&mut self, name: &'static str, args: &[Arg], result: Ret, body: Body) -> &mut Overload {
        self.add(name, args.to_vec(), result, Implementation::Value(body))
    }

    /// The functions of the system catalogs, which take their arguments as they come.
    pub fn add_catalog_functions(&mut self) {
        for function in pg_catalog::functions() {
            for count in function.arguments.0..=function.arguments.1 {
                let body = Implementation::Catalog(function);
                let args = (0..count).map(|position| Arg::Loose(function.literal_type(position))).collect();
                let result = function.columns().map_or(Ret::Is(function.result), Ret::Columns);
                let overload = self.add(function.name, args, result, body);
                overload.stable().is_strict = !function.takes_null;
            }
        }

        for function in pg_catalog::ViewFunction::all() {
            let args = Vec::from_iter(function.key.map(|key| Arg::Is(function.view.columns[key].ty)));
            let result =
                if let [(_, only)] = function.columns[..] { Ret::Is(only) } else { Ret::Columns(&function.columns) };
            self.add(function.name, args, result, Implementation::View(function)).stable().is_strict =
                !function.takes_null;
        }
    }

    /// A function whose rows `sql-pg-catalog` computes.
    pub fn printed_set(&mut self, name: &'static str, arg: PgType, function: pg_catalog::PrintFunction) {
        let result = Ret::Columns(function.columns().unwrap_or_default());
        self.add(name, vec![Arg::Is(arg)], result, Implementation::PrintedRows(function)).stable();
    }

    /// Says of all functions so far that they may run on a thread that serves clients.
    pub fn mark_all_cheap(&mut self) {
        self.0.values_mut().flatten().for_each(|overload| overload.is_cheap = true);
    }

    /// A function that gives any number of values.
    pub fn set(&mut self, name: &'static str, args: &[Arg], result: Ret, body: Body<Rows>) -> &mut Overload {
        self.add(name, args.to_vec(), result, Implementation::Rows(body))
    }
}

impl Overload {
    /// One that only stands in for a routine while a call is resolved.
    pub fn taking(args: Vec<Arg>) -> Overload {
        let mut registry = Registry::default();
        registry.polymorphic("", &args, Ret::Is(PgType::Void), |_, _| Ok(Datum::Null));
        registry.0.into_values().flatten().next().expect("one was just added")
    }

    /// Takes the properties that an extension declares.
    pub fn set_origin(&mut self, origin: Origin) {
        self.is_strict = origin.function.is_strict;
        self.is_cheap = origin.function.is_cheap;
        self.volatility = origin.function.volatility;
        self.origin = Some(origin);
    }

    /// The last argument repeats.
    pub fn variadic(&mut self) -> &mut Overload {
        self.is_variadic = true;
        self
    }

    /// NULL arguments reach the body.
    pub fn called_on_null(&mut self) -> &mut Overload {
        self.is_strict = false;
        self
    }

    /// Depends on the session.
    pub fn stable(&mut self) -> &mut Overload {
        self.volatility = Volatility::Stable;
        self
    }

    /// Differs from call to call.
    pub fn volatile(&mut self) {
        self.volatility = Volatility::Volatile;
    }

    /// Changes something.
    pub fn with_effects(&mut self) {
        self.volatility = Volatility::Effects;
    }
}

/// The functions that may run on a thread that serves clients, besides those of dates, of ranges, of addresses and of the session.
const CHEAP: &str = "|| ~~ ~~* like_escape ^@ starts_with lower upper length char_length character_length octet_length substr left \
    right abs sign ceil ceiling floor round trunc mod random greatest least & | # << >> [] [:] cardinality array_length array_append unnest \
    generate_series array_lower array_upper md5 btrim ltrim rtrim split_part -> ->> #> #>> ? ?| ?& @> <@ jsonb_typeof \
    jsonb_array_length jsonb_build_array jsonb_build_object format_type quote_ident quote_literal acldefault";

/// Functions that are not cheap, but take microseconds if their arguments are short. None has a count or a regular
/// expression among its arguments.
const MODERATE: &str = "ascii chr concat concat_ws decode encode initcap overlay position quote_nullable replace reverse \
    strpos to_hex to_bin to_oct casefold crc32 crc32c translate convert_from convert_to sha224 sha256 sha384 sha512 \
    && array_cat array_position array_positions array_prepend array_remove array_replace array_to_string \
    generate_subscripts string_to_array \
    - #- array_to_json row_to_json to_json to_jsonb json_array_elements json_array_elements_text json_array_length \
    json_build_array json_build_object json_each json_each_text json_extract_path json_extract_path_text json_typeof \
    jsonb_array_elements jsonb_array_elements_text jsonb_each jsonb_each_text jsonb_extract_path \
    jsonb_extract_path_text jsonb_insert jsonb_object_keys jsonb_set jsonb_strip_nulls \
    phraseto_tsquery plainto_tsquery setweight to_tsquery to_tsvector ts_rank websearch_to_tsquery \
    acos asin atan atan2 cos degrees pi radians sin tan width_bucket";

/// The work that a call of a function that is not cheap counts as, besides reading its arguments.
const COSTLY_CALL_BYTES: usize = 4 << 10;

/// The work of reading an argument, estimated in constant time.
#[inline]
fn cost_of(argument: &Datum) -> usize {
    match argument {
        Datum::Array(_) | Datum::Record(_) | Datum::Range(_) => COSTLY_CALL_BYTES,
        Datum::Special(value) if value.ty() == PgType::TsVector => COSTLY_CALL_BYTES,
        other => other.heap_bytes(),
    }
}

/// The fields of the rows that [`Ret::Columns`] declares.
pub(super) fn fields_of(columns: &[(&str, PgType)]) -> Arc<[Field]> {
    columns.iter().map(|(name, ty)| Field { name: (*name).to_owned(), ty: (*ty).into() }).collect()
}

/// What an argument of a string type says.
pub(super) fn text(argument: &Datum) -> &str {
    argument.as_str().unwrap_or_default()
}

/// The elements of an array; none of NULL.
pub(super) fn elements(array: Datum) -> Rows {
    Box::new(array.into_elements().into_iter().map(Ok))
}

/// The function of one call site.
pub struct Resolved {
    /// Its name, or an operator's symbol.
    pub name: &'static str,
    pub(super) overload: &'static Overload,
    pub(super) types: Vec<PgType>,
    pub(super) typmods: Vec<i32>,
    /// The last argument is an array, whose elements are the arguments that repeat.
    pub(super) spreads: bool,
    /// The type of its value.
    pub result: Type,
    /// Follows from the collation of the arguments. The binder sets it if [`Resolved::uses_collation`].
    pub letters: Letters,
    /// The order that a call of [`crate::SORT_KEY`] or [`crate::COLLATED`] encodes.
    pub order: Option<StringOrder>,
    pub(super) prepared: Prepared,
    /// It is an `obj_description` that may ask for a large object. Only the executor can read such a comment.
    pub reads_large_objects: bool,
}

impl Resolved {
    /// Whether its result depends on the collation of its arguments.
    pub fn uses_collation(&self) -> bool {
        let is_of_strings = self.types.iter().take(2).all(|ty| ty.is_string());
        is_of_strings
            && (matches!(self.name, "upper" | "lower" | "initcap" | "casefold" | "~~*" | "~" | "~*" | "substring")
                || self.name.starts_with("regexp_"))
    }

    /// The name of the extension that implements it.
    pub fn extension(&self) -> Option<&'static str> {
        self.overload.origin.as_ref().map(|origin| origin.extension.name)
    }

    /// What the arguments must be cast to.
    pub fn argument_types(&self) -> &[PgType] {
        &self.types
    }

    /// Whether it gives the same for the same arguments.
    pub fn volatility(&self) -> Volatility {
        self.overload.volatility
    }

    /// Whether it is NULL when an argument is.
    pub fn is_strict(&self) -> bool {
        self.overload.is_strict
    }

    /// Whether its time and its result are in proportion to its arguments.
    pub fn is_cheap(&self) -> bool {
        self.overload.is_cheap
    }

    /// See [`Function::defers_errors`].
    pub fn defers_errors(&self) -> bool {
        self.overload.origin.as_ref().is_some_and(|origin| origin.function.defers_errors)
    }

    /// Whether even short arguments can make it take long, as those of `repeat` can.
    pub fn is_unbounded(&self) -> bool {
        // The same symbol evaluates JSON paths.
        let is_text_search = || self.name == "@@" && self.types.contains(&PgType::TsVector);
        !(self.is_cheap() || self.overload.is_moderate || is_text_search())
    }

    /// Whether it gives any number of values, by [`Resolved::rows`].
    pub fn returns_set(&self) -> bool {
        matches!(self.overload.implementation, Implementation::Rows(_) | Implementation::PrintedRows(_))
            || self.reads_view().is_some_and(|function| function.returns_set)
    }

    /// The definition that it prints, if it is a function such as `pg_get_viewdef`. Only the executor can call those.
    pub fn prints(&self) -> Option<pg_catalog::PrintFunction> {
        match self.overload.implementation {
            Implementation::Catalog(function) => function.prints(),
            Implementation::PrintedRows(function) => Some(function),
            _ => None,
        }
    }

    /// How it reads a system view, if it does. Only the executor can call those too.
    pub fn reads_view(&self) -> Option<&'static pg_catalog::ViewFunction> {
        if let Implementation::View(function) = self.overload.implementation { Some(function) } else { None }
    }

    /// Whether its result needs the executor.
    pub fn waits(&self) -> bool {
        self.prints().is_some() || self.reads_view().is_some() || self.reads_large_objects
    }

    /// What its one value is called in FROM, if that is not as the function is.
    pub fn column_name(&self) -> Option<&'static str> {
        if let Ret::Columns([(name, _)]) = self.overload.result { Some(name) } else { None }
    }

    /// Its value for arguments of [`Resolved::argument_types`].
    pub fn call(&self, context: FunctionContext<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
        if self.spreads {
            return self.call_spread(context, arguments);
        }
        match (self.begin(context, arguments)?, self.overload.implementation) {
            (None, _) => Ok(Datum::Null),
            (Some(call), Implementation::Value(body)) => body(&call, arguments),
            (_, Implementation::Catalog(function)) => function.call(&context.to_owned(), arguments),
            (_, Implementation::View(_)) => Err(SqlError::unsupported(format!("{} in this context", self.name))),
            (_, Implementation::Rows(_) | Implementation::PrintedRows(_)) => {
                Err(SqlError::internal("a set is taken for a value"))
            }
        }
    }

    #[cold]
    fn call_spread(&self, context: FunctionContext<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let last = arguments.len() - 1;
        if arguments[last].is_null() && self.name != "format" {
            return Ok(Datum::Null);
        }
        let all = [&arguments[..last], arguments[last].elements()].concat();
        // These declare a first argument only to refuse an empty list.
        let takes_none = matches!(self.name, "concat" | "num_nulls" | "num_nonnulls");
        if !takes_none && all.len() + 1 < self.overload.args.len() {
            let message = format!("too few arguments for function {}", self.name);
            return Err(SqlError::new(sql_error::code::UNDEFINED_FUNCTION, message));
        }

        let (mut types, mut typmods) = (self.types[..last].to_vec(), self.typmods[..last].to_vec());
        types.resize(all.len(), self.types[last].element().unwrap_or(PgType::Text));
        typmods.resize(all.len(), self.typmods[last]);
        let (result, prepared) = (self.result.clone(), OnceLock::new());
        Resolved { types, typmods, spreads: false, result, order: None, prepared, ..*self }.call(context, &all)
    }

    /// Calls a function that returns a set.
    pub fn rows(&self, context: FunctionContext<'_>, arguments: &[Datum]) -> Result<Rows, SqlError> {
        match (self.begin(context, arguments)?, self.overload.implementation) {
            (Some(call), Implementation::Rows(body)) => interrupt::guarded(|| body(&call, arguments)),
            (_, Implementation::PrintedRows(_)) => Err(SqlError::unsupported(format!("{} in this context", self.name))),
            _ => Ok(elements(Datum::Null)),
        }
    }

    /// `None` where a NULL makes the call needless.
    fn begin<'a>(&'a self, context: FunctionContext<'a>, arguments: &[Datum]) -> Result<Option<Call<'a>>, SqlError> {
        if checkpoint::is_active() {
            checkpoint::work(
                arguments.iter().map(cost_of).sum::<usize>() + if self.is_cheap() { 0 } else { COSTLY_CALL_BYTES },
            );
        } else if !self.is_cheap() {
            interrupt::check()?;
        }
        let call = Call {
            context,
            types: &self.types,
            typmods: &self.typmods,
            result: self.result.base,
            origin: self.overload.origin.as_ref(),
            letters: self.letters,
            order: self.order.as_ref(),
            prepared: &self.prepared,
        };
        Ok((!self.is_strict() || !arguments.iter().any(Datum::is_null)).then_some(call))
    }
}

impl PartialEq for Resolved {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.overload, other.overload)
            && self.spreads == other.spreads
            && self.letters == other.letters
            && self.order == other.order
            && self.reads_large_objects == other.reads_large_objects
    }
}

impl std::fmt::Debug for Resolved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}
