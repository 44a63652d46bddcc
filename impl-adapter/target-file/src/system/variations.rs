//! The keys of a target file that say what a search may vary: settings, and the size of values.

use super::errors::KeyErrors;
use super::keys::ActionKeys;
use super::{ClientKind, RoleKeys, Source, SystemKeys, Topology, did_you_mean, invalid};
use crate::template::{PLACEHOLDERS, is_name};
use schism::Error;
use schism::internal::ProgramTraits;
use schism_core::fault::Fault;
use schism_core::schedule::{is_setting_value, parse_size};
use std::ops::RangeInclusive;

impl SystemKeys {
    /// Gives each placeholder of a setting its first value.
    pub(super) fn define_settings(&self, role: &mut RoleKeys, errors: &mut KeyErrors) {
        for (name, values) in &self.settings {
            role.scope.settings.insert(name.clone(), values.first().cloned().unwrap_or_default());
            let is_taken = PLACEHOLDERS.contains(&name.as_str()) || name.ends_with("_port");
            let text = if is_taken || !is_name(name) {
                format!(
                    "expected new names in lowercase letters, such as `log_size`, found `{name}`"
                )
            } else if let Some(value) = values.iter().find(|value| !is_setting_value(value)) {
                format!(
                    "a value has only letters, digits and `._:/+-=%@`, found `{value}` for `{name}`"
                )
            } else if role.prepare_once && mentions(role.prepare.as_deref(), name) {
                format!("`prepare` runs only once, and cannot contain {{{name}}}")
            } else if values.is_empty() {
                format!("`{name}` needs at least one value")
            } else {
                continue;
            };
            errors.add(invalid(&format!("settings.{name}"), text));
        }
    }

    /// The value of `largest-value`, or 0 if the clients cannot send large values.
    pub(super) fn value_size_max(
        &self,
        client: &ClientKind,
        is_put_get: bool,
    ) -> Result<Option<u32>, KeyErrors> {
        let can_pad = is_put_get
            && self.operations.is_none()
            && !matches!(client, ClientKind::Postgres(_) | ClientKind::Missing);
        let Some(text) = &self.largest_value else {
            // A client command may expect numbers, and the trial knows only put and get.
            return Ok((!can_pad || client.command().is_some() || self.has_streams()).then_some(0));
        };
        let size = parse_size(text).and_then(|size| u32::try_from(size).ok());
        match size.filter(|size| *size <= Fault::VALUE_SIZE_MAX) {
            None => Err(invalid(
                "largest-value",
                format!("expected a size from 0 to 1MB, found `{text}`"),
            )),
            Some(1..) if !can_pad => Err(invalid(
                "largest-value",
                "only put-get, put-get-delete and stream have large values, and not with `postgres`",
            )),
            size => Ok(size),
        }
    }
}

fn mentions(command: Option<&str>, name: &str) -> bool {
    command.is_some_and(|command| command.contains(&format!("{{{name}}}")))
}

impl Source {
    /// The same keys with other values of some settings.
    pub fn with_settings(&self, settings: &[(String, String)]) -> Source {
        let mut source = self.clone();
        source
            .role_keys_mut()
            .for_each(|keys| keys.scope.settings.extend(settings.iter().cloned()));
        source
    }
}

impl Topology {
    /// The numbers of operations and of faults in a case, unless the user chooses others.
    pub fn usual_sizes(&self) -> [RangeInclusive<u32>; 2] {
        let operations = match (self.has_other_operations(), self.elects_leaders()) {
            (true, _) => 16..=40,
            (false, true) => 14..=40,
            (false, false) => 4..=24,
        };
        [operations, 2..=5]
    }

    pub fn traits(&self) -> ProgramTraits {
        let commands = || {
            self.specs().flat_map(|part| {
                let keys = &*part.source.keys;
                let optional = [
                    &keys.sidecar,
                    &keys.setup,
                    &keys.prepare,
                    &keys.follower,
                    &keys.member,
                    &keys.client,
                ];
                let of_actions = keys.actions.values().flat_map(ActionKeys::texts);
                let texts = keys.env.values().chain(keys.files.values());
                optional.into_iter().flatten().chain([&keys.start]).chain(texts).chain(of_actions)
            })
        };
        let mut settings = self.source.keys.settings.clone();
        // A file may inherit settings, and replace the command that has them.
        settings.retain(|name, _| commands().any(|command| mentions(Some(command), name)));
        let open_requests_max = match self.clients.kind {
            // Each needs a process.
            ClientKind::Command(_) => 4,
            ClientKind::Postgres(_) => 16,
            _ => 128,
        };
        ProgramTraits {
            value_size_max: self.load.value_size_max,
            open_requests_max,
            settings: settings.into_iter().collect(),
            has_metrics: self.specs().any(|part| part.monitoring.metrics.is_some()),
            refuses_large_values: self.source.keys.largest_value.is_some()
                && self.load.value_size_max == Some(0),
            syncs_setup: self.syncs_setup,
            parts: self.system_parts(),
        }
    }

    /// Checks that the file has the settings of a schedule.
    pub fn verify_settings(&self, settings: &[(String, String)]) -> Result<(), Error> {
        let known: Vec<&str> = self.source.keys.settings.keys().map(String::as_str).collect();
        match settings.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            Some((name, _)) => {
                let near = did_you_mean(name, &known);
                Err(Error::new(format!("the target file has no setting `{name}`{near}")))
            }
            None => Ok(()),
        }
    }

    /// Says why the clients cannot pad their values to this size.
    pub fn verify_padding(&self, bytes: u32) -> Result<(), String> {
        match self.load.value_size_max {
            Some(most) if bytes > most => {
                Err(format!("these clients send values of at most {most} bytes"))
            }
            _ => Ok(()),
        }
    }
}
