//! Feeds conversations to the decoders: whole, in pieces, damaged and oversized.

use super::conversation::{BUFFER_MAX, Conversation};
use super::http2::PREFACE;
use super::message::Side::{self, Client, Server};
use super::message::{CONTENT_MAX, Part};

type Turns = Vec<(Side, Vec<u8>)>;

fn alternating(turns: &[&[u8]]) -> Turns {
    [Client, Server].into_iter().cycle().zip(turns.iter().map(|bytes| bytes.to_vec())).collect()
}

/// Each message as its exchange with its kind or status, and its final text.
fn decode(turns: &Turns, piece_size: usize, keeps_content: bool) -> Vec<[String; 2]> {
    let (mut conversation, mut all) =
        (Conversation::new(80, keeps_content), Vec::<[String; 2]>::new());
    for (side, bytes) in turns {
        for message in bytes.chunks(piece_size).flat_map(|piece| conversation.feed(*side, piece)) {
            let number = message.exchange;
            let head = match message.part {
                Part::Request { kind } => format!("{number}> {kind}"),
                Part::Response { status, is_server_error: false } => format!("{number}< {status}"),
                Part::Response { status, .. } => format!("{number}! {status}"),
                Part::Interim | Part::OneWay => "-".to_owned(),
                Part::Revision => all.pop().expect("it follows a message")[0].clone(),
            };
            all.push([head, message.content.text]);
        }
    }
    all
}

/// The result must depend neither on the packets nor on the recording, and no damaged byte may cause a panic.
#[track_caller]
fn assert_decodes(turns: &[&[u8]], expected: &[[&str; 2]]) {
    let turns = alternating(turns);
    for size in [usize::MAX, 1, 7] {
        assert_eq!(decode(&turns, size, true), expected, "in pieces of {size}");
        let heads = decode(&turns, size, false).into_iter().map(|[head, _]| head);
        assert!(heads.eq(expected.iter().map(|[head, _]| *head)), "in pieces of {size}");
    }
    for (turn, (_, bytes)) in turns.iter().enumerate() {
        for (at, byte) in (0..bytes.len()).zip([0, 0xff, b'\'', 0x7f, b'9'].into_iter().cycle()) {
            let mut damaged = turns.clone();
            damaged[turn].1[at] = byte;
            decode(&damaged, usize::MAX, true);
        }
    }
}

#[test]
fn a_response_to_the_first_line_of_a_request_is_paired_with_it() {
    let turns = alternating(&[b"GET /orders/1 HTTP/1.0\r\n", b"HTTP/1.0 403 No\r\n\r\n", b"\r\n"]);
    let heads = Vec::from_iter(decode(&turns, usize::MAX, false).into_iter().map(|[it, _]| it));
    assert_eq!(heads, ["1> GET /orders/*", "1< 403"]);
}

#[test]
fn http_has_lengths_chunks_and_responses_without_a_body() {
    assert_decodes(
        &[
            b"POST /v1/orders/17?token=s HTTP/1.1\r\nAuthorization: Basic s\r\nContent-Length: 14\r\n\r\n\
              password=s&a=bHEAD / HTTP/1.1\r\n\r\nGET /a HTTP/1.1\r\n\r\n",
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n\
              2\r\nab\r\n1\r\nc\r\n0\r\nA: b\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n\
              HTTP/1.0 503 Busy\r\n\r\n<a><secret>s</secret></a>",
        ],
        &[
            ["1> POST /v1/orders/*", "POST /v1/orders/17?token=*** password=***&a=b"],
            ["2> HEAD /", "HEAD /"],
            ["3> GET /a", "GET /a"],
            ["1< 201", "201 Created abc"],
            ["2< 200", "200 OK"],
            ["3! 503", "503 Busy <a><secret>***"],
        ],
    );
}

#[test]
fn redis_has_pipelines_pushes_and_replication() {
    assert_decodes(
        &[
            b"*2\r\n$4\r\nauth\r\n$1\r\ns\r\nLPOP q\r\nHGETALL u\r\n",
            b"+OK\r\n>1\r\n+news\r\n-LOADING wait\r\n%1\r\n+password\r\n+s\r\n",
            b"PSYNC ? -1\r\n",
            b"+FULLRESYNC a 0\r\n\n$5\r\nRE*\xff\0*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n",
        ],
        &[
            ["1> AUTH", "auth ***"],
            ["2> LPOP", "LPOP q"],
            ["3> HGETALL", "HGETALL u"],
            ["1< ok", "OK"],
            ["-", "news"],
            ["2! error LOADING", "LOADING wait"],
            ["3< ok", "password ***"],
            ["-", "PSYNC ? -1"],
            ["-", "DEL k"],
        ],
    );
}

#[test]
fn secrets_stay_hidden_in_transactions_and_encoded_queries() {
    assert_decodes(
        &[
            b"*3\r\n+CLIENT\r\n+REPLY\r\n+SKIP\r\nMULTI\r\nGET token:1\r\nEXEC\r\n",
            b"+QUEUED\r\n*1\r\n$1\r\ns\r\n",
        ],
        &[
            ["-", "CLIENT REPLY SKIP"],
            ["-", "MULTI"],
            ["1> GET", "GET token:***"],
            ["2> EXEC", "EXEC"],
            ["1< ok", "QUEUED"],
            ["2< ok", "***"],
        ],
    );
    assert_decodes(
        &[b"GET /?a%5Bpassword%5D=s HTTP/1.1\r\n\r\n"],
        &[["1> GET /", "GET /?a%5Bpassword%***"]],
    );
}

/// Inserts the length of each message of PostgreSQL after its tag.
fn tagged(messages: &[&[u8]]) -> Vec<u8> {
    let frame = |it: &&[u8]| [&it[..1], &(it.len() as u32 + 3).to_be_bytes(), &it[1..]].concat();
    messages.iter().flat_map(frame).collect()
}

const SSL_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";

#[test]
fn postgres_has_logins_and_prepared_statements() {
    let bind = b"B\0s\0\0\x01\0\x01\0\x02\0\0\0\x04\0\0\0\x07\xff\xff\xff\xff";
    assert_decodes(
        &[
            SSL_REQUEST,
            b"N",
            b"\0\0\0\x10\0\x03\0\0user\0u\0\0",
            &tagged(&[b"R\0\0\0\x03"]),
            &tagged(&[b"phunter2\0"]),
            &tagged(&[b"R\0\0\0\0", b"ZI"]),
            &tagged(&[
                b"Ps\0insert into \"t\"(a, b) values ($1, $2)\0\0\0",
                bind,
                b"E\0\0\0\0\0",
                b"S",
            ]),
            &tagged(&[b"1", b"2", b"D\0\x01\0\0\0\x01x", b"CINSERT 0 1\0", b"ZT"]),
            &tagged(&[b"QUPDATE u SET password = 's;'; COMMIT;\0"]),
            &tagged(&[b"ESFATAL\0C57P01\0Mbye\0\0"]),
        ],
        &[
            ["1> LOGIN", "LOGIN"],
            ["1< ok", "ok"],
            ["2> INSERT t", "insert into \"t\"(a, b) values ($1, $2) [<00 00 00 07>, NULL]"],
            ["2< ok", "INSERT 0 1 (x)"],
            ["3> COMMIT", "UPDATE u SET password = '***'; COMMIT;"],
            ["3! error 57P01", "error 57P01 ***"],
        ],
    );
}

#[test]
fn a_database_is_still_decoded_after_long_messages() {
    let padded = |start: &[u8]| [start, &[b' '; 3 * CONTENT_MAX]].concat();
    let postgres = alternating(&[
        &tagged(&[&padded(b"QBEGIN"), b"QEND\0"]),
        &tagged(&[&padded(b"N"), b"ZT", b"ZI"]),
    ]);
    let packet = |sequence: u8, payload: &[u8]| {
        [&payload.len().to_le_bytes()[..3], &[sequence], payload].concat()
    };
    let mysql = vec![
        (Server, packet(0, &[&b"\x0a9\0"[..], &[0; 20]].concat())),
        (Client, packet(1, &[0; 4])),
        (Server, packet(2, &[0])),
        (Client, [packet(0, &padded(b"\x03BEGIN")), packet(0, b"\x03END")].concat()),
        (Server, [packet(1, &padded(&[0])), packet(1, &[0])].concat()),
    ];
    // MySQL is recognised only if its first segment has six bytes.
    for size in [usize::MAX, 7] {
        let heads =
            |turns| Vec::from_iter(decode(turns, size, false).into_iter().map(|[it, _]| it));
        assert_eq!(heads(&postgres), ["1> BEGIN", "2> END", "1< ok", "2< ok"]);
        assert_eq!(heads(&mysql), ["1> LOGIN", "1< ok", "2> BEGIN", "3> END", "2< ok", "3< ok"]);
    }
}

#[test]
fn the_end_of_a_failed_transaction_and_a_queued_command_are_formalities() {
    let mut postgres = Conversation::new(5432, false);
    postgres.feed(Client, b"\0\0\0\x10\0\x03\0\0user\0u\0\0");
    let responses = postgres.feed(Server, &tagged(&[b"ZI", b"ZT", b"ZE", b"ZI", b"ZI"]));
    let formalities = Vec::from_iter(responses.iter().map(|it| it.is_formality));
    assert_eq!(formalities, [false, false, false, true, false]);

    let mut redis = Conversation::new(6379, false);
    redis.feed(Client, b"*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nLSET\r\n*1\r\n$4\r\nEXEC\r\n");
    let responses = redis.feed(Server, b"+OK\r\n+QUEUED\r\n*1\r\n-ERR no such key\r\n");
    assert_eq!(Vec::from_iter(responses.iter().map(|it| it.is_formality)), [false, true, false]);
    let error = Part::Response { status: "error ERR".to_owned(), is_server_error: false };
    assert_eq!(responses[2].part, error);
}

#[test]
fn postgres_decodes_a_binary_value_only_if_its_type_is_known() {
    // The parameter is an `int4` (23), and the columns are a `float4` (700) and a `date` (1082).
    let columns = b"T\0\x02a\0\0\0\0\0\0\0\0\0\x02\xbc\0\x04\0\0\0\0\0\0b\0\0\0\0\0\0\0\0\0\x04\x3a\0\x04\0\0\0\0\0\0";
    let bind = b"B\0s\0\0\x01\0\x01\0\x01\0\0\0\x04\xff\xff\xff\xf9\0\x01\0\x01";
    let row = b"D\0\x02\0\0\0\x04\x3f\xc0\0\0\0\0\0\x04\0\0\0\x07";
    assert_decodes(
        &[
            b"\0\0\0\x10\0\x03\0\0user\0u\0\0",
            &tagged(&[b"R\0\0\0\0", b"ZI"]),
            &tagged(&[b"Ps\0select a, b from t where c = $1\0\0\0", b"DSs\0", b"S"]),
            &tagged(&[b"1", b"t\0\x01\0\0\0\x17", columns, b"ZI"]),
            &tagged(&[bind, b"E\0\0\0\0\0", b"S"]),
            &tagged(&[b"2", row, b"CSELECT 1\0", b"ZI"]),
        ],
        &[
            ["1> LOGIN", "LOGIN"],
            ["1< ok", "ok"],
            ["2> PREPARE", "PREPARE"],
            ["2< ok", "ok"],
            ["3> SELECT t", "select a, b from t where c = $1 [-7]"],
            ["3< ok", "1 row (1.5, <00 00 00 07>)"],
        ],
    );
}

#[test]
fn grpc_responses_come_in_any_order_and_have_their_status_last() {
    let mut encoders = [loona_hpack::Encoder::new(), loona_hpack::Encoder::new()];
    let mut frame = |side: Side, id: u8, headers: &[(&str, &str)]| {
        let headers = headers.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()));
        let block = encoders[side as usize].encode(headers);
        [&[0, 0, block.len() as u8, 1, 4, 0, 0, 0, id], &block[..]].concat()
    };
    let grpc = ("content-type", "application/grpc");
    let requests = [
        PREFACE.to_vec(),
        frame(Client, 1, &[(":method", "POST"), (":path", "/bank.v1.Bank/Pay"), grpc]),
        frame(Client, 3, &[(":method", "GET"), (":path", "/7")]),
    ];
    let responses = [
        frame(Server, 3, &[(":status", "404")]),
        frame(Server, 1, &[(":status", "200"), grpc]),
        vec![0, 0, 2, 0, 0, 0, 0, 0, 1, 9, 9],
        frame(Server, 1, &[("grpc-status", "14")]),
    ];
    assert_decodes(
        &[&requests.concat(), &responses.concat()],
        &[
            ["1> gRPC /bank.v1.Bank/Pay", "gRPC /bank.v1.Bank/Pay"],
            ["3> GET /*", "GET /7"],
            ["3< 404", "404"],
            ["-", "(a message)"],
            ["1! gRPC UNAVAILABLE", "UNAVAILABLE"],
        ],
    );
}

#[test]
fn other_traffic_is_named_as_such() {
    let last = |turns: &[&[u8]]| {
        decode(&alternating(turns), 1 << 16, true).pop().unwrap_or_default()[1].clone()
    };
    assert_eq!(last(&[b"\x16\x03\x01abc"]), "(6 bytes, encrypted)");
    assert_eq!(last(&[SSL_REQUEST, b"S", b"abc"]), "(3 bytes, encrypted)");
    assert_eq!(last(&[b"\x01\x02"]), "(2 bytes, unknown protocol)");
    assert_eq!(last(&[b"GET / HTTP/1.1\r\nAuthorization s\r\n"]), "(33 bytes, malformed)");
    assert_eq!(last(&[b"GET k1\n"]), "GET k1");
    assert_eq!(last(&[b"PASS s\n"]), "PASS ***");
    let large = vec![b'x'; 2 * BUFFER_MAX];
    assert!(last(&[b"*1\r\n$99999999\r\n", b"", &large]).ends_with("bytes, too large to decode)"));
    let head = format!("PUT / HTTP/1.1\r\nContent-Length: {}\r\n\r\n", large.len());
    assert_eq!(
        last(&[head.as_bytes(), b"", &large, b"", b"GET /next HTTP/1.1\r\n\r\n"]),
        "GET /next"
    );
    assert_eq!(last(&[&tagged(&[b"Qa\0", &[b"d", &large[..]].concat(), b"QEND\0"])]), "END");
}
