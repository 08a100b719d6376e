//! Which requests the guard lets through. No test opens a socket.

use super::*;

const LOCAL: (&str, &str) = ("host", "localhost:7480");
const JSON: (&str, &str) = ("content-type", "application/json");

fn client(address: &str, is_encrypted: bool) -> Client {
    Client { address: address.parse().unwrap(), is_encrypted, certified_user: None }
}

fn status(exposure: &Exposure, client: &Client, method: &str, headers: &[(&str, &str)]) -> u16 {
    let mut request = Request::builder().method(method);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(axum::body::Body::empty()).unwrap();
    exposure.refusal(client, &request).map_or(200, |refusal| refusal.status().as_u16())
}

#[test]
fn plain_http_needs_a_known_host() {
    let exposure = Exposure { advertised_address: "db1.test:7400".to_owned(), ..Exposure::default() };
    let get = |host| status(&exposure, &client("127.0.0.1:1", false), "GET", &[("host", host)]);

    assert_eq!(["localhost", "127.0.0.1:7480", "[::1]:7480", "DB1.test:80"].map(get), [200; 4]);
    assert_eq!(["other.test", "localhost.other.test", "127.0.0.1.other.test", ""].map(get), [403, 403, 403, 400]);
}

#[test]
fn a_secure_node_needs_tls() {
    let exposure = Exposure { requires_tls: true, ..Exposure::default() };

    assert_eq!(status(&exposure, &client("127.0.0.1:1", false), "GET", &[LOCAL]), 307);
    assert_eq!(status(&exposure, &client("127.0.0.1:1", false), "POST", &[LOCAL, JSON]), 403);
    assert_eq!(status(&exposure, &client("127.0.0.1:1", true), "POST", &[("host", "any.test"), JSON]), 200);
}

#[test]
fn calls_must_be_json_from_the_same_origin() {
    let post = |headers: &[(&str, &str)]| status(&Exposure::default(), &client("127.0.0.1:1", false), "POST", headers);

    assert_eq!(post(&[LOCAL, JSON, ("sec-fetch-site", "same-origin")]), 200);
    assert_eq!(post(&[LOCAL, JSON, ("sec-fetch-site", "same-site")]), 403);
    assert_eq!(post(&[LOCAL, ("content-type", "text/plain")]), 403);
    assert_eq!(post(&[LOCAL]), 403);
}

#[test]
fn a_local_sql_port_keeps_the_console_local() {
    let exposure = Exposure { is_local_only: true, ..Exposure::default() };
    let get = |address| status(&exposure, &client(address, false), "GET", &[LOCAL]);

    assert_eq!(["127.0.0.1:1", "[::ffff:127.0.0.1]:1", "192.0.2.1:1"].map(get), [200, 200, 403]);
}
