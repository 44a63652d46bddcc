//! The names of failures: the properties and clauses that several crates know, the parts of a clause, and whether two
//! names mean the same failure.

#![allow(missing_docs, reason = "the text of each name says what it means")]

use crate::internal::masks::{
    find_masks, first_characters, is_same_name, may_be_same_name, without_digests,
};
use crate::verdict::Failure;

pub const LOST_WRITE: &str = "lost acknowledged write";
pub const STALE_READ: &str = "stale read";
pub(crate) const DIRTY_READ: &str = "dirty read";
pub const NODES_DIFFER: &str = "the nodes differ";
pub const CRASH: &str = "a process crashes";
pub const SANITIZER_REPORT: &str = "a sanitizer reports an error";
pub const FATAL_LINE: &str = "a fatal line is logged";
pub const LIVELOCK: &str = "the nodes are in a livelock";
pub const LOST_WRITE_OF_WRITER: &str = "lost acknowledged write of a writer";
pub const LOST_ELEMENT: &str = "lost element";
pub(crate) const LOST_TRANSACTION_WRITE: &str = "lost write";
pub(crate) const LOST_APPEND: &str = "lost append";
/// The start of each clause that [names a loss](Failure::names_loss).
const LOSS_PREFIX: &str = "lost ";
pub(crate) const NO_ORDER: &str = "no order explains";
pub const BACKUP_LACKS_WRITE: &str = "a backup lacks a write";
pub const NODE_EXIT: &str = "a node ends by itself";
/// The location that a panic has if a process ended without one.
pub const EXIT_LOCATION: &str = "its exit";
pub const KEEPS_DYING: &str = "a node keeps dying";
pub const NOT_HEALTHY: &str = "a node does not become healthy";
pub const UPGRADE_JOB_FAILS: &str = "a job fails at an upgrade";
pub const DENIED_WARNING: &str = "denied warning";

pub const NO_PANIC: &str = "no panic";
pub const TERMINATES: &str = "terminates";
const PROTOCOL: &str = "protocol";
const TESTS: &str = "tests";
const AVAILABLE: &str = "available";
const CONVERGES: &str = "converges";

/// Stands for a secret in the texts of programs.
pub const MASK: &str = "***";

const BEFORE_CAUSE: &str = ", after `";
/// Maximum number of characters of a cause.
const CAUSE_MAX: usize = 200;
const BEFORE_DETAIL: &str = " [";
/// Maximum number of characters of a detail.
const DETAIL_MAX: usize = 600;
/// The properties whose clauses can have a cause or a detail. Those of other properties can be any text of a user.
const REFINED_PROPERTIES: [&str; 6] = [NO_PANIC, PROTOCOL, TERMINATES, TESTS, AVAILABLE, CONVERGES];
const BEFORE_SERVICE: &str = " (service ";
const BEFORE_GROUP: &str = " (group ";
/// The only property whose clauses can name a group.
const REFERENCE: &str = "reference";
const JUDGE: &str = "judge";
const DATE_WORDS: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
    "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// The part of a message that is the same in each run. Words with digits are left out, because they are numbers,
/// addresses, times and ids, and so are the directories of absolute paths.
#[must_use]
pub fn message_pattern(message: &str) -> String {
    let is_letter = |letter: char| letter.is_alphanumeric() || "_-./".contains(letter);
    let mut pattern = String::new();
    for part in message.split_inclusive(|letter| !is_letter(letter)) {
        let word = part.trim_end_matches(|letter| !is_letter(letter));
        let separator =
            part[word.len()..].replace(char::is_whitespace, " ").replace(char::is_control, " ");
        let word =
            if word.starts_with('/') { word.rsplit('/').next().unwrap_or(word) } else { word };
        let is_number = word.contains(char::is_numeric) || DATE_WORDS.contains(&word);
        pattern.extend([if is_number { "_" } else { word }, &separator.replace('`', "'")]);
    }
    // A line mostly begins with its time.
    let lacks_letters = |word: &&str| !without_digests(word).contains(char::is_alphabetic);
    let mut words: Vec<&str> = pattern.split_whitespace().skip_while(lacks_letters).collect();
    words.dedup();
    first_characters(&words.join(" "), CAUSE_MAX).trim_end().to_owned()
}

/// The service or the replication group in which a failure occurred.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Scope<'a> {
    Service(&'a str),
    Group(&'a str),
}

impl<'a> Scope<'a> {
    const fn name(self) -> &'a str {
        let (Scope::Service(name) | Scope::Group(name)) = self;
        name
    }
}

/// The parts of a failure's name. A clause has up to four:
/// ``a node ends by itself, after `SIGSEGV` [in expire < main] (service db)``. They are the wide clause, the cause, the
/// detail and the scope. Printing a parsed name gives its clause again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Name<'a> {
    property: &'a str,
    wide_clause: &'a str,
    cause: Option<&'a str>,
    detail: Option<&'a str>,
    scope: Option<Scope<'a>>,
}

impl<'a> Name<'a> {
    /// Treats the whole clause as the wide clause.
    fn unparsed(Failure { property, clause }: &'a Failure) -> Name<'a> {
        Name { property, wide_clause: clause, cause: None, detail: None, scope: None }
    }

    /// Takes the parts from the end of the clause. Text that only looks like a part stays in the wide clause.
    fn parse(failure: &'a Failure) -> Name<'a> {
        let mut name = Name::unparsed(failure);
        if let Some((rest, scope)) = name.split_scope() {
            (name.wide_clause, name.scope) = (rest, Some(scope));
        }
        if let Some((rest, detail)) = name.split_detail() {
            (name.wide_clause, name.detail) = (rest, Some(detail));
        }
        if let Some((rest, cause)) = name.split_cause() {
            (name.wide_clause, name.cause) = (rest, Some(cause));
        }
        name
    }

    fn is_refined(self) -> bool {
        REFINED_PROPERTIES.contains(&self.property)
    }

    fn split_scope(self) -> Option<(&'a str, Scope<'a>)> {
        let is_group = self.property == REFERENCE;
        let before = if is_group { BEFORE_GROUP } else { BEFORE_SERVICE };
        let (rest, name) = self.wide_clause.strip_suffix(')')?.rsplit_once(before)?;
        let can_have_scope = is_group || self.is_refined() || rest.starts_with(DENIED_WARNING);
        let scope = if is_group { Scope::Group(name) } else { Scope::Service(name) };
        (can_have_scope && !name.is_empty() && name.chars().all(is_in_scope_name))
            .then_some((rest, scope))
    }

    fn split_detail(self) -> Option<(&'a str, &'a str)> {
        let clause = self.wide_clause.strip_suffix(']')?;
        // A cause stands between backticks, and can contain brackets.
        let is_outside = |start: &usize| clause[..*start].matches('`').count().is_multiple_of(2);
        let start = clause.match_indices(BEFORE_DETAIL).map(|(start, _)| start).find(is_outside)?;
        let (rest, detail) = (&clause[..start], &clause[start + BEFORE_DETAIL.len()..]);
        // Each kind of warning has a property of its own.
        (rest == DENIED_WARNING || self.is_refined()).then_some((rest, detail))
    }

    fn split_cause(self) -> Option<(&'a str, &'a str)> {
        self.wide_clause.strip_suffix('`')?.split_once(BEFORE_CAUSE).filter(|_| self.is_refined())
    }

    fn to_failure(self) -> Failure {
        let mut clause = self.wide_clause.to_owned();
        if let Some(cause) = self.cause {
            clause.extend([BEFORE_CAUSE, cause, "`"]);
        }
        if let Some(detail) = self.detail {
            clause.extend([BEFORE_DETAIL, detail, "]"]);
        }
        match self.scope {
            Some(Scope::Service(name)) => clause.extend([BEFORE_SERVICE, name, ")"]),
            Some(Scope::Group(name)) => clause.extend([BEFORE_GROUP, name, ")"]),
            None => {}
        }
        Failure { property: self.property.to_owned(), clause }
    }

    const fn without_scope(self) -> Name<'a> {
        Name { scope: None, ..self }
    }

    const fn without_detail(self) -> Name<'a> {
        Name { detail: None, scope: None, ..self }
    }

    /// The clause, if it has neither a cause nor a detail.
    fn plain_clause(self) -> Option<&'a str> {
        (self.cause.is_none() && self.detail.is_none()).then_some(self.wide_clause)
    }

    fn is_about_progress(self) -> bool {
        [AVAILABLE, CONVERGES].contains(&self.property)
    }

    /// Earlier releases named an unhandled rejection in Node.js after a line of the runtime, followed by the same frame.
    fn is_rejection_named_by(self, saved: Name<'_>) -> bool {
        let Some((own, old)) = self.cause.zip(saved.cause) else { return false };
        let [own_frame, old_frame] =
            [own, old].map(|it| it.split_once(" | ").unwrap_or_default().1);
        // A long cause is cut off.
        old.starts_with("triggerUncaughtException(")
            && (self.wide_clause, self.detail, self.scope)
                == (saved.wide_clause, saved.detail, saved.scope)
            && (own_frame.starts_with(old_frame) || old_frame.starts_with(own_frame))
    }

    /// See [`Failure::matches_saved`]. Neither name has a scope.
    fn matches_unscoped(self, saved: Name<'_>) -> bool {
        // Earlier releases noticed these only by the exit that followed.
        if [CRASH, SANITIZER_REPORT].contains(&self.wide_clause)
            && [NODE_EXIT, EXIT_LOCATION].contains(&saved.wide_clause)
        {
            return saved.detail.is_none() || saved.detail == self.detail;
        }
        let has_same_details = match (self.detail, saved.detail) {
            (None, _) => saved.cause.is_none() || self.cause == saved.cause,
            (Some(_), None) => true,
            // Errors and log lines change with the program, and differ in real execution.
            (Some(_), Some(_)) => {
                self == saved || self.is_about_progress() || self.extends_test_name_of(saved)
            }
        };
        let is_same = self.wide_clause == saved.wide_clause && has_same_details;
        let is_same = is_same || self.to_failure().may_be_named_by(&saved.to_failure());
        let is_old = saved.plain_clause().is_some_and(|it| self.old_clauses().contains(&it));
        self.property == saved.property && (is_same || is_old)
    }

    /// The clauses that earlier releases had for this failure.
    fn old_clauses(self) -> &'static [&'static str] {
        match self.plain_clause() {
            Some(STALE_READ) => {
                &[NODES_DIFFER, LOST_WRITE, LOST_ELEMENT, LOST_TRANSACTION_WRITE, LOST_APPEND]
            }
            Some(DIRTY_READ) => &[STALE_READ],
            Some(NODES_DIFFER) => &[
                STALE_READ,
                NO_ORDER,
                LOST_WRITE,
                LOST_ELEMENT,
                LOST_TRANSACTION_WRITE,
                LOST_APPEND,
            ],
            _ => &[],
        }
    }

    fn extends_test_name_of(self, saved: Name<'_>) -> bool {
        let Some((own, old)) = self.detail.zip(saved.detail) else { return false };
        let is_start = |name: &str| {
            let rest = name.strip_prefix(old).map(str::trim_start);
            rest.is_some_and(|it| {
                it.is_empty() || it.starts_with(['#', '[']) || it.starts_with("> ")
            })
        };
        let inner_names =
            own.match_indices(" > ").map(|(at, separator)| &own[at + separator.len()..]);
        self.property == TESTS
            && self.without_detail() == saved.without_detail()
            && inner_names.chain([own]).any(is_start)
    }
}

/// The parts of a clause, as results list them.
impl Failure {
    /// The same failure, told apart from others by a text such as the functions of a stack or the name of a test.
    /// The text replaces an earlier detail.
    #[must_use]
    pub fn with_detail(self, detail: &str) -> Failure {
        let words = detail.split(|letter: char| letter.is_whitespace() || letter.is_control());
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let detail = first_characters(&words.join(" "), DETAIL_MAX).to_owned();
        let detail = Some(&*detail).filter(|detail| !detail.is_empty());
        Name { detail, ..self.name().without_scope() }.to_failure()
    }

    /// The service in which it occurred, which is a role of a target file.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        let Some(Scope::Service(name)) = self.name().scope else { return None };
        Some(name)
    }

    /// The replication group in which it occurred.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        let Some(Scope::Group(name)) = self.name().scope else { return None };
        Some(name)
    }

    /// The text of [`Failure::with_detail`].
    #[must_use]
    pub fn detail(&self) -> Option<&str> {
        self.name().detail
    }

    /// The last message of a node that has ended, without the words that differ between runs.
    #[must_use]
    pub fn cause(&self) -> Option<&str> {
        self.name().cause
    }

    /// The clause without its cause, its detail, its service and its group.
    #[must_use]
    pub fn wide_clause(&self) -> &str {
        self.name().wide_clause
    }
}

/// A cause, a detail and a scope must be added in this order. The scope is a service or a replication group.
#[doc(hidden)]
impl Failure {
    fn name(&self) -> Name<'_> {
        Name::parse(self)
    }

    /// Whether this is the failure that a file names. Earlier releases called a write lost that some node still had,
    /// had no clauses for dirty reads and for nodes that differ, and no causes, details or scopes.
    #[must_use]
    pub fn matches_saved(&self, saved: &Failure) -> bool {
        let (own, saved) = (self.name(), saved.name());
        own.scope.zip(saved.scope).is_none_or(|(own, other)| own.name() == other.name())
            && own.without_scope().matches_unscoped(saved.without_scope())
    }

    /// Whether this is the same test with a longer name. Earlier releases read only one level of nested TAP tests,
    /// cut names at `#`, and left out packages, files and parameters.
    #[must_use]
    pub fn extends_test_name_of(&self, saved: &Failure) -> bool {
        self.name().extends_test_name_of(saved.name())
    }

    /// The source file of a Rust panic, without its line.
    #[must_use]
    pub fn panic_file(&self) -> Option<&str> {
        let (file, line) = self.wide_clause().rsplit_once(':')?;
        (self.property == NO_PANIC && line.parse::<u32>().is_ok()).then_some(file)
    }

    /// Whether the clause names something that was lost, such as a write, an element or an update.
    #[must_use]
    pub fn names_loss(&self) -> bool {
        self.wide_clause().starts_with(LOSS_PREFIX)
    }

    /// Whether the first node of its violation is the one whose process has failed.
    #[must_use]
    pub fn is_of_process(&self) -> bool {
        [NO_PANIC, TERMINATES].contains(&&*self.property)
            || [DENIED_WARNING, KEEPS_DYING, NOT_HEALTHY, UPGRADE_JOB_FAILS]
                .contains(&self.wide_clause())
    }

    /// Whether a file has saved this name, although it may mask secrets in another way.
    #[must_use]
    pub fn is_named_by(&self, saved: &Failure) -> bool {
        // Earlier releases dropped the secrets in the message of a judge, which a mask at the end now stands for.
        let extends_clause = || {
            let rest = self.clause.strip_prefix(&saved.clause).and_then(|it| it.strip_prefix(' '));
            rest.is_some_and(|rest| find_masks(rest).next() == Some(0..rest.len()))
        };
        self.property == saved.property
            && (is_same_name(&self.clause, &saved.clause)
                || (self.property == JUDGE && extends_clause())
                || self.name().is_rejection_named_by(saved.name()))
    }

    /// Like [`Failure::is_named_by`], if other strings may have been secret when the file was saved.
    #[must_use]
    pub fn may_be_named_by(&self, saved: &Failure) -> bool {
        self.is_named_by(saved)
            || (self.property == saved.property && may_be_same_name(&self.clause, &saved.clause))
    }

    /// Whether the system did not serve or recover in time.
    #[must_use]
    pub fn is_about_progress(&self) -> bool {
        self.name().is_about_progress()
    }

    /// The same end of a node, told apart from others by the [pattern](message_pattern) of its last message.
    #[must_use]
    pub fn with_cause(self, message: &str) -> Failure {
        match &*message_pattern(message) {
            "" => self,
            cause => Name { cause: Some(cause), ..Name::unparsed(&self) }.to_failure(),
        }
    }

    /// The same failure in a service, which is a role of a target file. Only a failure of a process can name one.
    #[must_use]
    pub fn with_service(self, service: &str) -> Failure {
        self.with_scope(Scope::Service(&scope_name(service)))
    }

    /// The same failure in a replication group. Only a failure of the reference model can name one.
    #[must_use]
    pub fn with_group(self, group: &str) -> Failure {
        self.with_scope(Scope::Group(&scope_name(group)))
    }

    /// The same failure with the service or the group of another one, unless it has its own.
    #[must_use]
    pub fn in_scope_of(&self, other: &Failure) -> Failure {
        match other.name().scope {
            Some(scope) if !self.has_scope() && self.property == other.property => {
                self.clone().with_scope(scope)
            }
            _ => self.clone(),
        }
    }

    fn with_scope(self, scope: Scope<'_>) -> Failure {
        let scoped = Name { scope: Some(scope), ..self.name() }.to_failure();
        if scoped.has_scope() { scoped } else { self }
    }

    /// Whether it names a service or a group.
    #[must_use]
    pub fn has_scope(&self) -> bool {
        self.name().scope.is_some()
    }

    /// The failure without its service or group.
    #[must_use]
    pub fn without_scope(&self) -> Failure {
        self.name().without_scope().to_failure()
    }

    /// The failure as it was before [`Failure::with_detail`], so also without its scope.
    #[must_use]
    pub fn without_detail(&self) -> Failure {
        self.name().without_detail().to_failure()
    }
}

fn is_in_scope_name(letter: char) -> bool {
    letter.is_alphanumeric() || "-_.".contains(letter)
}

fn scope_name(name: &str) -> String {
    name.replace(|letter| !is_in_scope_name(letter), "_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Time;
    use crate::verdict::Violation;

    #[test]
    fn a_parsed_name_prints_its_clause_again() {
        let parts =
            ["a", DENIED_WARNING, ", after `x [y]`", " [z]", " (service s)", " (group g)", "`", ""];
        for property in [NO_PANIC, REFERENCE, JUDGE] {
            for number in 0..parts.len().pow(4) {
                let part = |place| parts[number / parts.len().pow(place) % parts.len()];
                let failure =
                    Failure { property: property.into(), clause: (0..4).map(part).collect() };
                assert_eq!(failure.name().to_failure(), failure);
            }
        }
    }

    #[test]
    fn each_clause_of_lost_data_names_a_loss() {
        let names_loss =
            |clause| Violation::new("any", clause, Time::ZERO, "").failure.names_loss();
        let losses =
            [LOST_WRITE, LOST_WRITE_OF_WRITER, LOST_ELEMENT, LOST_TRANSACTION_WRITE, LOST_APPEND];
        assert!(losses.into_iter().all(names_loss) && !names_loss(STALE_READ));
    }

    #[test]
    fn a_cause_has_no_numbers_and_matches_the_wider_name() {
        let wide = Failure { property: "no panic".into(), clause: "a node ends by itself".into() };
        let [one, same, other] = [
            "12:M 29 Dec 2026 10:00:01.5 # cannot read /tmp/.tmpAbc/n1/id at 0xc000: `EOF`",
            "7:M 3 Jan 2027 09:59:00.0 # cannot read /tmp/.tmpXyz/n2/id at 0x1f:\t`EOF`",
            "12:M 29 Dec 2026 10:00:01.5 # cannot read /tmp/.tmpAbc/n1/key at 0xc000: `EOF`",
        ]
        .map(|message| wide.clone().with_cause(message));
        assert_eq!(one.cause(), Some("_:M _ _:_:_ # cannot read id at _: 'EOF'"));
        assert_eq!((one.wide_clause(), &one), (&*wide.clause, &same));
        assert!(
            one.matches_saved(&wide) && !one.matches_saved(&other) && !wide.matches_saved(&one)
        );
        assert_eq!(wide.clone().with_cause("137"), wide);
    }

    #[test]
    fn a_scope_matches_older_names_but_no_other_scope() {
        let wide = Failure { property: "no panic".into(), clause: "a node ends by itself".into() };
        let older = wide.clone().with_cause("fatal (service x)").with_detail("in f");
        let [one, other] = ["db", "mailer"].map(|service| older.clone().with_service(service));
        assert_eq!((one.service(), one.group(), older.service()), (Some("db"), None, None));
        assert_eq!((one.cause(), one.detail()), (older.cause(), Some("in f")));
        assert_eq!((one.wide_clause(), &one.without_scope()), (&*wide.clause, &older));
        assert!(one.matches_saved(&older) && one.matches_saved(&wide));
        assert!(!one.matches_saved(&other));
        let own = Failure { property: "judge".into(), clause: "down (service db)".into() };
        assert_eq!((own.service(), &own.clone().with_group("a")), (None, &own));
    }

    #[test]
    fn a_detail_matches_older_names_but_no_other_detail() {
        let wide = Failure { property: "no panic".into(), clause: "a node ends by itself".into() };
        let older = wide.clone().with_cause("fatal [main] error");
        let one = older.clone().with_detail("in operator [] <\n`sha256`");
        assert_eq!(one.detail(), Some("in operator [] < `sha256`"));
        assert_eq!((one.wide_clause(), one.cause()), (&*wide.clause, Some("fatal [main] error")));
        assert_eq!((one.without_detail(), older.detail()), (older.clone(), None));
        assert!(one.matches_saved(&wide) && one.matches_saved(&older) && older.matches_saved(&one));
        assert!(!one.matches_saved(&one.clone().with_detail("in load")));
        let own = Failure { property: "judge".into(), clause: "x is in [0, 1]".into() };
        assert_eq!(own.detail(), None);
    }
}
