//! Finds all that stands in the way of a migration. It only reads the source, and rolls back what it tries on the target.

mod source;

use std::path::Path;

use anyhow::{Result, bail};
use sql_upstream::{quote_identifier, quote_literal};

use crate::output::report;
use crate::progress::{counted, listed};
use crate::server::{Endpoint, Server};
use crate::session::{printable, sqlstate};
use crate::setup::database::{self, Locale};
use crate::setup::roles::Roles;
use crate::setup::{self, Definition, dump};
use crate::{inventory, state};

const IS_SUPERUSER: &str = "pg_roles WHERE rolname = current_user AND rolsuper";
/// The SQLSTATEs of missing tables, columns, functions, schemas and other objects.
const UNDEFINED: [&str; 5] = ["42P01", "42703", "42883", "3F000", "42704"];
/// The objects of a fingerprint that are not a part of another.
const OWN_KINDS: [&str; 4] = ["schema ", "relation ", "routine ", "type "];

/// What a migration needs to create the target.
pub(crate) struct Plan {
    pub locale: Locale,
    pub definitions: Vec<Definition>,
}

/// Prints findings as they come, and counts the obstacles.
#[derive(Default)]
struct Report {
    obstacles: usize,
}

impl Report {
    fn obstacle(&mut self, problem: &str, remedy: &str) {
        self.obstacles += 1;
        report!("obstacle: {}\n  remedy: {}", printable(problem), printable(remedy));
    }

    fn warning(&self, problem: &str, remedy: &str) {
        report!("warning: {}\n  remedy: {}", printable(problem), printable(remedy));
    }
}

/// Prints every obstacle and warning, and fails if there is an obstacle. `nearest` is from [`setup::connect_nearest`].
pub(crate) async fn run(source: &mut Server, nearest: &mut Server, to: &Endpoint, pg_dump: &Path) -> Result<Plan> {
    let mut report = Report::default();
    let is_superuser = source.session.exists(IS_SUPERUSER).await?;
    source::check(source, is_superuser, &mut report).await?;

    let locale = Locale::read(&mut source.session).await?;
    let is_reached = setup::is_reached(nearest, &to.address);
    let can_rehearse = check_target(nearest, is_reached.then_some(&locale), &mut report).await?;
    if locale.is_linguistic_libc() {
        let problem =
            format!("the locale {locale} follows ICU on Meridian, which sorts punctuation unlike the C library");
        report.warning(&problem, "Test the queries that depend on that order.");
    }

    let roles = Roles::read(source, nearest, is_superuser).await?;
    let others = Vec::from_iter(roles.existing.iter().filter(|role| *role != to.address.user()).cloned());
    if !others.is_empty() {
        let problem =
            format!("the target's cluster has the roles {} already, which keep their attributes", listed(&others));
        report.warning(&problem, "Make sure that they stand for the same users, or rename them there.");
    }

    let schema = dump::schema(pg_dump, source).await.unwrap_or_else(|error| {
        let remedy = format!(
            "Install pg_dump {} or later, or name it with --pg-dump. It must read the whole schema.",
            source.version
        );
        report.obstacle(&format!("the schema was not checked: {error:#}"), &remedy);
        Vec::new()
    });

    if can_rehearse {
        let name = nearest.endpoint.address.database().to_owned();
        let defaults = defaults(source, nearest, &name, &roles, is_superuser).await?;
        nearest.session.execute("BEGIN").await?;
        probe(source, nearest, (!is_reached).then_some(&locale), &mut report).await?;
        rehearse(nearest, roles.definitions.iter().chain(&defaults).chain(&schema), &mut report).await?;
        nearest.session.execute("ROLLBACK").await?;
    }

    if report.obstacles > 0 {
        bail!("the check has found {}", counted(report.obstacles, "obstacle"));
    }
    report!("The check has found no obstacle.");

    let defaults = defaults(source, nearest, to.address.database(), &roles, is_superuser).await?;
    Ok(Plan { locale, definitions: roles.definitions.into_iter().chain(defaults).chain(schema).collect() })
}

/// The properties and settings for the database `name`.
async fn defaults(
    source: &mut Server,
    target: &Server,
    name: &str,
    roles: &Roles,
    is_superuser: bool,
) -> Result<Vec<Definition>> {
    let version = format!("ALTER DATABASE {} SET postgresql_version = {}", quote_identifier(name), target.version);
    let mut definitions = vec![Definition::required("the setting postgresql_version".to_owned(), version)];
    definitions.push(database::properties(source, name).await?);
    definitions.extend(database::settings(source, name, roles, is_superuser).await?);
    Ok(definitions)
}

/// Returns whether definitions can be tried there. `locale` is the source's, if this is the target's own database.
async fn check_target(nearest: &mut Server, locale: Option<&Locale>, report: &mut Report) -> Result<bool> {
    let earlier = report.obstacles;
    let address = &nearest.endpoint.address;
    if !nearest.session.exists(IS_SUPERUSER).await? {
        let problem =
            format!("role {} is not a superuser on the target, so the schema was not checked", address.user());
        report.obstacle(&problem, "Name a superuser in --to.");
    }

    let mut objects = Vec::from_iter(inventory::fingerprint(&mut nearest.session).await?.into_keys());
    objects.retain(|object| object != "schema public" && OWN_KINDS.iter().any(|kind| object.starts_with(kind)));
    if state::has_schema(&mut nearest.session).await? {
        objects.insert(0, "the state of another migration".to_owned());
    }
    if !objects.is_empty() {
        let problem = format!("{address} is not empty, so the schema was not checked. It has {}", listed(&objects));
        let remedy = match locale {
            Some(_) => "Drop that database, or name another one in --to.",
            None => "Create the target's database, empty, from template0.",
        };
        report.obstacle(&problem, remedy);
    }

    if let Some(locale) = locale {
        let found = Locale::read(&mut nearest.session).await?;
        if found != *locale {
            let problem = format!("the target's database exists with the locale {found}, and the source has {locale}");
            report.warning(&problem, "Drop it to get the source's locale.");
        }
    }
    Ok(report.obstacles == earlier)
}

/// Tries the locale, and a subscription that creates no slot.
async fn probe(source: &Server, nearest: &mut Server, locale: Option<&Locale>, report: &mut Report) -> Result<()> {
    if let Some(locale) = locale
        && let Some(error) = Definition::required(String::new(), locale.probe()).attempt(&mut nearest.session).await?
    {
        let remedy = "Create the target's database yourself, empty, with a similar locale.";
        report.obstacle(&format!("Meridian lacks the locale {locale}: {error}"), remedy);
    }

    let address = &source.endpoint.advertised;
    let statement = format!(
        "CREATE SUBSCRIPTION meridian_probe CONNECTION {} PUBLICATION meridian_probe
        WITH (create_slot = false, enabled = false, copy_data = false, slot_name = NONE)",
        quote_literal(&address.secret_string())
    );
    nearest.session.execute("SAVEPOINT probe").await?;
    // The source being unreachable looks like a lost connection. Only a live session can roll back.
    let result = nearest.session.execute(&statement).await;
    nearest.session.execute("ROLLBACK TO probe; RELEASE probe").await?;
    if let Err(error) = result {
        let remedy = match sqlstate(&error) {
            "0A000" | "55000" => "Finish the cluster's upgrade to this release.",
            _ => {
                "Let all nodes log in to the source, in its firewall and pg_hba.conf. If they need another address, \
                  give it with --advertise-from."
            }
        };
        report.obstacle(&format!("the target cannot subscribe to {address}: {error}"), remedy);
    }
    Ok(())
}

async fn rehearse(
    nearest: &mut Server,
    definitions: impl Iterator<Item = &Definition>,
    report: &mut Report,
) -> Result<()> {
    let earlier = report.obstacles;
    for definition in definitions {
        let Some(error) = definition.attempt(&mut nearest.session).await? else { continue };
        let problem = format!("Meridian refuses {}: {error}", definition.object);
        if definition.is_optional {
            report.warning(&problem, "It is left out. Make sure that the application does not need it.");
        } else if definition.object.starts_with("EXTENSION ") {
            report.obstacle(
                &problem,
                "Stop using the extension, and drop it. docs/sql/extensions.md lists the built-in ones.",
            );
        } else if report.obstacles > earlier && UNDEFINED.contains(&sqlstate(&error)) {
            report.obstacle(
                &problem,
                "It may only depend on an object above. Otherwise rewrite or drop it on the source.",
            );
        } else {
            report.obstacle(&problem, "Rewrite or drop it on the source. docs/limits.md lists what is unsupported.");
        }
    }
    Ok(())
}
