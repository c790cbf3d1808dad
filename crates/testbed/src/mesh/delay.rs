//! Delays real packets on kernels that lack netem.
//!
//! A firewall rule sends packets to a netfilter queue. The kernel stores them and reports their IDs
//! over netlink, and this module accepts each one after [`DELAY`]. The messages are defined in
//! `linux/netfilter/nfnetlink_queue.h`.

use std::io::{self, Read as _};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use anyhow::Context as _;
use socket2::{Domain, Socket, Type};
use tokio::time::Instant;

/// How long each packet stays in the queue.
pub(crate) const DELAY: Duration = Duration::from_millis(250);
/// The number of the queue, which is local to the network namespace.
pub(super) const QUEUE: u16 = 0;
/// The kernel's default queue length. The kernel drops further packets.
const MAX_PACKETS: usize = 1024;
/// Large enough for a packet's metadata. Its payload is not copied.
const MAX_MESSAGE_BYTES: usize = 1024;

const AF_NETLINK: i32 = 16;
const NETLINK_NETFILTER: i32 = 12;
const NLM_F_REQUEST: u16 = 1;
const NFQNL_MSG_PACKET: u16 = 0x300;
const NFQNL_MSG_VERDICT: u16 = 0x301;
const NFQNL_MSG_CONFIG: u16 = 0x302;
const NFQA_CFG_CMD: u16 = 1;
const NFQA_CFG_PARAMS: u16 = 2;
const NFQA_VERDICT_HDR: u16 = 2;
const NFQNL_CFG_CMD_BIND: u8 = 1;
const NFQNL_COPY_META: u8 = 1;
const NF_ACCEPT: u8 = 1;

type PacketId = [u8; 4];

/// Serves the queue of the current network namespace until the process exits.
pub(crate) fn start() -> anyhow::Result<()> {
    let reader = bind().context("opening a netfilter queue")?;
    let writer = reader.try_clone()?;
    let (sender, receiver) = sync_channel(MAX_PACKETS);
    let report = |error: io::Error| tracing::error!(%error, "the delay queue failed");
    std::thread::spawn(move || receive(&reader, &sender).map_err(report));
    std::thread::spawn(move || release(&writer, receiver).map_err(report));
    Ok(())
}

fn bind() -> io::Result<Socket> {
    let protocol = Some(NETLINK_NETFILTER.into());
    let socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, protocol)?;
    for (attribute, value) in [
        (NFQA_CFG_CMD, [NFQNL_CFG_CMD_BIND, 0, 0, 0, 0, 0, 0, 0]),
        (NFQA_CFG_PARAMS, [0, 0, 0, 0, NFQNL_COPY_META, 0, 0, 0]),
    ] {
        socket.send(&request(NFQNL_MSG_CONFIG, attribute, value))?;
    }
    Ok(socket)
}

fn receive(mut socket: &Socket, queue: &SyncSender<(Instant, PacketId)>) -> io::Result<()> {
    let mut buffer = [0; MAX_MESSAGE_BYTES];
    loop {
        let length = socket.read(&mut buffer)?;
        let entry = match packet_id(&buffer[..length]) {
            // The kernel discards queued packets when a link goes down or a chain is deleted.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            id => (Instant::now() + DELAY, id?),
        };
        queue.send(entry).map_err(io::Error::other)?;
    }
}

fn release(socket: &Socket, queue: Receiver<(Instant, PacketId)>) -> io::Result<()> {
    for (due, [a, b, c, d]) in queue {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let verdict = [0, 0, 0, NF_ACCEPT, a, b, c, d];
        socket.send(&request(NFQNL_MSG_VERDICT, NFQA_VERDICT_HDR, verdict))?;
    }
    Ok(())
}

/// Encodes a message with one attribute.
fn request(kind: u16, attribute: u16, value: [u8; 8]) -> Vec<u8> {
    [
        // `nlmsghdr`: length, type, flags, sequence number and port.
        32_u32.to_ne_bytes().as_slice(),
        &kind.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &[0; 8],
        // `nfgenmsg`: family, version and queue.
        &[0; 2],
        &QUEUE.to_be_bytes(),
        // `nlattr`: length and type.
        &12_u16.to_ne_bytes(),
        &attribute.to_ne_bytes(),
        &value,
    ]
    .concat()
}

/// Returns the ID in the first attribute of a packet message. Any other message is an error that
/// the kernel reports for an earlier request.
fn packet_id(message: &[u8]) -> io::Result<PacketId> {
    if u16::from_ne_bytes(field(message, 4)?) == NFQNL_MSG_PACKET {
        return field(message, 24);
    }
    let code = i32::from_ne_bytes(field(message, 16)?);
    Err(io::Error::from_raw_os_error(-code))
}

fn field<const N: usize>(message: &[u8], offset: usize) -> io::Result<[u8; N]> {
    let bytes = message.get(offset..).and_then(<[u8]>::first_chunk).copied();
    bytes.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
