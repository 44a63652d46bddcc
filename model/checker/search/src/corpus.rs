//! Stores what a search has learned, so that the next one can begin with it.
//!
//! A *corpus* is a folder with the schedules of unusual cases. For programs, comments in each file say when its steps
//! ran and which places it has. If the programs have changed, those times are only near the right ones, and the first
//! branches show the places anew. The folder is only a cache: deleting it loses no failure.

use super::case::Parent;
use super::places::{KindCounts, PastCase, Place, Places};
use super::saved_failure::{is_by_product, read_regular};
use super::small_cases::Progress;
use schism_base::result_file;
use schism_core::fault::{FileCall, Seen};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::trace::StepRecord;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Maximum number of schedules in a corpus.
pub const SCHEDULES_MAX: usize = 64;
/// Starts the line with the time and the node of each step: `250:2`, `900`, or `-` if it has not run.
const RAN: &str = "# ran";
/// Starts the line of a place: the numbers of [`format_place`], and then its kind.
const PLACE: &str = "# place";
/// Starts the line with the numbers of a [`Progress`]. Only one file of a corpus has it.
const PROGRESS: &str = "# small-cases";

/// The name of a file of a corpus. The lowest numbers have the rarest behaviours.
fn file_name(number: usize) -> String {
    format!("{number:02}.schedule")
}

/// The files in a folder, each with its text or the reason why it cannot be used. A folder that exists, but cannot be
/// listed, is returned with its error.
pub fn read_files(folder: &Path) -> Vec<(PathBuf, Result<String, Error>)> {
    let listed = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = match listed {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return vec![(folder.to_owned(), Err(Error::new(error.to_string())))],
        Ok(paths) => paths,
    };
    paths.retain(|path| !is_by_product(path));
    paths.sort();
    let read = |(position, path): (usize, PathBuf)| {
        let text = match position < SCHEDULES_MAX {
            true => read_regular(&path).and_then(|file| file.kernel().map(|_| file.text)),
            false => Err(Error::new(format!("a corpus has at most {SCHEDULES_MAX} files"))),
        };
        (path, text)
    };
    paths.into_iter().enumerate().map(read).collect()
}

/// The texts that [`read_files`] can read. The search reports the other files.
pub fn read(folder: &Path) -> Vec<String> {
    read_files(folder).into_iter().filter_map(|(_, text)| text.ok()).collect()
}

/// Replaces the schedules in a folder.
///
/// # Errors
/// The folder or one of its files cannot be written. The old schedules then stay.
pub fn write(folder: &Path, texts: &[String]) -> std::io::Result<()> {
    fs::create_dir_all(folder)?;
    let path = |number| folder.join(file_name(number));
    result_file::write_together((0..).map(path).zip(texts.iter().map(String::as_str)))?;
    // Ignore the errors: most of these files do not exist.
    (texts.len()..SCHEDULES_MAX).for_each(|number| _ = fs::remove_file(path(number)));
    Ok(())
}

/// How far earlier searches have come in the small cases.
pub fn read_progress(texts: &[String]) -> Progress {
    let parse = |line: &str| {
        let (first, second) = line.strip_prefix(PROGRESS)?.trim().split_once(' ')?;
        let [first_level, second_level] =
            [first, second].map(|it| it.parse::<u32>().ok().map(u64::from));
        Some(Progress { first_level: first_level?, second_level: second_level? })
    };
    texts.iter().flat_map(|text| text.lines()).find_map(parse).unwrap_or_default()
}

/// Replaces the progress in the texts of a corpus.
pub fn set_progress(texts: &mut [String], progress: Progress) {
    for text in texts.iter_mut().filter(|text| text.contains(PROGRESS)) {
        *text = text.split_inclusive('\n').filter(|line| !line.starts_with(PROGRESS)).collect();
    }
    if let Some(text) = texts.first_mut().filter(|_| progress != Progress::default()) {
        *text = format!(
            "{}\n{PROGRESS} {} {}\n",
            text.trim_end(),
            progress.first_level,
            progress.second_level
        );
    }
}

/// Takes the rarest schedule of each new corpus, then the second rarest, and so on. Those of the old one fill the rest.
/// A schedule that several have keeps the places of all new ones. The small cases go on where the last shard stopped.
#[must_use]
pub fn merge(new: &[Vec<String>], old: &[String]) -> Vec<String> {
    let is_place = |line: &&str| line.starts_with(PLACE);
    let is_same = |first: &str, second: &str| {
        first
            .lines()
            .filter(|line| !line.starts_with('#'))
            .eq(second.lines().filter(|line| !line.starts_with('#')))
    };
    let by_rank =
        (0..SCHEDULES_MAX).flat_map(|rank| new.iter().filter_map(move |texts| texts.get(rank)));
    let mut merged: Vec<String> = Vec::new();
    for (text, is_new) in
        by_rank.map(|text| (text, true)).chain(old.iter().map(|text| (text, false)))
    {
        match merged.iter_mut().find(|known| is_same(known, text)) {
            Some(known) => {
                let is_missing = |line: &&str| is_new && known.lines().all(|other| other != *line);
                let missing: String = text
                    .lines()
                    .filter(is_place)
                    .filter(is_missing)
                    .flat_map(|line| [line, "\n"])
                    .collect();
                known.push_str(&missing);
            }
            None => merged.push(text.clone()),
        }
    }
    merged.truncate(SCHEDULES_MAX);
    let each = new.iter().map(|texts| read_progress(texts));
    if let Some(furthest) = each.max_by_key(|it| (it.second_level, it.first_level)) {
        set_progress(&mut merged, furthest);
    }
    merged
}

fn format_place<Op>(place: &Place<Op>, counts: KindCounts) -> String {
    let KindCounts { first_case, cases, earlier_cases, tries, failures } = counts;
    let kind = match &place.what {
        Seen::File(call, name) => format!("{} {name}", call.word()),
        Seen::Pages(count, name) => format!("pages {count} {name}"),
        Seen::Cut(name) => format!("cut {name}"),
        Seen::Reply(schism_core::fault::ReplyKind { digest, caller, request }) => {
            let request = request.as_deref().unwrap_or_default();
            format!("reply {digest} {} {request}", caller.map_or(0, |node| node.0))
        }
        Seen::State(..) | Seen::Rivals(..) => unreachable!("`Places::by_value` omits states"),
        Seen::Code(place) => format!("code {place}"),
        Seen::Log(digest) => format!("log {digest}"),
        Seen::Message(size, to) => format!("message {size} {}", to.0),
        Seen::Timer(digest) => format!("timer {digest}"),
    };
    let (at, node, state, kind) =
        (place.at.0, place.node.0, place.state, kind.replace(char::is_control, "?"));
    format!(
        "{PLACE} {at} {node} {state} {first_case} {cases} {earlier_cases} {tries} {failures} {kind}\n"
    )
}

fn parse_place<Op>(line: &str, case: &Arc<PastCase<Op>>) -> Option<(Place<Op>, KindCounts)> {
    let mut words = line.strip_prefix(PLACE)?.trim().splitn(10, ' ');
    let numbers: Vec<u64> =
        words.by_ref().take(8).map(|word| word.parse().ok()).collect::<Option<_>>()?;
    let [at, node, state, counts @ ..] = <[u64; 8]>::try_from(numbers).ok()?;
    let [first_case, cases, earlier_cases, tries, failures] =
        counts.map(|count| count.min(u32::MAX.into()));
    let node_of = |number: u64| {
        (1..=case.schedule.nodes.into()).contains(&number).then_some(NodeId(number as u32))
    };
    let what = match (words.next()?, words.next()?) {
        ("pages", rest) => rest
            .split_once(' ')
            .and_then(|(count, name)| Some(Seen::Pages(count.parse().ok()?, name.to_owned())))?,
        ("cut", name) => Seen::Cut(name.to_owned()),
        ("reply", rest) => {
            let mut words = rest.splitn(3, ' ');
            let (digest, caller) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            let request = words.next().map(str::to_owned);
            Seen::Reply(schism_core::fault::ReplyKind { digest, caller: node_of(caller), request })
        }
        ("code", place) => Seen::Code(place.parse().ok()?),
        ("log", digest) => Seen::Log(digest.parse().ok()?),
        ("message", rest) => {
            let (size, to) = rest.split_once(' ')?;
            Seen::Message(size.parse().ok()?, node_of(to.parse().ok()?)?)
        }
        ("timer", digest) => Seen::Timer(digest.parse().ok()?),
        (word, name) => {
            Seen::File(FileCall::ALL.into_iter().find(|call| call.word() == word)?, name.to_owned())
        }
    };
    let at =
        Some(Time(at)).filter(|at| at.since(Time::ZERO) <= schism_core::schedule::RUN_TIME_MAX)?;
    let place = Place { case: Arc::clone(case), what, node: node_of(node)?, at, state, tries: 0 };
    Some((place, KindCounts { first_case, cases, earlier_cases, tries, failures }))
}

fn format_case<Op: Display>(case: &PastCase<Op>) -> String {
    let format_step = |record: &StepRecord| match (record.ran_at, record.node) {
        (None, _) => " -".to_owned(),
        (Some(at), None) => format!(" {}", at.time.0),
        (Some(at), Some(node)) => format!(" {}:{}", at.time.0, node.0),
    };
    let steps: String = case.steps.iter().map(format_step).collect();
    format!("{}\n{RAN}{steps}\n", case.schedule.to_string().trim_end())
}

fn parse_steps(text: &str) -> Option<Vec<StepRecord>> {
    let parse_step = |word: &str| {
        let (time, node) = word.split_once(':').unwrap_or((word, ""));
        let ran_at = time.parse().ok().map(|time| Moment { time: Time(time), order: 0 });
        StepRecord { ran_at, node: node.parse().ok().map(NodeId), ..StepRecord::default() }
    };
    let line = text.lines().find_map(|line| line.strip_prefix(RAN))?;
    Some(line.split_whitespace().map(parse_step).collect())
}

/// The files for the most valuable places. Each kind has one place, if possible in a case that is kept anyway.
pub fn format_places<Op: Display>(places: &Places<Op>) -> Vec<String> {
    let mut files: Vec<(&Arc<PastCase<Op>>, String)> = Vec::new();
    for (places, counts) in places.by_value() {
        let file_of =
            |place: &Place<Op>| files.iter().position(|(case, _)| Arc::ptr_eq(case, &place.case));
        if let Some((place, file)) = places.iter().find_map(|place| Some((place, file_of(place)?)))
        {
            files[file].1.push_str(&format_place(place, counts));
        } else if let Some(place) = places.first().filter(|_| files.len() < SCHEDULES_MAX) {
            files.push((&place.case, format_case(&place.case) + &format_place(place, counts)));
        }
    }
    files.into_iter().map(|(_, text)| text).collect()
}

/// Adds the places of a file, whose schedule is `schedule`. Returns the schedule if the file does not say how it ran.
pub fn add_places<Op: Display>(
    text: &str,
    schedule: Schedule<Op>,
    places: &mut Places<Op>,
) -> Option<Schedule<Op>> {
    let Some(steps) = parse_steps(text).filter(|steps| steps.len() == schedule.steps.len()) else {
        return Some(schedule);
    };
    let case = Arc::new(PastCase::new(schedule, steps, Parent::Corpus));
    for (place, counts) in text.lines().filter_map(|line| parse_place(line, &case)) {
        places.add_earlier(place, counts);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::spec::kv::Op;

    const SCHEDULE: &str =
        "nodes 3 survives crashes; @0ms crash leader; @5ms c0 -> n2 put k1 1; @9ms heal";

    fn load(texts: &[String]) -> Places<Op> {
        let mut places = Places::default();
        for text in texts {
            assert_eq!(
                add_places(text, text.parse().expect("it is a schedule"), &mut places),
                None
            );
        }
        places
    }

    fn file(places: &[&str]) -> String {
        let schedule: Schedule<Op> = SCHEDULE.parse().expect("it is a schedule");
        let places: String = places.iter().map(|place| format!("# place {place}\n")).collect();
        format!("{}\n# ran 0:1 5000 -\n{places}", schedule.to_string().trim_end())
    }

    #[test]
    fn places_are_read_as_they_were_written_and_damaged_ones_are_left_out() {
        let places = [
            "6000 2 7 9 2 50 3 1 renames my *.tmp",
            "6000 2 7 8 2 50 0 0 pages 2 data",
            "100 1 7 4 1 50 0 0 code 4096",
            "100 1 7 3 1 50 0 0 log 18446744073709551615",
            "100 1 7 2 1 50 0 0 message 64 3",
            "100 1 7 1 1 50 0 0 timer 5",
        ];
        let damaged =
            ["100 4 7 0 1 50 0 0 log 1", "100 1 7 0 1 50 0 log 2", "100 1 7 0 1 50 0 0 sees 3", ""];
        let text = file(&[&places[..], &damaged].concat());
        assert_eq!(format_places(&load(&[text.replace('\n', "\r\n")])), [file(&places)]);
        let old: Schedule<Op> = SCHEDULE.parse().expect("it is a schedule");
        assert_eq!(add_places(SCHEDULE, old.clone(), &mut Places::default()), Some(old));
    }

    #[test]
    fn merged_shards_have_the_places_of_each_and_the_most_tries() {
        let [first, second] = [
            ["1 1 7 2 1 50 5 0 log 1", "1 1 7 1 1 50 0 0 log 2"],
            ["1 1 7 2 1 50 2 0 log 1", "1 1 7 0 1 50 0 0 log 3"],
        ];
        let old = [file(&["1 1 7 0 1 9 0 0 log 4"]), "nodes 1\n".to_owned()];
        let merged = merge(&[vec![file(&second)], vec![file(&first)]], &old);
        assert_eq!(merged[1..], old[1..]);
        assert_eq!(format_places(&load(&merged[..1])), [file(&[first[0], first[1], second[1]])]);
    }
}
