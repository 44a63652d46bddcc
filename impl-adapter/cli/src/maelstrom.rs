//! Registers a target for each workload of Maelstrom.

use crate::systems::save_history;
use schism_commands::Cli;
use schism_programs::maelstrom::Target;

pub(crate) fn register(cli: Cli) -> Cli {
    Target::all(save_history).into_iter().fold(cli, |cli, Target { name, description, check }| {
        let description = format!("nodes that speak the Maelstrom protocol: {description}");
        cli.node_program(&format!("maelstrom:{name}"), &description, check)
    })
}

#[cfg(test)]
mod tests {
    use schism_commands::{Cli, Streams, cli};

    /// Runs a command with this standard input, and returns its exit code and errors.
    fn run(cli: &Cli, arguments: &[&str], mut input: &[u8]) -> (u8, String) {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut streams =
            Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
        let code = cli.run(arguments, &mut streams);
        (code, String::from_utf8_lossy(&err).into_owned())
    }

    #[test]
    fn the_command_of_a_saved_failure_is_shown_but_not_started() {
        let cli = crate::systems::register(cli());
        let saved = b"# target maelstrom:echo -- ./no-such-node --slow\nnodes 3\n";
        let (code, err) = run(&cli, &["schism", "replay", "-"], saved);
        assert_eq!(code, 2);
        assert!(err.contains("add this at the end: -- ./no-such-node --slow"), "{err}");
        let given = ["schism", "check", "maelstrom:echo", "--", "./no-such-node"];
        let (code, err) = run(&cli, &given, b"");
        assert_eq!(code, 2);
        assert!(err.contains("there is no program `./no-such-node`"), "{err}");
        let (code, err) = run(&cli, &["schism", "check", "redis", "--", "./no-such-node"], b"");
        assert_eq!(code, 2);
        assert!(err.contains("redis takes no command after `--`"), "{err}");
    }
}
