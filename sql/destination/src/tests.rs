use std::sync::Arc;

use bytes::Bytes;
use clock::{Random, Tasks};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use sql_error::code;

use super::*;
use crate::location::Location;
use crate::s3::S3Config;

/// Opens a URL on node 2, which forwards to node 1 and its root.
fn open_remote(root: Root, url: &str) -> Destination {
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let owner = Arc::new(Destinations::new(1, root, tasks.clone(), Arc::new(|_, _| unreachable!())));
    let call: CallNode = Arc::new(move |_, message| {
        let owner = owner.clone();
        Box::pin(async move { Ok(owner.answer(message).await) })
    });
    Destinations::new(2, Root::Disabled, tasks, call).open(url).unwrap()
}

fn s3(query: &str) -> S3Config {
    S3Config::parse(&format!("s3://bucket/path?{query}").parse().unwrap()).unwrap()
}

#[tokio::test]
async fn a_directory_and_its_twin_behave_alike() {
    let directory = tempfile::tempdir().unwrap();
    for root in [Root::Directory(directory.path().join("new")), Root::Memory(MemoryStore::default())] {
        let files = open_remote(root, "nodelocal://1/my%20bäckups/");
        assert_eq!(files.children("").await.unwrap(), Listing::default());
        for (name, data) in [("a/b/c", "old"), ("a/b/c", "12"), ("a/d", ""), ("ab", "1")] {
            files.put(name, data.into()).await.unwrap();
        }

        assert_eq!(files.child("/a/").unwrap().get("b/c").await.unwrap().unwrap(), "12");
        assert_eq!(files.get("a/d").await.unwrap(), Some(Bytes::new()));
        assert_eq!(files.get("a/missing").await.unwrap(), None);
        assert_eq!(files.sizes("a").await.unwrap(), [("a/b/c".to_owned(), 2), ("a/d".to_owned(), 0)].into());
        let listing = Listing { files: vec!["a/d".into()], directories: vec!["a/b".into()] };
        assert_eq!(files.children("a").await.unwrap(), listing);
        assert_eq!(files.put("../x", Bytes::new()).await.unwrap_err().code, code::INVALID_PARAMETER_VALUE);

        for name in ["a/b/c", "a/d", "a/missing"] {
            files.delete(vec![name.into()]).await.unwrap();
        }
        assert_eq!(files.children("").await.unwrap(), Listing { files: vec!["ab".into()], directories: vec![] });
    }
    assert!(directory.path().join("new/my bäckups/ab").is_file());
}

#[tokio::test(start_paused = true)]
async fn io_errors_are_retried_and_refusals_name_the_file() {
    let store = MemoryStore::default();
    store.set_faults(Some(Random::from_seed(1)));
    let files = open_remote(Root::Memory(store), "nodelocal://1");

    let mut refusals = 0;
    for name in (0..1_000).map(|number: u32| number.to_string()) {
        if let Err(error) = files.put(&name, "x".into()).await {
            assert_eq!(error.message, format!("could not write \"nodelocal://1/{name}\": simulated refusal"));
            refusals += 1;
        }
    }
    assert!(refusals > 0);
    assert_eq!(files.sizes("").await.unwrap().len(), 1_000 - refusals);

    let disabled = open_remote(Root::Disabled, "nodelocal://1");
    assert_eq!(disabled.get("x").await.unwrap_err().code, code::INSUFFICIENT_PRIVILEGE);
}

#[test]
fn invalid_urls_are_refused_without_being_quoted() {
    let cases = [
        ("/var/hidden", "must begin with"),
        ("file:///hidden", "\"file\" is not supported"),
        ("nodelocal://self/hidden", "needs a node ID"),
        ("nodelocal://1/../hidden", "path cannot contain"),
        ("nodelocal://1/a/%2e%2E%2fhidden", "path cannot contain"),
        ("nodelocal://1/a?hidden", "no parameters"),
        ("s3://user:hidden@b/p", "a password"),
        ("s3://b/p", "needs AWS_ACCESS_KEY_ID"),
        ("s3://b/p?AWS_SECRET_ACCESS_KEY=hidden", "needs AWS_ACCESS_KEY_ID"),
        ("s3://b/p&AWS_SECRET_ACCESS_KEY=hidden", "question mark"),
        ("s3://b/p?AWS_SECRET_ACCESS_KEY=a&hidden", "parameter number 2"),
        ("s3://b/p?AWS_SESSION_TOKEN=hidden%0a", "invalid character"),
        ("s3://b/p?AUTH=implicit&AWS_SESSION_TOKEN=hidden", "cannot be combined"),
        ("s3://b/p?AUTH=implicit&AUTH=hidden", "twice"),
        ("s3://b/p?AUTH=implicit&AWS_REGION=hidden/", "not a region"),
        ("s3://b/p?AUTH=implicit&AWS_ENDPOINT=http://u:hidden@localhost", "AWS_ENDPOINT must be"),
        ("s3:///p?AUTH=implicit", "bucket name"),
    ];
    for (url, reason) in cases {
        let error = Location::parse(url).err().expect(url);
        assert!(error.message.contains(reason) && !error.message.contains("hidden"), "{url}: {}", error.message);
    }
}

#[test]
fn ambient_credentials_are_used_only_on_request() {
    let secret_of = |query| {
        let builder =
            s3(query).builder(|| AmazonS3Builder::new().with_secret_access_key("ambient").with_token("t")).unwrap();
        [AmazonS3ConfigKey::SecretAccessKey, AmazonS3ConfigKey::Token].map(|key| builder.get_config_value(&key))
    };
    assert_eq!(secret_of("AWS_ACCESS_KEY_ID=i&AWS_SECRET_ACCESS_KEY=a+b%2Fc"), [Some("a+b/c".to_owned()), None]);
    assert_eq!(secret_of("AUTH=implicit"), [Some("ambient".to_owned()), Some("t".to_owned())]);
}

#[test]
fn the_bucket_moves_into_the_host_name_on_request() {
    for (endpoint, path_style, expected) in [
        ("http://localhost:9", "true", ["http://localhost:9/", "false"]),
        ("http://localhost:9", "false", ["http://bucket.localhost:9", "true"]),
        ("http://127.0.0.1:9", "false", ["http://127.0.0.1:9/", "false"]),
    ] {
        let keys = "AWS_ACCESS_KEY_ID=i&AWS_SECRET_ACCESS_KEY=k";
        let config = s3(&format!("{keys}&AWS_ENDPOINT={endpoint}&AWS_USE_PATH_STYLE={path_style}"));
        let builder = config.builder(AmazonS3Builder::new).unwrap();

        let settings = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::VirtualHostedStyleRequest];
        assert_eq!(settings.map(|key| builder.get_config_value(&key).unwrap()), expected);
    }
}

#[test]
fn any_change_to_an_encrypted_file_is_detected() {
    let key = Key::from_bytes(&Key::create("right").unwrap().to_bytes()).unwrap();
    let sealed = key.seal("name", b"contents").unwrap();
    assert!(is_sealed(&sealed) && sealed.len() == 8 + SEAL_OVERHEAD);
    assert_ne!(sealed, key.seal("name", b"contents").unwrap());
    assert_eq!(Key::unlock("right", &sealed).unwrap().open("name", &sealed).unwrap(), "contents");

    assert_eq!(Key::unlock("wrong", &sealed).err().unwrap().code, code::INVALID_PASSWORD);
    assert!(key.open("other name", &sealed).is_err());
    for at in 0..sealed.len() {
        let mut changed = sealed.to_vec();
        changed[at] ^= 1;
        assert!(key.open("name", &changed).is_err() && key.open("name", &sealed[..at]).is_err());
    }
}
