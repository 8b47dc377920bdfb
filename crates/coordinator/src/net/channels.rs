//! gRPC channels to other coordinators.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::Status;
use tonic::transport::Channel;

use crate::limits::CHANNELS_MAX;

/// Makes channels to other coordinators. The host decides whether they are plain or encrypted.
pub trait Channels: Debug + Send + Sync + 'static {
    /// Returns a channel to the coordinator at `host:port`. The first call makes the connection.
    ///
    /// # Errors
    /// If the address is invalid.
    fn channel(&self, address: &str) -> Result<Channel, String>;
}

/// Channels to current and former nodes.
#[derive(Debug, Default)]
pub(crate) struct ChannelPool {
    channels: Mutex<BTreeMap<String, Channel>>,
}

impl ChannelPool {
    /// Returns the channel to the coordinator at an address.
    pub(crate) fn channel(&self, maker: Option<&Arc<dyn Channels>>, address: &str) -> Result<Channel, Status> {
        let mut channels = self.channels.lock();
        if let Some(channel) = channels.get(address) {
            return Ok(channel.clone());
        }
        let Some(maker) = maker else {
            return Err(Status::unavailable(format!("this node has no connection to the node at {address}")));
        };
        let channel = maker.channel(address).map_err(|why| Status::internal(format!("{address}: {why}")))?;
        if channels.len() >= CHANNELS_MAX {
            channels.clear();
        }
        channels.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }
}
