//! Log-ins with OIDC tokens, and after repeated failures, on the SQL port and in the console.

mod issuer;

use anyhow::Result;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::console;
use crate::support::{Node, eventually};
use issuer::{FUTURE, Issuer, key_set};

/// Tokens for `ann` with each algorithm, signed by OpenSSL, and their public keys.
const SIGNED: &str = include_str!("log_in/signed.json");

async fn start() -> Result<(TempDir, Node, Issuer)> {
    let home = TempDir::new()?;
    let issuer = Issuer::start().await?;
    let options = format!("issuer={} audience=db", issuer.url);
    let rules = format!(
        "host all postgres all trust
         host all bob all password
         host signed all all jwt issuer=test audience=db jwks=signed.json
         host all analyst all jwt {options} claim=/realm/groups map=roles
         host all staff_eve all jwt {options} claim=email map=roles
         host all sasl all oauth {options} jwks={}/keys
         host all all all jwt {options}",
        issuer.url
    );
    std::fs::write(home.path().join("hba"), rules)?;
    std::fs::write(home.path().join("roles"), "\"Data Team\" loader,analyst\n*@example.com staff_*")?;
    std::fs::write(home.path().join("signed.json"), SIGNED)?;

    let flag = format!("--hba-file={}/hba", home.path().display());
    let node = Node::start_with(&home.path().join("data"), &["start-single-node", "--insecure", &flag]).await?;
    let admin = node.connect().await?;
    admin.batch_execute("CREATE USER ann; CREATE USER analyst; CREATE USER staff_eve; CREATE USER sasl").await?;
    admin.batch_execute("CREATE USER bob PASSWORD 'right'; CREATE ROLE barred").await?;
    admin.batch_execute("CREATE DATABASE signed").await?;
    Ok((home, node, issuer))
}

/// "accepted", or the error.
async fn attempt(node: &Node, database: &str, user: &str, password: &str) -> String {
    let mut config = tokio_postgres::Config::new();
    config.host("127.0.0.1").port(node.sql_port).dbname(database).user(user).password(password);
    match config.connect(tokio_postgres::NoTls).await {
        Ok(_) => "accepted".to_owned(),
        Err(error) => format!("{error:?}"),
    }
}

async fn system_user(node: &Node, user: &str, password: &str) -> Result<Option<String>> {
    let mut config = tokio_postgres::Config::new();
    config.host("127.0.0.1").port(node.sql_port).dbname("postgres").user(user).password(password);
    let (client, connection) = config.connect(tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    Ok(client.query_one("SELECT system_user", &[]).await?.get(0))
}

/// Sends a startup packet and password messages without waiting for answers. Returns all that the node sends.
async fn exchange(node: &Node, user: &str, messages: &[&[u8]]) -> Result<String> {
    let framed = |body: &[u8]| [&(body.len() as u32 + 4).to_be_bytes()[..], body].concat();
    let mut request = framed(format!("\0\x03\0\0user\0{user}\0database\0postgres\0\0").as_bytes());
    for message in messages {
        request.push(b'p');
        request.extend(framed(message));
    }

    let mut stream = TcpStream::connect(("127.0.0.1", node.sql_port)).await?;
    stream.write_all(&request).await?;
    stream.shutdown().await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

#[tokio::test]
async fn tokens_and_repeated_failures() -> Result<()> {
    let (_home, node, issuer) = start().await?;
    assert_eq!(system_user(&node, "postgres", "").await?, None);
    assert_eq!(system_user(&node, "bob", "right").await?.as_deref(), Some("password:bob"));
    claims_decide(&node, &issuer).await;
    signatures_decide(&node, &issuer).await?;
    oauthbearer_names_the_issuer_and_takes_its_token(&node, &issuer).await?;

    // Failures soon cause a delay, but the right password still gets through.
    eventually(async || exchange(&node, "bob", &[b"wrong\0"]).await.is_ok_and(|text| text.contains("was delayed")))
        .await?;
    console::log_in(&node, "bob", "right").await?;

    // Every token starts with the encoding of `{"`.
    assert!(!node.log().contains("eyJ"), "{}", node.log());
    Ok(())
}

async fn claims_decide(node: &Node, issuer: &Issuer) {
    for (user, claims, expected) in [
        ("ann", json!({}), "accepted"),
        ("ann", json!({ "padding": "x".repeat(20_000) }), "accepted"),
        ("ann", json!({ "exp": 1_000 }), "has expired"),
        ("ann", json!({ "nbf": FUTURE }), "not valid yet"),
        ("ann", json!({ "iss": "other" }), "another issuer"),
        ("ann", json!({ "aud": "other" }), "another audience"),
        ("ann", json!({ "aud": null }), "lacks a valid"),
        ("barred", json!({}), "does not map"),
        ("missing", json!({}), "does not map"),
        ("barred", json!({ "sub": "barred" }), "not permitted to log in"),
        ("analyst", json!({ "realm": { "groups": ["Sales", "Data Team"] } }), "accepted"),
        ("analyst", json!({ "sub": "analyst", "realm": { "groups": ["analyst"] } }), "does not map"),
        ("staff_eve", json!({ "email": "eve@example.com" }), "accepted"),
        ("staff_eve", json!({ "email": "eve@example.com.invalid" }), "does not map"),
        ("staff_eve", json!({ "email": "eve@example.com", "email_verified": false }), "does not map"),
    ] {
        let outcome = attempt(node, "postgres", user, &issuer.token(1, claims)).await;
        assert!(outcome.contains(expected), "{user}: expected {expected}: {outcome}");
    }
}

async fn signatures_decide(node: &Node, issuer: &Issuer) -> Result<()> {
    for (key, header, expected) in [
        (2, json!({ "alg": "EdDSA", "kid": "1" }), "not signed by"),
        (1, json!({ "alg": "HS256", "kid": "1" }), "not signed by"),
        (1, json!({ "alg": "none" }), "not a valid"),
        (1, json!({ "alg": "EdDSA", "crit": ["unknown"] }), "not a valid"),
    ] {
        let token = issuer.token_with_header(key, header, json!({ "sub": "forger" }));
        let error = console::log_in(node, "forger", &token).await.expect_err("it is forged");
        assert!(error.to_string().contains(expected), "{error}");
    }

    let signed: serde_json::Value = serde_json::from_str(SIGNED)?;
    for (algorithm, token) in signed["tokens"].as_object().expect("an object") {
        let token = token.as_str().expect("a string");
        assert_eq!(attempt(node, "signed", "ann", token).await, "accepted", "{algorithm}");

        let altered = token.replacen(".eyJ", ".eyK", 1);
        assert!(attempt(node, "signed", algorithm, &altered).await.contains("not signed by"), "{algorithm}");
    }
    Ok(())
}

async fn oauthbearer_names_the_issuer_and_takes_its_token(node: &Node, issuer: &Issuer) -> Result<()> {
    let initial = |auth: &str| {
        let response = format!("n,,\x01auth={auth}\x01\x01");
        [&b"OAUTHBEARER\0"[..], &(response.len() as u32).to_be_bytes()[..], response.as_bytes()].concat()
    };
    let bearer = |user: &str| initial(&format!("Bearer {}", issuer.token(1, json!({ "sub": user }))));

    for refused in [initial(""), bearer("ann")] {
        let response = exchange(node, "sasl", &[refused.as_slice(), b"\x01"]).await?;
        assert!(response.contains(&issuer.url) && response.contains("28P01"), "{response}");
    }
    assert!(exchange(node, "sasl", &[initial("Basic a").as_slice()]).await?.contains("08P01"));
    assert!(exchange(node, "sasl", &[bearer("sasl").as_slice()]).await?.contains("server_version"));
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn keys_outlast_an_outage_and_follow_a_rotation() -> Result<()> {
    let (_home, node, issuer) = start().await?;
    let [old, new] = [1, 2].map(|key| issuer.token(key, json!({})));
    let session = console::log_in(&node, "ann", &old).await?;

    issuer.publish("out of order".to_owned());
    eventually(async || {
        assert!(attempt(&node, "postgres", "ann", &new).await.contains("not signed by"));
        node.log().contains("failed to fetch")
    })
    .await?;
    assert_eq!(console::query(&node, &session, "sessions", "").await?.0, 200);

    issuer.publish(key_set(2));
    eventually(async || attempt(&node, "postgres", "ann", &new).await == "accepted").await?;
    assert!(attempt(&node, "postgres", "ann", &old).await.contains("not signed by"));
    assert_eq!(console::query(&node, &session, "sessions", "").await?.0, 401);
    Ok(())
}
