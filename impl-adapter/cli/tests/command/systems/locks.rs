//! A real lock with a paused holder: the workers of `docs/howto/redislock`, which use redis-py and Redis.

use super::{command, text};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/redislock");

#[track_caller]
fn assert_check(target: &str, code: i32, expected: &[&str]) {
    let folder = tempfile::tempdir().expect("there is room");
    let target = format!("{FILES}/{target}.toml");
    let arguments = ["check", &target, "--seed", "1", "--cases", "6", "--shrink-seconds", "1"];
    let output = command(&arguments, folder.path()).arg("--no-save").output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    assert_eq!(output.status.code(), Some(code), "{report}");
    assert!(expected.iter().all(|part| report.contains(part)), "{report}");
}

#[test]
#[ignore = "needs redis-server and python3-redis"]
fn a_paused_holder_of_a_redis_lock_writes_with_an_old_token() {
    assert_check("unfenced", 1, &["accepted a write with an old token", "pause worker-"]);
}

/// The store responds with 409 to a write with an old token.
#[test]
#[ignore = "needs redis-server and python3-redis"]
fn a_store_that_fences_rejects_the_paused_holder() {
    assert_check("fenced", 0, &["409 ×", "one owner at a time", "no effect under an old token"]);
}
