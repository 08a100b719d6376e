//! The options of EXPLAIN.

use sql_context::settings::boolean;
use sql_error::{SqlError, code};
use sql_execute::report::{Format, ReportOptions, WireFormat};
use sql_parser::Explain;

/// The options of an EXPLAIN. BUFFERS and WAL are taken and add nothing, as where PostgreSQL has nothing to tell of them.
pub(in crate::session::utility) fn options(explain: &Explain) -> Result<ReportOptions, SqlError> {
    let (mut analyze, mut verbose, mut costs, mut timing, mut summary, mut format) =
        (false, false, true, None, None, Format::Text);
    let (mut settings, mut logical, mut generic, mut serialize) = (false, false, false, None);
    for option in &explain.options {
        let name = sql_bind::normalize(&option.name);
        let value = option.arg.as_ref().map(|value| value.to_string().trim_matches('\'').to_lowercase());
        let is_on = || {
            boolean(&name, value.as_deref().unwrap_or("on"))
                .map_err(|_| SqlError::syntax(format!("{name} requires a Boolean value")))
        };
        match (name.as_str(), value.as_deref()) {
            ("analyze" | "analyse", _) => analyze = is_on()?,
            ("verbose", _) => verbose = is_on()?,
            ("costs", _) => costs = is_on()?,
            ("timing", _) => timing = Some(is_on()?),
            ("summary", _) => summary = Some(is_on()?),
            ("settings", _) => settings = is_on()?,
            ("logical", _) => logical = is_on()?,
            ("generic_plan", _) => generic = is_on()?,
            ("memory", _) if is_on()? => return Err(SqlError::unsupported("EXPLAIN option MEMORY")),
            ("buffers" | "wal" | "memory", _) => _ = is_on()?,
            ("serialize", None | Some("text")) => serialize = Some(WireFormat::Text),
            ("serialize", Some("binary")) => serialize = Some(WireFormat::Binary),
            ("serialize", Some("none" | "off")) => serialize = None,
            ("format", Some("text")) => format = Format::Text,
            ("format", Some("json")) => format = Format::Json,
            ("format", Some("xml")) => format = Format::Xml,
            ("format", Some("yaml")) => format = Format::Yaml,
            ("format" | "serialize", Some(other)) => {
                return invalid(&format!("unrecognized value for EXPLAIN option \"{name}\": \"{other}\""));
            }
            ("format", None) => return Err(SqlError::syntax("format requires a parameter")),
            _ => return Err(SqlError::syntax(format!("unrecognized EXPLAIN option \"{name}\""))),
        }
    }

    if timing == Some(true) && !analyze {
        return invalid("EXPLAIN option TIMING requires ANALYZE");
    }
    if serialize.is_some() && !analyze {
        return invalid("EXPLAIN option SERIALIZE requires ANALYZE");
    }
    if generic && analyze {
        return invalid("EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together");
    }
    if logical && explain.options.len() > 1 {
        return invalid("EXPLAIN option LOGICAL cannot be combined with other options");
    }
    Ok(ReportOptions {
        serialize,
        logical,
        settings,
        format,
        analyze,
        verbose,
        costs,
        timing: timing.unwrap_or(analyze),
        summary: summary.unwrap_or(analyze),
    })
}

fn invalid<T>(message: &str) -> Result<T, SqlError> {
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message))
}
