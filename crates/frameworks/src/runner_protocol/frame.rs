//! A frame is a length of four bytes, big endian, and a message in JSON.

use bytes::{Buf, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits::RUNNER_FRAME_BYTES_MAX;

/// Size of the length before each message.
pub const LENGTH_BYTES: usize = 4;

/// A violation of the protocol.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The message has this many bytes.
    #[error("a frame of {0} bytes, {RUNNER_FRAME_BYTES_MAX} at most")]
    TooLong(usize),
    /// The message is not JSON of the expected form.
    #[error("cannot read a frame: {0}")]
    Unreadable(#[from] serde_json::Error),
}

/// Appends a message as a frame.
///
/// # Errors
/// Fails if the message is too long.
pub fn put(out: &mut Vec<u8>, message: &impl Serialize) -> Result<(), FrameError> {
    let start = out.len();
    out.extend_from_slice(&[0; LENGTH_BYTES]);
    serde_json::to_writer(&mut *out, message)?;
    let length = out.len() - start - LENGTH_BYTES;
    if length > RUNNER_FRAME_BYTES_MAX {
        out.truncate(start);
        return Err(FrameError::TooLong(length));
    }
    out[start..start + LENGTH_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
    Ok(())
}

/// Returns the length of the message that follows these bytes.
///
/// # Errors
/// Fails if the message is too long.
pub fn length(prefix: [u8; LENGTH_BYTES]) -> Result<usize, FrameError> {
    let length = u32::from_be_bytes(prefix) as usize;
    if length > RUNNER_FRAME_BYTES_MAX { Err(FrameError::TooLong(length)) } else { Ok(length) }
}

/// Takes the next complete frame from the received data; `None` if more data is needed.
///
/// # Errors
/// Fails if the message is too long or unknown.
pub fn take<M: DeserializeOwned>(read: &mut BytesMut) -> Result<Option<M>, FrameError> {
    let Some(prefix) = read.first_chunk() else { return Ok(None) };
    let length = length(*prefix)?;
    if read.len() < LENGTH_BYTES + length {
        return Ok(None);
    }
    read.advance(LENGTH_BYTES);
    Ok(Some(serde_json::from_slice(&read.split_to(length))?))
}

#[cfg(test)]
mod tests {
    use super::super::{KeeperMessage, RunnerMessage};
    use super::*;

    fn frame(json: &str) -> Vec<u8> {
        [&(json.len() as u32).to_be_bytes(), json.as_bytes()].concat()
    }

    #[test]
    fn partial_frames_wait_invalid_fail() {
        let read = |bytes: &[u8]| take::<RunnerMessage>(&mut bytes.into());
        let whole = frame(r#"{"type":"want"}"#);
        assert!((0..whole.len()).all(|end| matches!(read(&whole[..end]), Ok(None))));
        assert_eq!(
            read(&whole).expect("whole"),
            Some(RunnerMessage::Want { items: 1, ordered: Default::default(), can_wait: false })
        );
        for wrong in [frame(r#"{"type":"rubbish"}"#), frame("rubbish"), vec![0xff; 4]] {
            assert!(read(&wrong).is_err());
        }
    }

    #[test]
    fn sent_frame_has_length_and_type() {
        let mut out = Vec::new();
        put(&mut out, &KeeperMessage::Drained {}).expect("short");
        assert_eq!(out, frame(r#"{"type":"drained"}"#));
    }

    #[test]
    fn python_has_the_same_limit() {
        let line = format!("\nFRAME_BYTES_MAX = {} << 20\n", RUNNER_FRAME_BYTES_MAX >> 20);
        assert!(include_str!("../../python/muster_pytest/limits.py").contains(&line));
    }
}
