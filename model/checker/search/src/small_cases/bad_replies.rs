//! Lists the steps that answer a request with an error, cut its reply short, or slow that down.

use super::base_runs::Point;
use super::cluster::Cluster;
use super::injection_name::Name;
use super::injections::Injection;
use super::lengths::Span::{self, Brief, Long};
use schism_core::fault::{Caller, Fault, Interception, ReplyLoss, ReplyPart, ServerError};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::injection_point::PointEffect;
use std::collections::BTreeSet;

/// The replicas of one role expect each other to fail, so the faults of their replies come this many tiers later.
const REPLICA_TIERS: u8 = 2;
/// See [`postpone_repeats`].
const REPEAT_TIERS: u8 = 2;

/// The faults that the fault model allows at a request or a reply, each with its name, its tier and its span.
pub(super) fn list<Op>(cluster: &Cluster<Op>, point: &Point) -> Vec<(Name, u8, Span, Fault)> {
    let (claim, seen) = (&cluster.shape.claim, &point.seen);
    let (caller, request, nth, entries) = match &seen.effect {
        PointEffect::Request { caller, request, nth, errors } => {
            (*caller, Some(request), *nth, error_entries(cluster, errors))
        }
        PointEffect::Reply { caller, request, nth, is_editable: true } => {
            // With a kind of request, the step would count only the replies to those.
            (*caller, request.as_ref().filter(|_| *nth == 1), *nth, reply_entries(cluster))
        }
        _ => return Vec::new(),
    };
    let role = |node: NodeId| claim.named_nodes.get(node.index()).map(|it| &it.role);
    let (caller, first_tier) = match caller {
        Some(node) if role(node) == role(seen.node) => (Caller::Node(node.into()), REPLICA_TIERS),
        Some(node) => (Caller::Node(node.into()), 0),
        // The code under test is then in the clients, such as a library for a store.
        None if claim.has_bad_replies() && !cluster.has_calls_between_nodes => (Caller::Clients, 0),
        None => return Vec::new(),
    };
    let step = |Entry { name, tier, loss, part }| {
        let server = Some(seen.node.into());
        let mut what = Interception::new(nth, server, caller.clone(), request.cloned(), loss);
        what.part = part;
        let lasts =
            matches!(name, Name::SilenceWithinReply | Name::AbandonedReply | Name::LastingRefusal);
        let span = if lasts { Long } else { Brief };
        // The reply to a write has little data that a caller could misread.
        let tier = tier + u8::from(point.is_commit() && name != Name::CloseAtReply);
        (name, first_tier + tier, span, Fault::Intercept(Box::new(what)))
    };
    entries.into_iter().map(step).collect()
}

/// Moves each of these faults behind those of other requests if an earlier point has it at the same kind of request.
pub(super) fn postpone_repeats<'a>(injections: impl Iterator<Item = &'a mut Injection>) {
    let mut known = BTreeSet::new();
    for injection in injections {
        if let [Fault::Intercept(what)] = &injection.faults[..]
            && what.request.is_some()
            && what.edits_reply()
            && !known.insert(Seed(0).fork_by_hash(what).0)
        {
            injection.tier += REPEAT_TIERS;
        }
    }
}

struct Entry {
    name: Name,
    tier: u8,
    loss: ReplyLoss,
    part: Option<ReplyPart>,
}

fn error_entries<Op>(cluster: &Cluster<Op>, errors: &[ServerError]) -> Vec<Entry> {
    // It shows what a caller does after its last attempt. A server does not shut down again and again.
    let refusal = errors.first().filter(|it| it.is_refusal() && **it != ServerError::Shutdown);
    let lasting = refusal.map(|error| Entry {
        name: Name::LastingRefusal,
        tier: 0,
        loss: ReplyLoss::LastingError(*error, cluster.lengths.patience),
        part: None,
    });
    errors.iter().copied().map(error_entry).chain(lasting).collect()
}

/// Callers mostly treat the errors of one group alike, so one of each group comes first.
fn error_entry(error: ServerError) -> Entry {
    use ServerError::{BadGateway, DeadlineExceeded, GatewayTimeout, ReadOnly, TooManyRequests};
    let is_variant = matches!(
        error,
        TooManyRequests | BadGateway | GatewayTimeout | DeadlineExceeded | ReadOnly
    );
    let (name, loss) = (Name::ErrorReply(error), ReplyLoss::Error(error));
    Entry { name, tier: is_variant.into(), loss, part: None }
}

fn reply_entries<Op>(cluster: &Cluster<Op>) -> Vec<Entry> {
    let (claim, patience) = (&cluster.shape.claim, cluster.lengths.patience);
    let midway = |name, tier, loss| Entry { name, tier, loss, part: Some(ReplyPart::Midway) };
    let whole = |name, loss| Entry { name, tier: 1, loss, part: None };
    let has_word = claim.has_bad_replies();
    let mut entries = Vec::new();
    for loss in ReplyLoss::claimed(claim, false, patience) {
        entries.push(match loss {
            // The caller cannot tell it from a close, which leaves the server alone.
            ReplyLoss::Crash => midway(Name::CrashWithinReply, has_word.into(), loss),
            ReplyLoss::Reset => midway(Name::ResetWithinReply, 1, loss),
            _ if has_word => continue,
            _ => midway(Name::SilenceWithinReply, 1, loss),
        });
    }
    if has_word {
        entries.extend([
            midway(Name::CloseWithinReply, 0, ReplyLoss::Close),
            midway(Name::AbandonedReply, 1, ReplyLoss::Abandon),
            midway(Name::SilenceWithinReply, 1, ReplyLoss::Stall(patience)),
            whole(Name::SlowReply, ReplyLoss::BYTE_BY_BYTE),
            whole(Name::CloseAtReply, ReplyLoss::Close),
        ]);
    }
    entries
}
