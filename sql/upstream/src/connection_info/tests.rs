use super::{ConnectOptions, ConnectionInfo, SslMode};

fn servers(text: &str) -> Vec<String> {
    let info = ConnectionInfo::parse(text).unwrap();
    info.servers.iter().map(|server| format!("{} {} {}", server.host, server.address, server.port)).collect()
}

#[test]
fn pairs_and_urls_mean_the_same() {
    for text in [
        r"host = old port=6 user=ann password='it\'s @ home' dbname=shop\ 1 sslmode=require",
        "postgresql://ann:it's%20@%20home@old:6/shop%201?sslmode=require",
        "postgres:///other?host=old&port=6&user=ann&password=it's%20%40%20home&dbname=shop%201&ssl=true",
    ] {
        let info = ConnectionInfo::parse(text).unwrap();
        assert_eq!(servers(text), ["old old 6"]);
        assert_eq!(info.user.as_deref(), Some("ann"));
        assert_eq!(info.password.as_deref(), Some("it's @ home"));
        assert_eq!(info.database.as_deref(), Some("shop 1"));
        assert_eq!(info.tls.mode, SslMode::Require);
    }
}

#[test]
fn hosts_addresses_and_ports_pair_up() {
    assert_eq!(servers("host=a,b port=1"), ["a a 1", "b b 1"]);
    assert_eq!(servers("host=a,b hostaddr=,::1 port=,2"), ["a a 5432", "b ::1 2"]);
    assert_eq!(servers("postgresql://[::1]:1,b/shop"), ["::1 ::1 1", "b b 5432"]);
}

#[test]
fn errors_show_no_part_of_a_password() {
    for (text, sqlstate) in [
        ("password=a zzz", "42601"),
        ("password='zzz", "42601"),
        ("postgresql:/ann:zzz@old/shop?sslmode=require", "42601"),
        ("postgresql://ann:zzz/zzz@old/shop", "42601"),
        ("postgresql://ann:zzz%zz@old", "42601"),
        ("postgresql://old?password=a&zzz", "42601"),
        ("host=a,b port=1,2,3 password=zzz", "42601"),
        ("pasword=zzz", "42601"),
        ("host= password=zzz", "42601"),
        ("host=old user= password=zzz", "42601"),
        ("postgresql://old?user=ann@shop&password=zzz", "42601"),
        ("sslmode=zzz", "42601"),
        ("sslmode=''", "42601"),
        ("postgresql://old/shop?sslmode=", "42601"),
        ("sslrootcert=system sslmode=require", "42601"),
        ("sslpassword=zzz", "0A000"),
        ("gssencmode=require", "0A000"),
    ] {
        let error = ConnectionInfo::parse(text).err().expect(text);
        assert_eq!(error.sqlstate(), sqlstate, "{text}");
        assert!(!error.message.contains("zz"), "{}", error.message);
    }
}

#[test]
fn ordinary_roles_need_a_password_and_name_no_file() {
    let options = ConnectOptions {
        application_name: String::new(),
        user: String::new(),
        requires_password: true,
        may_read_files: false,
    };
    let refusal = |text: &str| ConnectionInfo::parse(text).unwrap().check(&options).err().map(|error| error.code);

    assert_eq!(refusal("password=''"), Some("2F003"));
    assert_eq!(refusal("password=a sslrootcert=ca.crt"), Some("42501"));
    assert_eq!(refusal("password=a sslcert=a.crt sslkey=a.key"), Some("42501"));
    assert_eq!(refusal("password=a sslrootcert=system"), None);
}
