//! Rejects a successful response to a listing that is not a listing, such as a gateway's maintenance page.
//!
//! `object_store` reads any XML or HTML document as an empty directory. A restore would then miss incremental backups.

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};

use super::errors::unexpected_body;

/// Makes HTTP clients that check listings.
#[derive(Debug)]
pub(super) struct CheckingConnector;

#[derive(Debug)]
struct CheckingClient(HttpClient);

impl HttpConnector for CheckingConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(CheckingClient(ReqwestConnector::default().connect(options)?)))
    }
}

#[async_trait]
impl HttpService for CheckingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let response = self.0.execute(request).await?;
        if !is_listing || !response.status().is_success() {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        check(&String::from_utf8_lossy(&body))?;
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

/// Compatible stores differ in the namespace of the root element, and in the end of its name.
fn check(body: &str) -> Result<(), HttpError> {
    let is_listing = ["<List", ":ListBucketResult"].iter().any(|root| body.contains(root));
    let is_cut_off = body.contains("IsTruncated>true<") && !body.contains("NextContinuationToken>");
    if is_listing && !is_cut_off { Ok(()) } else { Err(unexpected_body("a complete S3 listing", body)) }
}
