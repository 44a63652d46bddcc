//! The role with `s3-bucket`, and the conditional writes of its real server.

use super::{Target, command, text};

const STORE: &str = "version = 6\ntests = 'tests'\nsurvives = ''\nroles.s3.s3-bucket = 'data'\n";

/// `s3 KEY OPTION...` sends a signed request. `put KEY VALUE HEADER` prints the status of a conditional write.
const S3: &str = r#"
s3() {
  url=$AWS_ENDPOINT_URL/$AWS_BUCKET/$1; shift
  curl -s -m 5 --aws-sigv4 "aws:amz:$AWS_REGION:s3" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" "$url"
}
put() { s3 "$1" -X PUT -d "$2" -H "$3" -o /dev/null -w '%{http_code}\n'; }
"#;

#[test]
fn a_missing_server_is_named_with_its_package() {
    let target = Target::new(STORE, &[("tests/finally_a", "")]);
    let mut check = command(&["check", "my.toml"], target.0.path());
    let output = check.env("PATH", target.0.path()).output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    let expected = "`weed` is not installed; the object store needs it: `conda install -c conda-forge seaweedfs`";
    assert!(output.status.code() == Some(2) && report.contains(expected), "{report}");
}

#[test]
#[ignore = "needs weed and curl"]
fn soak_the_store_has_atomic_conditional_writes() {
    let steps = r#"
etag() { s3 "$1" -I | sed -n 's/^etag: \(.*\)\r/\1/Ip'; }
race() { for value in 1 2 3 4; do put b "$1$value" "$2" & done | sort; }
echo create $(put a one 'If-None-Match: *') $(put a two 'If-None-Match: *') $(s3 a) \
  replace $(old=$(etag a); put a two "If-Match: $old"; put a three "If-Match: $old") $(s3 a) \
  deleted $(old=$(etag a); s3 a -X DELETE; put a four "If-Match: $old") \
  races $(race x 'If-None-Match: *') $(race y "If-Match: $(etag b)") \
  stranger $(AWS_SECRET_ACCESS_KEY=wrong put c one 'If-None-Match: *')
exit 1"#;
    let target = Target::new(STORE, &[("tests/singleton_driver_a", &format!("{S3}{steps}"))]);
    let expected = "create 200 412 one replace 200 412 two deleted 412 \
                    races 200 412 412 412 200 412 412 412 stranger 403";
    target.replay("nodes 1 quiet; @0ms run singleton_driver_a", 1, expected);
}

#[test]
#[ignore = "needs weed and curl"]
fn soak_the_retry_of_a_conditional_write_conflicts_only_if_the_first_attempt_had_an_effect() {
    let steps =
        "echo $(put a one 'If-None-Match: *') $(put a two 'If-None-Match: *') $(s3 a); exit 1";
    let target = Target::new(STORE, &[("tests/singleton_driver_a", &format!("{S3}{steps}"))]);
    for (fault, expected) in [("fail with 500", "500 412 one"), ("refuse with 503", "503 200 two")]
    {
        let schedule = format!(
            "nodes 1 quiet survives bad-replies
             @0ms intercept the 1st reply of s3 to clients and {fault}
             @0ms run singleton_driver_a"
        );
        target.replay(&schedule, 1, expected);
    }
}
