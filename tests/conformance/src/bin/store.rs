//! The store's server, client command, judge and test commands, as target files run them.

use schism_conformance::{client, judge, server, test_commands};
use std::process::ExitCode;

#[tokio::main(flavor = "current_thread")]
#[allow(clippy::disallowed_methods, reason = "it reads its arguments")]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["serve", id, clients, peers, members] => {
            let id = id.parse().expect("an id is a number");
            server::serve(id, clients, peers, members).await.map_err(|error| error.to_string())
        }
        ["client", address] => client::answer_lines(address).await,
        ["flush", address] => client::flush(address).await,
        ["judge", promise] => judge::judge_input(promise),
        ["drive", node, request] => test_commands::drive(node, request).await,
        ["verify", promise] => test_commands::verify(promise).await,
        ["available"] => test_commands::require_service().await,
        _ => Err(format!("unknown arguments: {arguments:?}")),
    };
    let Err(message) = result else { return ExitCode::SUCCESS };
    println!("{message}");
    ExitCode::FAILURE
}
