//! Ends the cases of a system that claims [`Availability`], each with at least one step `available`.

use crate::case::Case;
use crate::generate::Shape;
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::simple_faults::{OUTAGES, end_of_outage, hits_any_node, outage};
use crate::generate::whole_system::{planned_times, shared_steps};
use schism_core::availability::{Adversity, Availability};
use schism_core::fault::{DiskFault, Fault, FaultKind, Target};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::Draws;
use schism_history::time::{Time, micros};
use std::time::Duration;

/// Maximum number of nodes that are away in turn.
const TURNS_MAX: usize = 5;
/// A step without a delay would wait for the answer to a request before it.
const SOON: When = When::After(Duration::from_millis(1));

/// The pass for one case.
pub struct AvailabilityChecks<'a> {
    pub claim: &'a Availability,
    pub shape: &'a Shape,
    /// The role whose faults find the most bugs, if the nodes have one.
    pub main_role: Option<&'static str>,
    /// The time that the nodes take to replace a leader.
    pub failover: Option<Duration>,
    pub draws: Draws,
}

fn is_check<Op>(step: &Step<Op>) -> bool {
    matches!(step.action, Action::Fault(Fault::Available { .. }))
}

fn ends_outage<Op>(step: &Step<Op>) -> bool {
    matches!(step.action, Action::Fault(Fault::Heal | Fault::Restart { .. } | Fault::Resume { .. }))
}

impl AvailabilityChecks<'_> {
    /// If the case continues an `earlier` one, the steps that they share stay as they are.
    pub fn add_to<Op: Clone + PartialEq>(
        mut self,
        case: &mut Case<Op>,
        earlier: Option<&Schedule<Op>>,
    ) {
        let schedule = &mut case.schedule;
        let first_new = earlier.map_or(0, |earlier| shared_steps(&schedule.steps, &earlier.steps));
        if schedule.steps[first_new..].iter().any(is_check) {
            return;
        }
        let lasts = self.draw_length();
        let (episode, faults) = match self.draws.weighted(&[3, 3, 3, 2]) {
            1 if self.remove_last_ends(schedule, first_new) => {
                ("faults left on", vec![self.check(lasts)])
            }
            2 => ("last outage", self.last_outage(schedule.nodes, lasts)),
            3 => ("turns", self.turns(schedule.nodes)),
            _ => ("", Vec::new()),
        };
        let faults = if faults.is_empty() {
            vec![self.check(Duration::ZERO)]
        } else {
            case.episodes.push(episode);
            faults
        };
        // Steps that wait for an event may never happen, and would hold up all that follow them.
        let has_fixed_times =
            schedule.steps.iter().skip(1).any(|it| it.when.absolute_time() > Some(Time::ZERO));
        let end = planned_times(&schedule.steps).into_iter().max().unwrap_or_default();
        let mut when =
            if has_fixed_times { When::At(end + Duration::from_millis(1)) } else { SOON };
        for fault in faults {
            schedule.steps.push(Step { when, action: Action::Fault(fault) });
            when = SOON;
        }
    }

    fn check(&self, lasts: Duration) -> Fault {
        Fault::Available { claim: self.claim.clone(), lasts }
    }

    /// The time for which writes must go on succeeding. It mostly outlasts the timeouts of a node that is away.
    fn draw_length(&mut self) -> Duration {
        let usual = self.failover.map_or(self.claim.within / 2, |time| time * 3);
        let time = if self.draws.chance(1, 6) { self.claim.within.max(usual) } else { usual };
        let unit = 10_u64.pow(micros(time).max(1).ilog10());
        Duration::from_micros(micros(time).next_multiple_of(unit))
    }

    /// Removes one of the last steps that end an outage, and all later ones. Returns `false` if there is none.
    fn remove_last_ends<Op: Clone>(
        &mut self,
        schedule: &mut Schedule<Op>,
        first_new: usize,
    ) -> bool {
        let times = planned_times(&schedule.steps);
        let ends =
            (first_new..times.len()).rev().filter(|index| ends_outage(&schedule.steps[*index]));
        let ends: Vec<usize> = ends.take(3).collect();
        let Some(&end) = self.draws.pick(&ends) else { return false };
        let keep: Vec<bool> = (0..times.len())
            .map(|it| it < first_new || (times[it], it) < (times[end], end))
            .collect();
        *schedule = schedule.filter_steps(&keep);
        true
    }

    fn claimed_outages(&self) -> Vec<FaultKind> {
        OUTAGES.into_iter().filter(|kind| hits_any_node(self.shape, *kind)).collect()
    }

    /// Takes a node away from a cluster that has recovered, mostly in a way that the claim names.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn last_outage(&mut self, nodes: u32, lasts: Duration) -> Vec<Fault> {
        let [one, other] = [(); 2].map(|()| random_node(nodes, &mut self.draws));
        let leader = self.main_role.map(|role| Target::Role(role.to_owned()));
        let node = leader.clone().filter(|_| self.draws.chance(2, 3)).unwrap_or(one.into());
        let other: Target = match &leader {
            Some(leader) if *leader == node => Target::Role("follower".to_owned()),
            _ if other == one => NodeId(one.0 % nodes + 1).into(),
            _ => other.into(),
        };
        let cut = |from: &Target, to: &Target, both| Fault::Cut {
            from: from.clone(),
            to: to.clone(),
            both,
        };
        let forever = self.claim.within * 4 + lasts;
        let mut faults = Vec::new();
        for adversity in &self.claim.adversities {
            faults.push(match adversity {
                Adversity::PartialCuts => cut(&node, &other, true),
                Adversity::OneWayCuts if self.draws.chance(1, 2) => cut(&node, &other, false),
                Adversity::OneWayCuts => cut(&other, &node, false),
                Adversity::HungDisks => Fault::Disk {
                    node: node.clone(),
                    what: DiskFault::Slow { by: forever, lasts: forever },
                },
                Adversity::Returns => Fault::Isolate { node: one.into() },
                _ => unreachable!(),
            });
        }
        faults.retain(|fault| fault.kind().is_some_and(|kind| hits_any_node(self.shape, kind)));
        let kind = self.draws.pick(&self.claimed_outages()).copied();
        faults.extend(kind.map(|kind| outage(kind, node)));
        let Some(fault) = self.draws.pick(&faults).cloned() else { return Vec::new() };
        vec![self.check(Duration::ZERO), fault, self.check(lasts)]
    }

    /// Takes each node away in turn, so that each is needed. The one that returns has missed a write, so in most
    /// protocols each also has to lead. That shows damage which a follower can hide.
    fn turns(&mut self, nodes: u32) -> Vec<Fault> {
        let kinds = self.claimed_outages();
        let kind = if self.draws.chance(2, 3) { kinds.first() } else { self.draws.pick(&kinds) };
        let Some(&kind) = kind.filter(|_| nodes > 1) else { return Vec::new() };
        let mut order = shuffled_nodes(nodes, &mut self.draws);
        order.truncate(TURNS_MAX);
        order.push(order[0]);
        let mut faults = vec![self.check(Duration::ZERO)];
        for node in order {
            faults.extend([outage(kind, node.into()), self.check(Duration::ZERO)]);
            // The next check heals a cut. A node that is down may count against the claim's limit.
            if kind != FaultKind::Partitions {
                faults.extend([end_of_outage(kind, node.into()), self.check(Duration::ZERO)]);
            }
        }
        faults
    }
}
