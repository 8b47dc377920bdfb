//! Traces of real runs, as a collector receives them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use crate::support::suite::Suite;
use crate::support::{Done, Sandbox};
use muster_proto::Message;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;

const JOB: &str = "00-000000000000000000000000000000ab-00000000000000cd-01";

/// Starts a collector that answers with this status. Returns its URL and the spans.
fn collector(status: u16) -> (String, Receiver<Span>) {
    let (listener, (sender, spans)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = BufReader::new(connection.unwrap());
            let head: Vec<_> =
                connection.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            assert!(head[0].starts_with("POST /v1/traces "), "{head:?}");
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
            let mut body = vec![0; length.parse().unwrap()];
            connection.read_exact(&mut body).unwrap();
            let resources = ExportTraceServiceRequest::decode(&body[..]).unwrap().resource_spans;
            let scopes = resources.into_iter().flat_map(|resource| resource.scope_spans);
            scopes.flat_map(|scope| scope.spans).for_each(|span| sender.send(span).unwrap());
            write!(connection.get_mut(), "HTTP/1.1 {status} -\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
                .unwrap();
        }
    });
    (url, spans)
}

fn traced(sandbox: &Sandbox, url: &str, args: &[&str]) -> Done {
    let mut command = sandbox.muster(args);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", url).env("TRACEPARENT", JOB);
    sandbox.start_command("traced", command).wait()
}

/// Returns the names of the spans from the one that a test saw up to the CI job's.
fn ancestors(spans: &[Span], traceparent: &str) -> Vec<String> {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let text = |span: &Span, id: &[u8]| format!("00-{}-{}-01", hex(&span.trace_id), hex(id));
    let (mut names, mut wanted) = (Vec::new(), traceparent.to_owned());
    while wanted != JOB {
        let span = spans.iter().find(|span| text(span, &span.span_id) == wanted).expect("the span was exported");
        names.push(span.name.clone());
        wanted = text(span, &span.parent_span_id);
    }
    names
}

#[test]
fn each_attempt_sees_its_own_span() {
    let (sandbox, (url, spans)) = (Sandbox::new(), collector(200));
    sandbox.write("jobs.txt", "job\techo ${TRACEPARENT:-none} >> seen; [ $MUSTER_ATTEMPT = 2 ]\n");
    traced(&sandbox, &url, &["run", "--cmds", "jobs.txt", "--shell", "--retries", "1"]).exits(0);
    sandbox.run("rerun last").exits(0);
    let (spans, seen) = (spans.try_iter().collect::<Vec<_>>(), sandbox.lines("seen"));
    assert_eq!(ancestors(&spans, &seen[0]), ["attempt 1", "job", "muster run"]);
    assert_eq!(ancestors(&spans, &seen[1]), ["attempt 2", "job", "muster run"]);
    assert_eq!((spans.len(), seen[2].as_str()), (4, "none"), "the rerun was not traced");
}

#[test]
fn pytest_tests_see_their_own_spans() {
    let text = "import os\ndef test_a(request): open(request.node.name, 'w').write(os.environ['TRACEPARENT'])\ntest_b = test_a\n";
    let Some(suite) = Suite::new(&[("test_x.py", text)]) else { return };
    for slots in ["1", "2"] {
        let (url, spans) = collector(200);
        traced(&suite.sandbox, &url, &["run", "--slots", slots, "--python", suite.python.to_str().unwrap()]).exits(0);
        let spans: Vec<_> = spans.try_iter().collect();
        for name in ["test_a", "test_b"] {
            assert_eq!(ancestors(&spans, &suite.sandbox.read(name))[1], format!("test_x.py::{name}"));
        }
    }
}

#[test]
fn broken_collector_is_only_a_warning() {
    let (sandbox, (url, _spans)) = (Sandbox::new(), collector(503));
    sandbox.write("jobs.txt", "true\n");
    for (url, reason) in [(url.as_str(), "503"), (url.trim_start_matches("http://"), "must begin with http://")] {
        traced(&sandbox, url, &["run", "--cmds", "jobs.txt"])
            .exits(0)
            .says("the trace of this run is missing")
            .says(reason);
    }
}
