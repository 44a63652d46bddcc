//! The services that Maelstrom offers to nodes: the stores `lin-kv`, `seq-kv` and `lww-kv`, and the
//! timestamps of `lin-tso`.

use schism::Seed;
use schism::seed::Draws;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The services of one cluster. Nodes can always reach them.
pub(super) struct Services {
    linearizable: Store,
    sequential: SequentialStore,
    replicas: [ReplicaStore; REPLICAS],
    last_timestamp: u64,
    draws: Draws,
}

/// Values by their keys, which are JSON texts.
type Store = BTreeMap<String, Value>;

/// Values with the timestamps of their last writes.
type ReplicaStore = BTreeMap<String, (u64, Value)>;

/// Number of replicas of `lww-kv`.
const REPLICAS: usize = 2;
/// Number of past states that `seq-kv` may show.
const STATES_MAX: usize = 32;

/// A sequentially consistent store: a read may show a past state, but never an older one than the same
/// node has seen before.
#[derive(Default)]
struct SequentialStore {
    /// The recent values of each key, each with the number of the first state that has it.
    versions: BTreeMap<String, Vec<(usize, Value)>>,
    /// Number of the newest state.
    newest: usize,
    /// The newest state that each node has seen.
    seen: BTreeMap<String, usize>,
}

impl Services {
    pub(super) fn new() -> Services {
        Services {
            linearizable: Store::new(),
            sequential: SequentialStore::default(),
            replicas: Default::default(),
            last_timestamp: 0,
            draws: Seed(0).draws(),
        }
    }

    /// Whether a service has this name.
    pub(super) fn contains(name: &str) -> bool {
        ["lin-kv", "seq-kv", "lww-kv", "lin-tso"].contains(&name)
    }

    /// Handles the request of a node, and returns the body of the answer without its ids.
    pub(super) fn handle(&mut self, service: &str, node: &str, body: &Value) -> Value {
        let key = body["key"].to_string();
        match service {
            "lin-tso" if body["type"] == "ts" => {
                self.last_timestamp += 1;
                json!({ "type": "ts_ok", "ts": self.last_timestamp - 1 })
            }
            "lin-tso" => unsupported(body),
            "seq-kv" => self.sequential.handle(&key, node, body, &mut self.draws),
            "lww-kv" => self.handle_by_replica(key, body),
            _ => {
                let (answer, value) = execute(self.linearizable.get(&key), body);
                self.linearizable.extend(value.map(|value| (key, value)));
                answer
            }
        }
    }

    /// Copies the newer values of a random replica to another, and lets a random one answer.
    fn handle_by_replica(&mut self, key: String, body: &Value) -> Value {
        let [source, target, server] = [(); 3].map(|()| self.draws.below(REPLICAS as u64) as usize);
        for (key, (written, value)) in self.replicas[source].clone() {
            let entry = self.replicas[target].entry(key).or_default();
            if written > entry.0 {
                *entry = (written, value);
            }
        }
        let replica = &mut self.replicas[server];
        let (answer, value) = execute(replica.get(&key).map(|(_, value)| value), body);
        if let Some(value) = value {
            self.last_timestamp += 1;
            replica.insert(key, (self.last_timestamp, value));
        }
        answer
    }
}

impl SequentialStore {
    fn handle(&mut self, key: &str, node: &str, body: &Value, draws: &mut Draws) -> Value {
        let oldest = self.newest.saturating_sub(STATES_MAX - 1);
        let seen = self.seen.entry(node.to_owned()).or_default();
        *seen = draws.between(oldest.max(*seen) as u64, self.newest as u64) as usize;
        let versions = self.versions.entry(key.to_owned()).or_default();
        let shown = versions.iter().rfind(|(state, _)| *state <= *seen).map(|(_, value)| value);
        let (answer, value) = execute(shown, body);
        if value.is_none() || value.as_ref() == shown {
            return answer;
        }
        // A change takes effect on the newest state, so that all nodes see the same order.
        let (answer, value) = execute(versions.last().map(|(_, value)| value), body);
        self.newest += 1;
        *seen = self.newest;
        versions.extend(value.map(|value| (self.newest, value)));
        if versions.len() > STATES_MAX {
            versions.remove(0);
        }
        answer
    }
}

/// Executes a request on the value of its key. Returns the answer, and the new value if it changes.
fn execute(current: Option<&Value>, body: &Value) -> (Value, Option<Value>) {
    let missing = || json!({ "type": "error", "code": 20, "text": "key does not exist" });
    match (body["type"].as_str(), current) {
        (Some("read"), Some(value)) => (json!({ "type": "read_ok", "value": value }), None),
        (Some("read"), None) => (missing(), None),
        (Some("write"), _) => (json!({ "type": "write_ok" }), Some(body["value"].clone())),
        (Some("cas"), Some(value)) if *value != body["from"] => {
            let text = format!("current value {value} is not {}", body["from"]);
            (json!({ "type": "error", "code": 22, "text": text }), None)
        }
        (Some("cas"), None) if body["create_if_not_exists"] != true => (missing(), None),
        (Some("cas"), _) => (json!({ "type": "cas_ok" }), Some(body["to"].clone())),
        _ => (unsupported(body), None),
    }
}

fn unsupported(body: &Value) -> Value {
    let text = format!("this service has no request of the type {}", body["type"]);
    json!({ "type": "error", "code": 10, "text": text })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(value: u64) -> Value {
        json!({ "type": "write", "key": "x", "value": value })
    }

    fn read() -> Value {
        json!({ "type": "read", "key": "x" })
    }

    #[test]
    fn stores_answer_as_the_protocol_says() {
        for service in ["lin-kv", "seq-kv"] {
            let mut services = Services::new();
            let mut kind = |mut body: Value| {
                body["key"] = "x".into();
                let answer = services.handle(service, "n1", &body);
                answer["code"]
                    .as_u64()
                    .map_or_else(|| answer["type"].to_string(), |c| c.to_string())
            };
            assert_eq!(kind(json!({ "type": "read" })), "20");
            assert_eq!(kind(json!({ "type": "cas", "from": 1, "to": 2 })), "20");
            let create = json!({ "type": "cas", "from": 1, "to": 2, "create_if_not_exists": true });
            assert_eq!(kind(create), "\"cas_ok\"");
            assert_eq!(kind(json!({ "type": "cas", "from": 1, "to": 3 })), "22");
            assert_eq!(kind(json!({ "type": "cas", "from": 2, "to": 3 })), "\"cas_ok\"");
            assert_eq!(kind(json!({ "type": "delete" })), "10");
        }
    }

    #[test]
    fn a_sequential_store_shows_old_values_but_never_goes_back() {
        let mut services = Services::new();
        let mut is_stale = false;
        let mut last = 0;
        for value in 1..200 {
            services.handle("seq-kv", "n1", &write(value));
            let own = services.handle("seq-kv", "n1", &read());
            assert_eq!(own["value"], value, "a node sees its own writes");
            let found = services.handle("seq-kv", "n2", &read())["value"].as_u64().unwrap_or(0);
            assert!(found >= last, "{found} after {last}");
            is_stale |= found < value;
            last = found;
        }
        assert!(is_stale);
    }

    #[test]
    fn replicas_agree_in_the_end() {
        let mut services = Services::new();
        (1..=20).for_each(|value| drop(services.handle("lww-kv", "n1", &write(value))));
        let reads = (0..100).map(|_| services.handle("lww-kv", "n1", &read()));
        assert!(reads.skip(50).all(|answer| answer["value"] == 20));
    }

    #[test]
    fn timestamps_rise() {
        let mut services = Services::new();
        let mut next = || services.handle("lin-tso", "n1", &json!({ "type": "ts" }))["ts"].as_u64();
        assert!(next() < next());
    }
}
