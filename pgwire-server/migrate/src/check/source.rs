//! The obstacles that the source's settings and catalogs reveal. Each query returns problems with their remedies.

use anyhow::Result;

use super::Report;
use crate::inventory::{self, WITH_RELATIONS};
use crate::server::Server;
use crate::session::sqlstate;

/// The copy has a temporary slot beside the subscription's, and a connection for it and for each of its four workers.
const OBSTACLES: [&str; 13] = [
    "SELECT 'the source is a standby', 'Name its primary in --from.' WHERE pg_is_in_recovery()",
    "SELECT format('wal_level is %s', setting), 'ALTER SYSTEM SET wal_level = logical, and restart PostgreSQL.'
    FROM pg_settings WHERE name = 'wal_level' AND setting <> 'logical'",
    "SELECT format('%s leaves %s free, and the migration needs %s', name, setting::int - used, needed),
        format('ALTER SYSTEM SET %s = %s, and restart PostgreSQL.', name, used + needed)
    FROM pg_settings JOIN (VALUES
        ('max_replication_slots', (SELECT count(*) FROM pg_replication_slots), 2),
        ('max_wal_senders', (SELECT count(*) FROM pg_stat_replication), 5),
        ('max_logical_replication_workers', (SELECT count(pid) FROM pg_stat_subscription), 1),
        ('max_active_replication_origins', (SELECT count(*) FROM pg_replication_origin), 1)
    ) AS needs (name, used, needed) USING (name) WHERE setting::int - used < needed",
    "SELECT format('table %s has no replica identity, so publishing it would make its updates and deletes fail', label),
        format('Add a primary key that is not deferrable, or: ALTER TABLE %s REPLICA IDENTITY FULL;', label)
    FROM relations r WHERE relkind = 'r' AND relpersistence = 'p' AND relreplident <> 'f' AND NOT EXISTS (
        SELECT FROM pg_index WHERE indrelid = r.oid AND indisvalid AND indimmediate
        AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END) ORDER BY 1",
    // A target gets PostgreSQL 18's rule for REPLICA IDENTITY FULL from every source after 15.
    "SELECT format('the replica identity of table %s has the generated column %I, which is not published, so its '
        'updates and deletes would fail', label, attname),
        'Make a primary key or a unique index without generated columns its REPLICA IDENTITY.'
    FROM relations r JOIN pg_attribute ON attrelid = r.oid WHERE relkind = 'r' AND attgenerated <> '' AND (
        relreplident = 'f' AND current_setting('server_version_num')::int >= 160000 OR EXISTS (
            SELECT FROM pg_index WHERE indrelid = r.oid AND attnum = ANY (indkey[0:indnkeyatts - 1])
            AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END)) ORDER BY 1",
    "SELECT format('table %s is unlogged, so its rows cannot be replicated', label), format('ALTER TABLE %s SET LOGGED;', label)
    FROM relations WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY 1",
    "SELECT format('the database has %s large objects, which are not replicated', count(*)),
        'Store them in bytea columns and remove them with lo_unlink, or move the database with pg_dump.'
    FROM pg_largeobject_metadata HAVING count(*) > 0",
    "SELECT format('the prepared transaction %L would keep the slot from being created', gid),
        format('In database %I: COMMIT PREPARED %L, or ROLLBACK PREPARED.', database, gid)
    FROM pg_prepared_xacts ORDER BY 1",
    "SELECT format('the subscription %I writes to the source, and the fence would not stop it', subname),
        'Disable it. Subscribe from the target after the switch.'
    FROM pg_subscription WHERE subenabled AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())",
    "SELECT 'the database sets default_transaction_read_only, which the migration switches on and off',
        format('ALTER DATABASE %I RESET default_transaction_read_only; Set it for roles instead.', datname)
    FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) AS setting
    WHERE datname = current_database() AND setrole = 0 AND starts_with(setting, 'default_transaction_read_only=')",
    "SELECT format('%s has session_replication_role = replica as a default, and so would pass the fence',
            CASE setrole WHEN 0 THEN 'the database' ELSE 'role ' || setrole::regrole END), 'RESET that setting.'
    FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE lower(setting) = 'session_replication_role=replica'
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))",
    "SELECT DISTINCT format('table %s is partitioned by the hash of an enum or of a nondeterministic collation, which puts '
        'rows into other partitions on another server', label), 'Partition it by another key.'
    FROM relations r JOIN pg_partitioned_table ON partrelid = r.oid WHERE partstrat = 'h' AND (
        EXISTS (SELECT FROM pg_opclass WHERE oid = ANY (partclass) AND opcname = 'enum_ops')
        OR EXISTS (SELECT FROM pg_collation WHERE oid = ANY (partcollation) AND NOT collisdeterministic))",
    "SELECT format('role %I is not a superuser on the source', rolname), 'Name a superuser in --from.'
    FROM pg_roles WHERE rolname = current_user AND NOT rolsuper",
];

const MD5_PASSWORDS: &str = r"SELECT format('role %I has an MD5 password, which Meridian rejects', rolname),
        format('In psql: SET password_encryption = ''scram-sha-256''; and then \password %I', rolname)
    FROM pg_authid WHERE rolpassword LIKE 'md5%' ORDER BY 1";

const WARNINGS: [&str; 7] = [
    "SELECT format('the constraint %I of %s is NOT VALID, and a row that violates it stops the copy', conname,
            coalesce(label, contypid::regtype::text)), 'Correct such rows, and VALIDATE it.'
    FROM pg_constraint LEFT JOIN relations r ON r.oid = conrelid
    WHERE NOT convalidated AND contype IN ('c', 'n') AND connamespace IN (SELECT oid FROM schemas)
        AND NOT pg_get_constraintdef(pg_constraint.oid) LIKE '%NOT ENFORCED' ORDER BY 1",
    "SELECT format('the materialized view %s is not replicated', label),
        'It is refreshed just before each switch. Refresh it again if it must be current.'
    FROM relations WHERE relkind = 'm' AND relispopulated ORDER BY 1",
    "SELECT format('trigger %I of table %s fires for replicated rows too, which may make the sides differ', tgname, label),
        format('ALTER TABLE %s ENABLE TRIGGER %I;', label, tgname)
    FROM relations r JOIN pg_trigger ON tgrelid = r.oid WHERE tgenabled IN ('A', 'R') ORDER BY 1",
    "SELECT format('the publication %I will include the tables of the schema meridian_migration', pubname),
        'Make its consumers ignore them. A PostgreSQL subscriber cannot: list the tables in its publication.'
    FROM pg_publication WHERE puballtables ORDER BY 1",
    "SELECT format('the slot %I has a consumer of this database, and does not move', slot_name),
        'After the switch, let the consumer drain it, and give it a new slot on the target.'
    FROM pg_replication_slots WHERE database = current_database() ORDER BY 1",
    "SELECT format('the source''s encoding is %s, and the target''s will be UTF8', setting),
        'Store only text that is valid in both, or replication stops.'
    FROM pg_settings WHERE name = 'server_encoding' AND setting <> 'UTF8'",
    "SELECT format('table %s forces row security, so the subscriptions will run as a superuser', label),
        'Make sure that you trust the owners of all tables, whose triggers and expressions then have that role''s rights.'
    FROM relations WHERE relforcerowsecurity ORDER BY 1",
];

pub(super) async fn check(source: &mut Server, is_superuser: bool, report: &mut Report) -> Result<()> {
    for query in OBSTACLES.into_iter().chain(is_superuser.then_some(MD5_PASSWORDS)) {
        for [problem, remedy] in source.session.rows::<2>(&format!("{WITH_RELATIONS} {query}")).await? {
            report.obstacle(&problem, &remedy);
        }
    }
    for query in WARNINGS {
        for [problem, remedy] in source.session.rows::<2>(&format!("{WITH_RELATIONS} {query}")).await? {
            report.warning(&problem, &remedy);
        }
    }
    check_full_identities(source, report).await
}

/// On the way back, PostgreSQL finds a row without a key by comparing all of its columns.
async fn check_full_identities(source: &mut Server, report: &mut Report) -> Result<()> {
    let full = inventory::relations(&mut source.session, "relreplident = 'f'").await?;
    for table in inventory::tables(&mut source.session).await? {
        if !table.key.is_empty() || !full.contains(&table.name) {
            continue;
        }
        let query = format!("SELECT FROM ONLY {} GROUP BY {} LIMIT 0", table.name, table.columns);
        if let Some(error) = source.session.attempt(&query).await?.filter(|error| sqlstate(error) == "42883") {
            let problem = format!(
                "an update or delete of table {} would stop replication back to the source: {error}",
                table.label
            );
            report.warning(&problem, "Add a primary key, unless the table only gets inserts.");
        }
    }
    Ok(())
}
