//! Finds the user whose process is at the other end of a loopback connection. The kernel knows the user, so users need
//! not authenticate to their own coordinator.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use netlink_packet_core::{NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{AF_INET, AF_INET6, IPPROTO_TCP, SockDiagMessage, TCP_ESTABLISHED};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use rustix::process::geteuid;

/// Local user whom this coordinator does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// User id. `None` if the connection has closed or the kernel does not report the user.
    uid: Option<u32>,
}

impl std::fmt::Display for Stranger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let of = |uid: u32| format!("user {uid}");
        write!(
            f,
            "this coordinator serves only {} of this machine, not {}: start it with --insecure to serve all \
             users of the machine, or with certificates and tokens to control access",
            of(geteuid().as_raw()),
            self.uid.map_or_else(|| "an unknown user".to_owned(), of)
        )
    }
}

/// Returns the user of the process at the other end, if the kernel reports one. Blocks.
pub(crate) fn find(caller: SocketAddr, own: SocketAddr) -> Option<u32> {
    uid_of(caller, own).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot find out which user opened a connection");
        None
    })
}

/// Returns a stranger unless the user is this process's own, or root. Root may do everything anyway.
pub(crate) fn stranger(uid: Option<u32>) -> Option<Stranger> {
    match uid {
        Some(uid) if uid == 0 || uid == geteuid().as_raw() => None,
        uid => Some(Stranger { uid }),
    }
}

/// Returns the user of the caller's socket. Asks the kernel for this socket only. If the kernel cannot answer that,
/// reads its socket tables, which takes milliseconds.
fn uid_of(caller: SocketAddr, own: SocketAddr) -> io::Result<Option<u32>> {
    match uid_of_socket(caller, own) {
        Ok(Some(uid)) => Ok(Some(uid)),
        Ok(None) | Err(_) => uid_in_tables(caller, own),
    }
}

/// Returns the user of the open socket that is bound to `from` and connected to `to`, with sock_diag(7).
fn uid_of_socket(from: SocketAddr, to: SocketAddr) -> io::Result<Option<u32>> {
    const ANSWER_BYTES_MAX: usize = 8192;
    let (source, destination) = (canonical(from), canonical(to));
    let request = InetRequest {
        family: if source.0.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::ESTABLISHED,
        socket_id: SocketId {
            source_port: source.1,
            destination_port: destination.1,
            source_address: source.0,
            destination_address: destination.0,
            interface_id: 0,
            cookie: [0xff; 8],
        },
    };
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST;
    let mut message = NetlinkMessage::new(header, SockDiagMessage::InetRequest(request).into());
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);

    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = rustix::net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, Some(netlink::SOCK_DIAG))?;
    rustix::net::send(&socket, &bytes, SendFlags::empty())?;
    let mut answer = vec![0; ANSWER_BYTES_MAX];
    let (read, _) = rustix::net::recv(&socket, answer.as_mut_slice(), RecvFlags::empty())?;
    let answer = NetlinkMessage::<SockDiagMessage>::deserialize(&answer[..read]).map_err(io::Error::other)?;
    Ok(match answer.payload {
        // If there is no such connection, the kernel returns the socket that listens at `from`.
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found)) => {
            (found.header.state == TCP_ESTABLISHED).then_some(found.header.uid)
        }
        _ => None,
    })
}

fn uid_in_tables(caller: SocketAddr, own: SocketAddr) -> io::Result<Option<u32>> {
    for table in ["/proc/self/net/tcp", "/proc/self/net/tcp6"] {
        let text = match std::fs::read_to_string(table) {
            Ok(text) => text,
            // This table does not exist without IPv6.
            Err(error) if error.kind() == io::ErrorKind::NotFound && table.ends_with('6') => continue,
            Err(error) => return Err(io::Error::new(error.kind(), format!("{table}: {error}"))),
        };
        if let Some(uid) = text.lines().skip(1).find_map(|line| uid_in(line, caller, own)) {
            return Ok(Some(uid));
        }
    }
    Ok(None)
}

/// Returns the user if the line describes an open socket that is bound to `from` and connected to `to`.
fn uid_in(line: &str, from: SocketAddr, to: SocketAddr) -> Option<u32> {
    const ESTABLISHED: &str = "01";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, ESTABLISHED, _, _, _, uid, ..] = fields.as_slice() else { return None };
    (address(local)? == canonical(from) && address(remote)? == canonical(to)).then(|| uid.parse().ok())?
}

fn canonical(address: SocketAddr) -> (IpAddr, u16) {
    (address.ip().to_canonical(), address.port())
}

/// Parses an address from the kernel's socket tables. The kernel writes addresses as words in the machine's byte order.
fn address(text: &str) -> Option<(IpAddr, u16)> {
    let (ip, port) = text.split_once(':')?;
    let words: Option<Vec<[u8; 4]>> = ip
        .as_bytes()
        .chunks(8)
        .map(|word| u32::from_str_radix(std::str::from_utf8(word).ok()?, 16).ok().map(u32::to_ne_bytes))
        .collect();
    let ip = match words?.as_slice() {
        [word] => IpAddr::V4(Ipv4Addr::from(*word)),
        words => IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(words.concat()).ok()?)).to_canonical(),
    };
    Some((ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn kernel_reports_connection_user() {
        for host in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(host) else { continue };
            let at = listener.local_addr().unwrap();
            let stream = TcpStream::connect(at).unwrap();
            let from = stream.local_addr().unwrap();
            assert_eq!(uid_in_tables(from, at).unwrap(), Some(geteuid().as_raw()));
            assert_eq!(stranger(find(from, at)), None);
            if let Ok(asked) = uid_of_socket(from, at) {
                assert_eq!(asked, Some(geteuid().as_raw()));
                assert_eq!(
                    uid_of_socket(at, "127.0.0.1:1".parse().unwrap()).unwrap(),
                    None,
                    "it listens, and is no connection"
                );
            }
        }
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn uid_lookup_ignores_closed_sockets() {
        let (from, to) = ("127.0.0.1:40000".parse().unwrap(), "127.0.0.1:8080".parse().unwrap());
        let line = |state: &str, uid: u32| {
            format!("   3: 0100007F:9C40 0100007F:1F90 {state} 00000000:00000000 00:00000000 00000000 {uid:>5} 0 123 1")
        };
        assert_eq!(uid_in(&line("01", 1001), from, to), Some(1001));
        assert_eq!(uid_in(&line("06", 0), from, to), None, "it is closed, and says 0");
        assert_eq!(uid_in(&line("01", 1001), to, from), None, "this end of it");
        assert_eq!(uid_in("", from, to), None);
        let mapped = "0000000000000000FFFF00000100007F:9C40";
        assert_eq!(address(mapped), Some(("127.0.0.1".parse().unwrap(), 40000)));
    }
}
