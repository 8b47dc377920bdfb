//! Encodes messages as protobuf, as usual with gRPC, with small buffers that suit most messages. The library gives each
//! call two buffers of 8 KiB. For a message of 200 bytes, touching that much memory costs more than decoding. Large
//! messages get the space that they need.

use std::marker::PhantomData;

use muster_proto::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

use crate::limits::{STREAM_YIELD_BYTES, WIRE_BUFFER_BYTES};

/// Codec that encodes `T` and decodes `U`.
#[derive(Debug)]
pub(crate) struct WireCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for WireCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for WireCodec<T, U>
where
    T: Message + 'static,
    U: Message + Default + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(WIRE_BUFFER_BYTES, STREAM_YIELD_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(WIRE_BUFFER_BYTES, STREAM_YIELD_BYTES))
    }
}
