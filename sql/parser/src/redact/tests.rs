use super::redact_secrets;

#[test]
fn no_prefix_of_a_statement_shows_its_secret() {
    for text in [
        "CREATE ROLE ann LOGIN PASSWORD 'zzz'",
        "alter user ann with encrypted password/* é */E'a\\'zzz'",
        "ALTER ROLE ann PASSWORD $x$zzz$x$",
        "ALTER ROLE ann PASSWORD 'a'\n'zzz'",
        "ALTER ROLE ann PASSWORD 'it's zzz'",
        "ALTER ROLE ann PASSWORD zzz",
        "ALTER ROLE ann PASSWORD \"zzz\"",
        "ALTER ROLE ann PASWORD 'zzz'",
        "CREATE USER ann IDENTIFIED BY 'zzz'",
        "DO $$ BEGIN CREATE ROLE ann PASSWORD 'zzz'; END $$",
        "DO $$ BEGIN CREATE ROLE ann PASSWORD zzz; END $$",
        "DO 'BEGIN EXECUTE ''ALTER ROLE ann PASSWORD ''''zzz''''''; END'",
        "SELECT run(format('ALTER ROLE %I PASSWORD %L', 'ann', 'zzz'))",
        "SELECT run('ALTER ROLE ann PASSWORD ' || quote_literal('zzz'))",
        "SELECT 1 -- PASSWORD 'zzz'",
        "SELECT 'host=a password=zzz', 's3://key:zzz/zzz@bucket'",
        "UPDATE users SET \"Password\" = 'zzz'",
        "BACKUP INTO 's3://bucket?AWS_ACCESS_KEY_ID=zzz&AWS_SECRET_ACCESS_KEY=zzz' WITH encryption_passphrase = 'zzz'",
        "CREATE EXTERNAL CONNECTION c AS 'postgresql:/ann:zzz@host/db'",
        "ALTER EXTERNAL\nCONNECTION c 'zzz'",
        "DO $$ BEGIN ALTER EXTERNAL CONNECTION c AS 'zzz'; END $$",
        "CREATE CHANGEFEED FOR t INTO 'webhook-https://host/in?token=zzz' WITH webhook_auth_header = 'Bearer zzz'",
        "CREATE CHANGEFEED FOR t INTO 'external://hook' WITH webhook_auth_heder = 'zzz', webhook_header = 'zzz'",
        "CREATE CHANGEFEED FOR t INTO 'webhook-https://host/hooks/zzz'",
        "CREATE CHANGEFEED FOR t INTO 'webhook-https:/ann:zzz@host/in?token=zzz'",
        "CREATE SUBSCRIPTION s CONNECTION 'postgresql:/ann:zzz@host/db' PUBLICATION p",
        "ALTER SUBSCRIPTION \"s\" CONNECTION 'host=a pasword=zzz'",
        "DO $$ BEGIN ALTER SUBSCRIPTION s CONNECTION 'zzz'; END $$",
        "CREATE SUBSCRIPTION s 'postgresql:/ann:zzz@host/db' PUBLICATION p",
        "BAKCUP INTO 'daily' WITH encryption_passphrase = zzz",
    ] {
        for end in (0..=text.len()).filter(|end| text.is_char_boundary(*end)) {
            let redacted = redact_secrets(&text[..end]);
            assert!(!redacted.contains('z'), "{redacted}");
        }
    }
}

#[test]
fn valid_statements_keep_everything_else() {
    for (text, expected) in [
        (
            "CREATE ROLE a PASSWORD 'x' VALID UNTIL '2030-01-01'",
            "CREATE ROLE a PASSWORD '<redacted>' VALID UNTIL '2030-01-01'",
        ),
        ("GRANT /* password=' */ ALL ON t TO ann", "GRANT /* <redacted> */ ALL ON t TO ann"),
        ("SELECT 'webhook-http://host:1/in', 'b'", "SELECT 'webhook-http://host:1/<redacted>', 'b'"),
        ("SELECT 's3://bucket/a?KEY=x', 'b'", "SELECT 's3://bucket/a?<redacted>', 'b'"),
    ] {
        assert_eq!(redact_secrets(text), expected);
        assert_eq!(redact_secrets(expected), expected);
    }
    for text in [
        "CREATE ROLE password SUPERUSER",
        "SELECT password FROM users WHERE name = 'password' AND site = 'https://example.com/'",
        "SELECT u.\"password\", u.",
    ] {
        assert_eq!(redact_secrets(text), text);
    }
}
