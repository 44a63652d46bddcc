//! The choice of a client in a target file, with its options and its login.

use crate::template::{Scope, Template};
use hyper::HeaderMap;
use schism_core::schedule::parse_duration;
use std::time::Duration;

/// How clients speak to the nodes.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub enum ClientKind {
    Redis(RedisOptions),
    Etcd(EtcdOptions),
    Postgres(PostgresOptions),
    Nats(NatsOptions),
    /// `PUT` and `GET` of this path, with `{key}` in it.
    Http {
        path: String,
    },
    /// A program that is started for each connection, and gets and answers requests as JSON lines.
    Command(Template),
    /// The nodes serve no clients.
    #[default]
    Missing,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct RedisOptions {
    /// Number of replicas that must have confirmed a write before it counts.
    pub wait: u32,
    /// Whether all keys are in one slot of a Redis Cluster, whose master counts as the leader.
    pub is_cluster: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct EtcdOptions {
    /// Whether each node answers reads from its own data.
    pub is_serializable: bool,
    /// How long a lock lasts if its holder cannot renew it; `None` for no limit.
    pub lease: Option<Duration>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct PostgresOptions {
    /// Whether a write counts although the server has sent a warning with its success.
    pub ignores_warnings: bool,
    /// One of `LEVELS`; `None` for the server's default.
    pub level: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NatsOptions {
    /// Any replica answers a direct read, and only the leader another one.
    pub is_direct: bool,
    /// The number of streams over which the keys are spread. Each has a Raft group of its own.
    pub streams: u64,
    /// Whether a stream removes a message when a consumer acknowledges it.
    pub is_work_queue: bool,
}

/// The isolation levels of SQL.
const LEVELS: [&str; 4] = ["read uncommitted", "read committed", "repeatable read", "serializable"];

/// How a built-in client identifies itself.
#[derive(Clone, Default, Debug)]
pub struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
    pub headers: HeaderMap,
}

impl ClientKind {
    /// Parses the value of `client` in a target file.
    pub fn parse(text: &str, scope: &Scope) -> Result<ClientKind, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [name, options @ ..] = &words[..] else {
            let known = "`redis`, `postgres`, `etcd`, `nats`, `http`";
            return Err(format!("expected {known}, or a command that speaks JSON lines"));
        };
        let (mut kind, known) = match (&*name.to_lowercase(), options) {
            ("redis", _) => (Self::Redis(RedisOptions::default()), "`wait=2` or `cluster`"),
            ("etcd", _) => (Self::Etcd(EtcdOptions::default()), "`serializable` or `lease=2s`"),
            ("postgres" | "postgresql", _) => (
                Self::Postgres(PostgresOptions::default()),
                "`ignore-warnings`, `read-committed`, `repeatable-read` or `serializable`",
            ),
            ("nats", _) => (
                Self::Nats(NatsOptions { is_direct: false, streams: 1, is_work_queue: false }),
                "`direct`, `work-queue`, or `streams=3` (at most 16)",
            ),
            ("http", [path]) if path.starts_with('/') && path.contains("{key}") => {
                if path.replace("{key}", "").contains('{') {
                    return Err(format!("a path has no placeholder but {{key}}, found `{path}`"));
                }
                return Ok(Self::Http { path: (*path).to_owned() });
            }
            ("http", _) => return Err("expected `http` and a path such as `/kv/{key}`".to_owned()),
            _ => return Template::parse_command(text, scope).map(Self::Command),
        };
        for option in options {
            kind.set_option(&option.to_lowercase())
                .ok_or_else(|| format!("expected an option such as {known}, found `{option}`"))?;
        }
        Ok(kind)
    }

    /// Returns `None` if the client has no such option, or its value is invalid.
    fn set_option(&mut self, option: &str) -> Option<()> {
        match (self, option.split_once('=').unwrap_or((option, ""))) {
            (Self::Redis(options), ("wait", replicas)) => options.wait = replicas.parse().ok()?,
            (Self::Redis(options), ("cluster", "")) => options.is_cluster = true,
            (Self::Etcd(options), ("serializable", "")) => options.is_serializable = true,
            (Self::Etcd(options), ("lease", time)) => {
                // etcd counts whole seconds.
                let lease = parse_duration(time).ok();
                options.lease =
                    Some(lease.filter(|time| time.subsec_nanos() == 0 && !time.is_zero())?);
            }
            (Self::Postgres(options), ("ignore-warnings", "")) => options.ignores_warnings = true,
            (Self::Postgres(options), (level, "")) if options.level.is_none() => {
                let level = level.replace(['-', '_'], " ");
                options.level = Some(LEVELS.into_iter().find(|known| *known == level)?);
            }
            (Self::Nats(options), ("direct", "")) => options.is_direct = true,
            (Self::Nats(options), ("work-queue", "")) => options.is_work_queue = true,
            (Self::Nats(options), ("streams", count)) => {
                options.streams = count.parse().ok().filter(|count| (1..=16).contains(count))?;
            }
            _ => return None,
        }
        Some(())
    }

    /// The first key of a login that this client would ignore, and the reason.
    pub fn unused_key(&self, login: &Login) -> Option<(&'static str, &'static str)> {
        let is_postgres = matches!(self, Self::Postgres(_));
        if !login.headers.is_empty() && !matches!(self, Self::Http { .. } | Self::Etcd(_)) {
            Some(("client-headers", "only the clients `http` and `etcd` send headers"))
        } else if login.database.is_some() && !is_postgres {
            Some(("client-database", "only the client `postgres` chooses a database"))
        } else if login.password.is_some() && self.command().is_some() {
            Some(("client-password", "a client command logs in by itself"))
        } else if login.user.is_some() && login.password.is_none() && !is_postgres {
            Some(("client-user", "it needs `client-password` and a built-in client"))
        } else {
            None
        }
    }

    /// The template of the client's command, if it is one.
    pub fn command(&self) -> Option<&Template> {
        match self {
            Self::Command(template) => Some(template),
            _ => None,
        }
    }

    /// Whether clients can ask a node which leader it follows.
    pub fn knows_leader(&self) -> bool {
        matches!(
            self,
            Self::Etcd(_) | Self::Nats(_) | Self::Redis(RedisOptions { is_cluster: true, .. })
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_named_with_their_options() {
        let parse = |text| ClientKind::parse(text, &Scope::default());
        let options = RedisOptions { wait: 2, is_cluster: true };
        assert_eq!(parse("Redis cluster wait=2"), Ok(ClientKind::Redis(options)));
        let options = PostgresOptions { ignores_warnings: true, level: Some("repeatable read") };
        assert_eq!(
            parse("postgres ignore-warnings repeatable-read"),
            Ok(ClientKind::Postgres(options))
        );
        assert_eq!(parse("http /kv/{key}"), Ok(ClientKind::Http { path: "/kv/{key}".to_owned() }));
        assert!(matches!(parse("python3 client.py {port}"), Ok(ClientKind::Command(_))));
        let error = parse("redis wait").expect_err("it has no number");
        assert_eq!(error, "expected an option such as `wait=2` or `cluster`, found `wait`");
        for invalid in ["", "http kv", "http /{id}/{key}", "postgres x", "etcd lease=1500ms"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }
}
