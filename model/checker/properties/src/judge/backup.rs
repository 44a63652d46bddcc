//! The property that backups can be restored and are complete.

use super::Property;
use schism_core::node::Node;
use schism_history::history::{History, Moment, Operation, Outcome};
use schism_history::id::{ClientId, RequestId};
use schism_history::internal::failure_name::BACKUP_LACKS_WRITE;
use schism_history::linearizability::{self, Finding};
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::BackupRecord;

/// The property that a backup, after it was restored, has the data of one moment while it was taken: it
/// contains every write that was acknowledged before it began, and no write without those before it.
#[derive(Clone, Copy, Debug)]
pub struct RestoresBackups {
    /// Bounds the work for each moment; see [`linearizability::check`].
    pub budget: u64,
}

impl Default for RestoresBackups {
    /// A budget that takes a fraction of a second if it is used up.
    fn default() -> RestoresBackups {
        RestoresBackups { budget: 1 << 16 }
    }
}

const PROPERTY: &str = "restores backups";

const RULE: &str = "a snapshot has a state that the system could have had at one moment while it was taken \
                    (Chandy and Lamport 1985)";

impl<N: Node> Property<N> for RestoresBackups {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if !N::Spec::HAS_MODEL && !observation.backups.is_empty() {
            return super::consistency::without_model();
        }
        let mut verdict = Verdict::Pass;
        for backup in observation.backups {
            match self.judge_backup(observation.history, backup) {
                Verdict::Pass => {}
                Verdict::Fail(violation) => return Verdict::Fail(violation),
                unknown => verdict = unknown,
            }
        }
        verdict
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        !observation.backups.is_empty()
    }
}

impl RestoresBackups {
    fn judge_backup<S: Spec>(
        &self,
        history: &History<S>,
        backup: &BackupRecord<S::Op, S::Ret>,
    ) -> Verdict {
        let (node, began, ended) = (backup.node, backup.began, backup.ended);
        let fail = |clause: &str, headline: String, explanation, operations| {
            Verdict::Fail(Violation {
                failure: Failure { property: PROPERTY.to_owned(), clause: clause.to_owned() },
                headline,
                explanation,
                rule: RULE.to_owned(),
                at: ended.time,
                nodes: vec![node],
                operations,
            })
        };
        let restored = match &backup.restored {
            Ok(restored) => restored,
            Err(reason) => {
                let clause = "a backup cannot be restored";
                let text = format!(
                    "A new cluster was started with the backup that was taken at {node} at {}, but \
                     it never served clients: {reason}",
                    began.time
                );
                return fail(clause, clause.to_owned(), text, Vec::new());
            }
        };
        for (read, answer) in restored {
            let single = [(read.clone(), answer.clone())];
            let writes = optional_after(history, began);
            if !matches!(self.explain(&writes, &single, ended), Finding::Refuted(_)) {
                continue;
            }
            let lost = last_acknowledged(history, read, began);
            let (headline, why) = match lost {
                Some(write) => {
                    let Operation { op, completed, .. } = &history.operations[write];
                    let text = format!("{op} had been acknowledged at {}", completed.time);
                    (format!("the backup of {node} lacks {op}"), text)
                }
                None => (
                    format!("the backup of {node} has a wrong value"),
                    "no write before the end of the backup explains this".to_owned(),
                ),
            };
            let text = format!(
                "The backup of {node} began at {} and was complete at {}. It was restored into a new \
                 cluster, where {read} returned {answer}, but {why}.",
                began.time, ended.time
            );
            return fail(BACKUP_LACKS_WRITE, headline, text, lost.into_iter().collect());
        }
        self.judge_moments(history, backup, restored).unwrap_or_else(|| {
            let values = restored.iter().map(|(read, answer)| format!("{read}: {answer}"));
            let values = values.collect::<Vec<String>>().join(", ");
            let text = format!(
                "The backup of {node} was restored into a new cluster, which had these values: \
                 {values}. At no moment between {} and {}, while the backup was taken, could clients \
                 have read all of them.",
                began.time, ended.time
            );
            let headline = format!("the backup of {node} mixes several moments");
            fail("a backup mixes several moments", headline, text, Vec::new())
        })
    }

    /// Whether one moment of the backup explains all values; `None` if none does.
    fn judge_moments<S: Spec>(
        &self,
        history: &History<S>,
        backup: &BackupRecord<S::Op, S::Ret>,
        restored: &[(S::Op, S::Ret)],
    ) -> Option<Verdict> {
        let changes = history.operations.iter().flat_map(|o| [o.invoked, o.completed]);
        let is_inside = |at: &Moment| (backup.began..backup.ended).contains(at);
        let moments = [backup.began].into_iter().chain(changes.filter(is_inside));
        let mut verdict = None;
        for moment in moments {
            match self.explain(&history.operations, restored, moment) {
                Finding::Linearizable => return Some(Verdict::Pass),
                Finding::Refuted(_) => {}
                Finding::Unknown => {
                    let text = "whether a backup is complete was not decided in time".to_owned();
                    verdict = Some(Verdict::Unknown(text));
                }
            }
        }
        verdict
    }

    /// Whether clients could have read these values right after this moment.
    fn explain<S: Spec>(
        &self,
        operations: &[Operation<S>],
        values: &[(S::Op, S::Ret)],
        moment: Moment,
    ) -> Finding {
        // The reads fall between two events, so the numbers of all events are doubled.
        let double = |at: Moment| Moment { order: 2 * at.order, ..at };
        let counts = |o: &&Operation<S>| !S::is_read(&o.op) && o.invoked <= moment;
        let writes = operations.iter().filter(counts).map(|o| Operation {
            invoked: double(o.invoked),
            completed: double(o.completed),
            ..o.clone()
        });
        let mut operations: Vec<Operation<S>> = writes.collect();
        let at = Moment { order: 2 * moment.order + 1, ..moment };
        operations.extend((0..).zip(values).map(|(number, (read, answer))| {
            let request = RequestId { client: ClientId::PROBE, number: u32::MAX - number };
            let outcome = Outcome::Ok(answer.clone());
            Operation { outcome, ..Operation::pending(request, read.clone(), at) }
        }));
        linearizability::check(&History { operations }, self.budget)
    }
}

/// The operations of a history, where those that were not complete at this moment may or may not have
/// taken effect.
fn optional_after<S: Spec>(history: &History<S>, moment: Moment) -> Vec<Operation<S>> {
    let mut operations = history.operations.clone();
    for operation in &mut operations {
        if operation.completed > moment && matches!(operation.outcome, Outcome::Ok(_)) {
            operation.outcome = Outcome::Unknown;
        }
    }
    operations
}

/// The index of the last write before this moment that was acknowledged and that `read` shows.
fn last_acknowledged<S: Spec>(history: &History<S>, read: &S::Op, before: Moment) -> Option<usize> {
    let operations = history.operations.iter().enumerate();
    let matching = operations.filter(|(_, o)| {
        !S::is_read(&o.op)
            && o.completed <= before
            && matches!(o.outcome, Outcome::Ok(_))
            && S::read_back(&o.op).as_ref() == Some(read)
    });
    matching.max_by_key(|(_, o)| o.completed).map(|(index, _)| index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::{Run, at, history};
    use schism_history::id::NodeId;
    use schism_history::spec::kv::{Answer, Get, PutGet};

    /// The verdict on a backup from 100 to 200 ms that restored these values of k1 and k2.
    fn verdict(operations: &str, values: [Option<u64>; 2]) -> Verdict {
        let restored = [1, 2].into_iter().zip(values);
        let restored = restored.map(|(key, value)| (Get(key), Answer(value))).collect();
        judge(operations, Ok(restored))
    }

    fn judge(
        operations: &str,
        restored: Result<Vec<(schism_history::spec::kv::Op, Answer)>, String>,
    ) -> Verdict {
        let backup = BackupRecord { node: NodeId(1), began: at(100), ended: at(200), restored };
        let history = history(operations);
        let run = Run::<PutGet> { history, backups: vec![backup], ..Run::new() };
        RestoresBackups::default().judge(&run.seen())
    }

    fn failure(verdict: Verdict) -> (String, String) {
        match verdict {
            Verdict::Fail(violation) => (violation.headline, violation.explanation),
            other => panic!("{other:?}"),
        }
    }

    const OVERLAPPING: &str = "10..20 c0 n1 put k1 1 -> ok
                               110..120 c0 n1 put k1 2 -> ok
                               130..140 c0 n1 put k2 3 -> ok
                               210..220 c0 n1 put k2 4 -> ok";

    #[test]
    fn the_data_of_any_moment_of_the_backup_is_right() {
        for values in [[Some(1), None], [Some(2), None], [Some(2), Some(3)]] {
            assert_eq!(verdict(OVERLAPPING, values), Verdict::Pass, "{values:?}");
        }
        let unknown = "10..20 c0 n1 put k1 1 -> unknown";
        for values in [[Some(1), None], [None, None]] {
            assert_eq!(verdict(unknown, values), Verdict::Pass, "{values:?}");
        }
    }

    #[test]
    fn a_missing_write_is_named() {
        let (headline, explanation) = failure(verdict(OVERLAPPING, [None, None]));
        assert_eq!(headline, "the backup of n1 lacks put k1 1");
        assert_eq!(
            explanation,
            "The backup of n1 began at 0.100 s and was complete at 0.200 s. It was restored into a \
             new cluster, where get k1 returned nothing, but put k1 1 had been acknowledged at \
             0.020 s."
        );
    }

    #[test]
    fn values_of_different_moments_are_wrong() {
        let (headline, explanation) = failure(verdict(OVERLAPPING, [Some(1), Some(3)]));
        assert_eq!(headline, "the backup of n1 mixes several moments");
        assert!(explanation.contains("get k1: 1, get k2: 3."), "{explanation}");
        // The write began after the backup was complete.
        let (headline, _) = failure(verdict(OVERLAPPING, [Some(2), Some(4)]));
        assert_eq!(headline, "the backup of n1 has a wrong value");
    }

    #[test]
    fn a_backup_that_cannot_be_restored_is_reported() {
        let (headline, explanation) = failure(judge("", Err("no file".to_owned())));
        assert_eq!(headline, "a backup cannot be restored");
        assert!(explanation.ends_with("it never served clients: no file"), "{explanation}");
    }
}
