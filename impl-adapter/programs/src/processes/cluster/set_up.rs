//! Forms a new cluster, and shows that it takes a write and answers a read before any fault. An error
//! here is a mistake in the target file, not a failure of the system.

use super::{Change, FIRST_OWN_KEY, Hosts, ProcessCluster, READY_POLL, listens};
use crate::processes::client::{Connection, Problem, Reply};
use crate::processes::command_result::is_cut_short;
use crate::processes::operator_protocol::{OperatorError, Place};
use crate::processes::system::{QUIET_WAIT, Role};
use crate::processes::workload::{ClientOp, own_requests};
use schism::NodeId;
use schism::history::Outcome;
use schism::spec::kv::{Get, PutGet};
use schism::spec::workload::Op;
use schism_base::kernel_version::KernelBehaviour;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, run_for};
use schism_search::any_node::AnyNode;
use std::io::{Error, Result};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request is repeated whose error points to a mistake in the target file.
const MISTAKE_MAX: Duration = Duration::from_secs(1);
/// If a node serves clients and `ready` still fails after one part in this many of the start timeout,
/// `ready` is wrong.
pub(super) const READY_PARTS: u32 = 4;
/// For how long a failing `setup` command and a failing request are repeated at once. Elections take some seconds.
const EAGER_COMMANDS: Duration = Duration::from_secs(1);
const EAGER_REQUESTS: Duration = Duration::from_secs(5);
/// The longest pause between later attempts.
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// A role may become healthy only when others run that it does not wait for. So with health checks, the roles start
/// first that wait for the fewest stages.
fn in_order_of_start(roles: &[Role]) -> Vec<&Role> {
    let mut stages: Vec<usize> = Vec::new();
    for role in roles {
        stages.push(role.after.iter().map(|earlier| stages[*earlier] + 1).max().unwrap_or(0));
    }
    let mut order: Vec<usize> = (0..roles.len()).collect();
    if roles.iter().any(|role| role.spec.monitoring.health.is_some()) {
        order.sort_by_key(|index| (stages[*index], roles[*index].is_job()));
    }
    order.into_iter().map(|index| &roles[index]).collect()
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Starts the nodes, and waits until the cluster serves clients.
    pub(super) async fn set_up(&mut self) -> Result<()> {
        // Followers need their leader to start. Nodes that elect one start faster if they can reach
        // each other from the first moment on, instead of waiting for a second attempt.
        if self.system.has_failover() {
            self.hosts.accept_connections();
        }
        if H::IS_SIMULATED && self.hosts.kernel().has(KernelBehaviour::WarmStarts) {
            self.clients.rehearse();
        }
        let unformed = match self.starts_concurrently() {
            true => self.start_concurrently().await?,
            false => self.start_in_order().await?,
        };
        for role in &unformed {
            match self.set_up.begins_unformed {
                true => self.form_beside_steps(role).await?,
                false => self.form(role).await?,
            }
        }
        if self.set_up.begins_unformed {
            // The rest of the start may have to wait for the end of the faults.
            self.state.timing.settle =
                self.state.timing.settle.max(self.system.times.start_timeout);
            return Ok(());
        }
        if self.system.has_client() && self.set_up.skips_write {
            self.await_first_read().await?;
        } else if self.system.has_client() {
            // With a wrong password, clients also cannot ask for the leader.
            self.write_and_read(FIRST_OWN_KEY).await?;
        }
        for group in 0..self.groups.len() {
            self.await_first_leader(group).await?;
        }
        self.find_serving_nodes().await
    }

    /// Starts one role after the other. Returns those that no other role has waited for.
    async fn start_in_order(&mut self) -> Result<Vec<Role>> {
        let roles = self.roles.clone();
        let mut is_formed = vec![false; roles.len()];
        for role in in_order_of_start(&roles) {
            for &earlier in &role.after {
                if !std::mem::replace(&mut is_formed[earlier], true) {
                    self.form(&roles[earlier]).await?;
                }
            }
            self.start_role(role).await?;
        }
        Ok(roles
            .into_iter()
            .zip(is_formed)
            .filter(|(_, is_formed)| !is_formed)
            .map(|it| it.0)
            .collect())
    }

    /// Waits until a group has a leader, if it elects one.
    async fn await_first_leader(&mut self, group: usize) -> Result<()> {
        let elects = |node: &NodeId| {
            self.system.group_of(*node) == group && self.spec_of(*node).elects_leaders()
                || self.is_polled_in(group, *node)
        };
        let Some(first) = self.state.ids().find(elects) else { return Ok(()) };
        let what = format!("no node became the leader{}", self.system.groups[group].suffix());
        let began = Instant::now();
        while !self.nodes_of(group).any(|node| self.role_in(group, node).leads()) {
            let mut obstacles = self.nodes.iter().map(|node| &*node.obstacle);
            let of_term = obstacles.find(|obstacle| obstacle.starts_with("`term`"));
            let missing = match self.is_polled_in(group, first) {
                true => "its `leads` succeeds at no node",
                false => self.spec_of(first).missing_leader(),
            };
            let why = of_term.unwrap_or(missing).to_owned();
            self.retry(began, first, &what, &why).await?;
        }
        Ok(())
    }

    /// The nodes of a role, without those that may join later.
    fn members_of(&self, role: &Role) -> Vec<NodeId> {
        role.nodes().filter(|node| self.is_present(*node)).collect()
    }

    /// Starts the nodes of a role, or runs its job to the end.
    pub(super) async fn start_role(&mut self, role: &Role) -> Result<()> {
        while role.is_job()
            && let Err(error) = self.run_job(role, false).await
        {
            if !is_cut_short(&error) || self.spec_of(role.host).restart.is_none() {
                return Err(error);
            }
            run_for(self, PROBE_PAUSE).await?;
            self.wait_until_ready(role.host).await?;
        }
        for node in self.members_of(role) {
            self.start_program(node).await?;
            if self.leads(node) {
                self.wait_until_ready(node).await?;
            }
        }
        Ok(())
    }

    /// Runs a version of a job to its end.
    pub(super) async fn run_job(&self, role: &Role, is_upgraded: bool) -> Result<()> {
        let words = self.fill(&role.version(is_upgraded).start, role.host);
        let place = Place::Job { role: role.name.clone(), is_upgraded };
        let result = self.hosts.shell(role.host).run_in(place, &words).await;
        let in_job =
            |error: Error| Error::new(error.kind(), format!("the job {}: {error}", role.name));
        result.map(drop).map_err(in_job)
    }

    /// Says for what the setup has waited for some time. In virtual time, the harness prints that.
    fn report_wait(&mut self, began: Instant, node: NodeId, what: &str) {
        if began.elapsed() < QUIET_WAIT || self.hosts.has_formed_before() {
            return;
        }
        if !H::IS_SIMULATED {
            self.system.report_slow_set_up(|| format!("{what}. {}", self.hosts.last_output(node)));
        } else if self.hosts.kernel().has(KernelBehaviour::SetupBackoff)
            && self.set_up.last_wait_report.is_none_or(|last| last.elapsed() >= QUIET_WAIT)
        {
            self.set_up.last_wait_report = Some(Instant::now());
            self.hosts.publish(Change::Waiting(what));
        }
    }

    /// Pauses after a failed attempt of a stage. After the time `eager`, the pauses grow.
    async fn back_off(&mut self, began: Instant, eager: Duration) -> Result<()> {
        let waited = began.elapsed();
        let grows = waited >= eager && self.hosts.kernel().has(KernelBehaviour::SetupBackoff);
        let left = self.system.times.start_timeout.saturating_sub(waited);
        let pause = if grows { (waited / 2).min(BACKOFF_MAX).min(left) } else { Duration::ZERO };
        run_for(self, pause.max(PROBE_PAUSE)).await
    }

    /// Waits until the nodes of a role are ready.
    pub(super) async fn form(&mut self, role: &Role) -> Result<()> {
        if self.hosts.has_proxy() || role.spec.preparation.setup.is_some() {
            self.wait_for_ports(role).await?;
        }
        self.hosts.accept_connections();
        self.run_setup_command(role).await?;
        for node in self.members_of(role) {
            self.wait_until_ready(node).await?;
        }
        self.await_first_health(self.members_of(role)).await
    }

    /// Waits only until the nodes of a role can begin to form their cluster.
    async fn form_beside_steps(&mut self, role: &Role) -> Result<()> {
        if self.hosts.has_proxy() || role.spec.preparation.setup.is_some() {
            self.wait_for_ports(role).await?;
        }
        self.hosts.accept_connections();
        role.spec
            .preparation
            .setup
            .iter()
            .for_each(|it| self.begin_set_up_command(role.host, it.clone()));
        Ok(())
    }

    /// Pauses before the next attempt of a stage, or gives up with these words.
    async fn retry(&mut self, began: Instant, node: NodeId, what: &str, why: &str) -> Result<()> {
        self.retry_request(began, node, (what, why), false).await
    }

    /// Like [`Self::retry`]. The error says whether the nodes kept refusing the request.
    async fn retry_request(
        &mut self,
        began: Instant,
        node: NodeId,
        (what, why): (&str, &str),
        is_refusal: bool,
    ) -> Result<()> {
        let limit = self.system.times.start_timeout;
        if began.elapsed() >= limit {
            let output = self.hosts.last_output(node);
            let text = format!("{what} within {limit:?} (`start-timeout`): {why}. {output}");
            return Err(Error::other(OperatorError { text, is_refusal }));
        }
        self.report_wait(began, node, &format!("{what} so far: {why}"));
        run_for(self, READY_POLL).await
    }

    /// Waits until each node listens for the others. Some never do, because they use UDP.
    async fn wait_for_ports(&mut self, role: &Role) -> Result<()> {
        let deadline = Instant::now() + self.system.times.start_timeout;
        for node in self.members_of(role).into_iter().filter(|_| role.spec.has_port()) {
            for port in self.nodes[node.index()].ports.for_nodes(&role.spec) {
                while !listens((self.hosts.host(node), port).into()).await
                    && Instant::now() < deadline
                {
                    let what = format!("{node} does not listen at port {port}");
                    self.report_wait(deadline - self.system.times.start_timeout, node, &what);
                    run_for(self, READY_POLL).await?;
                }
            }
        }
        Ok(())
    }

    async fn run_setup_command(&mut self, role: &Role) -> Result<()> {
        let Some(setup) = &role.spec.preparation.setup else { return Ok(()) };
        let (began, node) = (Instant::now(), role.host);
        let words = self.fill(setup, node);
        while let Err(error) = self.hosts.shell(node).run(&words).await {
            self.retry(began, node, "`setup` did not succeed", &error.to_string()).await?;
            self.back_off(began, EAGER_COMMANDS).await?;
        }
        Ok(())
    }

    async fn wait_until_ready(&mut self, node: NodeId) -> Result<()> {
        let (mut began, what) =
            (Instant::now(), format!("{} was not ready", self.system.name_of(node)));
        let mut serves_since = None;
        while !self.state.node(node).is_ready {
            let obstacle = self.nodes[node.index()].obstacle.clone();
            let why = if obstacle.is_empty() { "`ready` has not ended" } else { &obstacle };
            let is_overdue = !self.hosts.has_formed_before()
                && began.elapsed() >= self.system.times.start_timeout / READY_PARTS;
            if is_overdue && !obstacle.is_empty() && self.system.load.operations.is_none() {
                let read = self.clients.request::<PutGet>(node, None, &Get(FIRST_OWN_KEY)).await;
                // A node that has only just started gets the time to pass `ready`.
                if read.problem.is_none()
                    && serves_since.get_or_insert_with(Instant::now).elapsed() >= 3 * MISTAKE_MAX
                {
                    return Err(Error::other(format!(
                        "{node} answers clients, but was not ready: {why}. Correct `ready`, or raise `start-timeout`"
                    )));
                }
            }
            let is_last_attempt = began.elapsed() + READY_POLL >= self.system.times.start_timeout;
            if is_last_attempt && self.awaits_optional_port(node) {
                self.stop_awaiting_ports(node);
                began = Instant::now();
            }
            self.retry(began, node, &what, why).await?;
        }
        Ok(())
    }

    fn awaits_optional_port(&self, node: NodeId) -> bool {
        let state = self.state.node(node);
        self.spec_of(node).has_optional_port()
            && state.is_up
            && !state.is_ready
            && !self.set_up.unused_ports.contains(&node)
    }

    /// Lets a node and its replicas become ready without their port, since Docker does not wait for one either.
    fn stop_awaiting_ports(&mut self, node: NodeId) {
        let replicas: Vec<NodeId> = self.system.role_of(node).nodes().collect();
        for replica in replicas {
            if self.awaits_optional_port(replica) {
                self.set_up.unused_ports.push(replica);
                self.hosts.publish(Change::UnusedPort(replica));
                self.observe_readiness(replica);
            }
        }
    }

    /// Sends a request of the setup. If it fails, the workload's own operation is tried in its place. Returns the text of
    /// the last request, and its reply.
    async fn send_for_set_up(
        &self,
        (node, mut kept): (NodeId, Option<Connection>),
        op: &ClientOp,
        own: Option<&ClientOp>,
    ) -> (String, Reply<()>) {
        if let ClientOp::Delete(key) = *op {
            // Each attempt needs a value, since an earlier one may have taken effect.
            let put = ClientOp::BuiltIn(Op::Put(key, 1));
            kept = self.clients.send(node, kept, &put).await.connection;
        }
        let reply = self.clients.send(node, kept, op).await;
        match own.filter(|_| reply.problem.is_some()) {
            Some(own) => (own.to_string(), self.clients.send(node, reply.connection, own).await),
            None => (op.to_string(), reply),
        }
    }

    /// Tries one node after the other, until each of the workload's setup requests has succeeded.
    pub(super) async fn write_and_read(&mut self, key: u64) -> Result<()> {
        let (began, mut turn, mut connection) = (Instant::now(), 0, None);
        let own = own_requests(&self.system, key, 1);
        let own = own.map(|(write, read)| [write.clone(), read.unwrap_or(write)]);
        let mut own = own.into_iter().flatten().map(ClientOp::BuiltIn);
        for (op, what) in (self.workload.set_up_requests)(&self.system, key) {
            let (what, own) = (format!("before any fault, no {what} succeeded"), own.next());
            let (mut mistaken_since, mut refused_since) = (None, None);
            loop {
                let in_turn = NodeId::from_index(turn % self.nodes.len());
                let (node, kept) =
                    connection.take().unwrap_or((self.server(turn).unwrap_or(in_turn), None));
                let (sent, reply) = self.send_for_set_up((node, kept), &op, own.as_ref()).await;
                let Some(problem) = &reply.problem else {
                    connection = Some((node, reply.connection));
                    break;
                };
                let mut why = match problem {
                    Problem::Garbage(bytes) => {
                        format!("{sent} at {node} returned `{bytes}` instead of 1")
                    }
                    _ => format!("{sent} at {node}: {problem}"),
                };
                if !problem.suggests_mistake() {
                    mistaken_since = None;
                } else if mistaken_since.get_or_insert_with(Instant::now).elapsed() >= MISTAKE_MAX {
                    return Err(Error::other(format!("{what}: {why}")));
                }
                let mut is_refusal = false;
                if reply.outcome != Outcome::Refused || reply.connection.is_none() {
                    refused_since = None;
                } else if refused_since.get_or_insert_with(Instant::now).elapsed()
                    >= self.system.times.start_timeout / 2
                {
                    why += ". The nodes kept refusing that request; check `client` and `workload`";
                    is_refusal = true;
                }
                turn += 1;
                self.retry_request(began, node, (&what, &why), is_refusal).await?;
                self.back_off(began, EAGER_REQUESTS).await?;
            }
        }
        Ok(())
    }

    /// Fills the folder of a new node. Its result can depend on the folder or on chance, so it is copied
    /// only if the target file allows that.
    pub(super) async fn prepare_folder(&self, node: NodeId) -> Result<()> {
        let spec = self.spec_of(node);
        let Some(prepare) = &spec.preparation.command else { return Ok(()) };
        let words = self.fill(prepare, node);
        if spec.preparation.runs_once {
            return self.hosts.copy_prepared(node, &words).await;
        }
        self.hosts.shell(node).run(&words).await.map(drop)
    }

    /// Writes the `files` of a new node or version. Later lives keep them, since some programs change theirs.
    pub(super) async fn write_files(&mut self, node: NodeId) -> Result<()> {
        const SCRIPT: &str =
            r#"case $0 in */*) mkdir -p "./${0%/*}"; esac; printf %s "$1" >"./$0""#;
        let spec = Arc::clone(self.spec_of(node));
        for (path, content) in
            spec.preparation.files.iter().filter(|_| self.nodes[node.index()].lacks_files)
        {
            let words = ["sh", "-ec", SCRIPT, path, &self.fill(content, node).join(" ")];
            // The error would quote the whole content, with its passwords.
            let failed =
                |error: Error| Error::new(error.kind(), format!("cannot write `{path}` of {node}"));
            let words = words.map(str::to_owned);
            self.hosts.shell(node).run_in(Place::Machine, &words).await.map_err(failed)?;
        }
        self.nodes[node.index()].lacks_files = false;
        Ok(())
    }
}
