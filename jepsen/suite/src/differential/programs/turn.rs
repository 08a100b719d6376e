//! Splits a step into the turns of its sessions. The notation is described in `docs/testing/programs.md`.

/// The kind of server that a step is sent to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Dialect {
    Meridian,
    Postgres,
}

/// One request of one session.
#[derive(Debug, PartialEq)]
pub(super) struct Turn<'a> {
    /// Counted from 0.
    pub session: usize,
    pub waiting: Waiting,
    pub request: Request<'a>,
}

/// Whether the next turn may begin while this one waits for a lock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Waiting {
    /// `@1`
    Never,
    /// `@1&`: it must wait on both servers or on neither.
    Compared,
    /// `@1?`: the servers may differ, as they do beside an online schema change.
    Unspecified,
}

#[derive(Debug, PartialEq)]
pub(super) enum Request<'a> {
    /// One message of the simple protocol.
    Query(&'a str),
    /// `COPY FROM STDIN`, and its lines.
    Copy { sql: &'a str, lines: Vec<&'a str> },
    /// Messages of the extended protocol, followed by one Sync.
    Pipeline(Vec<Batch<'a>>),
}

/// A statement, and the parameters of each of its executions.
#[derive(Debug, PartialEq)]
pub(super) struct Batch<'a> {
    pub sql: &'a str,
    pub executions: Vec<Vec<&'a str>>,
}

impl Dialect {
    /// Uncomments the text that is marked for this server.
    pub fn apply(self, step: &str) -> String {
        let mut parts = step.split(match self {
            Dialect::Meridian => "/*meridian",
            Dialect::Postgres => "/*postgresql",
        });
        let common = parts.next().unwrap_or_default().to_owned();
        parts.fold(common, |text, part| text + &part.replacen("*/", "", 1))
    }
}

/// The text of each turn, with its marker.
pub(super) fn split(step: &str) -> Vec<&str> {
    let markers = step.match_indices('@').map(|(at, _)| at).filter(|at| session_of(&step[*at..]).is_some());
    let bounds: Vec<usize> = [0].into_iter().chain(markers).chain([step.len()]).collect();
    bounds.windows(2).map(|pair| step[pair[0]..pair[1]].trim()).filter(|text| !text.is_empty()).collect()
}

fn session_of(text: &str) -> Option<usize> {
    match text.as_bytes() {
        [b'@', digit @ b'1'..=b'9', ..] => Some(usize::from(digit - b'1')),
        _ => None,
    }
}

impl<'a> Turn<'a> {
    /// Text without a marker belongs to the first session.
    pub fn parse(text: &'a str) -> Self {
        let (session, text) = session_of(text).map_or((0, text), |session| (session, &text[2..]));
        let (waiting, text) = match text.split_at_checked(1) {
            Some(("&", rest)) => (Waiting::Compared, rest),
            Some(("?", rest)) => (Waiting::Unspecified, rest),
            _ => (Waiting::Never, text),
        };

        let request = if text.contains("\\bind") {
            Request::Pipeline(text.split("\\then").map(Batch::parse).collect())
        } else if let Some((sql, data)) = text.split_once("\\data") {
            Request::Copy { sql: sql.trim(), lines: data.split_whitespace().collect() }
        } else {
            Request::Query(text.trim())
        };
        Self { session, waiting, request }
    }
}

impl<'a> Batch<'a> {
    fn parse(text: &'a str) -> Self {
        let mut parts = text.split("\\bind");
        let sql = parts.next().unwrap_or_default().trim();
        Self { sql, executions: parts.map(|parameters| parameters.split_whitespace().collect()).collect() }
    }
}
