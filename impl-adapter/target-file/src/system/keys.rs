//! The table of the keys of target files. Each row gives the description, the type, the scope and the inheritance of
//! one key. The reader, the JSON Schema and the page of keys in the manual come from these rows.

use super::migrate::VERSION;
use super::search_order::FirstFolders;
use super::{SIMULATED_NODES_MAX, workload_names};
use crate::faults::NetworkKind;
use crate::template;
use Kind::*;
use Scope::*;
use schism_reference::Protocol;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Every writer has a connection, or a process if the client is a command.
const WRITERS_MAX: i64 = 1_000;
const COUNT_MAX: i64 = u32::MAX as i64;

/// The type of a key's value.
pub(super) enum Kind {
    Text,
    /// A text, or an array of words that are quoted as for a shell.
    Words,
    /// Words that can contain placeholders and secrets.
    Command,
    /// A text, or an array whose items are joined by this separator.
    List(&'static str),
    /// A list of the names of roles.
    Names,
    /// An array, or a text with one item in each line.
    Lines,
    /// One of these words.
    Choice(Vec<&'static str>),
    /// Any phrase. Editors suggest these.
    SuchAs(&'static [&'static str]),
    /// The bounds are inclusive.
    Integer(i64, i64),
    Flag,
    /// A time with a unit. Under its name with `-ms`, the key takes a number.
    Time,
    /// A text, a number or a boolean. Here `false` is a value, and removes nothing.
    Scalar,
    /// One scalar, or an array of them.
    Scalars,
    /// The regular expressions of one fact.
    Patterns,
    /// A table of texts that is inherited as a whole.
    Headers,
    /// A table with these keys that is inherited as a whole.
    Record(&'static [Key]),
    /// A table whose names the user chooses. Each entry is inherited separately.
    Entries(Box<Kind>),
    /// A table that overrides keys of the table around it.
    Overrides(Level),
}

/// The part of a system that a key describes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Scope {
    /// Only the top level can have the key.
    System,
    /// The replication group of a role. The top level gives the default.
    Group,
    /// The nodes of a role. The top level gives the default.
    Role,
}

/// A table in which keys are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Top,
    Role,
    Upgraded,
}

/// A further rule for a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Required,
    DefaultsTo(&'static str),
    /// It is an error without that key, and is removed together with it.
    Needs(&'static str),
    /// It is removed together with that key, but does not need it.
    RemovedWith(&'static str),
    /// A file that sets that key does not inherit this one through `extends`.
    ResetBy(&'static str),
    /// The boolean stands for this text.
    Spelling(bool, &'static str),
    /// `[upgraded]` can change it. The other keys decide how the cluster forms, or how clients reach it.
    Upgradable,
    /// A role that runs `once` can have it.
    ForJobs,
    /// The top level cannot give a default.
    OnlyInRoles,
}

/// One row of the table.
pub(super) struct Key {
    pub name: String,
    /// In Markdown, with links that are relative to `docs/reference`.
    pub description: &'static str,
    pub kind: Kind,
    pub scope: Scope,
    pub rules: &'static [Rule],
}

impl Key {
    /// The keys of the top level, of roles and of `[upgraded]`.
    pub(super) fn all() -> impl Iterator<Item = &'static Key> {
        SYSTEM_KEYS.iter().chain(&*ROLE_KEYS).chain(&*CONTAINER_KEYS)
    }

    /// The key with which a path such as `env.HOME` begins.
    pub(super) fn of(path: &str) -> Option<&'static Key> {
        let name = path.split('.').next()?;
        Key::all().find(|key| key.name == name)
    }

    /// Why a table cannot have this key; `None` if it can.
    pub(super) fn misplacement(&self, level: Level) -> Option<&'static str> {
        Some(match level {
            Level::Top if self.rules.contains(&Rule::OnlyInRoles) => "only a role can have it",
            Level::Role if self.scope == System => {
                "it concerns the whole system, so write it above the first table"
            }
            Level::Upgraded if !self.rules.contains(&Rule::Upgradable) => {
                "an upgrade cannot change it"
            }
            _ => return None,
        })
    }

    pub(super) fn default(&self) -> Option<&'static str> {
        self.rules.iter().find_map(|rule| match rule {
            Rule::DefaultsTo(text) => Some(*text),
            _ => None,
        })
    }
}

/// The rules of the key with which a path begins.
pub(super) fn rules_of(path: &str) -> &'static [Rule] {
    Key::of(path).map_or(&[], |key| key.rules)
}

/// Defines a list of keys, and a struct with a field for each row that names a Rust type. A row has the form
/// `name: Type = Kind, Scope, Rule...;`. The fields after `with` are no keys.
macro_rules! keys {
    ($list:ident, $name:ident {
        $($(#[doc = $doc:literal])+ $field:ident $(: $type:ty)? = $kind:expr, $scope:ident $(, $rule:expr)*;)+
    } $(with { $($(#[$comment:meta])* $other:ident: $other_type:ty,)+ })?) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        #[serde(default, rename_all = "kebab-case")]
        pub(super) struct $name {
            $($(pub(super) $field: $type,)?)+
            $($($(#[$comment])* pub(super) $other: $other_type,)+)?
        }

        pub(super) static $list: LazyLock<Vec<Key>> = LazyLock::new(|| {
            #[allow(unused_imports, reason = "some lists have no rules")]
            use Rule::*;
            vec![$(Key {
                name: stringify!($field).replace('_', "-"),
                description: concat!($($doc),+).trim(),
                kind: $kind,
                scope: $scope,
                rules: &[$($rule),*],
            }),+]
        });
    };
}

keys! { SYSTEM_KEYS, SystemKeys {
    /// The [version](#versions) of the file format.
    version: Option<u32> = Integer(1, VERSION.into()), System;
    /// The file to inherit keys from: a name from `schism list systems`, or the relative path of a target file or a
    /// [Compose file](../howto/check-a-whole-system.md#test-a-compose-application).
    extends = Text, System;
    /// A short description of the target, which `schism list` shows.
    description: String = Text, System;
    /// The packages that Schism suggests installing if a program is missing.
    install: Option<String> = List(" "), System;
    /// The user account under which your programs run if you start Schism as root.
    user: Option<String> = Text, System;
    /// How nodes are connected: `proxy` or [`namespaces`](../howto/check-a-running-system.md#lose-packets). Real
    /// execution needs namespaces for UDP and packet loss.
    network: NetworkKind = Choice(vec!["proxy", "namespaces"]), System, DefaultsTo("proxy");
    /// `virtual` runs the programs [in simulation](simulated-kernel.md), and `real` runs them as ordinary processes. By
    /// default, Schism simulates them if it can.
    time: Option<String> = Choice(vec!["virtual", "real"]), System;
    /// The date at which the simulated clocks start, such as `2027-01-31`. The default is 2030-01-01, unless your
    /// [certificates](../howto/check-a-whole-system.md#certificates-and-the-date) are not valid then.
    date: Option<String> = Text, System;
    /// A table for each service of a [larger system](../howto/check-a-whole-system.md). The name of a role is also
    /// its host name.
    roles = Entries(Overrides(Level::Role).into()), System;
    /// A directory with your own test commands.
    tests = Text, System;
    /// The [operations](#workloads) that clients send: `put-get` by default.
    workload: Option<String> = Choice(workload_names()), System, Needs("client"), ResetBy("operations");
    /// `true` [adds operations](#mixed-workloads) that expose more bugs, such as increments that reveal a write that
    /// was applied twice.
    mixed: bool = Flag, System, Needs("client"),
        ResetBy("client"), ResetBy("workload"), ResetBy("operations"), ResetBy("judge");
    /// Number of additional clients that write continuously while faults are injected. Each write uses a new key,
    /// which is read back at the end.
    writers: u32 = Integer(0, WRITERS_MAX), System, Needs("client");
    /// The size of the [largest value](#large-values) that clients write, such as `64kB`.
    largest_value: Option<String> = Text, System, Needs("client");
    /// The [consistency guarantee](#guarantees) to check, such as `linearizable`.
    promise: Option<String> = SuchAs(&["linearizable", "keeps-writes", "durable-after-flush", "eventual", "sequential", "invariants", "at-least-once", "exactly-once", "recovers"]),
        System, Needs("client"), ResetBy("operations");
    /// [Your own operations](../howto/check-your-own-model.md) for a client command.
    operations: Option<Vec<String>> = Lines, System, Needs("client");
    /// The operation that Schism sends after all faults have ended, to test that the system has recovered. It must be
    /// one of your `operations`.
    probe: Option<String> = Words, System, Needs("client"), Needs("operations"), ResetBy("operations");
    /// Your own [checker](../howto/check-your-own-model.md#your-own-checker): a command that reads the events of a
    /// run, and exits with 1 if they are incorrect.
    judge: Option<String> = Command, System;
    /// `true` reuses one `judge` process for many runs, instead of starting one for each run.
    judge_stays_alive: bool = Flag, System, Needs("judge"), ResetBy("judge");
    /// How long `judge` may take for one run: 60 s by default.
    judge_timeout: Option<String> = Time, System, Needs("judge");
    /// The fault model. With `down:1`, at most one node is down at a time. `schism list faults` shows all faults.
    survives: String = List(" "), System, DefaultsTo("crashes stops pauses partitions down:1");
    /// Requires the system to [keep serving during faults](properties.md#available), as in `majority within 10s`.
    available: Option<String> = Words, System;
    /// Error responses that your tests [provoke on purpose](../howto/check-a-whole-system.md#evidence-from-tests), so
    /// that they count as successful: a kind of request, a status, or both, as in `["POST /crash 500", "404"]`.
    expected_errors: Option<Vec<String>> = Lines, System, Needs("tests");
    /// The level of each kind of [warning](crashes.md#warnings): `{ all = "deny", traffic = "allow" }`. By
    /// default, one that shows a bug fails the check.
    warnings: BTreeMap<String, String> = Entries(Choice(vec!["allow", "warn", "deny"]).into()), System;
    /// Server [settings that the search varies](#settings), each with a list of values.
    settings: BTreeMap<String, Vec<String>> = Entries(Scalars.into()), System, ForJobs;
    /// A table for each additional [replication group](#replication-groups) that runs on the same
    /// nodes.
    groups: BTreeMap<String, GroupKeys> = Entries(Record(&GROUP_KEYS).into()), System;
    /// The timing parameters of a [gossip protocol](facts.md#membership), from which Schism derives deadlines for
    /// failure detection.
    membership: Option<MembershipKeys> = Record(&MEMBERSHIP_KEYS), System;
    /// The [protocol](protocols.md) whose facts the nodes report. Its own rules then fail the check.
    protocol: Option<String> = Choice(Protocol::ALL.iter().map(|it| it.name()).collect()), System;
    /// The [rules about facts](facts.md#turn-a-clause-off) that Schism should not check, such as `["a vote
    /// never changes"]`.
    skip_clauses: Option<Vec<String>> = Lines, System;
    /// How long a client waits for a response: 500 ms by default.
    client_timeout: Option<String> = Time, System;
    /// How long a fault must last to affect your system, such as the time to elect a leader: 20 ms by default. Schism
    /// uses it if timeouts are not measured, as under real execution.
    longest_pause: Option<String> = Time, System;
    /// The system's longest internal timeout. Schism generates faults that last long enough to trigger it. In
    /// simulation, it is [measured](../explanation/search.md#timeouts) by default.
    longest_timeout: Option<String> = Time, System;
    /// How long the cluster may take to [recover](properties.md#converges) after all faults have ended: 15 s by
    /// default. A simulated search raises the default to at least 90 s,
    /// [unless `available` is set](properties.md#converges).
    settle: Option<String> = Time, System;
    /// The time limit for each stage of [cluster setup](#cluster-setup): 60 s by default.
    start_timeout: Option<String> = Time, System;
    /// `true` treats the files written during cluster setup as synced, so that a
    /// [power loss](faults.md#power-loss) cannot destroy them.
    sync_setup: bool = Flag, System;
}}

keys! { ROLE_KEYS, RoleKeys {
    /// Number of nodes. A system can have up to 16 nodes in total. The limit rises to 64 if you use containers, or if
    /// you set both `roles` and `network = "namespaces"`.
    nodes: u32 = Integer(1, SIMULATED_NODES_MAX.into()), Role, Required;
    /// The command that starts a node. It may daemonise, because Schism tracks all of its child processes.
    start: String = Command, Role, Required, Upgradable, ForJobs;
    /// Replaces the `ENTRYPOINT` of an [image](containers.md#keys), as `start` replaces its `CMD`.
    entrypoint: Option<String> = Command, Role, Needs("image"), Upgradable, ForJobs;
    /// The [restart policy](#restarts) for a node that exits by itself: `always`, `on-failure`, or `on-failure:3`.
    restart: Option<String> = Words, Role, Spelling(true, "always"), Spelling(false, "no");
    /// The working directory of the node's commands: `{dir}` by default, or that of the image. Without an image, a
    /// relative path starts at `{here}`. Needs virtual time.
    workdir: Option<String> = Text, Role, RemovedWith("image"), ForJobs;
    /// The signal that asks the node to shut down: `SIGTERM` by default, or that of the image. Needs virtual time.
    stop_signal: Option<String> = Text, Role, RemovedWith("image"), ForJobs;
    /// The time from the stop signal to `SIGKILL`: 10 s by default. Needs virtual time.
    stop_timeout: Option<String> = Time, Role, RemovedWith("image"), ForJobs;
    /// Regular expressions for [log lines that fail the check](crashes.md#fatal-log-lines).
    fatal_log: Option<Vec<String>> = Lines, Role;
    /// The [ends of child processes](crashes.md#error-exits) that are routine: a program, a status or a signal, or a
    /// program with one of these, as in `["grep 1", "probe SIGILL"]`.
    expected_exits: Option<Vec<String>> = Lines, Role;
    /// A command that initialises the cluster. It runs on the first node once all nodes are listening, and is retried
    /// until it succeeds.
    setup: Option<String> = Command, Role;
    /// A command that runs in the directory of a node before its first start.
    prepare: Option<String> = Command, Role;
    /// `true` runs `prepare` only once and copies the resulting directory to every node. A shared `prepare` command
    /// cannot use `files` or node-specific variables.
    prepare_once: bool = Flag, Role, ResetBy("prepare");
    /// A command or a [probe](#probes) that succeeds once a node can serve clients. By default, a node is ready when
    /// it accepts connections.
    ready: Option<String> = Command, Role, Upgradable;
    /// A command or a probe that must succeed on every node, both after setup and after all faults have ended. The
    /// health check runs only in simulation, and reports list it among the test commands. `none` disables an image's
    /// health check.
    health: Option<String> = Command, Role, Spelling(false, "none"), Upgradable;
    /// Runs `health` [as Docker does](containers.md#health-checks): `{ interval = "5s", retries = 10 }`. The table can
    /// also have `timeout`, `start-period` and `start-interval`.
    health_timing: Option<HealthKeys> = Record(&HEALTH_KEYS), Role;
    /// A second program that runs on each node and suffers the same faults, such as Redis Sentinel. It must not exit
    /// with an error. It listens on `{sidecar_port}`, and other nodes connect to `{public_sidecar_port}`.
    sidecar: Option<String> = Command, Role, Upgradable;
    /// Names for additional ports between nodes. For example, `["bus"]` defines the placeholders `{bus_port}` and
    /// `{public_bus_port}`.
    ports: String = List(" "), Role;
    /// A fixed port number to use as `{port}` in simulation.
    port: Option<u16> = Integer(1, u16::MAX.into()), Role;
    /// Environment variables for all commands, such as `{ NAME = "n{id}" }`.
    env: BTreeMap<String, String> = Entries(Scalar.into()), Role, Upgradable, ForJobs;
    /// Configuration files to generate for each node, from templates that may contain placeholders:
    /// `{ "db.conf" = "db.conf.in" }`.
    files: BTreeMap<String, String> = Entries(Text.into()), Role, Upgradable;
    /// Additional [directories to search for programs](#cluster-setup), such as `"{here}/venv/bin"`.
    path: Option<String> = List(":"), Role, Upgradable, ForJobs;
    /// The URL of a node's [Prometheus metrics](#metrics): `http://{host}:{port}/metrics`.
    metrics: Option<String> = Text, Role, ResetBy("start"), ResetBy("client"), Upgradable;
    /// The roles that must be ready before this one first starts.
    after: String = Names, Role, OnlyInRoles, ForJobs;
    /// Startup conditions [as in Compose](containers.md#dependencies), such as `{ db = "healthy" }`. A condition is
    /// `started`, `healthy`, `completed` or `ended`, and takes precedence over `after`.
    depends_on: BTreeMap<String, String> = Entries(Choice(vec!["started", "healthy", "completed", "ended"]).into()),
        Role, OnlyInRoles, ForJobs;
    /// The role whose [network stack and faults](containers.md#shared-network-stacks) this container shares.
    network_of: Option<String> = Names, Role, Needs("image"), OnlyInRoles, ForJobs;
    /// `true` makes the role a one-off job, such as a migration, which must exit with code 0.
    once: bool = Flag, Role, OnlyInRoles, ForJobs;
    /// Makes the role an [S3-compatible object store](../howto/test-with-an-object-store.md) with a bucket of this
    /// name. All programs get its address and credentials in the variables of AWS.
    s3_bucket: Option<String> = Text, Role, OnlyInRoles;
    /// The keys that differ after an [upgrade](../howto/check-a-whole-system.md#upgrade).
    upgraded = Overrides(Level::Upgraded), Role, ForJobs;
    /// How [clients](#clients) speak to a node: `http /{key}`, `redis`, `postgres`, `etcd`, `nats`, or a command.
    client: Option<String> = Command, Role;
    /// The user name of a built-in client.
    client_user: Option<String> = Text, Role, Needs("client");
    /// The password of a built-in client.
    client_password: Option<String> = Text, Role, Needs("client");
    /// The database that the `postgres` client connects to.
    client_database: Option<String> = Text, Role, Needs("client");
    /// Headers for `http` and `etcd`: `{ Authorization = "Bearer x" }`.
    client_headers: BTreeMap<String, String> = Headers, Role, Needs("client");
    /// Regular expressions for [error messages](#your-servers-own-errors) that mean that the request definitely
    /// failed.
    client_refusals: Vec<String> = Lines, Role, Needs("client");
    /// Regular expressions for errors that redirect the client. The capture group `(?<to>...)` names the node to try
    /// instead.
    client_redirects: Vec<String> = Lines, Role, Needs("client");
    /// Where clients send requests: to `any` node, to the `leader`, or always to the same node (`sticky`). With
    /// `leader`, some reads deliberately go to a deposed leader.
    requests: String = Choice(vec!["any", "leader", "sticky"]), Role, DefaultsTo("any"), Needs("client");
    /// The name of the [replication group](#replication-groups) to which the nodes of a role belong.
    group: Option<String> = Text, Role;
    /// A template for one node's entry in the [member list](#placeholders), such as `{id}={host}:{public_port}`.
    member: Option<String> = Command, Group;
    /// A command or a probe that succeeds only on a leader. If your program reports leadership in
    /// [facts](facts.md), write `leads = "facts"`.
    leads: Option<String> = Command, Group, Upgradable;
    /// A command that prints a leader's current [term](#terms-and-members).
    term: Option<String> = Command, Group, Upgradable;
    /// A command that prints a node's view of the [cluster membership](#terms-and-members), one member per line.
    list_members: Option<String> = Command, Group;
    /// Regular expressions that extract [facts](facts.md) from a node's output. Write `facts = true` to always
    /// keep the patterns of the file that you extend.
    facts: BTreeMap<String, Vec<String>> = Entries(Patterns.into()), Group,
        ResetBy("start"), ResetBy("leads"), ResetBy("term"), Upgradable;
    /// A command that prints a hash of a node's data. After all faults have ended,
    /// [all nodes must print the same hash](../howto/check-a-running-system.md#find-nodes-with-different-data).
    digest: Option<String> = Command, Group, Upgradable;
    /// A command that saves the data of a node as `{backup}`, a file or a directory.
    backup: Option<String> = Command, Group,
        Needs("client"), Needs("restore"), ResetBy("workload"), ResetBy("operations"), Upgradable;
    /// A command that restores `{backup}` into the directory of a new node.
    restore: Option<String> = Command, Group, Needs("client"), Needs("backup"), ResetBy("workload"), ResetBy("operations");
    /// A command that makes a node the leader, for systems without automatic failover. Schism runs it when the leader
    /// is down; `schism show redis` has an example.
    promote: Option<String> = Command, Group, Upgradable;
    /// A command that prints a node's replication position. Schism promotes the node with the highest one.
    progress: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// A command that points a follower at the new leader. It is retried until the follower is ready.
    follow: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// Extra arguments for starting a node as a follower. In the `start` command, `{follower}` expands to these
    /// arguments on a follower, and to nothing on the leader.
    follower: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// A command that prepares the directory of a new follower.
    join: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// The [actions](#actions) of an operator.
    actions: BTreeMap<String, ActionKeys> = Entries(Record(&ACTION_KEYS).into()), Role;
    /// A command that removes a node from the cluster. It is shorthand for a
    /// [membership action](#membership-changes).
    remove_member: Option<String> = Command, Group, Needs("add-member"), Upgradable;
    /// A command that undoes `remove-member`.
    add_member: Option<String> = Command, Group, Needs("remove-member"), Upgradable;
    /// Number of nodes in the initial cluster. The remaining nodes join later.
    initial_members: Option<u32> = Integer(1, COUNT_MAX), Group;
    /// Membership changes never reduce the cluster below this size: 2 by default.
    min_members: Option<u32> = Integer(1, COUNT_MAX), Group;
} with {
    first_folders: FirstFolders,
    scope: template::Scope,
    /// The user's other file from which a key was taken.
    bases: BTreeMap<String, String>,
    /// Whether `port` comes from a Compose file, which does not promise that anything listens there.
    is_port_from_compose: bool,
    /// The values of all keys that are commands.
    #[serde(skip)]
    commands: Vec<String>,
}}

keys! { CONTAINER_KEYS, ContainerKeys {
    /// The container [image](#images): an archive written by `docker save`, an OCI layout, or an image name.
    image: String = Text, Role, Upgradable, ForJobs;
    /// The user that runs the container, as `"USER"` or `"USER:GROUP"`.
    image_user: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// Volumes and bind mounts: `["data:/data", "./app.conf:/etc/app.conf:ro"]`.
    volumes: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Directories that are empty at each start.
    tmpfs: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// `true` makes the root file system read-only.
    read_only: bool = Flag, Role, Needs("image"), ForJobs;
    /// `true` if the command should not run as PID 1, as with `docker run --init`.
    init: bool = Flag, Role, Needs("image"), ForJobs;
    /// `true` keeps the container's standard input open.
    stdin_open: bool = Flag, Role, Needs("image"), ForJobs;
    /// Environment variables of the image that the container does not get.
    unset_env: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// The container's host name.
    hostname: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// Fixed IPv4 addresses. Write `172.20.0.5@back` to assign one only in the network `back`.
    addresses: Option<String> = Words, Role, Needs("image");
    /// Entries for `/etc/hosts`: `["db=172.20.0.5", "host.docker.internal=host-gateway"]`.
    extra_hosts: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Published ports. With `["8080:80"]`, tests reach the container's port 80 at `localhost:8080`.
    publish: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Additional host names, which may contain `{id}`. Write `store@back` to define one only in the network `back`.
    aliases: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// The networks that the container joins. It can resolve only the names of containers in these networks.
    networks: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// The image in which the tests run. Give the name of a role to use that role's image, environment variables and
    /// mounts. If the key `tests` is not set, Schism looks for tests in `/opt/antithesis/test/v1` in the image.
    tests_image = Text, System;
}}

keys! { HEALTH_KEYS, HealthKeys {
    /// The time before each check: 30 s by default.
    interval: Option<String> = Time, Role;
    /// A check that takes longer has failed: 30 s by default.
    timeout: Option<String> = Time, Role;
    /// Number of failures in a row after which a container is unhealthy: 3 by default.
    retries: Option<u32> = Integer(0, COUNT_MAX), Role;
    /// The time after a start in which failures do not count.
    start_period: Option<String> = Time, Role;
    /// The time before each check in the start period: 5 s by default.
    start_interval: Option<String> = Time, Role;
}}

keys! { ACTION_KEYS, ActionKeys {
    /// The command to run, in the node's directory. It may fail, and may take up to the `settle` time. `{contact}`
    /// expands to the client address of another member.
    command: Option<String> = Command, Role;
    /// Where the action runs: on `any` node, on the `leader` or on a `follower`.
    on: Option<String> = Choice(vec!["any", "leader", "follower"]), Role;
    /// A command that reverses the action. Schism runs it when the schedule reaches an `undo` step, or when all
    /// faults end.
    undo: Option<String> = Command, Role;
    /// `true` if the action takes the node out of service. Schism counts the node as down until `undo` has run.
    away: bool = Flag, Role;
    /// The kind of [membership change](#membership-changes) that the action makes: `leave`, `remove` or `join`.
    change: Option<String> = Choice(vec!["leave", "remove", "join"]), Role;
    /// A command that succeeds once the membership change is complete. It is required for `leave` and `remove`, and
    /// runs in the directory of another member (the `{contact}` node).
    finish: Option<String> = Command, Role, Needs("change");
}}

keys! { GROUP_KEYS, GroupKeys {
    /// The roles whose nodes belong to the group. By default, all do.
    roles: String = Names, Group;
    /// A command or a probe that succeeds at the leader of this group.
    leads: Option<String> = Command, Group;
    /// A command that prints the term of that leader.
    term: Option<String> = Command, Group, Needs("leads");
    /// A command that prints a line for each member of this group that a node knows.
    list_members: Option<String> = Command, Group;
    /// A command that prints a hash of a node's data in this group.
    digest: Option<String> = Command, Group;
}}

keys! { MEMBERSHIP_KEYS, MembershipKeys {
    /// The time between two probes.
    period: String = Time, System, Required;
    /// The time until a suspect is declared down.
    suspicion: String = Time, System, Required;
    /// The time until news has reached all members.
    spread: String = Time, System, Required;
    /// Number of members to which a member passes news on at a time.
    fanout: Option<u32> = Integer(0, COUNT_MAX), System;
    /// Largest number of messages that a member may send in one period.
    max_messages: Option<u64> = Integer(0, i64::MAX), System;
    /// `true` if each member detects failures alone.
    local_detection: bool = Flag, System;
    /// `true` if members may return under their old names.
    returning_members: bool = Flag, System;
    /// Number of members that a member asks to probe for it, as in SWIM.
    indirect_probes: Option<u32> = Integer(0, COUNT_MAX), System;
}}
