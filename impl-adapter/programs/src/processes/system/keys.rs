//! The table of the keys of target files. Each row gives the description, the type, the scope and the inheritance of
//! one key. The reader, the JSON Schema and the tables of the manual come from these rows.

use super::search_order::FirstFolders;
use super::{SIMULATED_NODES_MAX, workload_names};
use crate::processes::links::NetworkKind;
use crate::processes::template;
use Kind::*;
use Scope::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The version of the format. A key can change its meaning only under a new one.
pub(super) const VERSION: u32 = 6;
/// The last version in which `member` always loses its quotes, and `path` is searched after `PATH`.
pub(super) const UNQUOTED_VERSION: u32 = 4;
/// The last version in which a `prepare` without placeholders runs only once.
pub(super) const SHARED_PREPARE_VERSION: u32 = 2;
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
            $($(pub $field: $type,)?)+
            $($($(#[$comment])* pub $other: $other_type,)+)?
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
    /// The [version](#versions) of the format, which fixes the meaning of all keys.
    version: Option<u32> = Integer(1, VERSION.into()), System;
    /// A system in `schism list systems`, or the relative path of a target file or a
    /// [Compose file](../howto/check-a-compose-file.md). Missing keys are taken from it.
    extends = Text, System;
    /// A few words for `schism list`.
    description: String = Text, System;
    /// The packages that contain the programs.
    install: Option<String> = List(" "), System;
    /// The user that runs the programs if you are root.
    user: Option<String> = Text, System;
    /// `proxy`, or [`namespaces`](../howto/check-a-running-system.md#lose-packets), which have UDP and packet loss in real time, too.
    network: NetworkKind = Choice(vec!["proxy", "namespaces"]), System, DefaultsTo("proxy");
    /// [`virtual`](virtual-time.md) or `real`. By default virtual, if that works.
    time: Option<String> = Choice(vec!["virtual", "real"]), System;
    /// The date at which the clocks start in virtual time: `2027-01-31`. By default 2030-01-01, or one at which your
    /// [certificates](../howto/mock-an-outside-service.md#certificates-and-the-date) are valid.
    date: Option<String> = Text, System;
    /// The parts of a [whole system](../howto/check-a-whole-system.md). The name of a role is its host name.
    /// `roles.NAME = false` leaves out an inherited one.
    roles = Entries(Overrides(Level::Role).into()), System;
    /// A directory with your own test commands.
    tests = Text, System;
    /// The [operations](#workloads) of clients; `put-get` by default.
    workload: Option<String> = Choice(workload_names()), System, Needs("client"), ResetBy("operations");
    /// `true` [mixes](#mixed-workloads) counters into put and get, and plain commands into transactions.
    mixed: bool = Flag, System, Needs("client"),
        ResetBy("client"), ResetBy("workload"), ResetBy("operations"), ResetBy("judge");
    /// Number of further clients that write until all faults have ended. Each write has its own key, and is read back.
    writers: u32 = Integer(0, WRITERS_MAX), System, Needs("client");
    /// The size of the [largest value](#large-values) that clients write, such as `64kB`.
    largest_value: Option<String> = Text, System, Needs("client");
    /// `linearizable`; `keeps-writes`, if no acknowledged write may be lost but reads may be stale;
    /// [`eventual`](properties.md#eventual), if any of several concurrent writes may win; `sequential` or a
    /// [session guarantee](properties.md); or `recovers`, if only a write after all faults must succeed.
    promise: Option<String> = SuchAs(&["linearizable", "keeps-writes", "eventual", "sequential", "invariants", "at-least-once", "exactly-once", "recovers"]),
        System, Needs("client"), ResetBy("operations");
    /// [Your own operations](#your-own-model) for a client command.
    operations: Option<Vec<String>> = Lines, System, Needs("client");
    /// The one of your `operations` that must succeed after all faults.
    probe: Option<String> = Words, System, Needs("client"), Needs("operations"), ResetBy("operations");
    /// A command that reads the events of a run, and exits with 1 if they break [your model](#your-own-model).
    judge: Option<String> = Command, System;
    /// `true` if one process of `judge` checks many runs.
    judge_stays_alive: bool = Flag, System, Needs("judge"), ResetBy("judge");
    /// How long `judge` may take for one run: 60 s by default.
    judge_timeout: Option<String> = Time, System, Needs("judge");
    /// The fault model. With `down:1`, at most one node is down at a time. `schism list faults` shows all faults.
    survives: String = List(" "), System, DefaultsTo("crashes stops pauses partitions down:1");
    /// The claim to [serve while nodes are away](properties.md#available): `majority within 10s`.
    available: Option<String> = Words, System;
    /// The level of each kind of [warning](warnings.md): `{ all = "deny", traffic = "allow" }`. The default is `warn`.
    warnings: BTreeMap<String, String> = Entries(Choice(vec!["allow", "warn", "deny"]).into()), System;
    /// Placeholders, each with [the values that a search tries](#settings).
    settings: BTreeMap<String, Vec<String>> = Entries(Scalars.into()), System, ForJobs;
    /// Further [replication groups](groups.md#many-groups-on-the-same-nodes) over the same nodes, each with the keys `roles`, `leads`, `term`, `list-members` and `digest`.
    groups: BTreeMap<String, GroupKeys> = Entries(Record(&GROUP_KEYS).into()), System;
    /// The limits by which [facts](facts.md) about members are judged.
    membership: Option<MembershipKeys> = Record(&MEMBERSHIP_KEYS), System;
    /// The [clauses of the reference model](facts.md#turn-a-clause-off) that are not checked: `["a vote never changes"]`.
    skip_clauses: Option<Vec<String>> = Lines, System;
    /// How long a client waits for a response: 500 ms by default.
    client_timeout: Option<String> = Time, System;
    /// The timeout that faults follow in real time: 20 ms by default. Use as much as an election takes.
    longest_pause: Option<String> = Time, System;
    /// A timeout that faults must outlast. In virtual time it is [measured](../explanation/search.md#timeouts) by default.
    longest_timeout: Option<String> = Time, System;
    /// How long nodes may take to recover, [serve again](properties.md#converges) and catch up after all faults: 15 s by
    /// default, and at least 90 s in a search in virtual time, [unless `available` is set](shrinking.md#clusters-that-are-stuck).
    settle: Option<String> = Time, System;
    /// How long each stage of a new cluster's start may take: 60 s by default. If a node already answers clients,
    /// Schism waits only a quarter of it for `ready`. A command is ended after this time, but not before 60 s.
    start_timeout: Option<String> = Time, System;
    /// `true` if a [power loss](power-loss.md) must not take the files that a new cluster wrote before the first step.
    sync_setup: bool = Flag, System;
}}

keys! { ROLE_KEYS, RoleKeys {
    /// Number of nodes. A system has at most 16, or 64 with containers or with roles in `namespaces`.
    nodes: u32 = Integer(1, SIMULATED_NODES_MAX.into()), Role, Required;
    /// The command that starts a node. It may detach and exit with 0: a node is all processes that come from it.
    start: String = Command, Role, Required, Upgradable, ForJobs;
    /// Replaces the `ENTRYPOINT` of an [image](containers.md#keys), as `start` replaces its `CMD`.
    entrypoint: Option<String> = Command, Role, Needs("image"), Upgradable, ForJobs;
    /// `always`, `on-failure`, or `on-failure:3` with a limit, if a supervisor [restarts](#restarts) a node that ends by itself.
    restart: Option<String> = Words, Role, Spelling(true, "always"), Spelling(false, "no");
    /// Regular expressions. A line of a node's output that matches one is a [failure](crashes.md#fatal-log-lines).
    fatal_log: Option<Vec<String>> = Lines, Role;
    /// A command that forms the cluster. It runs as the first node when all nodes listen, and is repeated until it succeeds.
    setup: Option<String> = Command, Role;
    /// A command that runs in the directory of a node before its first start.
    prepare: Option<String> = Command, Role;
    /// `true` runs `prepare` only once, without `files` and node-specific variables. All nodes get a copy of its result.
    prepare_once: bool = Flag, Role, ResetBy("prepare");
    /// A command or a [probe](#probes) that succeeds when a node serves clients. By default, it must accept connections.
    ready: Option<String> = Command, Role, Upgradable;
    /// In virtual time, a command or a probe that must succeed when the cluster forms and after all faults, also for a
    /// node that was not restarted. Results count it as a test command. `none` removes that of an image.
    health: Option<String> = Command, Role, Spelling(false, "none"), Upgradable;
    /// Runs `health` [as Docker does](containers.md#health-checks): `{ interval = "5s", retries = 10 }`. The table can
    /// also have `timeout`, `start-period` and `start-interval`.
    health_timing: Option<HealthKeys> = Record(&HEALTH_KEYS), Role;
    /// A second program beside each node, such as a Redis Sentinel. It shares the node's faults, and must not exit with
    /// an error. It listens at `{sidecar_port}`, and others reach it at `{public_sidecar_port}`.
    sidecar: Option<String> = Command, Role, Upgradable;
    /// Names of further ports between nodes: `["bus"]` defines `{bus_port}` and `{public_bus_port}`.
    ports: String = List(" "), Role;
    /// A fixed value for `{port}`, in virtual time.
    port: Option<u16> = Integer(1, u16::MAX.into()), Role;
    /// Variables for all commands: `{ NAME = "n{id}" }`.
    env: BTreeMap<String, String> = Entries(Scalar.into()), Role, Upgradable, ForJobs;
    /// Files for a new node or version, each from a template with placeholders: `{ "db.conf" = "db.conf.in" }`.
    files: BTreeMap<String, String> = Entries(Text.into()), Role, Upgradable;
    /// Directories that commands and tests search before `PATH`: `"{here}/venv/bin"`. `/*/` stands for any version.
    /// For nodes without roles or upgrades, those in `/usr/lib` and `/usr/sbin` come last.
    path: Option<String> = List(":"), Role, Upgradable, ForJobs;
    /// The URL of a node's [Prometheus metrics](#metrics): `http://{host}:{port}/metrics`.
    metrics: Option<String> = Text, Role, ResetBy("start"), ResetBy("client"), Upgradable;
    /// The roles that must be ready before this one first starts.
    after: String = Names, Role, OnlyInRoles, ForJobs;
    /// The roles that must have `started`, be `healthy` or have `completed`, [as in Compose](containers.md#dependencies):
    /// `{ db = "healthy" }`. For these roles, it replaces the wait of `after`.
    depends_on: BTreeMap<String, String> = Entries(Choice(vec!["started", "healthy", "completed"]).into()),
        Role, OnlyInRoles, ForJobs;
    /// The role whose [network stack and faults](containers.md#shared-network-stacks) this container shares.
    network_of: Option<String> = Names, Role, Needs("image"), OnlyInRoles, ForJobs;
    /// `true` for a job, such as a migration, which must exit with 0.
    once: bool = Flag, Role, OnlyInRoles, ForJobs;
    /// The keys that differ after an [upgrade](../howto/check-a-whole-system.md#upgrade).
    upgraded = Overrides(Level::Upgraded), Role, ForJobs;
    /// How [clients](#clients) speak to a node: `http /{key}`, `redis`, `postgres`, `etcd`, `nats`, or a command.
    client: Option<String> = Command, Role;
    /// The user name of a built-in client.
    client_user: Option<String> = Text, Role, Needs("client");
    /// The password of a built-in client.
    client_password: Option<String> = Text, Role, Needs("client");
    /// The database for `postgres`.
    client_database: Option<String> = Text, Role, Needs("client");
    /// Headers for `http` and `etcd`: `{ Authorization = "Bearer x" }`.
    client_headers: BTreeMap<String, String> = Headers, Role, Needs("client");
    /// Regular expressions for the server's [own errors](#your-servers-own-errors) after which a request never takes effect.
    client_refusals: Vec<String> = Lines, Role, Needs("client");
    /// Regular expressions for the refusals that name another node in the group `(?<to>...)`. The request is sent there.
    client_redirects: Vec<String> = Lines, Role, Needs("client");
    /// `any` node gets requests, or the `leader`. Some reads then go to a leader that was replaced and does not know it.
    /// With `sticky`, each client stays at one node.
    requests: String = Choice(vec!["any", "leader", "sticky"]), Role, DefaultsTo("any"), Needs("client");
    /// The name of the [replication group](groups.md) to which the nodes of a role belong.
    group: Option<String> = Text, Role;
    /// The text for one node in `{members}`, where commas separate the nodes, and in `{each_member}`, where each is a
    /// word. Its quotes stay in `files`, and in a list: `[{members}]`.
    member: Option<String> = Command, Group;
    /// A command or a probe that succeeds at an elected leader; or `facts`, if the program reports its role.
    leads: Option<String> = Command, Group, Upgradable;
    /// A command that prints the [term](#terms-and-members) of a node that leads.
    term: Option<String> = Command, Group, Upgradable;
    /// A command that prints a line for each [member](#terms-and-members) that a node knows.
    list_members: Option<String> = Command, Group;
    /// Regular expressions that find [facts](facts.md) in a node's output. `true` always keeps inherited ones.
    facts: BTreeMap<String, Vec<String>> = Entries(Patterns.into()), Group,
        ResetBy("start"), ResetBy("leads"), ResetBy("term"), Upgradable;
    /// A command that prints a hash of a node's data, which each write changes. After all faults, it
    /// [must print the same](../howto/check-a-running-system.md#find-nodes-with-different-data) for all nodes.
    digest: Option<String> = Command, Group, Upgradable;
    /// A command that saves the data of a node as `{backup}`, a file or a directory.
    backup: Option<String> = Command, Group,
        Needs("client"), Needs("restore"), ResetBy("workload"), ResetBy("operations"), Upgradable;
    /// A command that runs in the directory of a new node, and gives it the data of `{backup}`.
    restore: Option<String> = Command, Group, Needs("client"), Needs("backup"), ResetBy("workload"), ResetBy("operations");
    /// A command that makes a node the leader, if an operator replaces a leader that is down. See `schism show redis`.
    promote: Option<String> = Command, Group, Upgradable;
    /// A command that prints how much of the data a node has. The most advanced node is promoted.
    progress: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// A command that lets a node follow the new leader. It is repeated until that node is ready.
    follow: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// The text of `{follower}` in `start`, at all nodes but the leader.
    follower: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// A command that prepares the directory of a new follower.
    join: Option<String> = Command, Group, Needs("promote"), Upgradable;
    /// The [actions](#actions) of an operator.
    actions: BTreeMap<String, ActionKeys> = Entries(Record(&ACTION_KEYS).into()), Role;
    /// A command that runs at another member, and removes a node from the cluster.
    remove_member: Option<String> = Command, Group, Needs("add-member"), Upgradable;
    /// A command that lets a removed node join again.
    add_member: Option<String> = Command, Group, Needs("remove-member"), Upgradable;
    /// Number of nodes that form the cluster. The others join later.
    initial_members: Option<u32> = Integer(1, COUNT_MAX), Group;
    /// Number of members that always remain: 2 by default.
    min_members: Option<u32> = Integer(1, COUNT_MAX), Group;
} with {
    first_folders: FirstFolders,
    scope: template::Scope,
    /// The user's other file from which a key was taken.
    bases: BTreeMap<String, String>,
    /// The values of all keys that are commands.
    #[serde(skip)]
    commands: Vec<String>,
}}

keys! { CONTAINER_KEYS, ContainerKeys {
    /// The container [image](#images): a file of `docker save`, an OCI layout, or a name.
    image: String = Text, Role, Upgradable, ForJobs;
    /// `"USER"` or `"USER:GROUP"`.
    image_user: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// The working directory.
    workdir: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// Volumes and bind mounts: `["data:/data", "./app.conf:/etc/app.conf:ro"]`.
    volumes: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Directories that are empty at each start.
    tmpfs: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// `true` if only mounts can change.
    read_only: bool = Flag, Role, Needs("image"), ForJobs;
    /// The signal of a `stop`.
    stop_signal: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// The time from the stop signal to `SIGKILL`: 10 s by default.
    stop_timeout: Option<String> = Time, Role, Needs("image"), ForJobs;
    /// `true` if the command is not process 1.
    init: bool = Flag, Role, Needs("image"), ForJobs;
    /// `true` if the standard input stays open.
    stdin_open: bool = Flag, Role, Needs("image"), ForJobs;
    /// The container's own name.
    hostname: Option<String> = Text, Role, Needs("image"), ForJobs;
    /// Fixed IPv4 addresses. `172.20.0.5@back` counts only in that network.
    addresses: Option<String> = Words, Role, Needs("image");
    /// Entries for `/etc/hosts`: `["db=172.20.0.5", "host.docker.internal=host-gateway"]`.
    extra_hosts: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Ports that tests reach at `localhost`, each with that of the container: `["8080:80"]`.
    publish: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// Further host names, which may contain `{id}`. `store@back` counts only in that network.
    aliases: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// A container resolves only the names of those with which it shares a network.
    networks: Option<String> = Words, Role, Needs("image"), ForJobs;
    /// The image or the role in a copy of whose container the tests run, with its variables and mounts. Without
    /// `tests`, they come from its `/opt/antithesis/test/v1`.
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
    /// Runs in the node's directory, for at most `settle`. It may fail; a pass names actions that never succeeded.
    /// `{contact}` is another member's address for clients.
    command: Option<String> = Command, Role;
    /// `any` node, the `leader` or a `follower`.
    on: Option<String> = Choice(vec!["any", "leader", "follower"]), Role;
    /// Runs at the step `undo`, or when all faults end.
    undo: Option<String> = Command, Role;
    /// `true` if the node counts as down until `undo` has run.
    away: bool = Flag, Role;
    /// `leave`: the running node leaves, and may exit. `remove`: it is killed first. `join`: `command` prepares a node
    /// that is out, which then starts.
    change: Option<String> = Choice(vec!["leave", "remove", "join"]), Role;
    /// Runs in the contact's directory, and succeeds when the change is complete. Only a join can do without it.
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
}}
