use super::*;

fn action(text: &str) -> Action {
    ReplicationCommand::parse(text).expect(text).expect(text).action
}

#[test]
fn sql_is_left_alone() {
    for text in ["", "SHOW wal_level", "\"IDENTIFY_SYSTEM\"", "IDENTIFY_SYSTEMS", "(SELECT 1)", "START TRANSACTION"] {
        assert!(ReplicationCommand::parse(text).expect(text).is_none(), "{text}");
    }
}

#[test]
fn both_syntaxes_create_slots() {
    for (options, snapshot) in [
        ("", SnapshotAction::Export),
        ("NOEXPORT_SNAPSHOT;", SnapshotAction::Nothing),
        ("USE_SNAPSHOT", SnapshotAction::Use),
        ("( SNAPSHOT 'use', TWO_PHASE 0, FAILOVER)", SnapshotAction::Use),
    ] {
        let expected = Action::CreateSlot { name: "feed".into(), is_temporary: true, plugin: "Plug".into(), snapshot };
        assert_eq!(action(&format!("CREATE_REPLICATION_SLOT Feed TEMPORARY LOGICAL \"Plug\" {options}")), expected);
    }
}

#[test]
fn plugin_options_keep_their_quotes() {
    let options = vec![("a-b".into(), Some("it's \"x\"".into())), ("flag".into(), None), ("c".into(), Some("".into()))];
    assert_eq!(
        action(r#"START_REPLICATION SLOT s LOGICAL 1/aB("a-b" 'it''s "x"', flag, c '')"#),
        Action::Start { name: "s".into(), start: Lsn(0x1_0000_00AB), options }
    );
}

#[test]
fn invalid_commands_are_refused() {
    for (text, code) in [
        ("IDENTIFY_SYSTEM; SELECT 1", "42601"),
        ("DROP_REPLICATION_SLOT", "42601"),
        ("START_REPLICATION LOGICAL 0/0", "42601"),
        ("START_REPLICATION SLOT s LOGICAL 0/100000000", "42601"),
        ("START_REPLICATION SLOT s LOGICAL 0/0 (a 'b)", "42601"),
        ("CREATE_REPLICATION_SLOT s LOGICAL p USE_SNAPSHOT EXPORT_SNAPSHOT", "42601"),
        ("CREATE_REPLICATION_SLOT s LOGICAL p (SNAPSHOT 'keep')", "22023"),
        ("CREATE_REPLICATION_SLOT s LOGICAL p TWO_PHASE", "0A000"),
        ("CREATE_REPLICATION_SLOT s PHYSICAL", "0A000"),
        ("START_REPLICATION SLOT s 0/0 TIMELINE 1", "0A000"),
        ("BASE_BACKUP", "0A000"),
    ] {
        assert_eq!(ReplicationCommand::parse(text).expect_err(text).code, code, "{text}");
    }
}
