//! Reads compressed bodies. The expected clients are those of the official SDKs.

use std::io::{Read, Write as _};

use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
use http::{HeaderMap, HeaderValue, StatusCode};
use model::Client::{Python, TypeScript};
use model::Step;

use super::*;
use crate::findings::Findings;
use crate::reply::{Expect, Reader, Reply};

const ANSWER: &[u8] = br#"{"jsonrpc":"2.0","id":1,"result":{"text":"h\u00e9"}}"#;
/// [`ANSWER`], compressed by the reference Brotli encoder.
const BROTLI: &[u8] = b"\
    \x1f\x33\x00\x00\x04\xc4\x6d\xa9\x2f\x9f\x73\x6d\x3e\x65\x9b\x0a\xda\x44\x30\x9d\x83\x43\
    \xee\x02\xfc\x85\x81\x51\x54\x07\x96\x97\x32\x68\xeb\xbc\x3b\x70\xaa\x1a\xc2\x99\xb4\x08\
    \x3a\x09\xce\x0c\xd3\xd9\xfd\x9b\xad\x46\x26";
/// [`ANSWER`], compressed by Node.js.
const ZSTD: &[u8] = b"\
    \x28\xb5\x2f\xfd\x20\x34\xa1\x01\x00\x7b\x22\x6a\x73\x6f\x6e\x72\x70\x63\x22\x3a\x22\x32\
    \x2e\x30\x22\x2c\x22\x69\x64\x22\x3a\x31\x2c\x22\x72\x65\x73\x75\x6c\x74\x22\x3a\x7b\x22\
    \x74\x65\x78\x74\x22\x3a\x22\x68\x5c\x75\x30\x30\x65\x39\x22\x7d\x7d";
/// 64 MiB of spaces, compressed by the reference Brotli encoder.
const BROTLI_BOMB: &[u8] = b"\
    \xcf\xff\xff\x7f\x00\x24\x40\xe2\xb1\x40\x72\xef\xff\xf9\xff\xff\x0f\x80\x04\x40\x1c\x16\
    \x80\xee\xfd\x3f\xff\xff\xff\x01\x90\x00\x88\xc3\x02\xd0\xbd\xff\xcf\xff\xff\x7f\x00\x12\
    \x00\x71\x58\x00\xba\xf7\xff";

fn bytes(mut encoder: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    encoder.read_to_end(&mut bytes).unwrap();
    bytes
}

fn compress(plain: &[u8]) -> Vec<u8> {
    bytes(GzEncoder::new(plain, Compression::default()))
}

fn zlib(plain: &[u8]) -> Vec<u8> {
    bytes(ZlibEncoder::new(plain, Compression::default()))
}

fn reader(content_type: &'static str, content_encoding: &str, status: u16) -> Reader {
    let mut reader = Reader::new(Expect::Response(1), Step::ToolsList);
    let mut headers = HeaderMap::new();
    headers.insert("content-type", HeaderValue::from_static(content_type));
    headers.insert("content-encoding", content_encoding.parse().unwrap());
    let status = StatusCode::from_u16(status).unwrap();
    reader.handle_head(Head { status, headers });
    reader
}

/// Returns the reply, and the clients that cannot read it.
fn read(
    content_encoding: &str,
    status: u16,
    body: &[u8],
    chunk_size: usize,
) -> Result<(Reply, Vec<Client>), Fault> {
    let mut findings = Findings::default();
    let mut reader = reader("application/json", content_encoding, status);
    for chunk in body.chunks(chunk_size) {
        if let Some(reply) = reader.handle_chunk(chunk, &mut findings)?.reply {
            return Ok((reply, Vec::new()));
        }
    }
    let reply = reader.handle_end(&mut findings)?;
    reader.check_clients(Step::ToolsList, Codings::Common, &mut findings);
    let checks = findings.examined(&[].into());
    let is_broken = |client: &Client| checks.iter().any(|(check, _)| check.breaks(*client));
    Ok((
        reply,
        Client::ALL.iter().copied().filter(is_broken).collect(),
    ))
}

#[test]
fn decodes_in_chunks_of_any_size_and_names_the_clients_that_cannot() {
    let gzip = compress(ANSWER);
    let members = [compress(&ANSWER[..9]), compress(&ANSWER[9..]), vec![0; 3]].concat();
    let raw_deflate = bytes(DeflateEncoder::new(ANSWER, Compression::default()));
    let table: [(&str, &[u8], &[Client]); 18] = [
        ("gzip", &gzip, &[]),
        ("GZip", &members, &[]),
        ("deflate", &zlib(ANSWER), &[]),
        ("deflate", &raw_deflate, &[]),
        ("deflate, gzip", &compress(&zlib(ANSWER)), &[]),
        ("none", ANSWER, &[]),
        ("utf-8", ANSWER, &[]),
        ("identity", ANSWER, &[]),
        ("zstd", ANSWER, &[TypeScript]),
        ("zstd", ZSTD, &[Python]),
        ("br", BROTLI, &[Python]),
        ("br, gzip", &compress(BROTLI), &[Python]),
        ("X-Gzip", &gzip, &[Python]),
        ("gzip", &gzip[..gzip.len() - 4], &[Python]),
        ("deflate", &[zlib(ANSWER), vec![1]].concat(), &[Python]),
        ("gzip, identity", &gzip, &[TypeScript]),
        ("br", ANSWER, &[TypeScript]),
        ("x-gzip, utf-8", &gzip, &[TypeScript, Python]),
    ];
    for (content_encoding, body, expected) in table {
        for chunk_size in [1, 7, body.len()] {
            let (reply, broken) = read(content_encoding, 200, body, chunk_size).unwrap();
            let result = reply.response.unwrap().outcome.unwrap();
            assert_eq!(result["text"], "h\u{e9}");
            assert_eq!(broken, expected, "{content_encoding} {chunk_size}");
        }
    }
    // Error responses are decoded too, because they may list the supported revisions.
    let error_body = br#"{"jsonrpc":"2.0","id":1,"error":{"code":-32022,"message":""}}"#;
    let (reply, _) = read("gzip", 400, &compress(error_body), 9).unwrap();
    let error = reply.response.unwrap().outcome.unwrap_err();
    assert_eq!(error.code, Some(-32022));
}

#[test]
fn decodes_bodies_larger_than_the_buffers() {
    let padded = [ANSWER, &vec![b' '; 300_000]].concat();
    for (content_encoding, body) in [("gzip", compress(&padded)), ("deflate", zlib(&padded))] {
        let mut reader = reader("application/json", content_encoding, 200);
        let fed = reader.handle_chunk(&body, &mut Findings::default());
        assert!(fed.is_ok());
        assert_eq!(reader.received(), padded.len());
        assert_eq!(reader.take_decoded(), padded.len());
    }
}

#[test]
fn flushed_event_is_delivered_while_the_stream_is_open() {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Compression::default());
    let event = [b"data: ", ANSWER, b"\n\n"].concat();
    encoder.write_all(&event).unwrap();
    encoder.flush().unwrap();
    let mut reader = reader("text/event-stream", "gzip", 200);
    let output = reader.handle_chunk(encoder.get_ref(), &mut Findings::default());
    assert!(output.unwrap().reply.is_some());
}

#[test]
fn undecodable_body_reports_the_problem() {
    let body = compress(ANSWER);
    let mut wrong_checksum = body.clone();
    wrong_checksum[body.len() - 8] ^= 1;
    let table: [(&str, &[u8], &str); 12] = [
        ("compress", b"\x1f\x9d", "compress, which was not requested"),
        ("zstd", &ZSTD[..20], "truncated"),
        ("zstd", b"\x28\xff\xff\xff\xff\xff", "corrupt"),
        ("br,br,br,br,br,br", BROTLI, "clients cannot decode"),
        ("br", b"\x11\xff\xff\xff", "corrupt"),
        ("gzip, gzip", &body, "gzip, gzip, but it is corrupt"),
        ("gzip", ANSWER, "not compressed in that format"),
        ("gzip", &wrong_checksum, "corrupt"),
        ("gzip", &body[..body.len() / 2], "truncated"),
        ("deflate", &zlib(ANSWER)[..20], "truncated"),
        ("br", &BROTLI[..20], "truncated"),
        ("gzip", b"", "truncated"),
    ];
    for (content_encoding, body, expected) in table {
        let fault = read(content_encoding, 200, body, 8).unwrap_err();
        assert_eq!(fault.reason, Reason::HttpProtocol, "{content_encoding}");
        assert!(fault.detail.contains(expected), "{}", fault.detail);
        // An error status is reported without its body.
        let (reply, _) = read(content_encoding, 502, body, 8).unwrap();
        assert_eq!(reply.head.status, 502);
    }
}

#[test]
fn size_limit_applies_to_the_decompressed_body() {
    let spaces = vec![b' '; MAX_BODY_BYTES + 1];
    let padding = [compress(b""), vec![0; MAX_BODY_BYTES * 9 / 4]].concat();
    let table = [
        ("gzip", compress(&spaces)),
        ("deflate", zlib(&spaces)),
        ("br", BROTLI_BOMB.to_vec()),
        ("zstd", zstd::encode_all(&spaces[..], 1).unwrap()),
        ("gzip, gzip", compress(&compress(&spaces))),
        // These decode to nothing, but not for free.
        ("gzip, gzip", compress(&padding)),
        ("gzip", compress(b"").repeat(10_000)),
    ];
    for (content_encoding, body) in table {
        assert!(body.len() < MAX_BODY_BYTES / 20);
        let fault = read(content_encoding, 200, &body, body.len()).unwrap_err();
        assert_eq!(fault.reason, Reason::HttpBodyTooLarge, "{content_encoding}");
        // An error status is reported whatever the size of its body.
        let (reply, _) = read(content_encoding, 502, &body, body.len()).unwrap();
        assert_eq!(reply.head.status, 502);
    }
}
