//! Uploads a backup of unknown size to S3, in parts, without a temporary file.

use std::io::{self, Write};

use super::s3::{S3, element, error_code, not_s3, text};
use crate::limits::{S3_PART_BYTES, S3_PARTS_MAX};

/// Uploads what `fill` writes, and returns its size.
pub(super) fn put(s3: &S3, name: &str, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<u64> {
    let (key, credentials) = (s3.key(name), Some(&s3.credentials));
    // This request has no body, so a refusal arrives as an answer and not as a broken connection.
    let begun = text(s3.send(&s3.bucket.create_multipart_upload(credentials, &key), &[])?)?;
    let id = element(&begun, "UploadId").ok_or_else(|| not_s3("the upload got no id"))?;
    let mut upload = Upload { s3, key: &key, id: &id, part: Vec::new(), etags: Vec::new(), bytes: 0 };
    let Err(error) = fill(&mut upload).and_then(|()| upload.complete()) else { return Ok(upload.bytes) };
    match s3.send(&s3.bucket.abort_multipart_upload(credentials, &key, upload.id), &[]) {
        Ok(_) => Err(error),
        Err(also) => Err(io::Error::other(format!("{error}; the uploaded parts are left: {also}"))),
    }
}

struct Upload<'a> {
    s3: &'a S3,
    key: &'a str,
    id: &'a str,
    part: Vec<u8>,
    etags: Vec<String>,
    bytes: u64,
}

impl Upload<'_> {
    fn send_part(&mut self) -> io::Result<()> {
        let number = u16::try_from(self.etags.len() + 1).ok().filter(|number| *number <= S3_PARTS_MAX);
        let number = number.ok_or_else(|| io::Error::other(format!("it needs more than {S3_PARTS_MAX} parts")))?;
        let action = self.s3.bucket.upload_part(Some(&self.s3.credentials), self.key, number, self.id);
        let response = self.s3.send(&action, &self.part)?;
        let etag = response.headers().get("etag").ok_or_else(|| not_s3("a part got no ETag"))?;
        self.etags.push(etag.to_str().map_err(not_s3)?.to_owned());
        self.bytes += self.part.len() as u64;
        self.part.clear();
        Ok(())
    }

    fn complete(&mut self) -> io::Result<()> {
        self.send_part()?;
        let etags = self.etags.iter().map(String::as_str);
        let action = self.s3.bucket.complete_multipart_upload(Some(&self.s3.credentials), self.key, self.id, etags);
        let body = action.clone().body().map_err(not_s3)?;
        // S3 can report a failure of this request with status 200.
        match error_code(&text(self.s3.send(&action, body.as_bytes())?)?) {
            Some(code) => Err(io::Error::other(format!("the server did not complete the upload: {code}"))),
            None => Ok(()),
        }
    }
}

impl Write for Upload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == S3_PART_BYTES {
            self.send_part()?;
        }
        let taken = bytes.len().min(S3_PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        // Only the last part may be short.
        Ok(())
    }
}
