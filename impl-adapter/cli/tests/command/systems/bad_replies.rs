//! Dependencies that answer badly: the bytes of each injected fault, the bugs that a short search finds with it, and
//! correct callers in two languages.

use super::whole_systems::{Target, actions};
use std::process::Command;

const FILES: [(&str, &str); 7] = [
    ("ask.sh", include_str!("bad_replies/ask.sh")),
    ("bank.py", include_str!("bad_replies/bank.py")),
    ("front.py", include_str!("bad_replies/front.py")),
    ("schema.sql", include_str!("bad_replies/schema.sql")),
    ("shop.js", include_str!("bad_replies/shop.js")),
    ("shop.py", include_str!("bad_replies/shop.py")),
    ("wire.py", include_str!("bad_replies/wire.py")),
];

/// A target file with these keys and the role `store`, which speaks this protocol. `roles` follow that.
fn with_store(keys: &str, protocol: &str, roles: &str) -> Target {
    let stores = include_str!("bad_replies/stores.toml");
    let (_, rest) = stores.split_once(&format!("[{protocol}]\n")).expect("it has a section");
    let store = rest.split("\n\n").next().unwrap_or_default();
    let keys = format!("version = 6\n{keys}\n[roles.store]\n{store}\n{roles}");
    let target = Target::new(&keys, &[]);
    FILES.iter().for_each(|(name, content)| target.write(name, content));
    target
}

/// `start` has the keys that start the shop.
fn shop(survives: &str, protocol: &str, start: &str) -> Target {
    let role = format!("[roles.shop]\nport = 80\nafter = 'store'\n{start}");
    let target = with_store(&format!("tests = 'tests'\nsurvives = '{survives}'"), protocol, &role);
    target.write_program("tests/parallel_driver_order", include_str!("bad_replies/order.sh"));
    target.write_program("tests/finally_check", include_str!("bad_replies/check.sh"));
    target
}

fn python_shop(survives: &str, protocol: &str, bug: &str) -> Target {
    let options = if protocol == "http" { "-S" } else { "" };
    let start = format!("start = '/usr/bin/python3 {options} {{here}}/shop.py {protocol} {bug}'");
    shop(survives, protocol, &start)
}

fn node_shop(protocol: &str) -> Target {
    let modules = Command::new("npm").args(["root", "--global"]).output().expect("npm runs").stdout;
    let modules = String::from_utf8_lossy(&modules);
    let start = format!("start = 'node {{here}}/shop.js {protocol}'");
    shop("bad-replies", protocol, &format!("{start}\nenv.NODE_PATH = '{}'", modules.trim()))
}

/// A service in front of Redis, with a built-in client.
fn front(arguments: &str) -> Target {
    let role = format!(
        "[roles.front]\nport = 80\nafter = 'store'\nclient = 'http /{{key}}'
        start = '/usr/bin/python3 -S {{here}}/front.py {arguments}'"
    );
    with_store("promise = 'linearizable'\nsurvives = 'bad-replies'", "redis", &role)
}

/// Runs a part of `wire.py` against the store. Each step is an ordinal and a fault, and must take effect.
fn assert_bytes(protocol: &str, part: &str, steps: &[(&str, &str)]) {
    let keys = "tests = 'tests'\nsurvives = 'bad-replies crashes'\nsettle = '300s'
        expected-errors = ['RPUSH', 'EVALSHA', 'FCALL', 'gRPC /Bank/Fail']";
    let target = with_store(keys, protocol, "");
    let test = format!("#!/bin/sh\nexec /usr/bin/python3 \"${{0%/*}}/../wire.py\" {part}\n");
    target.write_program("tests/serial_driver_wire", &test);
    let step = |(nth, fault): &(&str, &str)| {
        format!("@0ms intercept the {nth} reply of store to clients and {fault}\n")
    };
    let header = "nodes 1 quiet version 7 linger 200s survives bad-replies crashes";
    let all = String::from_iter(steps.iter().map(step));
    let count = steps.len() + 1;
    let expected = format!("passes, {count} of its {count} steps took effect");
    target.replay(&format!("{header}\n{all}@0ms run serial_driver_wire"), 0, &expected);
}

/// A plain check must find each bug of the shop in Python within 40 cases, and shrink it to this fault.
fn assert_finds(survives: &str, protocol: &str, bugs: &[(&str, &str)]) {
    for (bug, fault) in bugs {
        let failure = match *bug {
            "no-timeout" => "the shop is broken",
            _ if bug.starts_with("repeats") => "is doubled",
            _ => "is missing",
        };
        let result = python_shop(survives, protocol, bug).check("--cases 40", 1, failure);
        let mut steps = actions(&result);
        steps.retain(|step| !step.starts_with("run "));
        let is_expected = |step: &String| step.contains(&format!(" and {fault}"));
        assert!(matches!(&steps[..], [step] if is_expected(step)), "{bug}: {steps:?}");
    }
}

fn assert_correct_shops_pass(protocol: &str) {
    for target in [python_shop("bad-replies", protocol, ""), node_shop(protocol)] {
        let result = target.check("--cases 60", 0, "passed");
        assert!(!result.to_string().contains("error replies from"), "{result}");
    }
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn http_errors_leave_the_connection_usable_and_only_a_refusal_has_no_effect() {
    let faults = [
        "refuse with 503 on PUT /new",
        "refuse with 503 on PUT /huge",
        "refuse with 429 on PUT /kept",
        "fail with 500 on PUT /expect",
        "fail with 502 on PUT /chunked",
        "fail with 504 on HEAD /head",
        "fail with 500 on PUT /large",
        "fail with 500 on GET /large",
        "refuse with 503 on PUT /early",
    ];
    assert_bytes("http", "errors", &faults.map(|fault| ("1st", fault)));
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_reply_ends_at_its_byte_or_arrives_in_pieces() {
    let faults = [
        "close midway on GET /close",
        "close on GET /empty",
        "reset after 10 bytes on GET /reset",
        "stall forever midway on GET /forever",
        "stall for 3s midway on GET /stall",
        "trickle 5 bytes every 10ms on GET /trickle",
        "crash midway on GET /crash",
    ];
    assert_bytes("http", "parts", &faults.map(|fault| ("1st", fault)));
}

#[test]
#[ignore = "needs /usr/bin/python3 and redis-server"]
fn refusals_of_redis_equal_real_ones_in_pipelines_and_transactions() {
    let steps = [
        ("1st", "refuse with OOM on SET"),
        ("1st", "refuse with OOM on RPUSH"),
        ("3rd", "refuse with READONLY on SET"),
        ("3rd", "refuse with READONLY on RPUSH"),
        ("5th", "refuse with LOADING on SET"),
        ("5th", "refuse with LOADING on RPUSH"),
    ];
    assert_bytes("redis", "redis", &steps);
}

#[test]
#[ignore = "needs /usr/bin/python3 and redis-server"]
fn refusals_of_scripts_equal_real_ones_and_leave_the_scripts_loaded() {
    let steps = [
        ("1st", "refuse with OOM on EVAL"),
        ("1st", "refuse with OOM on EVALSHA"),
        ("1st", "refuse with OOM on APPEND"),
        ("2nd", "refuse with READONLY on EVAL"),
        ("2nd", "refuse with READONLY on EVALSHA"),
        ("2nd", "refuse with READONLY on FCALL"),
    ];
    assert_bytes("redis", "scripts", &steps);
}

#[test]
#[ignore = "needs /usr/bin/python3 and redis-server"]
fn soak_a_search_finds_the_ignored_refusal_of_a_script() {
    for error in ["OOM", "READONLY"] {
        let steps = actions(&front(&format!("script {error}")).check("--cases 40", 1, "FAILED"));
        let fault = format!("refuse with {error}");
        assert!(steps.iter().any(|step| step.contains(&fault)), "{steps:?}");
    }
    front("script").check("--cases 40", 0, "passed");
}

#[test]
#[ignore = "needs /usr/bin/python3 and redis-server"]
fn a_report_shows_a_refused_pipeline_and_the_answer_to_a_client() {
    let steps = "nodes 2 quiet version 7 survives bad-replies
        @0ms intercept the 1st reply of store to front and refuse with OOM
        @+1ms c0 -> front put k1 1\n@+100ms c1 -> front get k1";
    let finding = "The same happened to 1 later request of its pipeline. \
        Then front responded `ok` to `put k1 1`.";
    let report = front("pipeline OOM").replay(steps, 1, finding);
    assert_eq!(report.matches("[injected] OOM").count(), 2, "{report}");
}

#[test]
#[ignore = "needs /usr/bin/python3 and redis-server"]
fn a_step_says_why_its_error_did_not_apply() {
    let target = front("script");
    for (nth, error, reason) in [
        (
            "1st",
            "503",
            "no request could get 503; for example, `EVAL` can get only LOADING, READONLY",
        ),
        ("1st", "READONLY", "the script wrote nothing"),
        ("99th", "OOM", "its trigger did not occur"),
    ] {
        let steps = format!(
            "nodes 2 quiet version 7 survives bad-replies
            @0ms intercept the {nth} reply of store to front and refuse with {error}
            @+1ms c0 -> front get k1\n@+100ms c0 -> front put k1 1"
        );
        target.replay(&steps, 3, reason);
    }
}

#[test]
#[ignore = "needs /usr/bin/python3 and PostgreSQL"]
fn refusals_of_postgres_equal_real_ones_in_both_forms_of_query() {
    let steps = [
        ("1st", "refuse with serialization-failure on UPDATE t"),
        ("2nd", "refuse with serialization-failure on UPDATE t"),
        ("1st", "refuse with serialization-failure on COMMIT"),
        ("2nd", "refuse with serialization-failure on COMMIT"),
        ("3rd", "refuse with deadlock on UPDATE t"),
        ("4th", "refuse with deadlock on UPDATE t"),
        ("5th", "refuse with shutdown on UPDATE t"),
        ("6th", "refuse with shutdown on UPDATE t"),
    ];
    assert_bytes("postgres", "postgres", &steps);
}

#[test]
#[ignore = "needs /usr/bin/python3 and mariadb-server"]
fn soak_refusals_of_mysql_equal_real_ones() {
    let deadlock = "refuse with deadlock on UPDATE t";
    let steps = [("1st", deadlock), ("2nd", deadlock), ("1st", "refuse with shutdown on DELETE t")];
    assert_bytes("mysql", "mysql", &steps);
}

#[test]
#[ignore = "needs python3-grpcio"]
fn soak_statuses_of_grpc_equal_real_ones_and_follow_the_effect() {
    let steps = [
        ("2nd", "fail with UNAVAILABLE on gRPC /Bank/Add"),
        ("3rd", "fail with DEADLINE_EXCEEDED on gRPC /Bank/Add"),
    ];
    assert_bytes("grpc", "grpc", &steps);
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_report_shows_the_request_the_injected_answer_and_the_reaction() {
    let header = "nodes 2 quiet version 7 survives bad-replies";
    let replay = |bug, fault, expected| {
        let step =
            format!("@0ms intercept the 1st reply of store to shop and {fault} on PUT /orders");
        let steps = format!("{header}\n{step}\n@0ms run parallel_driver_order");
        python_shop("bad-replies", "http", bug).replay(&steps, 1, expected)
    };
    let finding = "The response was 200, but the injected `500 Internal Server Error (from Schism)` \
        replaced it. Then shop sent it again to store, and responded `200 -` to `POST /order-";
    let report = replay("repeats:500", "fail with 500", finding);
    assert!(report.contains("[injected] 500 Internal Server Error"), "{report}");
    let finding = "It had no effect, and got the injected `503 Service Unavailable (from Schism)`. \
        The same happened to 5 repetitions of it. Then shop responded `200 -` to `POST /order-";
    replay("gives-up:503", "refuse with 503 for 70s", finding);
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn edited_connections_recover_from_lost_packets() {
    let faults = ["refuse with 503", "fail with 500", "close midway", "trickle 9 bytes every 1ms"];
    let rounds = faults.into_iter().cycle().take(24).map(|fault| {
        format!("@+2s intercept the 2nd reply of store to shop and {fault}\n@+0ms run parallel_driver_order\n")
    });
    let steps = format!(
        "nodes 2 quiet version 7 linger 20s survives bad-replies loss
        @0ms lose 1 in 4 store -> shop for 60s\n@0ms lose 1 in 4 shop -> store for 60s\n{}",
        String::from_iter(rounds)
    );
    let report = python_shop("bad-replies loss", "http", "").replay(&steps, 0, "passed");
    assert!(report.contains("was refused with 503") && report.contains("500 replaced"), "{report}");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn crashes_imply_a_reply_that_is_cut_short_and_a_pass_names_the_word_for_errors() {
    assert_finds("crashes", "http", &[("keeps:IncompleteRead", "crash midway on GET /orders")]);
    let advice = "error replies from store (add `bad-replies` to `survives`)";
    python_shop("crashes", "http", "").check("--cases 2", 0, advice);
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_search_finds_a_repeated_write_and_passes_a_caller_that_passes_errors_on() {
    assert_finds("bad-replies", "http", &[("repeats:500", "fail with 500 on PUT /orders")]);
    python_shop("bad-replies", "http", "").check("--cases 20", 0, "passed");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_pass_says_that_an_unknown_protocol_gets_no_errors() {
    let target = python_shop("bad-replies", "http", "");
    // The version makes it another protocol.
    let patch = "http.client.HTTPConnection._http_vsn_str = 'HTTP/01.1'\nPROTOCOL, BUG =";
    target.write(
        "shop.py",
        &include_str!("bad_replies/shop.py").replacen("PROTOCOL, BUG =", patch, 1),
    );
    target.check("--cases 3", 0, "error replies from store (encrypted or unknown protocol");
}

#[test]
#[ignore = "needs /usr/bin/python3 and Node.js"]
fn soak_each_bad_reply_of_http_exposes_its_bug() {
    let bugs = [
        ("keeps:IncompleteRead", "close midway"),
        ("keeps:ConnectionResetError", "reset midway"),
        ("keeps:TimeoutError", "stall for"),
        ("ignores:429", "refuse with 429"),
        ("ignores:503", "refuse with 503"),
        ("gives-up:503", "refuse with 503 for 70s"),
        ("repeats:502", "fail with 502"),
        ("repeats:504", "fail with 504"),
        ("no-timeout", "stall forever"),
        ("few-reads", "trickle 1 byte every 2ms"),
    ];
    assert_finds("bad-replies", "http", &bugs);
    assert_correct_shops_pass("http");
}

#[test]
#[ignore = "needs redis-server, and its clients for Python and Node.js"]
fn soak_each_refusal_of_redis_exposes_its_bug() {
    let bugs = [
        ("ignores:OOM", "refuse with OOM"),
        ("ignores:LOADING", "refuse with LOADING"),
        ("ignores:READONLY", "refuse with READONLY"),
    ];
    assert_finds("bad-replies", "redis", &bugs);
    assert_correct_shops_pass("redis");
}

#[test]
#[ignore = "needs PostgreSQL, and its clients for Python and Node.js"]
fn soak_each_refusal_of_postgres_exposes_its_bug() {
    let bugs = [
        ("ignores:40001", "refuse with serialization-failure"),
        ("ignores:40P01", "refuse with deadlock"),
        ("ignores:closed", "refuse with shutdown"),
    ];
    assert_finds("bad-replies", "postgres", &bugs);
    assert_correct_shops_pass("postgres");
}

#[test]
#[ignore = "needs mariadb-server, and its clients for Python and Node.js"]
fn soak_each_refusal_of_mysql_exposes_its_bug() {
    let bugs = [("ignores:1213", "refuse with deadlock"), ("ignores:1053", "refuse with shutdown")];
    assert_finds("bad-replies", "mysql", &bugs);
    assert_correct_shops_pass("mysql");
}

#[test]
#[ignore = "needs gRPC for Python and Node.js"]
fn soak_each_status_of_grpc_exposes_its_bug() {
    let bugs = [
        ("repeats:UNAVAILABLE", "fail with UNAVAILABLE"),
        ("repeats:DEADLINE_EXCEEDED", "fail with DEADLINE_EXCEEDED"),
    ];
    assert_finds("bad-replies", "grpc", &bugs);
    assert_correct_shops_pass("grpc");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn an_injected_error_is_not_taken_for_a_refusal_of_the_server() {
    // The store keeps the value 77, although it refuses it.
    let store = include_str!("failing_calls.py")
        .replace("return \"200 OK\"", "return '500 Failed' if value == '77' else '200 OK'");
    for client in ["http /{key}", "/usr/bin/python3 -S {here}/client.py"] {
        let keys = format!(
            "version = 6\npromise = 'linearizable'\nsurvives = 'bad-replies'\nclient-refusals = ['500']
            [roles.store]\nport = 80\nstart = '/usr/bin/python3 -S {{here}}/store.py {{dir}}'\nclient = '{client}'"
        );
        let target = Target::new(&keys, &[]);
        target.write("store.py", &store);
        target.write("client.py", include_str!("bad_replies/client.py"));
        let replay = |survives: &str, later: &str, code, expected| {
            let steps = "@0ms intercept the 1st reply of store to clients and fail with 500; \
                @+0ms c0 -> store put k1 1; @+500ms c1 -> store get k1";
            target.write("steps", &format!("nodes 1 quiet survives {survives}; {steps}{later}"));
            target.expect("replay steps --target my.toml", code, expected);
        };
        replay("bad-replies", "", 0, "3 of its 3 steps took effect");
        let own_refusal = "; @+500ms c1 -> store put k1 77; @+500ms c1 -> store get k1";
        replay("bad-replies", own_refusal, 1, "put k1 77");
        replay("crashes", "", 3, "the fault model does not name bad-replies");
    }
}
