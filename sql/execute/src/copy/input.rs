//! COPY … FROM STDIN: bytes in, rows written.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_bind::Binder;
use sql_bind::dml::RowExprs;
use sql_bind::tree::Constraints;
use sql_catalog::Table;
use sql_context::cpu::TimeSlice;
use sql_context::interrupt::guarded;
use sql_context::memory::{Hold, PIECE_BYTES};
use sql_context::{Deadline, Row};
use sql_error::{SqlError, code, shortened};
use sql_plan::Projection;
use sql_types::{Datum, Encoding, decode_binary, parse_text};

use super::binary::BinaryCutter;
use super::defaults::Defaults;
use super::domains::{OmittedDomains, routine_checks};
use super::fields::{Cutter, Field};
use super::lines::{AnyCutter, Fields};
use super::options::{CopyFormat, CopyOptions};
use super::preamble::Preamble;
use super::skipped::{LineError, Skipped};
use crate::Running;
use crate::dml::bulk_load::BulkLoad;
use crate::dml::capture::Recording;
use crate::dml::constraints::{Actions, end_statement};
use crate::dml::draw_ahead::DrawAhead;
use crate::dml::insert::{NewRows, are_many};
use crate::dml::pending::Pending;
use crate::dml::routing::RoutedRow;
use crate::dml::writer::Writer;
use crate::executor::{InitPlans, has_effects, project};
use crate::routines::Routines;

/// Rows that are loaded at a time; and written, where there is no room for more.
const BATCH_ROWS: usize = 1024;
/// The values of a smaller row are covered by the estimate from its text.
const UNCOUNTED_ROW_BYTES: usize = 4 << 10;
/// A batch ends early once its values are this much larger than their text.
const BATCH_GROWTH_BYTES: usize = 2 << 20;
/// Characters of the data that an error shows.
const MAX_SHOWN: usize = 100;

/// A COPY under way: the client's data goes in, by `Session::write_copy` and `Session::finish_copy`. After an
/// error, or when the client gives up, drop it and call `Session::fail`. Nothing else may be asked of the session meanwhile.
pub struct CopyIn {
    /// How many columns are expected.
    pub columns: usize,
    /// How the data is laid out.
    pub format: CopyFormat,
    running: Running,
    table: Arc<Table>,
    targets: Vec<usize>,
    /// What the domains of each target demand.
    constraints: Vec<Option<Arc<Constraints>>>,
    /// Replaces `constraints` if any calls a routine, which cannot run during parsing.
    routine_checks: Option<Projection>,
    omitted: OmittedDomains,
    defaults: Defaults,
    /// What stands for a default.
    default_marker: String,
    /// Set by `ON_ERROR ignore`.
    skipped: Option<Skipped>,
    new_rows: NewRows,
    /// WHERE, over a whole row.
    condition: Option<Projection>,
    unchecked: Pending,
    /// What the data is converted from before it is cut.
    encoding: Option<Encoding>,
    /// `None` for the binary format.
    preamble: Option<Preamble>,
    cutter: AnyCutter,
    /// The first line names columns.
    header: bool,
    /// Where nobody else can see the table.
    load: Option<BulkLoad>,
    /// That is a copy of the table with indexes of its own.
    is_staged: bool,
    pending: Vec<Fields>,
    pending_bytes: usize,
    /// What those take, once they are more than a batch.
    gathered: Hold,
    /// It is not decided yet where they go.
    is_held_back: bool,
    /// What is not a row yet.
    held: Hold,
    lines: u64,
    /// Those of them that no trigger has turned away.
    written: u64,
    deadline: Deadline,
}

/// The values of a line.
struct Parsed {
    row: Row,
    /// In a skipped line, the place of the rejected field. Its values are then NULL.
    rejected: Option<usize>,
}

/// The rows of a batch that are to be written.
#[derive(Default)]
struct Admitted {
    rows: Vec<Row>,
    /// Replaces `rows` if the table is partitioned.
    routed: Vec<RoutedRow>,
    /// The number of each among all rows of the COPY.
    numbers: Vec<u64>,
}

impl CopyIn {
    /// For the columns of a table at the positions `targets`. Fails where the table's defaults or checks cannot be bound.
    pub fn new(
        running: Running,
        table: Arc<Table>,
        targets: Vec<usize>,
        options: CopyOptions,
        load: Option<BulkLoad>,
    ) -> Result<CopyIn, SqlError> {
        let omitted = OmittedDomains::bind(&table, &targets, running.functions())?;
        let new_rows = NewRows::bind(&table, &[&targets[..], &omitted.positions].concat(), running.functions())?;
        let mut binder = Binder::new(running.functions(), "", &[]);
        let constraints =
            targets.iter().map(|at| binder.exprs.constraints_of(table.columns[*at].full_type().declared()));
        let encoding = options.encoding.unwrap_or(running.view.types.style.encoding);
        let is_text = options.format != CopyFormat::Binary;
        let routine_checks = routine_checks(&table, &targets, running.functions())?;
        if routine_checks.is_some() && options.skipping.is_some() {
            return Err(SqlError::unsupported("ON_ERROR ignore with a domain whose constraint calls a routine"));
        }
        let defaults = options.default.as_ref().map(|_| Defaults::bind(&table, &targets, running.functions()));

        Ok(CopyIn {
            constraints: constraints.collect::<Result<_, _>>()?,
            routine_checks,
            omitted,
            defaults: defaults.transpose()?.unwrap_or_default(),
            default_marker: options.default.clone().unwrap_or_default(),
            skipped: options.skipping.map(Skipped::new),
            columns: targets.len(),
            format: options.format,
            header: options.header,
            encoding: (is_text && !encoding.is_verbatim()).then_some(encoding),
            preamble: is_text.then(|| Preamble::new(encoding.is_verbatim())),
            condition: None,
            cutter: match options.format {
                CopyFormat::Binary => AnyCutter::Binary(BinaryCutter::new(targets.len())),
                _ => AnyCutter::Text(Cutter::new(
                    options,
                    targets.iter().map(|at| table.columns[*at].name.clone()).collect(),
                )),
            },
            held: running.memory.nothing(),
            gathered: running.memory.nothing(),
            unchecked: Pending::new(&running.memory),
            pending_bytes: 0,
            running,
            table,
            targets,
            new_rows,
            load,
            is_staged: false,
            is_held_back: false,
            pending: Vec::new(),
            lines: 0,
            written: 0,
            deadline: Deadline::after(None),
        })
    }

    /// Takes only the rows for which a condition holds.
    #[must_use]
    pub fn only_where(self, condition: Option<RowExprs>) -> Self {
        CopyIn { condition: condition.map(Projection::from), ..self }
    }

    /// Who executes the routines that it calls, if it calls any.
    pub fn routines(&self) -> Option<Arc<Routines>> {
        self.running.routines.clone()
    }

    /// Takes the notices about skipped rows.
    pub fn take_notices(&mut self) -> Vec<SqlError> {
        self.skipped.as_mut().map(|skipped| std::mem::take(&mut skipped.notices)).unwrap_or_default()
    }

    /// By when it has to be done.
    pub fn deadline(&self) -> Deadline {
        self.deadline.again()
    }

    /// Where its rows go.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Whether that is one which [`CopyIn::go_on`] was given.
    pub fn is_staged(&self) -> bool {
        self.is_staged
    }

    /// Has it write nothing until it ends, or [has grown large](CopyIn::has_grown_large). REQUIRES: it has had no data.
    ///
    /// The rows of a recorded table are not held back for staging, which may write them twice.
    pub fn hold_back(&mut self) {
        self.is_held_back = !Recording::is_needed(&self.running, &self.table);
    }

    /// Whether it takes no more rows until it is told to [go on](CopyIn::go_on).
    pub fn has_grown_large(&self) -> bool {
        self.is_held_back && self.has_many()
    }

    fn has_many(&self) -> bool {
        are_many(self.pending.len(), self.pending_memory())
    }

    /// Writes the rows that were held back, and all later ones: into a copy of its table whose indexes nobody else sees, if one is given.
    ///
    /// # Errors
    /// As [`CopyIn::write`].
    pub async fn go_on(&mut self, staged: Option<Arc<Table>>) -> Result<(), SqlError> {
        Shortcut::StagedCopy.reached_if(staged.is_some());
        if let Some(table) = staged {
            let given = [&self.targets[..], &self.omitted.positions].concat();
            self.new_rows = NewRows::bind(&table, &given, self.running.functions())?;
            self.load = BulkLoad::begin(&table, &self.running).await?;
            (self.table, self.is_staged) = (table, true);
        }
        self.flush().await?;
        self.take_rows().await
    }

    fn pending_memory(&self) -> usize {
        self.pending_bytes + self.pending.len() * self.targets.len() * size_of::<Field>()
    }

    /// Has it end by then.
    pub fn until(self, deadline: Deadline) -> Self {
        CopyIn { deadline, ..self }
    }

    /// Takes more data, cut anywhere.
    ///
    /// # Errors
    /// What parsing or writing the rows meets.
    pub async fn write(&mut self, data: Bytes) -> Result<(), SqlError> {
        let parts = match &mut self.preamble {
            Some(preamble) => preamble.push(data)?,
            None => [Bytes::new(), data],
        };
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            self.buffer(part)?;
        }
        self.take_rows().await
    }

    /// Converts data to UTF-8 and gives it to the cutter.
    fn buffer(&mut self, mut data: Bytes) -> Result<(), SqlError> {
        if let Some(encoding) = self.encoding {
            data = encoding.decode(&data)?.into_owned().into();
        }
        // The buffer doubles when it grows.
        self.held.resize(2 * (self.cutter.kept_bytes() + data.len()))?;
        self.cutter.push(&data);
        Ok(())
    }

    async fn take_rows(&mut self) -> Result<(), SqlError> {
        let mut slice = TimeSlice::begin();
        while !self.has_grown_large()
            && let Some(fields) = self.cutter.next_row().map_err(|error| self.at_next_line(error))?
        {
            self.pending_bytes += fields.bytes();
            self.pending.push(fields);
            if self.pending.len() >= Shortcut::WriteBatches.batch_rows(BATCH_ROWS) || self.pending_bytes >= PIECE_BYTES
            {
                let gathers = self.is_held_back || (self.load.is_none() && !self.has_many());
                // Where there is no room to gather them, they are written as few would be.
                if !gathers || self.gathered.resize(self.pending_memory()).is_err() {
                    // Boxed: some clients send a message a row, and this future is moved for each.
                    Box::pin(self.flush()).await?;
                }
            }
            slice.give_way().await;
        }
        self.held.resize(2 * self.cutter.kept_bytes())
    }

    /// No more data. Returns the command tag, `COPY 5`. REQUIRES: it does not wait to [go on](CopyIn::go_on).
    ///
    /// # Errors
    /// As [`CopyIn::write`].
    pub async fn finish(&mut self) -> Result<String, SqlError> {
        if let Some(start) = self.preamble.as_mut().map(Preamble::finish).transpose()? {
            self.buffer(start)?;
            Box::pin(self.take_rows()).await?;
        }

        let last = self.cutter.finish().map_err(|error| self.at_next_line(error))?;
        self.pending.extend(last);
        self.flush().await?;
        if let Some(load) = &mut self.load {
            let flushed = load.flush(&self.running, &self.new_rows.rules).await;
            flushed.map_err(|error| error.context(format!("COPY {}", self.table.name)))?;
        }
        if self.is_staged {
            // Once more: after a long load they may have been counted towards an ANALYZE that found none of them.
            self.running.catalog.statistics.count_modified(self.table.id, self.written as usize);
        }
        self.skipped.iter_mut().for_each(Skipped::finish);
        self.new_rows.rules.end(&self.running, &mut self.unchecked).await?;
        let unchecked = std::mem::replace(&mut self.unchecked, Pending::new(&self.running.memory));
        end_statement(&self.running, &Actions::default(), unchecked).await?;
        Ok(format!("COPY {}", self.written))
    }

    /// Returns when its time is up, with the error for that: for whoever waits for the client's data.
    pub async fn timed_out(&mut self) -> SqlError {
        self.deadline.reached().await
    }

    async fn flush(&mut self) -> Result<(), SqlError> {
        let pending = std::mem::take(&mut self.pending);
        (self.pending_bytes, self.is_held_back) = (0, false);
        self.new_rows.rules.begin(&self.running, &mut self.unchecked).await?;
        let is_at_once = self.load.is_none() && !self.new_rows.rules.go_row_by_row();
        let batch_rows = match is_at_once {
            // A routine of a default or of the condition may read the rows before its own.
            _ if !self.defaults.is_empty() && self.running.routines.is_some() => 1,
            _ if self.running.routines.is_some() && self.condition.as_ref().is_some_and(|own| has_effects(own)) => 1,
            _ if self.defaults.may_interact(self.new_rows.projection.as_ref()) => 1,
            true => usize::MAX,
            false => self.new_rows.batch_rows(),
        };
        let mut rest = pending.as_slice();
        let mut draws = DrawAhead::new(&self.running);
        while !rest.is_empty() {
            if batch_rows == 1 {
                draws.before_row(&self.running, self.new_rows.projection.as_ref(), rest.len()).await?;
            }
            let (given, _growth) = self.parse_batch(&rest[..rest.len().min(batch_rows)]).await?;
            let (lines, later) = rest.split_at(given.len());
            rest = later;

            let postponed = self.running.deferred.postponed.mark();
            let Admitted { rows, mut routed, numbers } = self.admit(lines, given).await?;
            self.written += numbers.len() as u64;
            let mut writer = Writer::new(&self.running, &self.new_rows.rules, &mut self.unchecked);
            let (written, duplicate_at) = match (&self.new_rows.router, &mut self.load) {
                // Its INSTEAD OF triggers have taken the rows.
                _ if self.table.is_plain_view() => (Ok(()), None),
                (Some(router), _) => Box::pin(router.insert(&self.running, &mut routed, &mut self.unchecked)).await,
                (None, Some(load)) => (writer.load(load, &rows).await, None),
                (None, None) => (writer.insert(&rows).await, writer.duplicate_at()),
            };
            let at_fault = match duplicate_at {
                Some(at) => numbers[at]..=numbers[at],
                None => self.lines + 1 - lines.len() as u64..=self.lines,
            };
            self.running.deferred.postponed.add_context(postponed, || self.context_of(at_fault.clone()));
            written.map_err(|error| self.in_lines(error, at_fault))?;
        }
        self.gathered.resize(0)
    }

    /// Parses the first line, and as many more as fit in a batch. The hold counts what their values take beyond their text.
    async fn parse_batch(&mut self, lines: &[Fields]) -> Result<(Vec<Parsed>, Hold), SqlError> {
        let (mut given, mut slice) = (Vec::with_capacity(lines.len()), TimeSlice::begin());
        let (mut growth, before) = (self.running.memory.nothing(), self.lines);
        for fields in lines {
            self.lines += 1;
            let row = match guarded(|| Ok(self.row(fields))).unwrap_or_else(|error| Err(error.into())) {
                Ok(row) => row,
                Err(error) => {
                    if self.skipped.is_some() && error.rejected.is_some() {
                        given.push(Parsed { row: vec![Datum::Null; self.targets.len()], rejected: error.rejected });
                    }
                    let Err(error) = self.skip(error, fields) else {
                        slice.give_way().await;
                        continue;
                    };
                    // As in PostgreSQL, an earlier line's violation of NOT NULL or CHECK is reported first.
                    let error = self.in_line(error, fields);
                    self.lines = before + given.len() as u64;
                    Box::pin(self.admit(&lines[..given.len()], given)).await?;
                    return Err(error);
                }
            };
            // Batches are sized by their text, but a short field such as `1e100000` can be a large value.
            let value_bytes: usize = row.iter().map(Datum::heap_bytes).sum();
            given.push(Parsed { row, rejected: None });
            if value_bytes > UNCOUNTED_ROW_BYTES {
                match growth.grow(value_bytes.saturating_sub(fields.bytes())) {
                    Ok(()) if growth.bytes() < BATCH_GROWTH_BYTES => {}
                    Err(error) if given.len() == 1 => return Err(self.in_line(error, fields)),
                    _ => break,
                }
            }
            slice.give_way().await;
        }
        Ok((given, growth))
    }

    /// Skips the line in hand if ON_ERROR allows that, and otherwise returns its error.
    fn skip(&mut self, LineError { error, rejected }: LineError, fields: &Fields) -> Result<(), SqlError> {
        let line = self.line_number(self.lines);
        let (Some(skipped), Some(place)) = (&mut self.skipped, rejected) else { return Err(error) };
        let (table, column) = (&self.table.name, &self.table.columns[self.targets[place]].name);
        let notice = || {
            let quoted = fields.text(place).map(|text| format!("\"{}\"", shortened(text, MAX_SHOWN)));
            let value = quoted.as_deref().unwrap_or("null input");
            let message = format!(
                "skipping row due to data type incompatibility at line {line} for column \"{column}\": {value}"
            );
            SqlError::new("00000", message).context(format!("COPY {table}"))
        };
        skipped.add(notice).map_err(|error| error.column(column))
    }

    /// The rows of the lines just parsed that are to be written.
    ///
    /// As in PostgreSQL, a skipped line evaluates the defaults of omitted columns, and of the markers before its bad value.
    async fn admit(&mut self, lines: &[Fields], parsed: Vec<Parsed>) -> Result<Admitted, SqlError> {
        let (mut slice, last) = (TimeSlice::begin(), self.lines);
        let first = last + 1 - lines.len() as u64;
        let (mut given, rejected): (Vec<_>, Vec<_>) = parsed.into_iter().map(|line| (line.row, line.rejected)).unzip();
        if !self.defaults.is_empty() {
            let is_wanted =
                |row: usize, place| rejected[row].is_none_or(|bad| place < bad) && lines[row].is_default(place);
            let filled = Box::pin(self.defaults.fill(&mut given, is_wanted, &self.running)).await;
            filled.map_err(|error| error.context(self.context_of(first..=last)))?;
        }
        let mut given = match &self.routine_checks {
            Some(checks) => Box::pin(project(checks, &self.running, given)).await?,
            None => given,
        };
        let kept = rejected.iter().filter(|place| place.is_none()).count();
        Box::pin(self.omitted.append_to(&mut given, kept, &self.table, &self.running)).await?;
        let completed = self.new_rows.complete(&self.running, given).await?;
        let (mut admitted, rules) = (Admitted::default(), &self.new_rows.rules);
        for (at, mut row) in completed.into_iter().enumerate().filter(|(at, _)| rejected[*at].is_none()) {
            let fields = &lines[at];
            self.lines = first + at as u64;
            if let Some(condition) = &self.condition
                && Box::pin(project(condition, &self.running, vec![row.clone()])).await?[0] != [Datum::Bool(true)]
            {
                continue;
            }
            if let Some(router) = &self.new_rows.router {
                let routed = Box::pin(router.admit(&self.running, rules, row, &mut InitPlans::default()))
                    .await
                    .map_err(|error| self.in_line(error, fields))?;
                admitted.numbers.extend(routed.is_some().then_some(self.lines));
                admitted.routed.extend(routed);
            } else if rules.admit(&self.running, None, &mut row).await.map_err(|error| self.in_line(error, fields))?
                // Unlike INSERT, COPY counts a row whatever its INSTEAD OF trigger returns.
                || self.table.is_plain_view()
            {
                admitted.rows.push(row);
                admitted.numbers.push(self.lines);
            }
            slice.give_way().await;
        }
        self.lines = last;
        Ok(admitted)
    }

    /// A row's line in the data: a header counts.
    fn line_number(&self, row: u64) -> u64 {
        row + u64::from(self.header)
    }

    /// An error of the writing of these rows. A load finds a key twice when it has forgotten where that came.
    fn in_lines(&self, error: SqlError, rows: RangeInclusive<u64>) -> SqlError {
        if self.load.is_some() && error.code == code::UNIQUE_VIOLATION {
            return error.context(format!("COPY {}", self.table.name));
        }
        error.context(self.context_of(rows))
    }

    fn context_of(&self, rows: RangeInclusive<u64>) -> String {
        let (table, first, last) = (&self.table.name, self.line_number(*rows.start()), self.line_number(*rows.end()));
        if first == last {
            format!("COPY {table}, line {last}")
        } else {
            format!("COPY {table}, lines {first} to {last}")
        }
    }

    /// An error of the line after all that were cut.
    fn at_next_line(&self, error: SqlError) -> SqlError {
        let line = match &self.cutter {
            AnyCutter::Text(cutter) if cutter.is_at_header() => 1,
            _ => self.line_number(self.lines + self.pending.len() as u64 + 1),
        };
        error.context(format!("COPY {}, line {line}", self.table.name))
    }

    /// An error of the line in hand, as PostgreSQL places it: by column where the value is at fault, else with the line.
    fn in_line(&self, error: SqlError, fields: &Fields) -> SqlError {
        let line = self.line_number(self.lines);
        let Fields::Text(fields) = fields else {
            let column = error.column.iter().filter(|_| error.table.is_none()).map(|name| format!(", column {name}"));
            let context = format!("COPY {}, line {line}{}", self.table.name, column.collect::<String>());
            return error.context(context);
        };
        let at_fault = error.column.as_ref().filter(|_| error.table.is_none()).and_then(|name| {
            let place = self.targets.iter().position(|target| self.table.columns[*target].name == *name)?;
            Some((name.clone(), fields.get(place)?.text()))
        });
        let table = &self.table.name;
        let context = match at_fault {
            Some((column, Some(value))) => {
                format!("COPY {table}, line {line}, column {column}: \"{}\"", shortened(value, MAX_SHOWN))
            }
            Some((column, None)) => format!("COPY {table}, line {line}, column {column}: null input"),
            None => {
                let marker = |field: &Field| if *field == Field::Default { &*self.default_marker } else { "\\N" };
                let values: Vec<&str> = fields.iter().map(|field| field.text().unwrap_or(marker(field))).collect();
                let separator = if self.format == CopyFormat::Csv { "," } else { "\t" };
                format!("COPY {table}, line {line}: \"{}\"", shortened(&values.join(separator), MAX_SHOWN))
            }
        };
        error.context(context)
    }

    /// Parses a line. A field that asks for a default is NULL for now.
    fn row(&self, fields: &Fields) -> Result<Row, LineError> {
        let malformed = |message: String| Err(SqlError::new(code::BAD_COPY_FILE_FORMAT, message).into());
        // A line has at least one field, also if the table has no column.
        if self.targets.is_empty() && fields.count() == 1 && fields.bytes() == 0 {
            return Ok(Row::new());
        }
        if fields.count() > self.targets.len() {
            return malformed("extra data after last expected column".to_owned());
        }

        // ON_ERROR must not hide a misplaced marker behind a bad value.
        if !self.defaults.is_empty() {
            for at in (0..fields.count()).filter(|at| fields.is_default(*at)) {
                self.defaults.require(at, &self.table.columns[self.targets[at]].name)?;
            }
        }

        let mut row = Vec::with_capacity(fields.count());
        for (at, (position, constraints)) in self.targets.iter().zip(&self.constraints).enumerate() {
            let column = &self.table.columns[*position];
            if at == fields.count() {
                return malformed(format!("missing data for column \"{}\"", column.name));
            }
            if fields.is_default(at) {
                row.push(Datum::Null);
                continue;
            }

            let (ty, typmod, settings) = (column.ty, column.typmod, &self.running.view.types);
            let value = match fields {
                Fields::Text(fields) => fields[at].text().map(|text| parse_text(text, ty, typmod, settings)),
                Fields::Binary(values) => values[at].as_ref().map(|bytes| decode_binary(bytes, ty, typmod, settings)),
            };
            let value = value.transpose().map_err(|error| LineError::of_input(error.column(&column.name), at))?;
            let value = value.unwrap_or_default();
            if let Some(constraints) = constraints.as_ref().filter(|_| self.routine_checks.is_none()) {
                let verified = constraints.verify(&value, &self.running.eval_context());
                verified.map_err(|error| LineError::of_domain(error.column(&column.name), at))?;
            }
            row.push(value);
        }
        Ok(row)
    }
}

impl std::fmt::Debug for CopyIn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CopyIn").field("table", &self.table.name).field("lines", &self.lines).finish_non_exhaustive()
    }
}
