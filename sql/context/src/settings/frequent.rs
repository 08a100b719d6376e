//! The settings that every statement asks for, kept so that none is looked up by its name.

use super::{Modes, PostgresVersion};

/// What the settings of these names say. It follows whatever [`Settings`](super::Settings) is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frequent {
    /// `application_name`.
    pub application_name: String,
    /// `default_transaction_isolation` and its kin: those of transactions that do not say otherwise.
    pub default_modes: Modes,
    /// `transaction_isolation` and its kin: those that the session has last had shown.
    pub shown_modes: Modes,
    /// `consistency`: whether commits give up commit wait.
    pub is_relaxed: bool,
    /// `admission_control`: whether blocks take turns where they would often fail each other.
    pub has_admission_control: bool,
    /// `vectorize`.
    pub vectorize: Vectorize,
    /// `log_statement`: whether it is other than `none`.
    pub logs_statements: bool,
    /// `log_duration`.
    pub logs_durations: bool,
    /// `log_min_duration_statement`: whether it is other than -1.
    pub logs_slow_statements: bool,
    /// `statement_trace.enabled`.
    pub traces_statements: bool,
    /// `pg_stat_statements.track`.
    pub track: Track,
    /// `pg_stat_statements.track_utility`.
    pub tracks_utility: bool,
    /// `track_counts`.
    pub tracks_counts: bool,
    /// `track_functions`.
    pub track_functions: TrackFunctions,
    /// `postgresql_version`.
    pub postgres_version: PostgresVersion,
}

/// Which routines `pg_stat_user_functions` counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrackFunctions {
    /// None.
    None,
    /// Those in PL/pgSQL.
    Procedural,
    /// Also those in SQL, unless they are inlined.
    All,
}

/// Which statements `pg_stat_statements` counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Track {
    /// None.
    None,
    /// Those that the client sends.
    Top,
    /// Also those in routines.
    All,
}

/// Which queries hand their sorts, aggregates and joins to DataFusion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vectorize {
    /// None.
    Off,
    /// Large ones.
    On,
    /// All.
    Always,
}

impl Default for Frequent {
    fn default() -> Self {
        Frequent {
            application_name: String::new(),
            default_modes: Modes::default(),
            shown_modes: Modes::default(),
            is_relaxed: false,
            has_admission_control: true,
            vectorize: Vectorize::On,
            logs_statements: false,
            logs_durations: false,
            logs_slow_statements: false,
            traces_statements: false,
            track: Track::Top,
            tracks_utility: true,
            tracks_counts: true,
            track_functions: TrackFunctions::None,
            postgres_version: PostgresVersion::default(),
        }
    }
}

impl Frequent {
    /// Takes in the value of any setting, as SHOW prints it.
    pub(super) fn follow(&mut self, name: &str, value: &str) {
        let change = |modes: &mut Modes, name| *modes = modes.with(name, value).ok().flatten().unwrap_or(*modes);
        match (name, value) {
            ("application_name", _) => value.clone_into(&mut self.application_name),
            ("consistency", _) => self.is_relaxed = value == "linearizable",
            ("admission_control", _) => self.has_admission_control = value == "on",
            ("log_statement", _) => self.logs_statements = value != "none",
            ("log_duration", _) => self.logs_durations = value == "on",
            ("log_min_duration_statement", _) => self.logs_slow_statements = value != "-1",
            ("statement_trace.enabled", _) => self.traces_statements = value == "on",
            ("pg_stat_statements.track", "none") => self.track = Track::None,
            ("pg_stat_statements.track", "all") => self.track = Track::All,
            ("pg_stat_statements.track", _) => self.track = Track::Top,
            ("pg_stat_statements.track_utility", _) => self.tracks_utility = value == "on",
            ("track_counts", _) => self.tracks_counts = value == "on",
            ("track_functions", "pl") => self.track_functions = TrackFunctions::Procedural,
            ("track_functions", "all") => self.track_functions = TrackFunctions::All,
            ("track_functions", _) => self.track_functions = TrackFunctions::None,
            (PostgresVersion::SETTING, "18") => self.postgres_version = PostgresVersion::V18,
            (PostgresVersion::SETTING, _) => self.postgres_version = PostgresVersion::V15,
            ("vectorize", "off") => self.vectorize = Vectorize::Off,
            ("vectorize", "always") => self.vectorize = Vectorize::Always,
            ("vectorize", _) => self.vectorize = Vectorize::On,
            _ => match name.strip_prefix("default_") {
                Some(name) => change(&mut self.default_modes, name),
                None => change(&mut self.shown_modes, name),
            },
        }
    }
}
