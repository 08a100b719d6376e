//! What EXPLAIN tells, and its four formats. The names of the properties are PostgreSQL's, so that its plan viewers read them.
//!
//! Operators are kept in a list, each before its inputs and with its depth: no plan is too deep to be written.

mod structured;

use std::time::Duration;

use sql_error::{SqlError, code};

/// The most that is written of one plan. Indentation grows with the square of its depth.
const REPORT_BYTES_MAX: usize = 64 << 20;

/// How a report is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people, a row for each line.
    Text,
    /// One JSON value.
    Json,
    /// One XML document.
    Xml,
    /// One YAML document.
    Yaml,
}

/// Whether a plan is printed with its constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Constants {
    /// As EXPLAIN does.
    Shown,
    /// Each is `_`, for a plan that other users may see.
    Hidden,
}

/// The options of EXPLAIN.
#[derive(Clone, Copy, Debug)]
pub struct ReportOptions {
    /// FORMAT.
    pub format: Format,
    /// The statement is executed.
    pub analyze: bool,
    /// The columns that each operator gives are told.
    pub verbose: bool,
    /// What is guessed of each operator is told.
    pub costs: bool,
    /// The time of each operator is told.
    pub timing: bool,
    /// What holds for the whole statement is told.
    pub summary: bool,
    /// Changed planner settings are listed.
    pub settings: bool,
    /// The logical plan is shown instead of the physical one.
    pub logical: bool,
    /// SERIALIZE: the rows are converted to this wire format, and measured.
    pub serialize: Option<WireFormat>,
}

/// The format in which values are sent to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireFormat {
    /// By output functions.
    Text,
    /// By send functions.
    Binary,
}

/// The cost of converting a statement's rows for its client.
#[derive(Clone, Copy, Debug, Default)]
pub struct Serialization {
    /// The time that the conversion took.
    pub time: Duration,
    /// The size of the rows' messages, without their headers.
    pub bytes: u64,
}

/// A plan, and what is told of the statement as a whole.
#[derive(Debug)]
pub struct Report {
    /// What is told, and how.
    pub options: ReportOptions,
    /// Each operator before its inputs.
    pub nodes: Vec<PlanNode>,
    /// The names and values for the option SETTINGS.
    pub settings: Vec<(&'static str, String)>,
    /// What the option SERIALIZE has measured.
    pub serialization: Serialization,
    /// What follows the plan, by label.
    pub summary: Vec<(&'static str, Property)>,
}

/// A value of a report.
#[derive(Clone, Debug)]
pub enum Property {
    /// Words.
    Text(String),
    /// A number or a boolean, as it is written.
    Number(String),
    /// A time, written in milliseconds.
    Time(Duration),
    /// Several texts.
    List(Vec<String>),
}

/// One operator.
#[derive(Debug, Default)]
pub struct PlanNode {
    /// 0 for the topmost one.
    pub(crate) depth: usize,
    node_type: &'static str,
    /// Its line in the text format, which says what `identity` does.
    title: String,
    identity: Vec<(&'static str, Property)>,
    /// To the operator above it.
    pub(crate) relationship: &'static str,
    pub(crate) subplan_name: Option<String>,
    pub(crate) guess: Guess,
    /// `None` where nothing was counted.
    pub(crate) actual: Option<Actual>,
    pub(crate) output: Vec<String>,
    /// Shown only by VERBOSE, so that the plan otherwise reads as PostgreSQL's does.
    pub(crate) is_point_read: bool,
    pub(crate) details: Vec<(&'static str, Property)>,
}

/// What is expected of an operator each time that it runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Guess {
    /// The cost until its first row, and until its last.
    pub startup: f64,
    pub total: f64,
    pub rows: f64,
    /// Bytes of a row.
    pub width: usize,
}

/// What an operator did, on the average of the times that it ran.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Actual {
    pub startup: Duration,
    pub total: Duration,
    pub rows: f64,
    /// 0 for one that never ran.
    pub loops: u32,
}

impl PlanNode {
    pub(crate) fn new(node_type: &'static str) -> Self {
        PlanNode { node_type, title: node_type.to_owned(), ..PlanNode::default() }
    }

    pub(crate) fn modify_table(verb: &str, table: &str) -> Self {
        let operation = verb[..1].to_owned() + &verb[1..].to_lowercase();
        PlanNode::new("ModifyTable").titled(operation.clone()).with("Operation", &operation).on(table)
    }

    pub(crate) fn titled(self, title: String) -> Self {
        PlanNode { title, ..self }
    }

    pub(crate) fn with(mut self, label: &'static str, text: &str) -> Self {
        self.identity.push((label, Property::Text(text.to_owned())));
        self
    }

    pub(crate) fn on(mut self, table: &str) -> Self {
        self.title = format!("{} on {table}", self.title);
        self.with("Relation Name", table).with("Alias", table)
    }

    /// Adds a detail, unless it is empty.
    pub(crate) fn detail(&mut self, label: &'static str, text: String) {
        self.details.extend((!text.is_empty()).then_some((label, Property::Text(text))));
    }

    fn line(&self, options: &ReportOptions) -> String {
        let (Guess { startup, total, rows, width }, mut line) = (self.guess, self.title.clone());
        if options.costs {
            line += &format!("  (cost={startup:.2}..{total:.2} rows={rows:.0} width={width})");
        }
        line + &match self.actual {
            None => String::new(),
            Some(Actual { loops: 0, .. }) => " (never executed)".to_owned(),
            Some(Actual { startup, total, rows, loops }) if options.timing => {
                format!(
                    " (actual time={}..{} rows={rows:.0} loops={loops})",
                    milliseconds(startup),
                    milliseconds(total)
                )
            }
            Some(Actual { rows, loops, .. }) => format!(" (actual rows={rows:.0} loops={loops})"),
        }
    }

    /// What stands below its line.
    fn told(&self, options: &ReportOptions) -> impl Iterator<Item = (&'static str, Property)> {
        let output =
            (options.verbose && !self.output.is_empty()).then(|| ("Output", Property::List(self.output.clone())));
        let engine =
            (options.verbose && self.is_point_read).then(|| ("Engine", Property::Text("Point Read".to_owned())));

        // Plans with only COSTS OFF are compared as text, which is why PostgreSQL omits its JIT lines from them.
        let shows_engine = options.costs || options.analyze || options.verbose || options.format != Format::Text;
        let details = self.details.iter().filter(move |(label, _)| shows_engine || *label != "Engine");
        output.into_iter().chain(details.cloned()).chain(engine)
    }
}

/// Puts the operator that writes rows, named by its statement's verb, above those that find them. `done` is how long the statement
/// took, and how many rows it wrote.
pub fn modifying(mut nodes: Vec<PlanNode>, verb: &str, table: &str, done: Option<(Duration, u64)>) -> Vec<PlanNode> {
    let mut node = PlanNode::modify_table(verb, table);
    if let Some(source) = nodes.first_mut() {
        (source.relationship, node.guess) = ("Outer", Guess { rows: 0.0, width: 0, ..source.guess });
    }
    if let Some((took, rows)) = done {
        node.actual = Some(Actual { startup: took, total: took, rows: 0.0, loops: 1 });
        node.details.push(("Rows Written", Property::Number(rows.to_string())));
    }
    nodes.iter_mut().for_each(|node| node.depth += 1);
    nodes.insert(0, node);
    nodes
}

impl Report {
    /// An empty report.
    pub fn new(options: ReportOptions) -> Self {
        let serialization = Serialization::default();
        Report { options, nodes: Vec::new(), settings: Vec::new(), serialization, summary: Vec::new() }
    }

    /// The rows that a client is sent.
    ///
    /// # Errors
    /// 54000 when they would take more than 64 MiB.
    pub fn rows(&self) -> Result<Vec<String>, SqlError> {
        let summary = if self.options.summary { &self.summary[..] } else { &[] };
        let lines = match self.options.format {
            Format::Text => return self.text(summary),
            format => structured::lines(self, summary, format)?,
        };
        Ok(vec![lines.join("\n")])
    }

    fn text(&self, summary: &[(&'static str, Property)]) -> Result<Vec<String>, SqlError> {
        let (mut lines, mut indents) = (Lines::default(), Vec::new());
        for node in &self.nodes {
            indents.truncate(node.depth);
            let mut indent = indents.last().copied().unwrap_or(0);
            if let Some(name) = &node.subplan_name {
                lines.push(indent, name)?;
                indent += 2;
            }
            let arrow = if node.depth > 0 { "->  " } else { "" };
            lines.push(indent, &format!("{arrow}{}", node.line(&self.options)))?;
            indent += arrow.len() + 2;
            node.told(&self.options).try_for_each(|(label, value)| lines.push(indent, &format!("{label}: {value}")))?;
            indents.push(indent);
        }
        if !self.settings.is_empty() {
            let settings = Vec::from_iter(self.settings.iter().map(|(name, value)| format!("{name} = '{value}'")));
            lines.push(0, &format!("Settings: {}", settings.join(", ")))?;
        }

        let (planning, execution) = summary.split_at(summary.len().min(1));
        let line = |(label, value): &(&str, Property)| format!("{label}: {value}");
        let serialization = self.serialized().map(|(time, kilobytes, format)| {
            let time = time.map(|time| format!("time={time}  ")).unwrap_or_default();
            format!("Serialization: {time}output={kilobytes}kB  format={format}")
        });
        let mut rest = planning.iter().map(line).chain(serialization).chain(execution.iter().map(line));
        rest.try_for_each(|text| lines.push(0, &text))?;
        Ok(lines.lines)
    }

    /// The time, the kilobytes and the format to show for SERIALIZE.
    fn serialized(&self) -> Option<(Option<Property>, u64, &'static str)> {
        let format = if self.options.serialize? == WireFormat::Text { "text" } else { "binary" };
        let Serialization { time, bytes } = self.serialization;
        Some((self.options.timing.then_some(Property::Time(time)), bytes.div_ceil(1024), format))
    }
}

impl std::fmt::Display for Property {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Property::Text(text) | Property::Number(text) => f.write_str(text),
            Property::Time(time) => write!(f, "{} ms", milliseconds(*time)),
            Property::List(texts) => f.write_str(&texts.join(", ")),
        }
    }
}

fn milliseconds(time: Duration) -> String {
    format!("{:.3}", time.as_secs_f64() * 1e3)
}

#[derive(Default)]
struct Lines {
    lines: Vec<String>,
    bytes: usize,
}

impl Lines {
    fn push(&mut self, indent: usize, text: &str) -> Result<(), SqlError> {
        self.bytes += indent + text.len();
        if self.bytes > REPORT_BYTES_MAX {
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, "the plan is too large to be shown"));
        }
        self.lines.push(" ".repeat(indent) + text);
        Ok(())
    }
}
