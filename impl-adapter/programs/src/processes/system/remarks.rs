//! Adds to the record of a run what its report needs from the target file.

use super::{Role, System, TargetFile};
use crate::message_labels::label_packet;
use crate::processes::secrets::{Secrets, is_secret_name};
use schism::Node;
use schism::trace::{EventKind, ProgramRemarks, Trace};
use std::path::Path;

impl System {
    /// Names the settings, and hides the passwords in all that the report may quote. `caveats` are sentences on
    /// what the record lacks.
    pub(in crate::processes) fn complete_remarks<N: Node>(
        &self,
        trace: &mut Trace<N>,
        caveats: Vec<String>,
    ) {
        let secrets = self.secrets();
        let mut settings = self.describe();
        settings.iter_mut().for_each(|(_, text)| secrets.hide(text));
        let remarks = &mut trace.remarks;
        remarks.programs = Some(ProgramRemarks {
            settings,
            has_real_terms: self.term.is_some(),
            offers_sync_setup: !self.syncs_setup,
            ..ProgramRemarks::new(label_packet, caveats)
        });
        for (_, exchange) in &mut remarks.exchanges {
            secrets.hide(&mut exchange.sent);
            exchange.received.iter_mut().for_each(|text| secrets.hide(text));
        }
        remarks.errors.iter_mut().for_each(|(_, error)| secrets.hide(error));
        remarks.logs.iter_mut().for_each(|(_, log)| secrets.hide_known(log));
        remarks.violation.iter_mut().for_each(|it| secrets.hide_known(&mut it.explanation));
        for record in &mut trace.events {
            if let EventKind::Log { text, .. }
            | EventKind::Sent { text, .. }
            | EventKind::Delivered { text, .. }
            | EventKind::Note(text) = &mut record.kind
            {
                secrets.hide_known(text);
            }
        }
    }

    /// The commands of each role and version, and then the other keys that say what is tested.
    fn describe(&self) -> Vec<(&'static str, String)> {
        let of_nodes = |system: &System, name: &str| {
            let mut lines = system.source.keys.describe_nodes(name);
            if let Some(upgraded) = &system.upgraded {
                let keys = &upgraded.source.keys;
                let path = keys.path.as_ref().filter(|_| upgraded.path != system.path);
                let path = path.map(|path| format!("; path {path}")).unwrap_or_default();
                lines.push(("upgraded", format!("{name}{}{path}", keys.start)));
            }
            lines
        };
        let of_role = |role: &Role| {
            let nodes: Vec<String> = role.nodes().map(|node| node.to_string()).collect();
            let nodes = if role.is_job() { "once".to_owned() } else { nodes.join(", ") };
            of_nodes(&role.system, &format!("{} ({nodes}): ", role.name))
        };
        let mut lines = match self.roles[..] {
            [] => of_nodes(self, ""),
            _ => self.roles.iter().flat_map(of_role).collect(),
        };
        lines.extend(self.source.keys.describe_clients());
        let on_one_line = |text: String| text.split_whitespace().collect::<Vec<&str>>().join(" ");
        let lines = lines.into_iter().filter(|(_, text)| !text.is_empty());
        lines.map(|(label, text)| (label, on_one_line(text))).collect()
    }

    fn secrets(&self) -> Secrets {
        let keys = &*self.source.keys;
        let headers = keys.client_headers.iter().filter(|(name, _)| is_secret_name(name));
        // The first word of `Bearer abc` is no secret.
        let headers = headers.filter_map(|(_, value)| value.split_whitespace().next_back());
        let known: Vec<&str> = headers.chain(keys.client_password.as_deref()).collect();
        let mut commands = Vec::new();
        for keys in self.parts().into_iter().map(|part| &part.source.keys) {
            let optional =
                [&keys.client, &keys.sidecar, &keys.follower, &keys.prepare, &keys.setup];
            commands
                .extend([&keys.start].into_iter().chain(optional.into_iter().flatten()).cloned());
            let variables = keys.env.iter().map(|(name, value)| format!("{name}={value}"));
            commands.extend(variables.map(|word| schism::quote::shell(&word)));
        }
        let commands: Vec<&str> = commands.iter().map(String::as_str).collect();
        let program = Path::new(self.start.program()).file_name().and_then(|name| name.to_str());
        let public: Vec<&str> = program.into_iter().chain(keys.client_user.as_deref()).collect();
        Secrets::new(&known, &commands, &public)
    }
}

impl TargetFile {
    /// The commands of the nodes as the file has them, each with its label and after this prefix.
    fn describe_nodes(&self, prefix: &str) -> Vec<(&'static str, String)> {
        let sidecar = self.sidecar.iter().map(|command| ("sidecar", command));
        let commands = std::iter::once(("start", &self.start)).chain(sidecar);
        commands.map(|(label, command)| (label, format!("{prefix}{command}"))).collect()
    }

    /// The description is left out: a file that extends another one may inherit a wrong one.
    fn describe_clients(&self) -> [(&'static str, String); 2] {
        let named = |name: &str, value: Option<&str>| Some(format!("; {name} {}", value?));
        let headers: Vec<&str> = self.client_headers.keys().map(String::as_str).collect();
        let headers = Some(headers.join(", ")).filter(|names| !names.is_empty());
        let client = [
            self.client.clone(),
            named("user", self.client_user.as_deref()),
            self.client_password.as_ref().map(|_| "; with a password".to_owned()),
            named("database", self.client_database.as_deref()),
            named("headers", headers.as_deref()),
            named("timeout", self.client_timeout.as_deref()),
            named("requests to the", Some(&*self.requests).filter(|to| *to == "leader")),
            named("workload", self.workload.as_deref()),
        ];
        let client = if self.client.is_some() {
            client.into_iter().flatten().collect()
        } else {
            String::new()
        };
        [("client", client), ("promise", self.promise.clone().unwrap_or_default())]
    }
}
