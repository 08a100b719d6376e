//! A report as JSON, XML or YAML: the same nesting of objects and arrays, spelled three ways.

use sql_error::SqlError;

use super::{Actual, Format, Guess, Lines, PlanNode, Property, Report, ReportOptions, milliseconds};

pub(super) fn lines(
    report: &Report,
    summary: &[(&'static str, Property)],
    format: Format,
) -> Result<Vec<String>, SqlError> {
    let mut writer = Writer { format, lines: Lines::default(), open: Vec::new() };
    writer.open("explain", true)?;
    writer.open("Query", false)?;
    for (at, node) in report.nodes.iter().enumerate() {
        writer.open("Plan", false)?;
        properties(node, &report.options).try_for_each(|(label, value)| writer.property(label, &value))?;
        let next = report.nodes.get(at + 1).map_or(0, |next| next.depth);
        if next > node.depth {
            writer.open("Plans", true)?;
        } else {
            // It ends, and so do the lists and the operators around it that the next one is not within.
            (0..=2 * (node.depth - next)).try_for_each(|_| writer.close())?;
        }
    }
    if report.options.settings {
        writer.open("Settings", false)?;
        report.settings.iter().try_for_each(|(name, value)| writer.property(name, &Property::Text(value.clone())))?;
        writer.close()?;
    }
    if let Some((time, kilobytes, format)) = report.serialized() {
        writer.open("Serialization", false)?;
        time.iter().try_for_each(|time| writer.property("Time", time))?;
        writer.property("Output Volume", &Property::Number(kilobytes.to_string()))?;
        writer.property("Format", &Property::Text(format.to_owned()))?;
        writer.close()?;
    }
    summary.iter().try_for_each(|(label, value)| writer.property(label, value))?;
    writer.close()?;
    writer.close()?;
    Ok(writer.lines.lines)
}

fn properties(node: &PlanNode, options: &ReportOptions) -> impl Iterator<Item = (&'static str, Property)> {
    use Property::{Number, Text, Time};
    let mut all = vec![("Node Type", Text(node.node_type.to_owned()))];
    all.extend((node.depth > 0).then(|| ("Parent Relationship", Text(node.relationship.to_owned()))));
    all.extend(node.subplan_name.clone().map(|name| ("Subplan Name", Text(name))));
    all.push(("Parallel Aware", Number("false".to_owned())));
    all.extend_from_slice(&node.identity);
    if options.costs {
        let Guess { startup, total, rows, width } = node.guess;
        all.extend(
            [("Startup Cost", startup), ("Total Cost", total)]
                .map(|(label, cost)| (label, Number(format!("{cost:.2}")))),
        );
        all.extend([("Plan Rows", Number(format!("{rows:.0}"))), ("Plan Width", Number(width.to_string()))]);
    }
    if let Some(Actual { startup, total, rows, loops }) = node.actual {
        if options.timing {
            all.extend([("Actual Startup Time", Time(startup)), ("Actual Total Time", Time(total))]);
        }
        all.extend([("Actual Rows", Number(format!("{rows:.0}"))), ("Actual Loops", Number(loops.to_string()))]);
    }
    all.into_iter().chain(node.told(options))
}

struct Writer {
    format: Format,
    lines: Lines,
    /// The outermost first.
    open: Vec<Group>,
}

/// An object or an array that has been begun.
struct Group {
    label: &'static str,
    is_array: bool,
    has_members: bool,
}

impl Writer {
    fn open(&mut self, label: &'static str, is_array: bool) -> Result<(), SqlError> {
        let is_named = self.open.last().is_some_and(|group| !group.is_array);
        let bracket = if is_array { '[' } else { '{' };
        match self.format {
            Format::Xml if self.open.is_empty() => {
                self.member(r#"<explain xmlns="http://www.postgresql.org/2009/explain">"#)?
            }
            Format::Xml => self.member(&format!("<{label}>"))?,
            Format::Yaml if is_named => self.member(&format!("{label}: "))?,
            // The dash of an array's element stands before the element's first member.
            Format::Yaml => {}
            _ if is_named => self.member(&format!("\"{label}\": {bracket}"))?,
            _ => self.member(&bracket.to_string())?,
        }
        self.open.push(Group { label, is_array, has_members: false });
        Ok(())
    }

    fn close(&mut self) -> Result<(), SqlError> {
        let group = self.open.pop().expect("no more are closed than were opened");
        match self.format {
            Format::Xml => self.lines.push(2 * self.open.len(), &format!("</{}>", group.label)),
            Format::Yaml => Ok(()),
            _ => self.lines.push(2 * self.open.len(), if group.is_array { "]" } else { "}" }),
        }
    }

    fn property(&mut self, label: &str, value: &Property) -> Result<(), SqlError> {
        let is_xml = self.format == Format::Xml;
        let text = |text: &String| match is_xml {
            true => text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
            false => serde_json::Value::from(text.as_str()).to_string(),
        };
        let value = match value {
            Property::Text(words) => text(words),
            Property::Number(number) => number.clone(),
            Property::Time(time) => milliseconds(*time),
            Property::List(items) if is_xml => {
                items.iter().map(|item| format!("<Item>{}</Item>", text(item))).collect()
            }
            Property::List(items) => format!("[{}]", items.iter().map(text).collect::<Vec<_>>().join(", ")),
        };
        self.member(&match self.format {
            Format::Xml => format!("<{0}>{value}</{0}>", label.replace(' ', "-")),
            Format::Yaml => format!("{label}: {value}"),
            _ => format!("\"{label}\": {value}"),
        })
    }

    /// A line of the innermost group.
    fn member(&mut self, text: &str) -> Result<(), SqlError> {
        let is_first = self.open.last_mut().is_none_or(|group| !std::mem::replace(&mut group.has_members, true));
        let indent = 2 * self.open.len();
        match (self.format, &self.open[..]) {
            (Format::Yaml, [.., around, _]) if is_first && around.is_array => {
                self.lines.push(indent - 4, &format!("- {text}"))
            }
            (Format::Yaml, _) => self.lines.push(indent - 2, text),
            (Format::Json, _) if !is_first => {
                self.lines.lines.last_mut().expect("a member stands before it").push(',');
                self.lines.push(indent, text)
            }
            _ => self.lines.push(indent, text),
        }
    }
}
