//! Writes and checks the long histories that isolation.sh measures.
//!
//! - `write WORKLOAD COUNT FILE` writes a correct history of 30 clients. A file that ends in `.txt`
//!   gets AWDIT's text format; any other gets EDN, with 1% unknown outcomes.
//! - `check WORKLOAD LEVEL FILE` prints the CPU seconds of reading, those of reading and checking, and
//!   the peak memory in megabytes. Sets and counters ignore the level.
//! - `survey WORKLOAD LEVEL FILE` does the same, and also checks the other levels, like the command.

use cpu_time::ProcessTime;
use schism_history::anomaly::Finding;
use schism_history::formats::{Options, Source, read_workload};
use schism_history::history::{Operation, Outcome};
use schism_history::internal::testing::correct_history;
use schism_history::invariants;
use schism_history::isolation::{self, Isolation};
use schism_history::spec::workload::{Access, AnyWorkload, Op, Ret, Workload};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

const CLIENTS: u32 = 30;
const ACTIVE_KEYS: u64 = 10;
const WRITES_PER_KEY: i64 = 16;

fn main() -> Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<&str>>()[..] {
        ["write", workload, count, file] => write(workload.parse()?, count.parse()?, file),
        ["check", workload, level, file] => check(workload.parse()?, level.parse()?, file, false),
        ["survey", workload, level, file] => check(workload.parse()?, level.parse()?, file, true),
        [] | ["--bench"] => {
            println!("run model/history/benches/isolation.sh");
            Ok(())
        }
        _ => Err("expected `write WORKLOAD COUNT FILE` or `check WORKLOAD LEVEL FILE`".into()),
    }
}

fn check(workload: Workload, level: Isolation, file: &str, is_survey: bool) -> Result {
    let start = ProcessTime::now();
    let file = read_workload(Source::open(Path::new(file))?, workload, &Options::default())?;
    let reading = start.elapsed().as_secs_f64();
    let history = &file.recorded.history;
    let finding = if is_survey {
        let survey = level.survey(history, &file, &isolation::Options::default());
        let names = |all: &[Isolation]| all.iter().map(|level| level.name()).collect::<Vec<_>>();
        eprintln!(
            "hold: {:?}, undecided: {:?}",
            names(&survey.strongest),
            names(&survey.undecided)
        );
        survey.finding
    } else if workload.has_transactions() {
        level.check(history, &file)
    } else {
        invariants::check(history, workload, &invariants::Options::default(), &file)
    };
    let total = start.elapsed().as_secs_f64();
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
    println!("{reading:.3} {total:.3} {}", peak.ok_or("no peak memory")?.parse::<u64>()? / 1_000);
    if finding == Finding::Holds { Ok(()) } else { Err(format!("{finding:?}").into()) }
}

fn write(workload: Workload, count: usize, file: &str) -> Result {
    let is_text = file.ends_with(".txt");
    // Each active key with the number of its writes. A full key is replaced, as in Jepsen.
    let mut keys: Vec<(u64, i64)> = (0..ACTIVE_KEYS).map(|key| (key, 0)).collect();
    let mut key_count = ACTIVE_KEYS;
    let change = if workload == Workload::ListAppend { Access::Append } else { Access::Write };
    let history = correct_history(count, CLIENTS, u64::from(!is_text), &mut |draws, number| {
        match workload {
            Workload::Set if number + 2 > count as u64 => return Op::Members(1),
            Workload::Set => return Op::Insert(1, number as i64),
            Workload::Counter => return workload.generate(draws, number),
            _ => {}
        }
        let accesses = (0..draws.between(1, 4)).map(|_| {
            let (key, writes) = &mut keys[draws.below(ACTIVE_KEYS) as usize];
            if draws.chance(1, 2) {
                return Access::Read(*key);
            }
            if *writes == WRITES_PER_KEY {
                (*key, *writes) = (key_count, 0);
                key_count += 1;
            }
            *writes += 1;
            change(*key, *writes)
        });
        Op::Txn(accesses.collect())
    });
    let mut out = BufWriter::new(File::create(file)?);
    if is_text {
        write_sessions(&mut out, &history.operations, key_count)?;
    } else {
        write_edn(&mut out, &history.operations, workload)?;
    }
    Ok(out.flush()?)
}

fn write_sessions(out: &mut dyn Write, all: &[Operation<AnyWorkload>], key_count: u64) -> Result {
    (0..key_count).try_for_each(|key| writeln!(out, "w {key} 0"))?;
    for client in 0..CLIENTS {
        for (index, operation) in all.iter().filter(|o| o.request.client.0 == client).enumerate() {
            let (Op::Txn(accesses), Outcome::Ok(Ret::Reads(reads))) =
                (&operation.op, &operation.outcome)
            else {
                return Err("this format holds only committed transactions".into());
            };
            writeln!(out, "{}", if index == 0 { "=====" } else { "-----" })?;
            let mut reads = reads.iter().map(|read| read.first());
            for access in accesses {
                match access {
                    Access::Write(key, value) => writeln!(out, "w {key} {value}")?,
                    _ => writeln!(
                        out,
                        "r {} {}",
                        access.key(),
                        reads.next().flatten().unwrap_or(&0)
                    )?,
                }
            }
        }
    }
    Ok(())
}

fn write_edn(out: &mut dyn Write, all: &[Operation<AnyWorkload>], workload: Workload) -> Result {
    let mut events: Vec<(u64, &Operation<AnyWorkload>)> =
        all.iter().flat_map(|o| [(o.invoked.order, o), (o.completed.order, o)]).collect();
    events.sort_by_key(|(order, _)| *order);
    let list = |values: &[i64]| format!("{values:?}").replace(',', "");
    for (order, operation) in events {
        let (kind, answer) = match &operation.outcome {
            _ if order == operation.invoked.order => ("invoke", &Ret::Done),
            Outcome::Ok(answer) => ("ok", answer),
            _ => ("info", &Ret::Done),
        };
        let mut reads = if let Ret::Reads(reads) = answer { reads.iter() } else { [].iter() };
        let step = |access: &Access| match access {
            Access::Append(key, value) => format!("[:append {key} {value}]"),
            Access::Write(key, value) => format!("[:w {key} {value}]"),
            Access::Read(key) => match reads.next().map(Vec::as_slice) {
                None | Some([]) => format!("[:r {key} nil]"),
                Some([value]) if workload == Workload::RwRegister => format!("[:r {key} {value}]"),
                Some(values) => format!("[:r {key} {}]", list(values)),
            },
        };
        let (f, value) = match (&operation.op, answer) {
            (Op::Txn(accesses), _) => {
                ("txn", format!("[{}]", accesses.iter().map(step).collect::<Vec<_>>().join(" ")))
            }
            (Op::Insert(_, value) | Op::Add(_, value), _) => ("add", value.to_string()),
            (_, Ret::Values(values)) => ("read", list(values)),
            (_, Ret::Value(Some(count))) => ("read", count.to_string()),
            _ => ("read", "nil".to_owned()),
        };
        let process = operation.request.client.0;
        writeln!(out, "{{:type :{kind}, :process {process}, :f :{f}, :value {value}}}")?;
    }
    Ok(())
}
