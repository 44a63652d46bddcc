//! Explains the refusals that are about promises, single slots, sizes of quorums, in-sync sets and leases.

use super::{RefusalExplainer, Sides, restart_note};
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_reference::fact::{Entry, Fact, FactRecord, NodeSet, Quorums};
use schism_reference::{Clause, Contradiction, Refusal};

/// A headline and an explanation.
type Description = (String, String);

/// The fact with another value that a refused one contradicts.
pub(super) fn earlier_fact<'a>(
    facts: &'a [FactRecord],
    refusal: &Refusal,
) -> Option<&'a FactRecord> {
    let (slot, value, node) = match refusal.contradiction {
        Contradiction::Accepted { slot, entry, node, .. } => (slot, entry.digest, node),
        Contradiction::Chosen { slot, value, node, .. } => (slot, value, node),
        _ => return None,
    };
    let is_earlier = |it: &&FactRecord| it.node == node && it.order < refusal.record.order;
    facts.iter().filter(is_earlier).find(|it| slot_and_value(it.fact) == Some((slot, value)))
}

const fn slot_and_value(fact: Fact) -> Option<(u64, u64)> {
    match fact {
        Fact::Accepted { slot, value, .. } | Fact::Chosen { slot, value } => Some((slot, value)),
        Fact::Appended { index, entry } | Fact::Applied { index, entry, .. } => {
            Some((index, entry.digest))
        }
        _ => None,
    }
}

impl<S: Spec> RefusalExplainer<'_, S> {
    fn describe_quorums(&self, Quorums { voters, elect, commit }: Quorums) -> String {
        format!("{elect} of {} elect and {commit} commit", self.names.nodes(voters))
    }

    fn describe_lease(&self, token: Option<u64>, until: Option<Time>) -> String {
        let token = token.map(|token| format!(", with token {token}"));
        token
            .into_iter()
            .chain(until.map(|it| format!(", until {}", self.names.time(it))))
            .collect()
    }

    /// `None` if the refusal is about a log.
    pub(super) fn describe_slot_refusal(&self, refusal: &Refusal) -> Option<Description> {
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        Some(match (refusal.contradiction, refusal.record.fact) {
            (Contradiction::Term { term, restarted, .. }, Fact::Promised { epoch }) => (
                format!("{reporter} went back on its promise"),
                format!(
                    "{reporter} promised epoch {term} at {time}{} and had promised only epoch \
                     {epoch} at {now}.",
                    restart_note(restarted)
                ),
            ),
            (Contradiction::Term { term, restarted, .. }, Fact::Accepted { .. }) => (
                self.headline_of_values(refusal),
                format!(
                    "{reporter} promised epoch {term} at {time}{} and {}.",
                    restart_note(restarted),
                    self.describe_step(refusal)
                ),
            ),
            (Contradiction::Accepted { .. } | Contradiction::Chosen { .. }, _) => {
                let (step, earlier) = (self.describe_step(refusal), self.describe_earlier(refusal));
                (self.headline_of_values(refusal), format!("{reporter} {step}, but {earlier}."))
            }
            (Contradiction::Disjoint { quorums, first }, Fact::Quorums(new)) => {
                (String::from("two quorums without a node in common"), {
                    let other = match first {
                        Some(_) => format!(", and {node} reported at {time} that"),
                        None => ", and before that".to_owned(),
                    };
                    let other = (quorums != new)
                        .then(|| format!("{other} {}", self.describe_quorums(quorums)));
                    let condition = match quorums.voters == new.voters {
                        true => "",
                        false => ", since no configuration limits the new voters to later slots",
                    };
                    format!(
                        "{reporter} reported at {now} that {}{}. A new leader can then miss a chosen value{condition}.",
                        self.describe_quorums(new),
                        other.unwrap_or_default()
                    )
                })
            }
            (Contradiction::Owner { token, until, .. }, Fact::Owns { token: own, until: end }) => (
                match token.filter(|_| token == own) {
                    Some(token) => format!("two owners of token {token}"),
                    None if until > Some(refusal.record.time) => {
                        "two owners at one time".to_owned()
                    }
                    None => format!("{reporter} relies on a lease that a later one has replaced"),
                },
                format!(
                    "{reporter} became the owner at {now}{}, but {node} had become the owner at {time}{}.",
                    self.describe_lease(own, end),
                    self.describe_lease(token, until)
                ),
            ),
            _ => return self.describe_missing_quorum(refusal),
        })
    }

    fn describe_missing_quorum(&self, refusal: &Refusal) -> Option<Description> {
        let (Sides { reporter, now, .. }, fact) = (self.names.sides(refusal), refusal.record.fact);
        let is_election = matches!(fact, Fact::Elected { .. });
        let did = if is_election { "promised it" } else { "it on disk" };
        let is_of_slot = matches!(fact, Fact::Chosen { .. } | Fact::Applied { .. });
        let shortfall = match refusal.contradiction {
            Contradiction::TooFew { holders, voters, needed } => format!(
                "{} can have {did} in one epoch, and a quorum is {needed} of {}",
                self.names.only_nodes(holders),
                self.names.nodes(voters)
            ),
            Contradiction::Lacking { index: 0, nodes, config, .. } => format!(
                "{} never stored it, and a commit needs all of {}",
                self.names.nodes(NodeSet(nodes)),
                self.names.nodes(config.voters)
            ),
            Contradiction::Lacking { index, entry, nodes, config } => {
                let lacking = self.names.nodes(NodeSet(nodes));
                let explanation = format!(
                    "{reporter} reported at {now} that the in-sync set is {}, but {lacking} never stored {}, \
                     which is committed at index {index}.",
                    self.names.nodes(config.voters),
                    entry.map_or("the entry".to_owned(), |entry| self.entry(&entry))
                );
                return Some((
                    format!("the in-sync set has {lacking} without a committed entry"),
                    explanation,
                ));
            }
            Contradiction::Quorum { holders, .. } | Contradiction::Voters { holders, .. }
                if is_of_slot =>
            {
                format!(
                    "{} can have {did} in one epoch, and a majority is needed",
                    self.names.only_nodes(holders)
                )
            }
            _ => return None,
        };
        let headline = match (fact, slot_and_value(fact)) {
            (Fact::Elected { term }, _) => {
                format!("{reporter} was elected in term {term} without a quorum")
            }
            (Fact::Committed { index }, _) => format!("index {index} committed without a quorum"),
            (_, slot) => format!("slot {} chosen without a quorum", slot?.0),
        };
        Some((headline, format!("{reporter} {}, but {shortfall}.", self.describe_step(refusal))))
    }

    fn headline_of_values(&self, refusal: &Refusal) -> String {
        let node = self.names.node(refusal.record.node);
        let slot = match refusal.contradiction {
            Contradiction::Accepted { slot, .. } | Contradiction::Chosen { slot, .. } => slot,
            _ => 0,
        };
        match refusal.clause {
            Clause::PromiseIsKept => format!("{node} broke its promise"),
            Clause::NoOldToken => format!("{node} accepted a write with an old token"),
            Clause::DurableEntriesStay => format!("{node} lost its value for slot {slot}"),
            Clause::OneValueInAnEpoch => format!("two values for slot {slot} in one epoch"),
            Clause::ChosenValueStays => format!("a later epoch replaces the value of slot {slot}"),
            _ => format!("two values chosen for slot {slot}"),
        }
    }

    /// The operation with this digest, if an entry names it.
    fn value(&self, digest: u64) -> String {
        let request = self.facts.iter().find_map(|record| match record.fact {
            Fact::Appended { entry, .. } | Fact::Applied { entry, .. }
                if entry.digest == digest =>
            {
                entry.request
            }
            _ => None,
        });
        match request {
            _ if digest == Entry::UNKNOWN => "a value".to_owned(),
            Some(request) => self.request(request),
            None if digest > u32::MAX.into() => format!("a value with the digest {digest}"),
            None => format!("the value {digest}"),
        }
    }

    fn describe_acceptance(&self, slot: u64, value: u64, epoch: u64, time: &str) -> String {
        format!("accepted {} for slot {slot} in epoch {epoch} at {time}", self.value(value))
    }

    /// The refused fact, as the words after the name of its node.
    fn describe_step(&self, refusal: &Refusal) -> String {
        let now = &self.names.time(refusal.record.time);
        match refusal.record.fact {
            Fact::Accepted { slot, epoch, value } => {
                self.describe_acceptance(slot, value, epoch, now)
            }
            Fact::Appended { index, entry } => {
                self.describe_acceptance(index, entry.digest, entry.term, now)
            }
            Fact::Chosen { slot, value } => {
                format!("reported {} as chosen for slot {slot} at {now}", self.value(value))
            }
            Fact::Applied { index, entry, .. } => {
                format!("applied {} at slot {index} at {now}", self.value(entry.digest))
            }
            Fact::Committed { index } => format!("reported index {index} as committed at {now}"),
            Fact::Elected { term } => format!("was elected leader of term {term} at {now}"),
            Fact::Truncated { last } => format!("removed all values after slot {last} at {now}"),
            _ => format!("came up at {now} without one of its values"),
        }
    }

    /// The other side of a refusal that is about a value.
    fn describe_earlier(&self, refusal: &Refusal) -> String {
        let Sides { reporter, node, time, .. } = self.names.sides(refusal);
        let node = if node == reporter { "it" } else { &node };
        match refusal.contradiction {
            Contradiction::Accepted { slot, entry, .. } => {
                format!(
                    "{node} had {}",
                    self.describe_acceptance(slot, entry.digest, entry.term, &time)
                )
            }
            Contradiction::Chosen { slot, value, acceptors: 0, .. } => {
                format!(
                    "{node} had reported {} as chosen for slot {slot} at {time}",
                    self.value(value)
                )
            }
            Contradiction::Chosen { slot, value, epoch, acceptors, .. } => format!(
                "{} was chosen for slot {slot} at {time}, when {} had accepted it in epoch {epoch}",
                self.value(value),
                self.names.nodes(NodeSet(acceptors))
            ),
            _ => unreachable!("the caller has matched one of these"),
        }
    }
}
