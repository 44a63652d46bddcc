//! Names the public paths that `schism-live` gained, those of hidden items included.

#![allow(unused_imports, reason = "the test is that the paths resolve")]

use schism::Error;
use schism::check::Check;
use schism::internal::Capabilities;
use schism_live::cluster::runner::{HostedRun, Hosting, run_scenario};
use schism_live::maelstrom::{LinKv, SharedWorkload, check_in_both_times, check_with};
use schism_live::processes::{SimulatedProcess, System};
use schism_live::transport::faulty_transport::{CounterValues, Counters, Phase, sleep_until_due};
use schism_live::transport::{
    Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport, PartitionState,
    TcpProxy, TcpTransport, Transport, UdpTransport,
};

#[expect(dead_code, reason = "it needs programs, so it is only type-checked")]
fn checks(
    system: System,
    workload: SharedWorkload,
    command: &[String],
) -> Result<[Check<SimulatedProcess>; 4], Error> {
    let _: [(&str, Capabilities); 4] = schism_live::declared_faults();
    Ok([
        system.clone().simulate()?,
        system.check_in_both_times(|_| Vec::new(), |_| Vec::new()),
        workload.check_in_both_times(command, &[])?,
        check_in_both_times::<LinKv>(command, &[], |_| Vec::new())?,
    ])
}
