//! Tests the keys that `s3-bucket` implies. The tests of the command run the server.

use crate::system::{Role, Topology};
use crate::tools::NoTools;
use std::path::Path;

const APP: &str = "version = 6\nnodes = 2\nstart = 'true'\nclient = 'redis'\npromise = 'recovers'
                   roles.app = {}\nroles.worker.client = false\n";

fn parse(keys: &str) -> Result<Topology, String> {
    let topology = Topology::parse_in(Path::new("."), &format!("{APP}{keys}"), &[], &NoTools);
    topology.map_err(|error| error.to_string())
}

#[test]
fn other_roles_wait_for_the_store_and_get_its_variables() {
    let keys = "roles.s3.s3-bucket = 'logs'\nenv = { AWS_SECRET_ACCESS_KEY = 'mine', OTHER = 1 }";
    let topology = parse(keys).expect("it is valid");
    let shape = |role: &Role| (role.name.clone(), role.numbers.len(), role.after.clone());
    assert_eq!(
        Vec::from_iter(topology.roles.iter().map(shape)),
        [("s3".into(), 1, vec![]), ("app".into(), 2, vec![0]), ("worker".into(), 2, vec![0])]
    );
    let variables = |index: usize| {
        let env = &topology.roles[index].spec.source.keys.env;
        Vec::from_iter(env.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
    };
    assert_eq!(variables(0), "AWS_ACCESS_KEY_ID=schism-access-key AWS_SECRET_ACCESS_KEY=mine");
    assert_eq!(
        variables(1),
        "AWS_ACCESS_KEY_ID=schism-access-key AWS_ALLOW_HTTP=true AWS_BUCKET=logs AWS_DEFAULT_REGION=us-east-1 \
         AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=http://s3:8333 AWS_REGION=us-east-1 \
         AWS_SECRET_ACCESS_KEY=mine OTHER=1"
    );
    assert!(!topology.roles[0].spec.has_client());
}

#[test]
fn only_the_network_of_the_store_has_faults() {
    let keys = "roles.s3.s3-bucket = 'logs'\nsurvives = 'power-loss pauses of app partitions'";
    let topology = parse(keys).expect("it is valid");
    let claim = &topology.claims.survives;
    assert_eq!(
        claim.to_string(),
        "power-loss of app power-loss of worker pauses of app partitions"
    );
    assert!(topology.verify_parts_of_claim(claim).is_ok());
    for (words, expected) in [
        (
            "crashes",
            "`crashes` must not hit the object store `s3`; name another role, as in `crashes of app`",
        ),
        (
            "damage of s3",
            "`damage` must not hit the object store `s3`; name another role, as in `damage of app`",
        ),
        (
            "memory:90..95",
            "`memory` cannot be limited to roles, and the object store `s3` does not tolerate it",
        ),
    ] {
        let error = topology.verify_parts_of_claim(&words.parse().expect(words)).expect_err(words);
        assert_eq!(error.to_string(), expected);
    }
}

#[test]
fn mistakes_in_a_store_are_named() {
    for (keys, expected) in [
        ("s3-bucket = 'logs'", "`s3-bucket`: only a role can have it"),
        (
            "roles.s3.s3-bucket = \"My'Logs\"",
            "[roles.s3]: `s3-bucket`: expected 3 to 63 lowercase letters, digits and `-`, found \"My'Logs\"",
        ),
        (
            "roles.s3 = { s3-bucket = 'logs', nodes = 3 }",
            "[roles.s3]: `nodes`: an object store is one node that runs `weed`",
        ),
        (
            "roles.second.s3-bucket = 'two'\nroles.first.s3-bucket = 'one'",
            "[roles.second]: `s3-bucket`: `first` is an object store already, and a system can have one",
        ),
    ] {
        assert_eq!(parse(keys).expect_err(keys), format!("{expected}\n  --> line 8"));
    }
}
