//! Tests the reading of target files.

mod generated;
mod object_store;

use super::*;
use crate::tools::NoTools;

const SMALL: &str = "nodes = 3\nstart = 'db {port}'\nclient = 'redis'\npromise = 'linearizable'\n";

#[test]
fn mistakes_name_the_line_or_the_key() {
    let parse =
        |text: &str| Topology::parse_in(Path::new("."), text, &[("small", SMALL)], &NoTools);
    let error = |text: &str| parse(text).expect_err("it is invalid").to_string();
    assert!(parse(SMALL).is_ok());
    assert!(error("nodes = 3\nstart = ").contains("line 2"), "{}", error("nodes = 3\nstart = "));
    let unknown = error(&format!("{SMALL}redy = 'x'"));
    assert!(unknown == "unknown field `redy`; did you mean `ready`?\n  --> line 5", "{unknown}");
    let cases = [
        (
            "time = 'real'\nsurvives = 'loss'",
            "`survives`: `loss` is impossible: the nodes are connected by TCP",
        ),
        (
            "time = 'real'\nnetwork = 'namespaces'\nsurvives = 'loss holds'",
            "`survives`: `holds` is impossible: packets between namespaces cannot be held",
        ),
        (
            "survives = 'disturb:tea:1..9'",
            "`survives`: `disturbances` is impossible: a process has no disturbance `tea`, only \
             `memory`",
        ),
        (
            "survives = 'disturb:memory:1..9'",
            "`survives`: `disturbances` is impossible: expected percentages from 1 to 99",
        ),
        ("requests = 'leader'", "`requests`: `leader` needs `promote`"),
        ("survives = 'loss retries'", "`survives`: `retries` is impossible"),
        ("time = 'fast'", "`time`: expected one of virtual, real, found `fast`"),
        ("writers = 1001", "`writers`: expected 0 to 1000, found 1001"),
        ("workload = 'stack'", "`workload`: expected one of put-get, put-get-delete, list-append"),
        ("prepare = 'x {id}'\nprepare-once = true", "`prepare-once`: it needs a `prepare`"),
        ("setle-ms = 5", "unknown field `setle-ms`; did you mean `settle-ms`?"),
        ("settle = 5", "`settle`: "),
        ("client-timeout-ms = 0", "`client-timeout`: expected a time above zero"),
        ("settle = '1s'\nsettle-ms = 2", "`settle`: it is set twice"),
        ("ready = 'x {members}'", "`ready`: {members} needs the key `member`"),
        ("member = '{members}'", "`member`: it defines {members}"),
        ("ports = ['peer']", "`ports`: expected new names"),
        ("client-headers = { a = 'b' }", "`client-headers`: only the clients `http`"),
        ("term = 'x'", "`term`: it needs `leads`"),
        ("list-members = 'metric peers'", "`list-members`: a metric needs the key `metrics`"),
        ("metrics = '/m'\nterm = 'metric a b'", "`term`: expected NAME or NAME{label="),
        ("actions.x.comand = 'x'", "[actions.x]: unknown field `comand`"),
        ("actions.x.undo = 'x'", "`actions.x`: it needs `command`"),
        ("actions.x = { change = 'leave', command = 'x' }", "`actions.x`: it needs `finish`"),
        ("actions.x = { on = 'chief', command = 'x' }", "[actions.x]: `on`: expected one of any"),
        ("initial-members = 1", "`initial-members`: it needs an action"),
        ("remove-member = 'x'", "`remove-member`: it needs `add-member`"),
        ("ready = 'x {contact}'", "`ready`: only `remove-member` and `add-member`"),
        ("settings = { port = [1] }", "`settings.port`: expected new names"),
        ("settings = { a = [] }", "`settings.a`: `a` needs at least one value"),
        ("settings = { a = ['x y'] }", "`settings.a`: a value has only letters"),
        ("largest-value = '2MB'", "`largest-value`: expected a size from 0 to 1MB"),
        ("workload = 'cas'\nlargest-value = 100", "`largest-value`: only put-get, "),
        ("restart = 'always 3s'\nsettle = '2s'", "`restart`: a delay of 3s needs a longer"),
        ("restart = 'on-failure:x'", "`restart`: expected `always`, `on-failure` or `no`"),
        ("new = 1\nversion = 7", "`version`: the file has version 7"),
        ("follow = 'x'", "`follow`: it needs `promote`"),
        ("ready = 'x {prot}'", "`ready`: unknown placeholder {prot}"),
    ];
    for (line, expected) in cases {
        let error = error(&format!("{SMALL}{line}"));
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn a_promise_must_fit_the_workload() {
    let isolation = Isolation::new(Level::SnapshotIsolation, Order::Sessions);
    for promise in [
        "'strong-session-snapshot-isolation keeps-writes'",
        "'Keeps writes, and strong session snapshot isolation'",
    ] {
        let file = format!("extends = 'small'\nworkload = 'list-append'\npromise = {promise}");
        let system = Topology::parse_in(Path::new("."), &file, &[("small", SMALL)], &NoTools)
            .expect("it is valid");
        assert_eq!(system.claims.promise, Promise::Isolated { isolation, keeps_writes: true });
    }
    assert!(Promise::parse("serializable-causal", Some(Workload::ListAppend)).is_err());
    let level = Promise::Isolated { isolation: Level::ReadCommitted.into(), keeps_writes: false };
    assert_eq!(Promise::parse("read-committed", Some(Workload::ListAppend)), Ok(level));
    assert!(Promise::parse("read-committed", Some(Workload::Bank)).is_err());
    assert!(Promise::parse("read-committed", None).is_err());
    assert!(Promise::parse("keeps-writes", Some(Workload::Lock)).is_err());
}

#[test]
fn other_spellings_mean_the_same() {
    let parse = |text: &str| {
        let system = Topology::parse_in(
            Path::new("."),
            &format!("\u{feff}extends = 'small'\r\n{text}"),
            &[("small", SMALL)],
            &NoTools,
        );
        format!("{:?}", system.expect(text))
    };
    for (clean, other) in [
        ("survives = 'crashes down:1'", "survives = ['crashes', 'down:1']"),
        ("client-timeout-ms = 5000", "Client_Timeout = '5 s'"),
        ("settle = '60s'", "settle = '1min'"),
        ("nodes = 2", "nodes = '2'"),
        ("prepare = 'x'\nprepare-once = true", "prepare = 'x'\nversion = 2"),
        ("restart = 'always 100ms'", "Restart = true"),
        ("restart = 'on-failure 2s'", "restart = ' On_Failure 2 s'"),
        ("", "restart = 'no'"),
        ("nodes = 2", "nodes\u{a0}=\u{a0}2"),
        ("promise = 'keeps-writes'", "promise = 'Keeps writes'"),
        ("start = 'env A=1 db'", "start = 'A=1 db'"),
        ("start = 'db \"a b\" {port} 1'", "start = ['db', 'a b', '{port}', 1]"),
        ("start = 'db -v'", "start = '''db\r\n-v'''\r\n"),
    ] {
        assert_eq!(parse(clean), parse(other));
    }
}

#[test]
fn a_file_can_extend_another_one() {
    let parse =
        |text: &str| Topology::parse_in(Path::new("."), text, &[("small", SMALL)], &NoTools);
    let system = parse("extends = 'small'\npromise = 'keeps-writes'").expect("it is valid");
    assert_eq!((system.nodes, system.claims.promise), (3, Promise::KeepsWrites));
    let error = |text: &str| parse(text).expect_err("it is invalid").to_string();
    assert_eq!(
        error("extends = 'smal'"),
        "`extends`: there is no system `smal`; known are small; did you mean `small`?\n  --> line 1"
    );
    let unknown = error("extends = 'small'\nredy = 'x'");
    assert!(unknown.contains("unknown field `redy`"), "{unknown}");
}

#[test]
fn a_file_can_extend_a_file_of_the_user_in_another_folder() {
    let root = tempfile::tempdir().expect("there is room");
    let base = root.path().join("base");
    std::fs::create_dir(&base).expect("there is room");
    let write = |name, text| std::fs::write(base.join(name), text).expect("there is room");
    write("a.toml", "extends = 'b'\nready = '{here}/ready'\ndigest = 'old'");
    write("b.toml", "extends = 'small'\nstart = '{here}/db'");
    let text = "extends = 'base/a.toml'\ndigest = '{here}/digest'";
    let parse = || Topology::parse_in(root.path(), text, &[("small", SMALL)], &NoTools);
    let system = parse().expect("it is valid");
    let spec = system.only_spec();
    let commands = [
        Some(&spec.start),
        spec.monitoring.ready.as_ref(),
        spec.replication.queries.digest.as_ref(),
    ];
    assert_eq!(
        commands.map(|command| PathBuf::from(command.expect("it is set").program())),
        [base.join("db"), base.join("ready"), root.path().join("digest")]
    );
    for (content, expected) in [
        ("extends = 'small'\nredy = 'x'", "b.toml:2"),
        ("extends = '../base/a.toml'", "the files extend each other in a cycle"),
        ("extends = 'c.toml'", "b.toml:1"),
    ] {
        write("b.toml", content);
        let error = parse().expect_err("it is invalid").to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_missing_program_is_found_before_the_first_run() {
    let parse = |start: &str| {
        Topology::parse_in(Path::new("."), &SMALL.replace("db {port}", start), &[], &NoTools)
    };
    let system = parse("no-such-database").expect("it is valid");
    assert_eq!(system.missing_program(), Some("no-such-database"));
    let system = parse("sh -c x").expect("it is valid");
    assert_eq!(system.missing_program(), None);
    let text =
        format!("{SMALL}backup = 'sh {{backup}}'\nrestore = 'env A=1 no-such-tool {{backup}}'");
    let system =
        Topology::parse_in(Path::new("."), &text.replace("db {port}", "sh"), &[], &NoTools)
            .expect("it is valid");
    assert_eq!(system.missing_program(), Some("no-such-tool"));
}

#[test]
fn false_removes_each_optional_key() {
    let parse = |base: &str, own: &str| {
        let known = [("base", &*format!("{SMALL}{base}"))];
        format!(
            "{:?}",
            Topology::parse_in(
                Path::new("."),
                &format!("extends = 'base'\n{own}"),
                &known,
                &NoTools
            )
            .expect(own)
        )
    };
    for key in keys::Key::all().filter(|key| key.misplacement(keys::Level::Top).is_none()) {
        if !["extends", "nodes", "start", "client", "promise"].contains(&&*key.name) {
            let name = &key.name;
            assert_eq!(parse(&format!("{name} = '1'"), &format!("{name} = false")), parse("", ""));
        }
    }
    for (base, removed) in [
        ("env.A = 'b'", "env"),
        ("files.a = 'b'", "files.a"),
        ("actions.db = 'b'", "actions.db"),
        ("roles.db.nodes = 2", "roles.db"),
        ("upgraded.start = 'new'", "upgraded"),
        ("promote = 'a'\nfollow = 'b'", "promote"),
    ] {
        assert_eq!(parse(base, &format!("{removed} = false")), parse("", ""));
    }
    let in_role = |version| {
        parse("roles.db.env.A = 'b'", &format!("version = {version}\nroles.db.env = false"))
    };
    assert_eq!([5, 6].map(|version| in_role(version).contains("A=b")), [true, false]);
}

#[test]
fn each_key_takes_any_value_or_names_its_line() {
    let values = [
        "1",
        "-1",
        "''",
        "true",
        "false",
        "[]",
        "['a']",
        "{}",
        "{a=1}",
        "{a=false}",
        "{a={}}",
        "{''=1}",
    ];
    for table in ["", "roles.db.", "upgraded."] {
        for (key, value) in keys::Key::all().flat_map(|key| values.map(|it| (&key.name, it))) {
            // These would ask a container engine.
            if key.ends_with("image") {
                continue;
            }
            let text = format!("extends = 'small'\n{table}{key} = {value}");
            let error = Topology::parse_in(Path::new("."), &text, &[("small", SMALL)], &NoTools)
                .err()
                .map(|it| it.to_string());
            assert!(error.as_ref().is_none_or(|it| it.contains("  --> ")), "{text}: {error:?}");
        }
    }
}

#[test]
fn a_resolved_file_means_the_same_as_its_source() {
    let root = tempfile::tempdir().expect("there is room");
    let path = root.path().join("my.toml");
    std::fs::create_dir(root.path().join("base")).expect("there is room");
    let base = "files.'a.conf' = 'b.toml'\nactions.x = 'x'\npath = 'bin'\nenv.'a.b' = false";
    std::fs::write(root.path().join("base/b.toml"), format!("{SMALL}{base}"))
        .expect("there is room");
    let read = |text: &str| {
        std::fs::write(&path, text).expect("there is room");
        format!("{:?}", Topology::read(&path, &[], &NoTools).expect(text))
    };
    for keys in [
        "version = 4\nSettle_ms = 5",
        "upgraded.start = ['new', 'a b']",
        "roles = { db.upgraded.start = 'new', side.client = false, job = { once = true, upgraded = {} } }",
        "ready = 'x'\nroles.db.upgraded = { start = 'new', ready = false }",
    ] {
        let system = read(&format!("extends = 'base/b'\n{keys}"));
        assert_eq!(read(&show(&path, &[], &NoTools, |_| None).0.expect(keys)), system);
    }
}
