//! `schism fault`: sends a fault command to the cluster that `schism serve` runs in another
//! terminal. That process parses it with [`run_fault_command`]; an invalid command is refused as a
//! whole, with a hint how to write it.

use super::{FAILED, PASSED, describe_error, print};
use clap::Parser;
use schism::seed::Ratio;
use schism::{Node, NodeId};
use schism_commands::Streams;
use schism_real_time::cluster::{LiveCluster, Wire};
use schism_real_time::faulty_transport::LinkFaults;
use schism_real_time::{Transport, control_socket};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

/// Break the network of a cluster that `schism serve` runs, or repair it
///
/// A node is given by its number, counted from 0, or by its name: `0` is `n1`.
///
///   partition 0,1 2,3,4   cut the network into these groups; nodes that are not
///                         named form another group
///   heal                  end all cuts and all other network faults
///   cut 0 1               lose messages from 0 to 1, but not from 1 to 0
///   loss 20               lose 20% of the messages
///   delay 10 50           delay each message by 10 to 50 ms
///   duplicate 20          deliver 20% of the messages twice
///   reorder 20            let 20% of the messages be overtaken by the next one
///   bandwidth 5000        limit each link to 5000 bytes per second
///   crash 0               kill a node's process; its files stay
///   restart 0             start it again
///   status                print the state of each node
///
/// Message faults add up and affect all links. With two nodes at the end, as in
/// `loss 20 0 1`, they affect only messages from the first to the second.
///
/// Exit codes: 0 done; 1 the cluster refused it; 2 misuse, or no cluster runs.
#[derive(Parser, Debug)]
#[command(verbatim_doc_comment)]
pub(super) struct Fault {
    /// The fault and its arguments
    #[arg(required = true, value_name = "WORD", allow_negative_numbers = true)]
    words: Vec<String>,
    /// Control file of the cluster
    #[arg(long, value_name = "FILE", default_value = super::DEFAULT_CONTROL_FILE)]
    control: PathBuf,
}

pub(super) fn run(options: &Fault, streams: &mut Streams<'_>) -> Result<u8, String> {
    let line = options.words.join(" ");
    let reply = control_socket::send_command(&options.control, &line).map_err(|error| {
        let file = options.control.display();
        describe_error(
            "reach a cluster",
            format!("{error} ({file}); start one with `schism serve`"),
        )
    })?;
    let (refused, text) = match reply.strip_prefix(REFUSED_PREFIX) {
        Some(text) => (true, text),
        None => (false, reply.as_str()),
    };
    print(streams, text)?;
    Ok(if refused { FAILED } else { PASSED })
}

/// Prefix of a reply to a command that was refused.
const REFUSED_PREFIX: &str = "refused: ";

/// Encodes the result of a command as a reply.
pub(super) fn format_reply(done: &Result<String, String>) -> String {
    match done {
        Ok(done) => format!("{done}\n"),
        Err(why) => format!("{REFUSED_PREFIX}{why}\n"),
    }
}

/// A description of the effect, or the reason why the command was refused.
type CommandResult = Result<String, String>;

/// Parses a command and applies it. The outer error means that a node's files failed.
pub(crate) fn run_fault_command<N: Node<Message: Wire>, T: Transport>(
    line: &str,
    cluster: &mut LiveCluster<N, T>,
) -> std::io::Result<CommandResult> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (word, rest) = words.split_first().map_or(("", &[][..]), |(word, rest)| (*word, rest));
    Ok(match (word, rest) {
        ("partition", groups) if !groups.is_empty() => partition(groups, cluster),
        ("heal", []) => {
            cluster.heal();
            Ok("healed".to_owned())
        }
        ("cut", [from, to]) => cut(from, to, cluster),
        ("crash", [node]) => crash(node, cluster),
        ("restart", [node]) => match parse_node(node, cluster) {
            Ok(node) if cluster.is_up(node) => Err(format!("{node} is up already")),
            Ok(node) => {
                cluster.start_node(node)?;
                Ok(format!("{node} is up"))
            }
            Err(error) => Err(error),
        },
        _ => match parse_link_fault(word, rest) {
            Some(Ok((add_fault, description, link))) => {
                apply_link_fault(&*add_fault, &description, link, cluster)
            }
            Some(Err(why)) => Err(why),
            None => Err(usage_hint(word, line)),
        },
    })
}

/// Each fault with an example of its arguments.
const EXAMPLES: [(&str, &str); 10] = [
    ("partition", "partition 0,1 2,3,4"),
    ("heal", "heal"),
    ("cut", "cut 0 1"),
    ("loss", "loss 20, or loss 20 0 1"),
    ("delay", "delay 10 50, or delay 10 50 0 1"),
    ("duplicate", "duplicate 20, or duplicate 20 0 1"),
    ("reorder", "reorder 20, or reorder 20 0 1"),
    ("bandwidth", "bandwidth 5000, or bandwidth 5000 0 1"),
    ("crash", "crash 0"),
    ("restart", "restart 0"),
];

fn usage_hint(word: &str, line: &str) -> String {
    match EXAMPLES.iter().find(|(known, _)| *known == word) {
        Some((_, example)) => format!("usage: {example}"),
        None => {
            let line: String = line.escape_debug().take(60).collect();
            let known = EXAMPLES.map(|(known, _)| known).join(", ");
            format!("unknown fault `{line}`; expected one of {known}; see `schism fault --help`")
        }
    }
}

fn parse_node<N: Node<Message: Wire>, T: Transport>(
    word: &str,
    cluster: &LiveCluster<N, T>,
) -> Result<NodeId, String> {
    let id = match word.strip_prefix('n') {
        Some(name) => name.parse().ok(),
        None => word.parse::<u32>().ok().and_then(|place| place.checked_add(1)),
    };
    let known = id.map(NodeId).filter(|id| cluster.nodes().any(|node| node == *id));
    known.ok_or_else(|| {
        let last = cluster.nodes().count() - 1;
        let word: String = word.escape_debug().take(60).collect();
        format!("unknown node `{word}`; expected 0 to {last}, or n1 to n{}", last + 1)
    })
}

fn crash<N: Node<Message: Wire>, T: Transport>(
    node: &str,
    cluster: &mut LiveCluster<N, T>,
) -> CommandResult {
    let node = parse_node(node, cluster)?;
    if !cluster.is_up(node) {
        return Err(format!("{node} is down already"));
    }
    cluster.kill_node(node);
    Ok(format!("{node} is down"))
}

fn partition<N: Node<Message: Wire>, T: Transport>(
    words: &[&str],
    cluster: &mut LiveCluster<N, T>,
) -> CommandResult {
    let mut groups: Vec<Vec<NodeId>> = Vec::new();
    for word in words {
        let nodes: Result<Vec<NodeId>, String> =
            word.split(',').map(|node| parse_node(node, cluster)).collect();
        groups.push(nodes?);
    }
    let mut all: Vec<NodeId> = groups.concat();
    all.sort_unstable();
    if all.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err("a node can be in only one group".to_owned());
    }
    let names =
        |group: &Vec<NodeId>| group.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    let mut text = groups.iter().map(names).collect::<Vec<_>>().join(" | ");
    let rest: Vec<NodeId> = cluster.nodes().filter(|node| !all.contains(node)).collect();
    if rest.is_empty() && groups.len() == 1 {
        return Err("all nodes are in one group, so nothing is cut".to_owned());
    }
    if !rest.is_empty() {
        text.push_str(&format!(" | {}", names(&rest)));
    }
    cluster.partition(&groups);
    Ok(format!("partition {text}"))
}

fn cut<N: Node<Message: Wire>, T: Transport>(
    from: &str,
    to: &str,
    cluster: &mut LiveCluster<N, T>,
) -> CommandResult {
    let (from, to) = (parse_node(from, cluster)?, parse_node(to, cluster)?);
    if from == to {
        return Err("a node cannot be cut off from itself".to_owned());
    }
    cluster.cut(from, to);
    Ok(format!("cut {from} -> {to}"))
}

/// Adds one fault to those of a link.
type AddFault = Box<dyn Fn(LinkFaults) -> LinkFaults>;

/// Parses a fault of messages: how it changes a link, its description, and the words that name the
/// link. `None` if `word` is no such fault or has the wrong number of arguments.
#[expect(clippy::type_complexity, reason = "it is taken apart where it is asked for")]
fn parse_link_fault<'a>(
    word: &str,
    rest: &'a [&'a str],
) -> Option<Result<(AddFault, String, &'a [&'a str]), String>> {
    Some(match (word, rest) {
        ("loss" | "duplicate" | "reorder", [percent, link @ ..]) if is_link(link) => {
            parse_percentage(word, percent)
                .map(|(add_fault, description)| (add_fault, description, link))
        }
        ("delay", [min, max, link @ ..]) if is_link(link) => {
            parse_delay(min, max).map(|(add_fault, description)| (add_fault, description, link))
        }
        ("bandwidth", [bytes, link @ ..]) if is_link(link) => {
            parse_bandwidth(bytes).map(|(add_fault, description)| (add_fault, description, link))
        }
        _ => return None,
    })
}

const fn is_link(words: &[&str]) -> bool {
    words.is_empty() || words.len() == 2
}

/// Longest time that a reordered message waits to be overtaken.
const MAX_REORDER_DELAY: Duration = Duration::from_millis(200);

fn parse_percentage(word: &str, percent: &str) -> Result<(AddFault, String), String> {
    let share: Option<u64> = percent.trim_end_matches('%').parse().ok().filter(|n| *n <= 100);
    let share = share.ok_or_else(|| "expected a percentage from 0 to 100".to_owned())?;
    let ratio = Ratio::new(share, 100);
    let (add_fault, effect): (AddFault, &str) = match word {
        "loss" => (Box::new(move |trouble| trouble.loss(ratio)), "are lost"),
        "duplicate" => (Box::new(move |trouble| trouble.duplicate(ratio)), "are delivered twice"),
        _ => (
            Box::new(move |trouble| trouble.reorder(ratio, MAX_REORDER_DELAY)),
            "are overtaken by the next one",
        ),
    };
    Ok((add_fault, format!("{share}% of all messages {effect}")))
}

fn parse_delay(min: &str, max: &str) -> Result<(AddFault, String), String> {
    const MOST: u64 = 60_000;
    let ms = |word: &str| word.trim_end_matches("ms").parse::<u64>().ok().filter(|n| *n <= MOST);
    let (Some(min), Some(max)) = (ms(min), ms(max)) else {
        return Err(format!("expected milliseconds from 0 to {MOST}"));
    };
    if min > max {
        return Err("the first number must not exceed the second".to_owned());
    }
    let range = Duration::from_millis(min)..=Duration::from_millis(max);
    let add_fault: AddFault = Box::new(move |trouble| trouble.delay(range.clone()));
    Ok((add_fault, format!("each message is delayed by {min} to {max} ms")))
}

fn parse_bandwidth(bytes: &str) -> Result<(AddFault, String), String> {
    let rate = bytes.parse().ok().and_then(NonZeroU64::new);
    let rate =
        rate.ok_or_else(|| "expected a number of bytes per second, at least 1".to_owned())?;
    let add_fault: AddFault = Box::new(move |trouble| trouble.bandwidth(rate));
    Ok((add_fault, format!("each link carries at most {rate} bytes per second")))
}

/// Adds a fault to all links, or to the one that `link` names.
fn apply_link_fault<N: Node<Message: Wire>, T: Transport>(
    add_fault: &dyn Fn(LinkFaults) -> LinkFaults,
    description: &str,
    link: &[&str],
    cluster: &mut LiveCluster<N, T>,
) -> CommandResult {
    let [from, to] = link else {
        let nodes: Vec<NodeId> = cluster.nodes().collect();
        for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to))) {
            if from != to {
                cluster.add_link_fault(from, to, add_fault);
            }
        }
        return Ok(description.to_owned());
    };
    let (from, to) = (parse_node(from, cluster)?, parse_node(to, cluster)?);
    if from == to {
        return Err("a node sends no messages to itself".to_owned());
    }
    cluster.add_link_fault(from, to, add_fault);
    Ok(format!("{from} -> {to}: {description}"))
}
