//! Requests to an S3-compatible server. Errors never show a URL, because it holds a signature.

use std::io::{self, Read};

use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, Method, S3Action};
use ureq::http::Response;
use ureq::{Agent, Body};

use super::s3_settings;
use crate::limits::{S3_ANSWER_BYTES_MAX, S3_ATTEMPTS_MAX, S3_PAGES_MAX, S3_RETRY_PAUSE, S3_SIGNED_FOR};

pub(super) struct S3 {
    pub(super) bucket: Bucket,
    pub(super) credentials: Credentials,
    prefix: String,
    agent: Agent,
}

impl S3 {
    pub(super) fn new(bucket: &str, prefix: &str) -> io::Result<Self> {
        let bucket = s3_settings::bucket(bucket)?;
        let (credentials, agent) = (s3_settings::credentials()?, s3_settings::agent(&bucket)?);
        Ok(Self { bucket, credentials, prefix: prefix.into(), agent })
    }

    pub(super) fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(super) fn list(&self, mut each: impl FnMut(&str, u64) -> io::Result<()>) -> io::Result<()> {
        let mut next: Option<String> = None;
        for _ in 0..S3_PAGES_MAX {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(self.key("muster-"));
            if let Some(token) = next {
                action.with_continuation_token(token);
            }
            let page = ListObjectsV2::parse_response(&text(self.send(&action, &[])?)?).map_err(not_s3)?;
            for object in page.contents {
                let name = object.key.strip_prefix(&self.prefix).ok_or_else(|| not_s3("a key has another prefix"))?;
                each(name, object.size.unwrap_or(0))?;
            }
            next = page.next_continuation_token.filter(|token| !token.is_empty());
            if next.is_none() {
                return Ok(());
            }
        }
        Err(io::Error::other(format!("the list has more than {S3_PAGES_MAX} pages: use a prefix only for backups")))
    }

    pub(super) fn get(&self, name: &str) -> io::Result<Box<dyn Read>> {
        let response = self.send(&self.bucket.get_object(Some(&self.credentials), &self.key(name)), &[])?;
        Ok(Box::new(response.into_body().into_reader()))
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        self.send(&self.bucket.delete_object(Some(&self.credentials), &self.key(name)), &[]).map(drop)
    }

    /// Sends a request, and repeats it after failures of the network or the server.
    pub(super) fn send<'a, A: S3Action<'a>>(&self, action: &A, body: &[u8]) -> io::Result<Response<Body>> {
        let server = self.bucket.base_url().origin().ascii_serialization();
        let mut attempts = 0;
        loop {
            attempts += 1;
            let url = String::from(action.sign(S3_SIGNED_FOR));
            let sent = match A::METHOD {
                Method::Head => self.agent.head(&url).call(),
                Method::Get => self.agent.get(&url).call(),
                Method::Delete => self.agent.delete(&url).call(),
                Method::Put => self.agent.put(&url).send(body),
                Method::Post => self.agent.post(&url).send(body),
            };
            let (may_pass, why) = match sent {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => (response.status().is_server_error() || response.status() == 429, refusal(response)),
                Err(error) => (true, format!("{error}; check AWS_ENDPOINT_URL, and AWS_CA_BUNDLE for https")),
            };
            if !may_pass || attempts == S3_ATTEMPTS_MAX {
                return Err(io::Error::other(format!("{server}: {why}")));
            }
            std::thread::sleep(S3_RETRY_PAUSE * attempts);
        }
    }
}

pub(super) fn text(response: Response<Body>) -> io::Result<String> {
    response.into_body().with_config().limit(S3_ANSWER_BYTES_MAX).read_to_string().map_err(io::Error::other)
}

pub(super) fn not_s3(why: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("the server does not answer like S3 ({why}); check AWS_ENDPOINT_URL"))
}

/// Returns the text of an element anywhere in a document, because servers differ in roots and namespaces.
pub(super) fn element(text: &str, name: &str) -> Option<String> {
    let document = roxmltree::Document::parse(text.trim()).ok()?;
    document.descendants().find(|node| node.tag_name().name() == name)?.text().map(str::to_owned)
}

/// Returns the code in an error document. The rest of it can repeat the signed request.
pub(super) fn error_code(text: &str) -> Option<String> {
    Some(element(text, "Code")?.chars().filter(char::is_ascii_alphanumeric).collect())
}

fn refusal(response: Response<Body>) -> String {
    let status = response.status();
    // The status alone is an answer, too.
    let code = text(response).ok().and_then(|text| error_code(&text));
    let cure = match (status.as_u16(), code.as_deref()) {
        (_, Some("NoSuchBucket")) => "create the bucket first",
        (404, _) => "check the name",
        (401 | 403, _) => "check the credentials, their permissions, and this machine's clock",
        (300..=400, _) => "check AWS_ENDPOINT_URL and AWS_REGION",
        _ => "see the log of the server",
    };
    format!("{status}{}; {cure}", code.map(|code| format!(" ({code})")).unwrap_or_default())
}
