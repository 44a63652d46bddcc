//! The topics of a report's entries. Code selects entries by their topic, and never by their text.

macro_rules! topics {
    (
        $($(#[$doc:meta])* $name:ident = $label:literal,)* ;
        $($(#[$special_doc:meta])* $special:ident = $special_label:literal,)*
    ) => {
        /// The subject of an entry in a report.
        #[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
        pub enum ReportTopic {
            $(#[doc = concat!("The entry `", $label, "`.")] $(#[$doc])* $name,)*
            $($(#[$special_doc])* $special,)*
            /// An entry with this label that is always printed in full.
            Other(&'static str),
        }

        impl ReportTopic {
            /// The word before the text of an entry. It is empty for text without a label.
            #[must_use]
            pub const fn label(self) -> &'static str {
                match self {
                    $(ReportTopic::$name => $label,)*
                    $(ReportTopic::$special => $special_label,)*
                    ReportTopic::Other(label) => label,
                }
            }

            /// The topic for a key of the released interfaces that pair keys with texts: the notes of a trace,
            /// the warnings of an account and the files of a runner.
            #[must_use]
            pub fn of_key(key: &'static str) -> ReportTopic {
                match key {
                    "" => ReportTopic::Continuation,
                    $($label => ReportTopic::$name,)*
                    _ => ReportTopic::Other(key),
                }
            }
        }
    };
}

topics! {
    AddNext = "add next",
    Client = "client",
    Compared = "compared",
    Corpus = "corpus",
    Coverage = "coverage",
    Debug = "debug",
    Details = "details",
    DiskRule = "disk rule",
    Errors = "errors",
    Evidence = "evidence",
    Explain = "explain",
    Explore = "explore",
    Facts = "facts",
    File = "file",
    Gauges = "gauges",
    History = "history",
    Log = "log",
    Message = "message",
    NeverRan = "never ran",
    Next = "next",
    NoEffect = "no effect",
    NoReply = "no reply",
    Noticed = "noticed",
    Output = "output",
    OwnFacts = "own facts",
    Page = "page",
    Programs = "programs",
    Promise = "promise",
    Reached = "reached",
    Recorded = "recorded",
    Replay = "replay",
    Reproduce = "reproduce",
    Restart = "restart",
    Restarts = "restarts",
    Rule = "rule",
    Saved = "saved",
    Sent = "sent",
    Shrink = "shrink",
    Shrunk = "shrunk",
    Start = "start",
    Steps = "steps",
    Tcp = "tcp",
    Time = "time",
    Took = "took",
    Trace = "trace",
    Unsynced = "unsynced",
    Untested = "untested",
    Waiting = "waiting",
    Warning = "warning",
    YourLog = "your log",
    ;
    /// Text without a label, which is always printed in full.
    #[default]
    Text = "",
    /// The end of a paragraph.
    Blank = "",
    /// Further lines of the previous entry.
    Continuation = "",
    /// The table or the output of a node that follows the explanation.
    Quote = "",
    /// The table of the events that led to a failure.
    Timeline = "",
    /// A sequence diagram.
    Diagram = "",
    /// The expectations that a scenario has met, and its measurements.
    MetExpectations = "",
    /// The statement that a second run had the same trace.
    SameTrace = "",
    /// The event after which the failure was likely.
    DecisiveMoment = "",
    /// Another property that the run breaks.
    AlsoBroken = "also",
    /// The other failures of the search.
    AlsoFound = "also",
    /// The number of the case that failed.
    CaseNumber = "found",
    /// A verdict that only repeats the headline.
    RepeatedVerdict = "verdict",
    /// The error that prevented a failure from being saved.
    NotSaved = "not saved  ",
}

impl ReportTopic {
    /// Formats a text behind the label, without wrapping it.
    #[must_use]
    pub fn format_line(self, text: &str) -> String {
        format!("  {:<10}{text}", self.label())
    }
}
