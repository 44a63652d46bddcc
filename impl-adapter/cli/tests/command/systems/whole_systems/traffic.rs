//! The requests of an application in passes, in failures and as injection points.

use super::Target;

const ORDER: &str = r#"id=order-$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')
bash -c 'exec 3<>/dev/tcp/api/80; printf "POST /orders HTTP/1.0\r\nContent-Length: $((${#0} + 1))\r\n\r\n$0\n" >&3
  cat <&3' "$id" >/dev/null || true"#;
const CHARGED_ONCE: &str = r#"twice=$(bash -c 'exec 3<>/dev/tcp/bank/80; printf "GET /charges HTTP/1.0\r\n\r\n" >&3
  cat <&3' | sort | uniq -d)
[ -z "$twice" ] || { echo "charged twice: $twice"; exit 1; }"#;
pub(super) const HEADER: &str = "nodes 3 quiet survives crashes partitions link-resets";

pub(super) fn shop(bank: &str, tests: &[(&str, &str)]) -> Target {
    let keys = format!(
        "tests = 'tests'\nsurvives = 'link-resets'\nroles.idle.start = 'sleep 9999'
        roles.api = {{ port = 80, start = 'python3 -S {{here}}/payments.py {bank}' }}
        roles.bank = {{ port = 80, start = 'python3 -S {{here}}/payments.py' }}"
    );
    let target = Target::new(&keys, tests);
    target.write("payments.py", include_str!("payments.py"));
    target
}

pub(super) const TESTS: [(&str, &str); 2] =
    [("tests/parallel_driver_order", ORDER), ("tests/finally_charged_once", CHARGED_ONCE)];

#[test]
#[ignore = "needs python3"]
fn a_pass_counts_responses_and_needs_one_that_is_no_server_error() {
    let steps = format!("{HEADER}\n@0ms run parallel_driver_order");
    let counts = "responses api: 200 ×1 · bank: 200 ×1, 201 ×1";
    let log = shop("bank", &TESTS).replay(&steps, 0, counts);
    assert!(log.contains("api n1 ◀─ tests POST /orders order-"), "{log}");
    assert!(!log.contains("no request went to"), "`idle` has no port: {log}");
    let only_bank = [("tests/parallel_driver_order", CHARGED_ONCE)];
    shop("bank", &only_bank).replay(&steps, 0, "no request went to api");

    let silent = shop("bank", &TESTS[..1]);
    silent.write("payments.py", &include_str!("payments.py").replace("peer.sendall", "len"));
    silent.replay(&steps, 3, "the tests got no response");

    let errors = "got only server errors, such as 502 from api";
    shop("bank.example", &TESTS[..1]).replay(&steps, 3, &format!("the tests {errors}"));
    let search = "check my.toml --cases 2 --seed 1 --jobs 1 --no-save";
    let report = shop("bank.example", &TESTS).expect(search, 3, &format!("the drivers {errors}"));
    assert!(report.contains("called, but unreachable: bank.example"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn a_double_charge_is_shown_with_its_lost_response_and_its_retry() {
    let target = shop("bank", &TESTS);
    for loss in ["reset", "cut for 5s"] {
        let steps = format!(
            "{HEADER}\n@0ms run parallel_driver_order
            @100ms intercept the 1st reply of bank to api and {loss} on POST /charges
            @200ms run parallel_driver_order"
        );
        target.write("steps", &steps);
        let finding =
            "2 times, and bank got it 2 times. The first response, `201 Created <img>`, was lost.";
        let report =
            target.expect("replay steps --target my.toml --log --html page.html", 1, finding);
        for row in [
            "tests api bank",
            "│ │✗╌╌╌╌╌┤ [response lost] 201 Created",
            "│ ├─────▶│ [repeated] POST /charges order-",
            "4 of 6 requests: around `order-",
        ] {
            assert!(report.contains(row), "{row}: {report}");
        }
        let page = std::fs::read_to_string(target.0.path().join("page.html")).expect("it exists");
        assert!(page.contains(r#""names":["tests","api","bank"]"#) && !page.contains("<img"));
        assert!(!(page + &report).contains("hunter22"));
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_lost_queue_entry_is_followed_to_the_response_that_had_it() {
    let keys = "tests = 'tests'\nsurvives = 'link-resets'
        roles.queue = { port = 6379, start = 'redis-server --protected-mode no' }
        roles.worker = { after = 'queue', start = '{here}/work' }";
    let work = "while :; do redis-cli -h queue sadd done $(redis-cli -h queue blpop jobs 0); done";
    let check =
        "sleep 1; redis-cli -h queue smembers done | grep -q job-4711 || ! echo job-4711 is lost";
    let push = "redis-cli -h queue rpush jobs job-4711";
    let target = Target::new(
        keys,
        &[("work", work), ("tests/serial_driver_push", push), ("tests/finally_done", check)],
    );
    let steps = |kind| {
        format!(
            "nodes 2 quiet survives link-resets
            @0ms intercept the 1st reply of queue to worker and reset on {kind}
            @100ms run serial_driver_push"
        )
    };
    target.replay(&steps("SADD"), 0, "responses queue: ok");
    let finding = "`job-4711` was last seen going from queue to worker, in the lost response to `blpop jobs 0`.";
    target.replay(&steps("BLPOP"), 1, finding);
}
