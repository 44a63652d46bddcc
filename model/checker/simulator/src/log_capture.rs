//! Collects what nodes log with `tracing` in a run that records every event. In all other runs,
//! logging stays disabled.

use std::cell::RefCell;
use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex, PoisonError};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::{LookupSpan, Scope};

/// A log event of a node.
pub(crate) struct LogEvent {
    pub level: &'static str,
    pub target: String,
    pub text: String,
}

thread_local! {
    // The events are stored per thread, because a subscriber must be `Sync` and could not hold them
    // without a lock.
    static LOGS: RefCell<Vec<LogEvent>> = const { RefCell::new(Vec::new()) };
    // One subscriber for all events. A node's tasks may keep a `tracing` span open from one event
    // to the next, and a subscriber panics if it has to close a span that it did not open.
    static SUBSCRIBER: Dispatch = new_subscriber();
}

/// Exists so that there are always two subscribers. With only one, `tracing` lets the current thread
/// decide which events are enabled, and a thread without a subscriber would disable them everywhere.
static SECOND_SUBSCRIBER: LazyLock<Dispatch> = LazyLock::new(new_subscriber);

/// Number of [`LogCapture`]s in the process.
static CAPTURES: AtomicUsize = AtomicUsize::new(0);

fn new_subscriber() -> Dispatch {
    Dispatch::new(tracing_subscriber::registry().with(TracingLayer))
}

/// Enables all levels of `tracing` while it lives. The level holds for the whole process, and nodes
/// that only ask for the level would otherwise format their messages in every later run.
pub(crate) struct LogCapture(());

impl LogCapture {
    pub(crate) fn begin() -> LogCapture {
        LazyLock::force(&SECOND_SUBSCRIBER);
        SUBSCRIBER.with(|_| {});
        CAPTURES.fetch_add(1, Ordering::SeqCst);
        update_level();
        LogCapture(())
    }

    /// Runs one event of a node and collects what it logs.
    pub(crate) fn collect<R>(&self, event: impl FnOnce() -> R) -> (R, Vec<LogEvent>) {
        LOGS.take();
        let result =
            SUBSCRIBER.with(|subscriber| tracing::dispatcher::with_default(subscriber, event));
        (result, LOGS.take())
    }
}

impl Drop for LogCapture {
    fn drop(&mut self) {
        if CAPTURES.fetch_sub(1, Ordering::SeqCst) == 1 {
            update_level();
        }
    }
}

/// Makes `tracing` ask its subscribers for their levels again.
fn update_level() {
    // Without the lock, an earlier update could overwrite the result of a later one.
    static UPDATING: Mutex<()> = Mutex::new(());
    let _updating = UPDATING.lock().unwrap_or_else(PoisonError::into_inner);
    tracing::callsite::rebuild_interest_cache();
}

struct TracingLayer;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for TracingLayer {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        // Other threads may run without a subscriber at the same time.
        Interest::sometimes()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let is_capturing = CAPTURES.load(Ordering::SeqCst) > 0;
        Some(if is_capturing { LevelFilter::TRACE } else { LevelFilter::OFF })
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = LogFields::default();
        attributes.record(&mut fields);
        context
            .span(id)
            .into_iter()
            .for_each(|span| span.extensions_mut().insert(std::mem::take(&mut fields)));
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<LogFields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        // The spans follow the message, so that a line which is cut off keeps its most important part.
        let mut spans = String::new();
        for span in context.event_scope(event).into_iter().flat_map(Scope::from_root) {
            let extensions = span.extensions();
            let fields = extensions.get::<LogFields>().map_or("", |it| it.fields.trim_start());
            spans.extend([if spans.is_empty() { " in " } else { ":" }, span.name()]);
            spans.extend(["{", fields, "}"].into_iter().filter(|_| !fields.is_empty()));
        }
        let mut fields = LogFields::default();
        event.record(&mut fields);
        let metadata = event.metadata();
        let log = LogEvent {
            level: metadata.level().as_str(),
            target: fields.target.unwrap_or_else(|| metadata.target().to_owned()),
            text: fields.message + &fields.fields + &spans,
        };
        LOGS.with_borrow_mut(|all| all.push(log));
    }
}

#[derive(Default)]
struct LogFields {
    message: String,
    fields: String,
    /// The original target of an event from the `log` crate, which `tracing` passes in the field
    /// `log.target`.
    target: Option<String>,
}

impl Visit for LogFields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            "log.target" => self.target = Some(format!("{value:?}").trim_matches('"').to_owned()),
            name => {
                // Writing to a `String` cannot fail.
                let _ = write!(self.fields, " {name}={value:?}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    fn texts(logs: Vec<LogEvent>) -> Vec<String> {
        logs.into_iter().map(|log| log.text).collect()
    }

    #[test]
    fn the_arguments_of_an_event_are_evaluated_only_if_it_is_collected() {
        let evaluated = Cell::new(0);
        let log = || tracing::trace!(before = evaluated.replace(evaluated.get() + 1), "sent");
        let capture = LogCapture::begin();
        log();
        assert_eq!(texts(capture.collect(log).1), ["sent before=0"]);
        drop(capture);
        log();
        assert_eq!(texts(LogCapture::begin().collect(log).1), ["sent before=1"]);
    }

    #[test]
    fn an_event_names_its_spans_with_their_fields() {
        let log = || {
            let _outer = tracing::info_span!("serve").entered();
            let inner = tracing::info_span!("put", key = 3, size = tracing::field::Empty).entered();
            inner.record("size", 8);
            tracing::warn!(value = 1, "stored");
        };
        assert_eq!(
            texts(LogCapture::begin().collect(log).1),
            ["stored value=1 in serve:put{key=3 size=8}"]
        );
    }

    #[test]
    fn other_threads_do_not_disable_a_capture() {
        let log = || tracing::debug!("sent");
        let capture = LogCapture::begin();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                log();
                drop(LogCapture::begin());
            });
        });
        assert_eq!(texts(capture.collect(log).1), ["sent"]);
    }
}
