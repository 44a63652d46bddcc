//! The parts of the output of `docker compose config --format json` that Schism reads. Each field `others` has the
//! remaining keys, which `keys.rs` classifies.

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) type Others = BTreeMap<String, Value>;

/// A text, which may be written as a number or a boolean.
#[derive(Clone, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Scalar(pub String);

impl TryFrom<Value> for Scalar {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Scalar, &'static str> {
        match value {
            Value::String(text) => Ok(Scalar(text)),
            Value::Number(_) | Value::Bool(_) => Ok(Scalar(value.to_string())),
            _ => Err("expected a text"),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Project {
    pub name: Option<String>,
    pub services: BTreeMap<String, Service>,
    pub volumes: BTreeMap<String, Option<Resource>>,
    pub networks: BTreeMap<String, Option<Resource>>,
    pub secrets: BTreeMap<String, Resource>,
    pub configs: BTreeMap<String, Resource>,
    #[serde(flatten)]
    pub others: Others,
}

/// The definition of a volume, a network, a secret or a configuration.
#[derive(Deserialize)]
pub(super) struct Resource {
    pub name: Option<String>,
    pub file: Option<String>,
    pub content: Option<String>,
    /// The variable that has the content.
    pub environment: Option<String>,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub image: Option<String>,
    /// Its keys describe how the user builds the image, so none of them matters here.
    pub build: Option<Value>,
    pub platform: Option<String>,
    pub command: Option<Vec<Scalar>>,
    pub entrypoint: Option<Vec<Scalar>>,
    pub environment: BTreeMap<String, Option<Scalar>>,
    pub user: Option<Scalar>,
    pub working_dir: Option<Scalar>,
    pub hostname: Option<Scalar>,
    pub container_name: Option<String>,
    pub links: Vec<String>,
    pub networks: BTreeMap<String, Option<Network>>,
    pub network_mode: Option<String>,
    pub extra_hosts: Vec<String>,
    pub ports: Vec<Port>,
    pub expose: Vec<Scalar>,
    pub volumes: Vec<Mount>,
    pub volumes_from: Vec<String>,
    pub tmpfs: Vec<String>,
    pub secrets: Vec<Grant>,
    pub configs: Vec<Grant>,
    pub init: bool,
    pub read_only: bool,
    pub stdin_open: bool,
    pub stop_signal: Option<Scalar>,
    pub stop_grace_period: Option<String>,
    pub restart: Option<Scalar>,
    pub healthcheck: Option<HealthCheck>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub scale: Option<i64>,
    pub deploy: Deploy,
    #[serde(flatten)]
    pub others: Others,
}

impl Service {
    pub(super) fn replicas(&self) -> Option<i64> {
        self.deploy.replicas.or(self.scale)
    }

    pub(super) fn has_containers(&self) -> bool {
        self.scale != Some(0) && self.deploy.replicas != Some(0)
    }
}

#[derive(Deserialize)]
pub(super) struct Network {
    pub ipv4_address: Option<String>,
    #[serde(default)]
    pub aliases: Vec<String>,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Deserialize)]
pub(super) struct Port {
    pub target: Scalar,
    pub published: Option<Scalar>,
    pub protocol: Option<String>,
    pub host_ip: Option<String>,
    #[serde(flatten)]
    pub others: Others,
}

impl Port {
    pub(super) fn protocol(&self) -> String {
        self.protocol.as_deref().filter(|it| !it.is_empty()).unwrap_or("tcp").to_lowercase()
    }
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Mount {
    pub r#type: String,
    pub source: String,
    pub target: String,
    pub read_only: bool,
    pub bind: MountOptions,
    pub volume: MountOptions,
    pub tmpfs: Others,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct MountOptions {
    pub create_host_path: Option<bool>,
    pub nocopy: bool,
    #[serde(flatten)]
    pub others: Others,
}

/// The access of a service to a secret or a configuration.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Grant {
    Short(String),
    Long(Box<LongGrant>),
}

#[derive(Clone, Default, Deserialize)]
pub(super) struct LongGrant {
    pub source: String,
    pub target: Option<String>,
    pub mode: Option<Value>,
    pub uid: Option<Value>,
    pub gid: Option<Value>,
    #[serde(flatten)]
    pub others: Others,
}

impl Grant {
    pub(super) fn to_long(&self) -> LongGrant {
        match self {
            Grant::Short(name) => LongGrant { source: name.clone(), ..LongGrant::default() },
            Grant::Long(grant) => (**grant).clone(),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthCheck {
    pub test: Vec<String>,
    pub disable: bool,
    pub interval: Option<String>,
    pub timeout: Option<String>,
    pub retries: Option<u32>,
    pub start_period: Option<String>,
    pub start_interval: Option<String>,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Deserialize)]
pub(super) struct Dependency {
    #[serde(default)]
    pub condition: String,
    pub required: Option<bool>,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Default, Deserialize)]
pub(super) struct Deploy {
    pub replicas: Option<i64>,
    pub restart_policy: Option<RestartPolicy>,
    #[serde(flatten)]
    pub others: Others,
}

#[derive(Deserialize)]
pub(super) struct RestartPolicy {
    #[serde(default)]
    pub condition: String,
    pub max_attempts: Option<u32>,
    #[serde(flatten)]
    pub others: Others,
}
