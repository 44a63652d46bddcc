//! Draws a path through a protocol model as a space-time diagram.
//!
//! A message is an arrow from the step that sent it to the step in which it arrives or is lost.

use std::fmt::Debug;

use schism_history::id::NodeId;
use schism_report::diagram;
use schism_report::diagram::{Arrow, Mark, TextStyle};
use stateright::{Expectation, Model, Path};

/// How to get the nodes and messages to draw out of a model's actions `A`, states `S` and messages
/// `M`.
pub(super) struct PathView<A, S, M> {
    /// The node that takes the action, and the message that the action delivers or loses.
    pub(super) action: fn(A) -> DrawnAction<M>,
    /// The messages in transit in a state.
    pub(super) network: fn(&S) -> &[M],
    /// The indices of a message's sender and receiver.
    pub(super) endpoints: fn(&M) -> (u8, u8),
}

/// The index of the node that takes an action, and the message that the action removes from the
/// network, with whether it is lost.
pub(super) type DrawnAction<M> = (Option<u8>, Option<(M, bool)>);

/// Draws the path as SVG. If a property is broken in the last state, its name is the last row.
pub(super) fn draw_path<P, M>(
    model: &P,
    nodes: u8,
    path: Path<P::State, P::Action>,
    view: &PathView<P::Action, P::State, M>,
) -> String
where
    P: Model<Action: Copy + Debug>,
    M: PartialEq + Clone,
{
    let steps = path.into_vec();
    let after = steps.iter().skip(1).map(|(state, _)| state);
    let rows = steps.iter().zip(after).filter_map(|((_, action), after)| {
        let action = (*action)?;
        let (actor, message) = (view.action)(action);
        let network = (view.network)(after).to_vec();
        Some(DrawnStep { actor, text: format!("{action:?}"), message, network })
    });
    let broken = broken_property(model, steps.last().map(|(state, _)| state));
    svg(nodes.into(), rows.collect(), broken, view.endpoints)
}

/// One step of the path.
struct DrawnStep<M> {
    actor: Option<u8>,
    text: String,
    message: Option<(M, bool)>,
    /// The messages in transit after the step.
    network: Vec<M>,
}

fn svg<M: PartialEq>(
    nodes: usize,
    steps: Vec<DrawnStep<M>>,
    broken: Option<&str>,
    ends: fn(&M) -> (u8, u8),
) -> String {
    let mut rows = Vec::with_capacity(steps.len() + 1);
    let mut arrows = Vec::new();
    let mut waiting: Vec<(M, usize)> = Vec::new();
    for (number, step) in steps.into_iter().enumerate() {
        if let Some((message, lost)) = step.message {
            let sent = waiting.iter().position(|(other, _)| *other == message);
            let sent = sent.map_or(number, |at| waiting.remove(at).1);
            let (from, to) = ends(&message);
            let (from, to) = ((sent, from.into()), (number, to.into()));
            arrows.push(Arrow { from, to, lost });
        }
        let actor = step.actor.map(|actor| (usize::from(actor), Mark::Event));
        rows.push(diagram::Row { text: step.text, mark: actor, tone: TextStyle::Plain });
        waiting.extend(
            new_messages(&waiting, step.network).into_iter().map(|message| (message, number)),
        );
    }
    if let Some(name) = broken {
        let text = format!("broken: {name}");
        rows.push(diagram::Row { text, mark: None, tone: TextStyle::Violation });
    }
    let columns: Vec<String> =
        (0..nodes).map(|place| NodeId::from_index(place).to_string()).collect();
    diagram::render_svg(&columns, &rows, &arrows)
}

/// The first `always` property that does not hold in this state.
fn broken_property<M: Model>(model: &M, state: Option<&M::State>) -> Option<&'static str> {
    let state = state?;
    let fails = |property: &stateright::Property<M>| {
        property.expectation == Expectation::Always && !(property.condition)(model, state)
    };
    model.properties().into_iter().find(fails).map(|property| property.name)
}

/// The messages in `network` that were not in transit before.
fn new_messages<M: PartialEq>(waiting: &[(M, usize)], mut network: Vec<M>) -> Vec<M> {
    for (known, _) in waiting {
        if let Some(at) = network.iter().position(|message| message == known) {
            network.remove(at);
        }
    }
    network
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_an_arrow_from_its_sending_to_its_end() {
        let row = |text: &str, takes, network| DrawnStep {
            actor: Some(0),
            text: text.into(),
            message: takes,
            network,
        };
        let rows = vec![
            row("n1 -> n2", None, vec![(0, 1)]),
            row("again", None, vec![(0, 1), (0, 1)]),
            row("arrives", Some(((0, 1), false)), vec![(0, 1)]),
            row("is lost", Some(((0, 1), true)), vec![]),
        ];
        let svg = svg(2, rows, Some("one leader in a term"), |message| *message);
        assert!(svg.contains("n1 -&gt; n2"), "{svg}");
        assert!(svg.contains("broken: one leader in a term"), "{svg}");
        let arrows: Vec<&str> = svg.split("<line ").filter(|part| part.contains("#head")).collect();
        assert_eq!(arrows.len(), 2, "{svg}");
        assert!(arrows[0].starts_with("x1='535' y1='52' x2='665' y2='100'"), "{svg}");
        assert!(arrows[1].starts_with("x1='535' y1='76' x2='600' y2='124'"), "{svg}");
        assert!(arrows[1].contains("stroke-dasharray"), "{svg}");
    }
}
