//! The settings reference: cluster settings, zone options and session settings.

use anyhow::{Result, bail, ensure};
use kv::node::upgrade::{PRESERVE_DOWNGRADE, VERSION};
use kv::settings::cluster::ClusterValues;
use kv::zone::Zone;
use sql::settings::{Definition, Settings, definitions};

use super::markdown::{Page, code, code_list, sentence};

pub(super) fn page() -> Result<Page> {
    let mut page = Page::new("Settings");
    page.block(
        "[Cluster settings](#cluster-settings) apply to all nodes, [zone options](#zone-options) to a part of the data, and\n\
         [session settings](#session-settings) to one connection. Each node also has [command-line flags](cli.md).",
    );

    cluster_settings(&mut page);
    zone_options(&mut page)?;
    session_settings(&mut page)?;
    Ok(page)
}

fn cluster_settings(page: &mut Page) {
    let mut settings = ClusterValues::of(&kv::Settings::default()).all();
    settings.sort_by_key(|setting| setting.name);

    page.block("## Cluster settings");
    page.block(
        "Change one with `SET CLUSTER SETTING name = 'value'`, and list them with `SHOW CLUSTER SETTINGS`. No restart is\n\
         needed. Durations are written like `500ms`, `10s` or `1h30m`, and sizes like `8MiB`.",
    );
    page.table(
        ["Setting", "Default", "Description"],
        settings.iter().map(|setting| [code(setting.name), code(&setting.value), sentence(setting.description)]),
    );

    page.block("Two more settings control [upgrades](../operations/upgrades.md):");
    let upgrade_settings = [
        (VERSION, "The cluster version. Set it to the binary's newest version to finalize an upgrade immediately."),
        (
            PRESERVE_DOWNGRADE,
            "Set it to the cluster version to prevent finalization, so that a rollback stays possible.",
        ),
    ];
    page.table(["Setting", "Description"], upgrade_settings.map(|(name, text)| [code(name), text.to_owned()]));
}

fn zone_options(page: &mut Page) -> Result<()> {
    let zone = Zone { num_replicas: Some(kv::Settings::default().replication_target), ..Zone::default() };
    let row = |(name, value): (&str, String)| Ok([code(name), code(&value), zone_description(name)?.to_owned()]);
    let rows = zone
        .variables()
        .into_iter()
        .chain([(kv::zone::GLOBAL_READS, zone.global_reads.to_string())])
        .map(row)
        .collect::<Result<Vec<_>>>()?;

    page.block("## Zone options");
    page.block(
        "Set them with `ALTER TABLE name CONFIGURE ZONE USING option = value`, and likewise for a database, an index or a\n\
         partition. A zone inherits the options that it does not set.",
    );
    page.table(["Option", "Default", "Description"], rows);
    Ok(())
}

fn zone_description(name: &str) -> Result<&'static str> {
    Ok(match name {
        "num_replicas" => "Replicas of each range, from 1 to 32. Unless set, it follows `cluster.replication_factor`.",
        "num_voters" => "Voting replicas: 1, 3, 5, 7 or 9. Unless set, all replicas vote.",
        "constraints" => {
            "Required and forbidden localities, such as `[+region=eu, -zone=a]`, or replicas per locality, such as \
             `{+region=eu: 2, +region=us: 1}`."
        }
        "voter_constraints" => "Additional constraints for voting replicas, in the same notation.",
        "lease_preferences" => "Preferred leaseholder localities, best first, such as `[[+region=eu], [+region=us]]`.",
        "global_reads" => "Every replica serves current reads, and writes take longer. `LOCALITY GLOBAL` sets it.",
        "gc.ttlseconds" => "Seconds for which overwritten row versions stay readable.",
        "range_min_bytes" => "A smaller range may be merged. Unless set, it is a quarter of `range_max_bytes`.",
        "range_max_bytes" => "A larger range is split. At least 1 MiB. Unless set, it follows `--range-split-mib`.",
        _ => bail!("zone option \"{name}\" has no description"),
    })
}

/// Settings that exist only for compatibility share a description. Each entry has that description, a heading and an
/// introduction.
const COMPATIBILITY_GROUPS: [[&str; 3]; 3] = [
    [
        "Not implemented. Changing it raises a warning.",
        "### Settings that are not implemented",
        "These PostgreSQL settings ask for diagnostics that Meridian lacks. Those that can be set raise a warning.",
    ],
    [
        "Takes only values that mean what its default does.",
        "### Settings with fixed behavior",
        "These PostgreSQL settings accept only values equivalent to the default. Other values fail with SQLSTATE 0A000.",
    ],
    [
        "Has no effect here.",
        "### Settings without effect",
        "These PostgreSQL settings exist so that tools can read them, and set most of them. They change nothing.",
    ],
];

/// Settings that PostgreSQL's manual describes, so the page only names them.
const STANDARD: &[&str] = &[
    "application_name",
    "bytea_output",
    "check_function_bodies",
    "client_min_messages",
    "DateStyle",
    "default_text_search_config",
    "default_transaction_read_only",
    "extra_float_digits",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "IntervalStyle",
    "lock_timeout",
    "log_duration",
    "log_min_duration_statement",
    "log_statement",
    "pg_stat_statements.track",
    "pg_stat_statements.track_utility",
    "plpgsql.check_asserts",
    "plpgsql.extra_errors",
    "plpgsql.extra_warnings",
    "plpgsql.print_strict_params",
    "plpgsql.variable_conflict",
    "restrict_nonsystem_relation_kind",
    "row_security",
    "search_path",
    "session_replication_role",
    "statement_timeout",
    "track_counts",
    "track_functions",
    "transaction_isolation",
    "transaction_read_only",
    "xmlbinary",
    "xmloption",
];

fn session_settings(page: &mut Page) -> Result<()> {
    let is_grouped =
        |setting: &Definition| COMPATIBILITY_GROUPS.iter().any(|[text, ..]| *text == setting.description());
    let (changeable, read_only): (Vec<_>, Vec<_>) = definitions()
        .filter(|setting| !is_grouped(setting))
        .partition(|setting| !matches!(setting.context, "internal" | "postmaster" | "sighup"));
    let (standard, own): (Vec<_>, Vec<_>) =
        changeable.into_iter().partition(|setting| STANDARD.contains(&setting.name));

    page.block("## Session settings");
    page.block(
        "`pg_settings` describes every setting, with its value and bounds. These have their PostgreSQL meaning:",
    );
    page.block(code_list(standard.iter().map(|setting| setting.name)));
    page.block("These are Meridian's own, or differ from PostgreSQL's:");
    page.table(
        ["Setting", "Values", "Default", "Description"],
        own.iter().map(|setting| [code(setting.name), values(setting), code(setting.default), description(setting)]),
    );

    page.block("### Read-only settings");
    page.block("These describe the node or the database. `SHOW ALL` explains each.");
    page.block(code_list(read_only.iter().map(|setting| setting.name)));

    for [text, heading, introduction] in COMPATIBILITY_GROUPS {
        let members: Vec<_> = definitions().filter(|setting| setting.description() == text).collect();
        ensure!(!members.is_empty(), "no session setting has the description \"{text}\"");

        page.block(heading);
        page.block(introduction);
        page.block(code_list(members.iter().map(|setting| setting.name)));
    }
    Ok(())
}

/// The values that SET accepts.
fn values(setting: &Definition) -> String {
    let is_supported = |value: &&str| {
        !Settings::default().put(setting.name, value).is_err_and(|error| error.code == sql::code::FEATURE_NOT_SUPPORTED)
    };

    match (setting.values(), setting.bounds()) {
        // The session applies this one to its transaction, so `put` refuses to change it.
        (Some(values), _) if setting.name == "transaction_priority" => code_list(values),
        (Some(values), _) => code_list(values.filter(is_supported)),
        (_, Some((min, max))) if setting.unit.is_empty() => format!("{min} to {max}"),
        (_, Some((min, max))) => format!("{min} to {max} (unit: {})", setting.unit),
        _ if setting.vartype == "bool" => code_list(["on", "off"]),
        _ => setting.vartype.to_owned(),
    }
}

fn description(setting: &Definition) -> String {
    let restriction = if setting.context.starts_with("superuser") { " Superusers only." } else { "" };
    format!("{}{restriction}", setting.description())
}
