//! A node for tests that does nothing.

use schism_core::node::{Event, Io, Node};
use schism_history::spec::kv::PutGet;

pub(crate) struct Mute;

impl Mute {
    pub(crate) const fn boot(_: &mut Io<Mute>) -> Mute {
        Mute
    }
}

impl Node for Mute {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}

    fn view(&self) {}
}
