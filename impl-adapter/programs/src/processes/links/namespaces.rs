//! Links between network namespaces. Each node has a network of its own, with an address of its own, as if it
//! ran on another machine. A bridge connects the networks, and rules of nftables lose packets there.
//!
//! The namespaces have no names and no files: the kernel removes them, with their interfaces and rules, as
//! soon as no process is in them and this process has ended or closed them.

use super::{LinkSetting, host, late_packets};
use crate::{Task, platform};
use schism::internal::env_var;
use schism::seed::Ratio;
use schism::{Error as SchismError, NodeId};
use schism_target_file::search_path::is_installed;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{Error, Read, Result, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use tokio::sync::watch;

/// The programs that build the network, each with its Debian package.
const PROGRAMS: [(&str, &str); 3] =
    [("unshare", "util-linux"), ("ip", "iproute2"), ("nft", "nftables")];

/// Runs commands of `ip`, reports that it is done, and waits until standard input ends.
const SETUP: &str = r#"printf '%s\n' "$1" | ip -batch - && echo done && read -r _"#;

/// The rules before the first fault. A kernel that cannot lose packets at random refuses the chain `unused`, so
/// that is known before the first run.
const TABLE: &str = "table bridge schism {
    chain links { type filter hook forward priority 0; }
    chain late { type filter hook prerouting priority 0; }
    chain unused { numgen random mod 2 < 1 drop; }
}
";

/// Keeps the rights of root in a new user namespace, but not the name: some servers refuse to run as root.
const USER_NAMESPACE: [&str; 3] = ["--user", "--map-current-user", "--keep-caps"];

/// The address of the hub, from which clients connect.
const HUB: &str = "192.0.2.254";
const HUB_HARDWARE_ADDRESS: &str = "02:00:00:00:00:fe";

/// A network namespace. It exists as long as this or a process in it.
#[derive(Clone, Debug)]
pub(in crate::processes) struct Namespace(Arc<File>);

impl Namespace {
    /// Starts a process in this namespace.
    pub(in crate::processes) fn spawn(&self, command: &mut Command) -> Result<Child> {
        // A process begins in the namespace of the thread that starts it.
        self.run(|| command.spawn())
    }

    /// Calls a function on a thread in this namespace.
    fn run<T: Send>(&self, function: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let start = || {
            platform::enter_network(&self.0)?;
            function()
        };
        std::thread::scope(|scope| scope.spawn(start).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// A namespace whose interfaces are being created.
struct NewNamespace(Child);

impl NewNamespace {
    /// Creates a namespace, and begins to run these commands of `ip` in it.
    fn begin(commands: &str) -> Result<NewNamespace> {
        let mut command = tool("unshare");
        command.args(["--net", "/bin/sh", "-c", SETUP, "sh", commands]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(NewNamespace(command.spawn()?))
    }

    /// Waits until the interfaces exist.
    fn finish(mut self) -> Result<Namespace> {
        let done = self.0.stdout.as_mut().map(|output| output.read_exact(&mut [0]));
        let namespace = match done {
            Some(Ok(())) => File::open(format!("/proc/{}/ns/net", self.0.id())),
            _ => Err(Error::other("a network namespace cannot be created")),
        };
        // This closes its standard input.
        let output = self.0.wait_with_output()?;
        match namespace {
            Ok(file) => Ok(Namespace(Arc::new(file))),
            Err(error) => Err(Error::other(format!("{error}: {}", first_line(&output.stderr)))),
        }
    }
}

/// The links of a cluster whose nodes are in namespaces.
pub(in crate::processes) struct NamespaceLinks {
    nodes: Vec<Namespace>,
    /// The state of each link, by sender and then by receiver.
    states: watch::Sender<Vec<LinkSetting>>,
    /// Forwards late packets, once a link has had a delay.
    forwarder: Option<Task>,
    /// For each node, whether it refuses the connections of other nodes.
    refuses: Vec<bool>,
    /// Why a change of the rules failed.
    error: Option<Error>,
}

impl NamespaceLinks {
    /// Creates the namespaces of the nodes, and another one that connects them. The calling thread joins that
    /// one: it reaches all nodes, whatever happens to their links.
    pub(super) fn new(nodes: usize) -> Result<NamespaceLinks> {
        let hub = format!(
            "link set lo up
            link add hub address {HUB_HARDWARE_ADDRESS} type bridge
            address add {HUB}/24 dev hub
            link set hub up"
        );
        let thread = platform::enter_network(&NewNamespace::begin(&hub)?.finish()?.0)?;
        // With several segments, a late packet would be too large to be sent on.
        let node = |node: NodeId| {
            NewNamespace::begin(&format!(
                "link set lo up
                link add eth0 gso_max_segs 1 type veth peer name {node} netns {thread}
                address add {}/24 dev eth0
                link set eth0 up",
                host(node)
            ))
        };
        let all = || (0..nodes).map(NodeId::from_index);
        let begun = all().map(node).collect::<Result<Vec<NewNamespace>>>()?;
        let connect = all().fold(String::new(), |mut commands, node| {
            // Writing to a string cannot fail.
            let _ = writeln!(commands, "link set {node} master hub up");
            commands
        });
        let namespaces = begun.into_iter().map(NewNamespace::finish).collect::<Result<_>>()?;
        run_tool("ip", &["-batch", "-"], &connect)?;
        run_tool("nft", &["-f", "-"], TABLE)?;
        let states = watch::Sender::new(vec![LinkSetting::default(); nodes * nodes]);
        let refuses = vec![false; nodes];
        Ok(NamespaceLinks { nodes: namespaces, states, forwarder: None, refuses, error: None })
    }

    pub(super) fn namespace(&self, node: NodeId) -> Namespace {
        self.nodes[node.index()].clone()
    }

    pub(super) fn change(&mut self, change: impl Fn(NodeId, NodeId, &mut LinkSetting)) {
        let mut states = self.states.borrow().clone();
        let nodes = self.nodes.len();
        for (index, state) in states.iter_mut().enumerate() {
            let (from, to) = (index / nodes, index % nodes);
            if from != to {
                change(NodeId::from_index(from), NodeId::from_index(to), state);
            }
        }
        let has_changed = states != *self.states.borrow();
        if has_changed && let Err(error) = self.apply(states) {
            self.error.get_or_insert(error);
        }
    }

    fn apply(&mut self, states: Vec<LinkSetting>) -> Result<()> {
        if self.forwarder.is_none() && states.iter().any(|state| !state.delay.is_zero()) {
            self.forwarder = Some(late_packets::forward(self.states.subscribe())?);
        }
        run_tool("nft", &["-f", "-"], &rules(&states))?;
        self.states.send_replace(states);
        Ok(())
    }

    pub(super) fn set_refusing(&mut self, node: NodeId, refuses: bool) {
        if std::mem::replace(&mut self.refuses[node.index()], refuses) == refuses {
            return;
        }
        let table = format!(
            "table ip schism {{
                chain refusal {{
                    type filter hook input priority 0;
                    iifname eth0 ip saddr != {HUB} tcp flags & (syn | ack) == syn reject with tcp reset
                }}
            }}\n"
);
        let commands = if refuses { &table } else { "delete table ip schism\n" };
        if let Err(error) = self.nodes[node.index()].run(|| run_tool("nft", &["-f", "-"], commands))
        {
            self.error.get_or_insert(error);
        }
    }

    /// `ss` prints the sockets that it has closed. The kernel sends a reset to the other end of each.
    pub(super) fn reset_connections(&self, node: NodeId, peer: Option<NodeId>) -> Result<bool> {
        let peers = peer.map_or("192.0.2.0/24".to_owned(), |peer| host(peer).to_string());
        let filter = format!("dst {peers} and not dst {HUB} and not dst {}", host(node));
        let arguments = ["--kill", "-Hnt", "state", "established", &filter];
        Ok(!self.nodes[node.index()].run(|| run_tool("ss", &arguments, ""))?.is_empty())
    }

    pub(super) fn verify(&mut self) -> Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }
}

/// The commands of `nft` that replace all rules at once.
fn rules(states: &[LinkSetting]) -> String {
    // The nodes know each other's hardware addresses during a fault, so that their packets are lost
    // silently, as behind a broken router.
    let mut rules = "flush chain bridge schism links
        flush chain bridge schism late
        add rule bridge schism links ether type arp accept\n"
        .to_owned();
    let nodes = states.len().isqrt();
    for (index, state) in states.iter().enumerate() {
        let (from, to) = (NodeId::from_index(index / nodes), NodeId::from_index(index % nodes));
        let share = match state.loss.map(small_numbers) {
            _ if state.is_cut => Some(String::new()),
            None | Some((0, _)) => None,
            Some((part, of)) if part >= of => Some(String::new()),
            Some((part, of)) => Some(format!("numgen random mod {of} < {part} ")),
        };
        let mut add = |rule: String| rules.extend(["add rule bridge schism ", &rule, "\n"]);
        if let Some(share) = &share {
            add(format!("links iifname \"{from}\" oifname \"{to}\" {share}drop"));
        }
        if !state.delay.is_zero() {
            let packets = format!("late iifname \"{from}\" ip daddr {}", host(to));
            if let Some(share) = &share {
                add(format!("{packets} {share}drop"));
            }
            add(format!("{packets} ether daddr set {HUB_HARDWARE_ADDRESS}"));
        }
    }
    rules
}

/// Nearly the same ratio in numbers of 32 bits, which rules can have.
const fn small_numbers(ratio: Ratio) -> (u64, u64) {
    let scale = ratio.denominator / u32::MAX as u64 + 1;
    (ratio.numerator / scale, ratio.denominator / scale)
}

/// A command that also finds programs for administrators.
fn tool(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", tool_path());
    command
}

/// Checks that the programs are installed that build the network.
///
/// # Errors
/// One is missing. The error names the package that has it.
pub(in crate::processes) fn verify_programs() -> std::result::Result<(), SchismError> {
    platform::require_linux("a network of namespaces")?;
    match PROGRAMS.into_iter().find(|(program, _)| !is_installed(program, &tool_path())) {
        Some((program, package)) => Err(SchismError::new(format!(
            "`network`: namespaces need `{program}`, which is not installed; install it, for example \
             with `apt-get install {package}`"
        ))),
        None => Ok(()),
    }
}

/// The folders that are searched for [`PROGRAMS`].
fn tool_path() -> String {
    format!("{}:/usr/sbin:/sbin", env_var("PATH").unwrap_or_default())
}

/// Runs a program with this standard input in the namespace of the calling thread. Returns its output.
fn run_tool(name: &str, arguments: &[&str], input: &str) -> Result<Vec<u8>> {
    let mut command = tool(name);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(input.as_bytes())?;
    }
    let output = child.wait_with_output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(Error::other(format!("`{name}` failed: {}", first_line(&output.stderr))))
}

fn first_line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).lines().next().unwrap_or("it printed no reason").to_owned()
}

/// Starts this command again in a user namespace if it lacks the rights to create networks. So ordinary users can
/// do it, too. Returns if it has the rights already.
///
/// # Errors
/// This machine does not allow it, or a program is missing.
pub(in crate::processes) fn restart_with_rights() -> std::result::Result<(), SchismError> {
    verify_programs()?;
    if platform::may_create_networks() {
        return Ok(());
    }
    let refused = |reason: String| {
        let text = "`network`: this machine lets only root create network namespaces";
        SchismError::new(format!("{text}: {reason}"))
    };
    let mut trial = tool("unshare");
    trial.args(USER_NAMESPACE).args(["unshare", "--net", "true"]);
    match trial.output() {
        Ok(output) if output.status.success() => {}
        Ok(output) => return Err(refused(first_line(&output.stderr))),
        Err(error) => return Err(refused(error.to_string())),
    }
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let is_option = |argument: &OsString| argument.to_string_lossy().starts_with("--");
    if arguments.windows(2).any(|pair| pair[1] == "-" && !is_option(&pair[0])) {
        return Err(SchismError::new(
            "`network`: namespaces need root if the schedule comes from standard input; save it in a file",
        ));
    }
    let mut again = Command::new("unshare");
    again.args(USER_NAMESPACE).arg("--").args(arguments);
    Err(refused(platform::exec(&mut again).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_disturbed_link_has_a_rule() {
        let mut states = [LinkSetting::default(); 9];
        states[1].is_cut = true;
        states[3].loss = Some(Ratio::new(1, 3));
        states[5].loss = Some(Ratio::new(1, 1));
        let rules = rules(&states);
        let added: Vec<&str> = rules.lines().skip(3).collect();
        assert_eq!(
            added,
            [
                r#"add rule bridge schism links iifname "n1" oifname "n2" drop"#,
                r#"add rule bridge schism links iifname "n2" oifname "n1" numgen random mod 3 < 1 drop"#,
                r#"add rule bridge schism links iifname "n2" oifname "n3" drop"#,
            ]
        );
    }
}
