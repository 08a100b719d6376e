//! The state of a migration: a row in the source, changed only by the session that holds the command's lock there.
//!
//! The target stores only the migration's ID. Each side has a `marker` table, which is published with the others.

use anyhow::{Context, Result, ensure};
use sql_upstream::quote_literal;

use crate::inventory::{self, Fingerprint};
use crate::progress::listed;
use crate::server::{Server, Side};
use crate::session::{NAME, Session};

/// The objects that both sides have.
const SHARED_OBJECTS: &str = "CREATE SCHEMA meridian_migration;
    COMMENT ON SCHEMA meridian_migration IS 'The state of meridian migrate';
    CREATE TABLE meridian_migration.marker (id int PRIMARY KEY, token text)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The target gets its roles, settings and schema, in one transaction.
    Schema,
    Copy,
    Follow,
    /// The target may be stopped at an LSN, for verification. An interruption is undone.
    Aligning,
    /// The primary may be fenced. An interruption is undone.
    Switching,
    /// The sides have changed roles, and the new primary may still be fenced. An interruption is completed.
    Admitting,
    Finishing,
    /// The source is retired and stays fenced.
    Finished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verification {
    NotRun,
    Equal,
    Different,
}

const SIDES: [(Side, &str); 2] = [(Side::Source, "source"), (Side::Target, "target")];
const STEPS: [(Step, &str); 8] = [
    (Step::Schema, "schema"),
    (Step::Copy, "copy"),
    (Step::Follow, "follow"),
    (Step::Aligning, "aligning"),
    (Step::Switching, "switching"),
    (Step::Admitting, "admitting"),
    (Step::Finishing, "finishing"),
    (Step::Finished, "finished"),
];
const VERIFICATIONS: [(Verification, &str); 3] =
    [(Verification::NotRun, "not run"), (Verification::Equal, "equal"), (Verification::Different, "different")];

pub(crate) struct State {
    pub id: String,
    pub primary: Side,
    pub step: Step,
    pub verification: Verification,
    /// The primary's schema when it was copied, or became the primary.
    pub fingerprint: Fingerprint,
    /// The primary's [`inventory::files`] when it was verified, or became the primary.
    pub files: String,
}

impl State {
    pub async fn load(source: &mut Session) -> Result<Option<State>> {
        if !has_schema(source).await? {
            return Ok(None);
        }

        let query = "SELECT id, primary_side, step, verification, fingerprint, files FROM meridian_migration.state";
        let [id, primary, step, verification, fingerprint, files] = source.row(query).await?;
        let definitions = fingerprint.lines().filter_map(|line| line.split_once(' '));
        Ok(Some(State {
            id,
            primary: parse(&SIDES, &primary)?,
            step: parse(&STEPS, &step)?,
            verification: parse(&VERIFICATIONS, &verification)?,
            fingerprint: definitions.map(|(hash, object)| (object.to_owned(), hash.to_owned())).collect(),
            files,
        }))
    }

    pub async fn create(source: &mut Session, fingerprint: Fingerprint) -> Result<State> {
        let id = source.value("SELECT left(md5(gen_random_uuid()::text), 12)").await?;
        let state = State {
            id,
            primary: Side::Source,
            step: Step::Schema,
            verification: Verification::NotRun,
            fingerprint,
            files: "{}".to_owned(),
        };

        let statements = format!(
            "{SHARED_OBJECTS};
            CREATE TABLE meridian_migration.state
                (id text PRIMARY KEY, primary_side text, step text, verification text, fingerprint text, files oid[]);
            CREATE TABLE meridian_migration.verified (table_name text PRIMARY KEY);
            INSERT INTO meridian_migration.marker VALUES (1, '');
            INSERT INTO meridian_migration.state (id) VALUES ({});
            {}",
            quote_literal(&state.id),
            state.update()
        );
        source.execute(&statements).await?;
        Ok(state)
    }

    pub async fn save(&self, source: &mut Session) -> Result<()> {
        source.execute(&self.update()).await
    }

    /// The name of the publication, the slot and the subscription, in either direction.
    pub fn replication_name(&self) -> String {
        format!("{NAME}_{}", self.id)
    }

    /// Fails if the primary has changed in a way that replication does not carry.
    pub async fn require_unchanged(&self, primary: &mut Server) -> Result<()> {
        let side = primary.side();
        let current = inventory::fingerprint(&mut primary.session).await?;
        let changes = inventory::changes(&self.fingerprint, &current);
        ensure!(
            changes.is_empty(),
            "the schema of the {side} has changed, and DDL is not replicated: {}. Undo that, or make the same change \
             on the {} and run with --accept-schema-changes",
            listed(&changes),
            side.other()
        );

        ensure!(
            !primary.session.exists("pg_largeobject_metadata").await?,
            "the {side} has large objects, which are not replicated: store them in bytea columns, and remove them"
        );
        Ok(())
    }

    /// Fails unless `target` is the database that this migration has filled.
    pub async fn require_own_target(&self, target: &mut Server) -> Result<()> {
        // An interrupted `--finish` may have removed the ID already.
        let is_own = target_id(&mut target.session).await?.map_or(self.step == Step::Finishing, |id| id == self.id);
        ensure!(is_own, "{} is not the target of the source's migration", target.endpoint.address);
        Ok(())
    }

    fn update(&self) -> String {
        let fingerprint = String::from_iter(self.fingerprint.iter().map(|(object, hash)| format!("{hash} {object}\n")));
        format!(
            "UPDATE meridian_migration.state SET primary_side = '{}', step = '{}', verification = '{}',
                fingerprint = {}, files = {}",
            label(&SIDES, self.primary),
            label(&STEPS, self.step),
            label(&VERIFICATIONS, self.verification),
            quote_literal(&fingerprint),
            quote_literal(&self.files)
        )
    }
}

/// The statements that make a database the target of the migration `id`.
pub(crate) fn target_objects(id: &str) -> String {
    format!(
        "{SHARED_OBJECTS};
        CREATE TABLE meridian_migration.identity (id text PRIMARY KEY, touched_at timestamptz);
        INSERT INTO meridian_migration.identity VALUES ({}, now())",
        quote_literal(id)
    )
}

/// The ID of the migration whose target this database is.
pub(crate) async fn target_id(target: &mut Session) -> Result<Option<String>> {
    if !has_schema(target).await? {
        return Ok(None);
    }
    Ok(Some(target.value("SELECT id FROM meridian_migration.identity").await?))
}

/// Whether a database is the source or the target of a migration.
pub(crate) async fn has_schema(session: &mut Session) -> Result<bool> {
    session.exists("pg_namespace WHERE nspname = 'meridian_migration'").await
}

fn parse<T: Copy>(labels: &[(T, &str)], text: &str) -> Result<T> {
    let found = labels.iter().find(|(_, label)| *label == text);
    found.map(|(value, _)| *value).with_context(|| format!("meridian_migration.state has the unknown value {text:?}"))
}

fn label<T: Copy + PartialEq>(labels: &[(T, &'static str)], value: T) -> &'static str {
    labels.iter().find(|(known, _)| *known == value).expect("every value has a label").1
}
