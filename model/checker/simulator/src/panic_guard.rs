//! Catches panics of the code under test and returns the message and location instead of printing
//! them.

use crate::panic_site::PanicSite;
use schism_core::campaign;
use schism_core::node::{LateStart, RemotePanic, Runaway, Unreliable};
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_recording::trace::{End, Panic};
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;
use std::time::Duration;

/// Why a call into the code under test did not return.
pub(crate) enum CallFailure {
    Panicked {
        message: String,
        location: String,
        /// `None` if the panic was in another process.
        site: Option<Box<PanicSite>>,
    },
    Runaway,
    /// The adapter of the node could not observe it reliably.
    Unreliable(String),
    /// The node wants to start after this time.
    LateStart(Duration),
}

const NO_LATE_START: &str = "only the simulator can start a node late";

impl CallFailure {
    /// How a run ends because of this failure of a node.
    pub(crate) fn into_end(self, node: NodeId, at: Moment) -> End {
        match self {
            CallFailure::Panicked { message, location, .. } => {
                let message = schism_core::secrets::Secrets::default().hidden(message);
                End::Panicked(Panic { node, at, message, location })
            }
            CallFailure::Runaway => End::Runaway {
                node: Some(node),
                what: "one event had over a million effects".to_owned(),
            },
            CallFailure::Unreliable(reason) => End::Unreliable { reason },
            CallFailure::LateStart(_) => End::Unreliable { reason: NO_LATE_START.to_owned() },
        }
    }
}

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    static SITE: RefCell<Option<Box<PanicSite>>> = const { RefCell::new(None) };
}

/// The panic hook is global to the process. It is set once and passes on every panic that does not
/// come from inside [`catch_panic`].
static HOOK: Once = Once::new();

fn install() {
    HOOK.call_once(|| {
        let previous = take_hook();
        set_hook(Box::new(move |info| {
            if GUARDED.get() {
                // Adapters end a call with payloads of their own, which need no function.
                let is_text = info.payload().is::<String>() || info.payload().is::<&str>();
                let capture = |place| Box::new(PanicSite::capture(place, is_text));
                SITE.set(info.location().map(capture));
                campaign::print_at_abort(is_text.then(|| format!("a node {info}\n")));
            } else {
                previous(info);
            }
        }));
    });
}

/// Whether this thread is in the code under test.
pub(crate) fn is_in_node() -> bool {
    GUARDED.get()
}

/// Calls into the code under test and catches its panics, but not those of Schism's own invariants.
#[inline]
pub(crate) fn catch_panic<R>(code: impl FnOnce() -> R) -> Result<R, CallFailure> {
    install();
    GUARDED.set(true);
    campaign::count_node_call();
    // After a panic the node is dropped and the run ends, so nothing can observe a broken
    // invariant.
    let result = catch_unwind(AssertUnwindSafe(code));
    campaign::count_node_call();
    GUARDED.set(false);
    result.map_err(|payload| {
        campaign::print_at_abort(None);
        let payload = match schism_base::invariant::pass_on(payload).downcast::<Unreliable>() {
            Ok(unreliable) => return CallFailure::Unreliable(unreliable.0),
            Err(other) => other,
        };
        if let Some(RemotePanic { message, location }) = payload.downcast_ref() {
            let (message, location) = (message.clone(), location.clone());
            return CallFailure::Panicked { message, location, site: None };
        }
        if let Some(LateStart(delay)) = payload.downcast_ref() {
            return CallFailure::LateStart(*delay);
        }
        if payload.is::<Runaway>() {
            return CallFailure::Runaway;
        }
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let message = text.or_else(|| payload.downcast_ref::<&str>().copied());
        let site = SITE.take();
        CallFailure::Panicked {
            message: message.unwrap_or("a panic without a message").to_owned(),
            location: site.as_ref().map(|it| it.location.clone()).unwrap_or_default(),
            site,
        }
    })
}

/// Calls code that may panic. Returns the message and the place of its panic, and prints nothing.
pub fn catch_panic_text<R>(code: impl FnOnce() -> R) -> Result<R, String> {
    catch_panic(code).map_err(|failure| match failure {
        CallFailure::Panicked { message, location, .. } => {
            format!("a panic at {location}: {message}")
        }
        CallFailure::Runaway => "it did not end".to_owned(),
        CallFailure::Unreliable(reason) => reason,
        CallFailure::LateStart(_) => NO_LATE_START.to_owned(),
    })
}
