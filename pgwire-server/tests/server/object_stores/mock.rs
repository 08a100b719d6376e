//! An S3 server on loopback, with one bucket and scripted faults. It checks no signatures.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

const SECRET: &str = "hush/secret";

/// Small, so that listings have several pages.
const PAGE_ENTRIES: usize = 2;

pub struct Request {
    pub method: String,
    pub target: String,
    /// The header lines, in lowercase.
    pub headers: String,
    pub body: Vec<u8>,
}

#[derive(Clone, Copy)]
pub enum Fault {
    /// Answers with this status and error code. The message echoes the secret.
    Status(u16, &'static str),
    /// Answers as a gateway does, with this status and body and no ETag.
    Page(u16, &'static str),
    /// Answers a batch deletion with this error code for each key.
    EachKey(&'static str),
    /// Executes the request, and closes the connection without an answer.
    Disconnect,
    /// Executes the request, and omits the end of the answer.
    Truncate,
    /// Executes the request only after the script has been replaced.
    Hang,
}

type Script = Box<dyn FnMut(&Request) -> Option<Fault> + Send>;

#[derive(Default)]
struct State {
    files: BTreeMap<String, Vec<u8>>,
    script: Option<Script>,
}

pub struct MockS3 {
    port: u16,
    state: Mutex<State>,
    script_changed: Notify,
}

impl MockS3 {
    /// Serves until the test's runtime ends.
    pub async fn start() -> Result<Arc<MockS3>> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let mock = Arc::new(MockS3 { port, state: Mutex::default(), script_changed: Notify::new() });

        let server = mock.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        Ok(mock)
    }

    /// The bucket's URL as a SQL literal. Each further parameter starts with `&`.
    pub fn url(&self, parameters: &str) -> String {
        let credentials = format!("AWS_ACCESS_KEY_ID=hushid&AWS_SECRET_ACCESS_KEY={SECRET}");
        format!("'s3://bucket/all?{credentials}&AWS_ENDPOINT=http://127.0.0.1:{}{parameters}'", self.port)
    }

    pub fn script(&self, script: impl FnMut(&Request) -> Option<Fault> + Send + 'static) {
        self.state().script = Some(Box::new(script));
        self.script_changed.notify_waiters();
    }

    /// The names of the files that contain this text.
    pub fn names(&self, part: &str) -> Vec<String> {
        self.state().files.keys().filter(|name| name.contains(part)).cloned().collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("scripts do not panic")
    }

    async fn serve(self: Arc<Self>, mut stream: TcpStream) -> Result<()> {
        let request = read_request(&mut stream).await?;
        let script_changed = self.script_changed.notified();
        let fault = self.state().script.as_mut().and_then(|script| script(&request));
        if matches!(fault, Some(Fault::Hang)) {
            script_changed.await;
        }

        let (status, body) = match fault {
            Some(Fault::Status(status, code)) => (status, error(code, "<Bytes>68 75 73 68</Bytes>").into_bytes()),
            Some(Fault::Page(status, body)) => (status, body.as_bytes().to_vec()),
            Some(Fault::EachKey(code)) => delete_result(&request, |key| error(code, &format!("<Key>{key}</Key>"))),
            _ => self.execute(&request),
        };
        let length = body.len();
        let tag = if matches!(fault, Some(Fault::Page(..))) { "" } else { "ETag: \"1\"\r\n" };
        let head = format!("HTTP/1.1 {status} -\r\nContent-Length: {length}\r\n{tag}Connection: close\r\n\r\n");

        let mut response = [head.into_bytes(), body].concat();
        match fault {
            Some(Fault::Disconnect) => response.clear(),
            Some(Fault::Truncate) => response.truncate(response.len() - 5),
            _ => {}
        }
        stream.write_all(&response).await?;
        Ok(())
    }

    fn execute(&self, request: &Request) -> (u16, Vec<u8>) {
        let mut state = self.state();
        let files = &mut state.files;
        let (path, query) = request.target.split_once('?').unwrap_or((request.target.as_str(), ""));
        let key = path.trim_start_matches("/bucket/");

        match request.method.as_str() {
            "PUT" => {
                files.insert(key.to_owned(), request.body.clone());
                (200, Vec::new())
            }
            "DELETE" => (files.remove(key).map_or(404, |_| 204), Vec::new()),
            "POST" => delete_result(request, |key| {
                files.remove(key);
                format!("<Deleted><Key>{key}</Key></Deleted>")
            }),
            _ if query.contains("list-type") => (200, list(files, &query.replace("%2F", "/")).into_bytes()),
            _ => files.get(key).map_or((404, Vec::new()), |file| (200, file.clone())),
        }
    }
}

async fn read_request(stream: &mut TcpStream) -> Result<Request> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while reader.read_line(&mut head).await? > "\r\n".len() {}

    let (method, rest) = head.split_once(' ').context("no method")?;
    let (target, rest) = rest.split_once(' ').context("no target")?;
    let headers = rest.to_lowercase();
    let length: usize =
        headers.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap_or("0").parse()?;

    let mut body = vec![0; length];
    reader.read_exact(&mut body).await?;
    Ok(Request { method: method.to_owned(), target: target.to_owned(), headers, body })
}

fn error(code: &str, fields: &str) -> String {
    format!("<Error>{fields}<Code>{code}</Code><Message>Can&apos;t serve {SECRET}.</Message></Error>")
}

fn delete_result(request: &Request, mut result_of: impl FnMut(&str) -> String) -> (u16, Vec<u8>) {
    let body = String::from_utf8_lossy(&request.body);
    let keys = body.split("<Key>").filter_map(|rest| rest.split_once("</Key>"));
    let results: String = keys.map(|(key, _)| result_of(key)).collect();
    (200, format!("<DeleteResult>{results}</DeleteResult>").into_bytes())
}

fn list(files: &BTreeMap<String, Vec<u8>>, query: &str) -> String {
    let parameters = BTreeMap::from_iter(query.split('&').filter_map(|pair| pair.split_once('=')));
    let prefix = parameters.get("prefix").copied().unwrap_or_default();
    let start: usize = parameters.get("continuation-token").and_then(|token| token.parse().ok()).unwrap_or(0);

    let mut entries = Vec::new();
    for (name, file) in files {
        let Some(rest) = name.strip_prefix(prefix) else { continue };
        let details = format!("<Size>{}</Size><LastModified>2027-01-01T00:00:00Z</LastModified>", file.len());
        entries.push(match rest.split_once('/').filter(|_| parameters.contains_key("delimiter")) {
            Some((child, _)) => format!("<CommonPrefixes><Prefix>{prefix}{child}/</Prefix></CommonPrefixes>"),
            None => format!("<Contents><Key>{name}</Key>{details}</Contents>"),
        });
    }
    entries.dedup();

    let end = entries.len().min(start + PAGE_ENTRIES);
    let mut page = entries[start.min(end)..end].concat();
    if end < entries.len() {
        page.push_str(&format!("<NextContinuationToken>{end}</NextContinuationToken>"));
    }
    format!("<ListBucketResult>{page}</ListBucketResult>")
}
