//! Files as PostgreSQL and editors write them, and errors that name their cause.

use super::*;

fn parse(bytes: impl AsRef<[u8]>) -> Result<Rules> {
    Rules::parse(&syntax::decode(bytes.as_ref())?, Path::new(""))
}

fn method(rules: &Rules, address: &str, is_encrypted: bool, database: &str, user: &str) -> Option<Method> {
    let visitor = Visitor { address: address.parse().unwrap(), is_encrypted, database, user };
    rules.requirement(visitor, |role| role == "admins" && user != "bob").map(|found| found.method)
}

#[test]
fn the_first_rule_that_fits_decides() {
    let text = "# Nobody else.\nhost all eve all reject\nhostssl all +admins 10.1.0.0/16 cert\nhostnossl sameuser,shop all ::1/128 md5 # old\n";
    let rules = parse(text).unwrap();
    assert_eq!(method(&rules, "10.1.2.3", true, "shop", "eve"), Some(Method::Reject));
    assert_eq!(method(&rules, "::ffff:10.1.2.3", true, "shop", "ann"), Some(Method::Certificate));
    assert_eq!(method(&rules, "::1", false, "bob", "bob"), Some(Method::Scram));
    assert_eq!(method(&rules, "10.0.2.3", true, "shop", "ann"), None);
    assert_eq!(method(&rules, "10.1.2.3", false, "shop", "ann"), None);
    assert_eq!(method(&rules, "10.1.2.3", true, "shop", "bob"), None);
    assert_eq!(method(&rules, "::1", false, "wiki", "bob"), None);
}

#[test]
fn every_spelling_of_a_rule_means_the_same() {
    let rule = "host wiki,shop zoë 10.1.0.0/16 md5\n";
    let marked = format!("\u{feff}{rule}");
    let files: [Vec<u8>; 10] = [
        marked.clone().into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        [&b"# B\xfcro\r\n"[..], rule.as_bytes()].concat(),
        format!("# rules\n{rule}").replace('\n', "\r").into(),
        format!("# C:\\\n{rule}").into(),
        format!("local all all peer\nhostgssenc all all all trust\nhost replication all all trust\n{rule}").into(),
        "host shop zoë 10.1.0.0 255.255.0.0 md5".into(),
        "hostnogssenc wiki, \\\r\n shop\tzoë 10.1.0.0/16 md5".into(),
        r#"host "all","a #""b","shop" "+admins","all",zoë 10.1.0.0/16 md5"#.into(),
    ];

    for file in files {
        let rules = parse(file).unwrap();
        assert_eq!(method(&rules, "10.1.2.3", false, "shop", "zoë"), Some(Method::Scram), "{rules:?}");
        assert_eq!(method(&rules, "10.2.2.3", false, "shop", "zoë"), None, "{rules:?}");
        assert_eq!(method(&rules, "10.1.2.3", false, "replication", "zoë"), None, "{rules:?}");
        assert_eq!(method(&rules, "10.1.2.3", false, "shop", "ann"), None, "{rules:?}");
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "included files are real files")]
fn names_can_be_included_from_a_file() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("staff"), "ann, eve # bob\nzoe").unwrap();
    std::fs::write(home.path().join("cycle"), "@cycle").unwrap();
    let path = home.path().join("hba");

    let rules = Rules::parse("host all @staff localhost trust", &path).unwrap();
    let admitted = ["ann", "eve", "bob", "zoe"].map(|user| method(&rules, "::1", false, "shop", user).is_some());
    assert_eq!(admitted, [true, true, false, true]);

    let error = Rules::parse("host all @cycle all trust", &path).unwrap_err();
    assert!(format!("{error:#}").ends_with("nested too deeply"), "{error:#}");
}

#[test]
fn an_error_names_the_line_and_the_cause() {
    let cases: [(&[u8], &str); 16] = [
        (b"host all all all jwt issuer=https://localhost", "audience is required"),
        (b"host all all all oauth audience=a audience=b", "set twice"),
        (b"host all all all jwt issuer=http://issuer.invalid audience=a", "use https"),
        (b"host all all all jwt issuer=a audience=b jwks=missing.json", "key set missing.json"),
        (b"host all all all password issuer=a", "option \"issuer=a\""),
        (b"HOST all all all trust", "connection type \"HOST\""),
        (b"host all all all", "ends before the authentication method"),
        (b"host all all all ldap", "method \"ldap\""),
        (b"host all all ::1/129 trust", "0 to 128"),
        (b"host all all 10.0.0.1 trust", "write 10.0.0.1/32"),
        (b"host all all ::1 255.0.0.0 trust", "IP version"),
        (b"host all all example.org trust", "host names"),
        (b"hostssl all all all cert map=a", "option \"map=a\""),
        (b"host all all all md5 clientcert=verify-ca", "hostssl"),
        (b"host all \"ann all trust", "unterminated"),
        (b"host all zo\xeb all reject", "UTF-8"),
    ];
    for (line, cause) in cases {
        let error = format!("{:#}", parse([&b"\n"[..], line].concat()).unwrap_err());
        assert!(error.starts_with("line 2: ") && error.contains(cause), "{error}");
    }
}
