//! Commands in target files, with placeholders such as `{port}`.
//!
//! A command is split into words before its placeholders are filled in, and a path in the script of
//! `sh -c` is quoted. So no character of a path has a special meaning.

use schism_core::quote;
use schism_core::schedule::nearest_word;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A command whose placeholders are filled in for each node.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Template {
    words: Vec<Vec<Piece>>,
    program: String,
    /// Whether it is the content of a file.
    is_file: bool,
    /// Whether it runs in a container, whose programs are not those of this machine.
    pub is_in_image: bool,
}

/// A part of a word.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Piece {
    Text(String),
    Placeholder(String, Quoting),
}

/// The placeholders whose meaning depends on the target file.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Scope {
    /// The absolute path of the file's folder.
    pub here: String,
    /// The names of further ports.
    pub ports: Vec<String>,
    /// The value of each setting.
    pub settings: BTreeMap<String, String>,
    /// Whether the file has roles, which define `{name}`.
    pub has_roles: bool,
    /// Whether commands run in a container.
    pub has_image: bool,
}

/// The placeholder for `{`.
const BRACE: &str = "brace";

/// The names of the placeholders that every file has.
pub const PLACEHOLDERS: [&str; 18] = [
    "id",
    "port",
    "peer_port",
    "public_port",
    "dir",
    "here",
    "nodes",
    "members",
    "each_member",
    "leader_port",
    "follower",
    "sidecar_port",
    "public_sidecar_port",
    "backup",
    "host",
    "leader_host",
    "contact",
    "rejoins",
];

/// The name under which [`Values`] has `{members}` with the quotes of `member`.
pub const QUOTED_MEMBERS: &str = "quoted members";

/// The values of placeholders, by name.
pub struct Values<'a>(pub &'a dyn Fn(&str) -> String);

impl Template {
    /// Parses words that are part of another command.
    pub fn parse(text: &str, scope: &Scope) -> Result<Template, String> {
        Template::from_words(&split(text)?, scope)
    }

    /// Parses a command, which can begin with variables: `NAME=VALUE program`.
    pub fn parse_command(text: &str, scope: &Scope) -> Result<Template, String> {
        Template::parse_command_in(text, None, scope)
    }

    /// The same for a command that runs in `directory`, at which the relative path of its program then starts.
    pub fn parse_command_in(
        text: &str,
        directory: Option<&str>,
        scope: &Scope,
    ) -> Result<Template, String> {
        let mut words = split(text)?;
        if let Some(directory) = directory
            && let Some(program) = words.iter_mut().find(|word| !is_assignment(word))
            && program.contains('/')
            && !program.starts_with(['/', '{'])
        {
            *program = format!(
                "{}/{}",
                directory.trim_end_matches("/."),
                program.trim_start_matches("./")
            );
        }
        let is_bare = |operator: &&str| {
            words.iter().any(|word| word == operator)
                && text.split_whitespace().any(|word| word == *operator)
        };
        if let Some(operator) = ["|", "&&", "||"].into_iter().find(is_bare) {
            return Err(format!("`{operator}` needs a shell; write `sh -c '...'`"));
        }
        if is_assignment(&words[0]) {
            let program = words.iter_mut().find(|word| !is_assignment(word));
            let program = program.ok_or("expected a program after the variables")?;
            if !scope.has_image {
                make_absolute(program);
            }
            words.insert(0, "env".to_owned());
        }
        Template::from_words(&words, scope)
    }

    /// Parses a text that stays one word, such as the content of a file.
    pub fn parse_text(text: &str, scope: &Scope) -> Result<Template, String> {
        Ok(Template::of_word(parse_word(text, false, scope)?))
    }

    fn of_word(word: Vec<Piece>) -> Template {
        Template { words: vec![word], program: String::new(), is_file: false, is_in_image: false }
    }

    /// The same text as the content of a file, in which members keep their quotes.
    pub fn into_file(self) -> Template {
        Template { is_file: true, ..self }
    }

    /// A word without placeholders.
    pub fn literal(text: String) -> Template {
        Template::of_word(vec![Piece::Text(text)])
    }

    /// The same command with these variables, each of which is one word `NAME=VALUE` or an option of `env`. In an image, it always begins
    /// with `env`, so that nothing takes its program for a real file.
    pub fn with_variables(mut self, variables: &[Template]) -> Template {
        if variables.is_empty() && !self.is_in_image {
            return self;
        }
        if !self.is_in_image
            && let Some([Piece::Text(program)]) = self.words.first_mut().map(Vec::as_mut_slice)
        {
            make_absolute(program);
        }
        let variables = variables.iter().flat_map(|variable| variable.words.clone());
        let env = vec![Piece::Text("env".to_owned())];
        self.words.splice(..0, std::iter::once(env).chain(variables));
        self
    }

    /// The same command as the arguments of an entrypoint, which comes after its variables.
    pub fn behind(mut self, entrypoint: Template) -> Template {
        let is_variable = |word: &&Vec<Piece>| matches!(word.first(), Some(Piece::Text(text)) if text == "env" || is_assignment(text));
        let variables = self.words.iter().take_while(is_variable).count();
        self.words.splice(variables..variables, entrypoint.words);
        self
    }

    fn from_words(words: &[String], scope: &Scope) -> Result<Template, String> {
        let program = match words[1..].iter().find(|word| !is_assignment(word)) {
            Some(program) if words[0] == "env" && !program.starts_with('-') => program,
            _ => &words[0],
        };
        let script = script_index(words);
        let parse =
            |(index, word): (usize, &String)| parse_word(word, script == Some(index), scope);
        Ok(Template {
            words: words.iter().enumerate().map(parse).collect::<Result<_, _>>()?,
            program: program.replace("{here}", &scope.here),
            is_file: false,
            is_in_image: scope.has_image,
        })
    }

    /// The program that the command starts, also behind `env NAME=VALUE`.
    pub fn program(&self) -> &str {
        &self.program
    }

    /// The parts of its text that could name a program or a file, also within a script.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let texts = self.words.iter().flatten().filter_map(|piece| match piece {
            Piece::Text(text) => Some(text),
            Piece::Placeholder(..) => None,
        });
        texts.flat_map(|text| text.split(is_separator)).filter(|name| !name.is_empty())
    }

    /// The words and their parts that could be the path of a file, with `{here}` filled in.
    pub fn paths(&self) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for word in &self.words {
            let texts = word.iter().map(|piece| match piece {
                Piece::Text(text) => text.as_str(),
                // No file has this in its name.
                Piece::Placeholder(..) => "\0",
            });
            let word: String = texts.collect();
            paths.extend(word.split(is_separator).chain([&*word]).map(PathBuf::from));
        }
        paths
    }

    /// Its words, with the names of their placeholders.
    pub fn text(&self) -> String {
        self.fill(&Values(&|name| format!("{{{name}}}")), None).join(" ")
    }

    /// The programs that a script of the command runs with `exec`.
    pub fn executed_programs(&self) -> impl Iterator<Item = &str> {
        let pairs = self.names().zip(self.names().skip(1));
        pairs.filter_map(|(before, name)| (before == "exec").then_some(name))
    }

    /// Whether the command is the same for all nodes and all runs.
    pub fn is_constant(&self) -> bool {
        self.words.iter().flatten().all(|piece| matches!(piece, Piece::Text(_)))
    }

    /// Whether the command differs between the nodes of a cluster.
    pub fn names_node(&self) -> bool {
        let common = ["nodes", "members", "each_member", "leader_host", "leader_port"];
        self.words.iter().flatten().any(|piece| matches!(piece, Piece::Placeholder(name, _) if !common.contains(&name.as_str())))
    }

    pub fn mentions(&self, name: &str) -> bool {
        self.words
            .iter()
            .flatten()
            .any(|piece| matches!(piece, Piece::Placeholder(own, _) if own == name))
    }

    /// The words with all placeholders filled in. `{follower}` stands for the words of `follower`.
    ///
    /// Members keep their quotes in a file, and in a list such as `[{members}]`.
    pub fn fill(&self, values: &Values<'_>, follower: Option<&Template>) -> Vec<String> {
        let expand = |piece: &Piece, is_in_list: bool| -> Vec<String> {
            let (name, quoting) = match piece {
                Piece::Text(text) => return vec![text.clone()],
                Piece::Placeholder(name, quoting) => (name.as_str(), quoting),
            };
            let members =
                || (values.0)(if self.is_file || is_in_list { QUOTED_MEMBERS } else { "members" });
            let words = match name {
                // This is the file's own text, which a script may want to split.
                "members" if members() == (values.0)(name) => return vec![members()],
                "members" => vec![members()],
                "each_member" => members().split(',').map(str::to_owned).collect(),
                "follower" => follower.map(|words| words.fill(values, None)).unwrap_or_default(),
                _ => vec![(values.0)(name)],
            };
            words.iter().map(|word| quoting.apply(word)).collect()
        };
        let fill_word = |word: &Vec<Piece>| {
            if let [piece] = &word[..] {
                return expand(piece, false);
            }
            let mut text = String::new();
            for piece in word {
                text += &expand(piece, text.trim_end().ends_with('[')).join(" ");
            }
            vec![text]
        };
        self.words.iter().flat_map(fill_word).collect()
    }
}

/// `env` runs in the folder of the node, but a program's path counts from the current one.
fn make_absolute(program: &mut String) {
    if program.contains('/')
        && !program.starts_with('{')
        && let Ok(path) = std::path::absolute(&*program)
    {
        *program = path.display().to_string();
    }
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "'\"`$();|&<>=:".contains(c)
}

/// Splits a command into words as a shell does. There is at least one.
fn split(text: &str) -> Result<Vec<String>, String> {
    let words = shlex::split(text).ok_or("a quote is not closed")?;
    if words.is_empty() { Err("expected a command".to_owned()) } else { Ok(words) }
}

pub fn is_assignment(word: &str) -> bool {
    let is_variable = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
    };
    word.split_once('=').is_some_and(|(name, _)| is_variable(name))
}

/// The text of a key that stands for this text, whatever braces that has.
pub fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for (at, c) in text.char_indices() {
        let name = || text[at + 1..].split_once('}').map_or("", |(name, _)| name);
        if c == '{' && is_name(name()) && !opens_shell_variable(&text[..at]) {
            escaped += &format!("{{{BRACE}}}");
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Whether this can be the name of a placeholder.
pub fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '_')
}

/// The index of the word that a shell runs as a script, as in `sh -c SCRIPT` or `bash -ec SCRIPT`.
fn script_index(words: &[String]) -> Option<usize> {
    let is_shell = |word: &String| {
        ["sh", "bash", "dash", "ash", "ksh", "zsh"]
            .iter()
            .any(|shell| Path::new(word).ends_with(shell))
    };
    let mut has_script = false;
    for index in words.iter().position(is_shell)? + 1..words.len() {
        let (word, before) = (&words[index], &words[index - 1]);
        if word.starts_with('-') {
            has_script |= !word.starts_with("--") && word.contains('c');
        } else if !(before.starts_with('-') && before.ends_with('o')) {
            return has_script.then_some(index);
        }
    }
    None
}

/// Finds the placeholders of a word. Braces around anything but a name are ordinary characters.
fn parse_word(word: &str, is_script: bool, scope: &Scope) -> Result<Vec<Piece>, String> {
    let ports =
        scope.ports.iter().flat_map(|port| [format!("{port}_port"), format!("public_{port}_port")]);
    let known: Vec<String> = PLACEHOLDERS
        .map(str::to_owned)
        .into_iter()
        .chain(ports)
        .chain(scope.settings.keys().cloned())
        .chain(scope.has_roles.then(|| "name".to_owned()))
        .collect();
    let (mut pieces, mut end) = (Vec::new(), 0);
    for (start, _) in word.match_indices('{') {
        let name = word[start + 1..].split_once('}').map_or("", |(name, _)| name);
        if opens_shell_variable(&word[..start]) {
            continue;
        }
        if name != BRACE && !known.iter().any(|known| known == name) {
            if !is_name(name) {
                continue;
            }
            let near = nearest_word(name, &known.iter().map(String::as_str).collect::<Vec<_>>());
            let near = near.map(|near| format!("; did you mean {{{near}}}?")).unwrap_or_default();
            return Err(format!(
                "unknown placeholder {{{name}}}; known are {{{}}}{near}",
                known.join("} {")
            ));
        }
        let quoting = if is_script { Quoting::after(&word[..start]) } else { Quoting::Verbatim };
        pieces.push(Piece::Text(word[end..start].to_owned()));
        pieces.push(match (name, scope.settings.get(name)) {
            ("here", _) => Piece::Text(quoting.apply(&scope.here)),
            (_, Some(value)) => Piece::Text(value.clone()),
            (BRACE, _) => Piece::Text("{".to_owned()),
            _ => Piece::Placeholder(name.to_owned(), quoting),
        });
        end = start + name.len() + 2;
    }
    pieces.push(Piece::Text(word[end..].to_owned()));
    pieces.retain(|piece| *piece != Piece::Text(String::new()));
    Ok(pieces)
}

/// Whether a brace after this text begins `${name}`. It does not after `$$`, the id of the shell.
fn opens_shell_variable(before: &str) -> bool {
    before.bytes().rev().take_while(|byte| *byte == b'$').count() % 2 == 1
}

/// The place of a placeholder in a script, which decides how its value is quoted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Quoting {
    /// No shell interprets the value.
    Verbatim,
    Unquoted,
    SingleQuotes,
    DoubleQuotes,
    HereDocument,
}

impl Quoting {
    /// The place at the end of this start of a script.
    fn after(script: &str) -> Quoting {
        use Quoting::{DoubleQuotes, HereDocument, SingleQuotes, Unquoted, Verbatim};
        let (mut open, mut previous) = (Vec::new(), ' ');
        let mut delimiter: Option<&str> = None;
        let mut chars = script.chars();
        while let Some(c) = chars.next() {
            let rest = chars.as_str();
            match (open.last().unwrap_or(&Unquoted), c) {
                (SingleQuotes, '\'') | (DoubleQuotes, '"') | (Unquoted, ')') => _ = open.pop(),
                (Unquoted | DoubleQuotes, '\\') => _ = chars.next(),
                (Unquoted, '\'') => open.push(SingleQuotes),
                (Unquoted, '"') => open.push(DoubleQuotes),
                (Unquoted, '(') => open.push(Unquoted),
                (DoubleQuotes, '(') if previous == '$' => open.push(Unquoted),
                (Unquoted, '#') if previous.is_whitespace() => {
                    chars = rest.trim_start_matches(|c| c != '\n').chars();
                }
                (Unquoted, '<') if previous == '<' => {
                    let is_string = script[..script.len() - rest.len()].ends_with("<<<");
                    delimiter = rest
                        .trim_start_matches('-')
                        .split_whitespace()
                        .next()
                        .filter(|_| !is_string);
                }
                (Unquoted, '\n') => {
                    if let Some(word) = delimiter.take() {
                        let name = word.trim_matches(['\'', '"', '\\']);
                        let lines =
                            rest.split_inclusive('\n').take_while(|line| line.trim() != name);
                        let length: usize = lines.map(str::len).sum();
                        if length == rest.len() {
                            return if name == word { HereDocument } else { Verbatim };
                        }
                        chars = rest[length..].chars();
                    }
                }
                _ => {}
            }
            previous = c;
        }
        open.pop().unwrap_or(Unquoted)
    }

    fn apply(self, value: &str) -> String {
        let escape = |special: &str| {
            value
                .chars()
                .flat_map(|c| special.contains(c).then_some('\\').into_iter().chain([c]))
                .collect()
        };
        match self {
            Quoting::Verbatim => value.to_owned(),
            Quoting::Unquoted => quote::shell(value),
            Quoting::SingleQuotes => value.replace('\'', "'\\''"),
            Quoting::DoubleQuotes => escape("\\$`\""),
            Quoting::HereDocument => escape("\\$`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Template, String> {
        Template::parse_command(
            text,
            &Scope {
                here: "/a {id}".to_owned(),
                ports: vec!["bus".to_owned()],
                ..Scope::default()
            },
        )
    }

    #[test]
    fn placeholders_are_filled_in_after_the_words_were_split() {
        let follower = parse("--of {leader_port}").expect("it is valid");
        for (text, words) in [
            ("db --port={port} --save '' '{dir} x'", "db|--port=<port>|--save||<dir> x"),
            ("db {follower} -v", "db|--of|<leader_port>|-v"),
            ("sh -c 'db {follower} ${x}'", "sh|-c|db --of '<leader_port>' ${x}"),
            ("sh -c 'rm ${id}/a ${dir} ${here}'", "sh|-c|rm ${id}/a ${dir} ${here}"),
            ("sh -c 'db ${x:-{id}} $${id}'", "sh|-c|db ${x:-'<id>'} $$'<id>'"),
            ("su -c 'rm ${id}/{id}'", "su|-c|rm ${id}/<id>"),
            ("db {each_member} {public_bus_port}", "db|<members>|<public_bus_port>"),
            ("A=1 {here}/db", "env|A=1|/a {id}/db"),
            (r#"db '{"a": 1}'"#, r#"db|{"a": 1}"#),
        ] {
            let template = parse(text).expect("it is valid");
            assert_eq!(
                template.fill(&Values(&|name| format!("<{name}>")), Some(&follower)).join("|"),
                words
            );
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_path_in_a_script_stays_text() {
        let path = "/a  b/it's \"$(echo x)\" `echo y` \\ ; * {id}";
        for script in [
            "printf %s {dir}",
            "printf %s '{dir}'",
            "printf %s \"{dir}\"",
            "printf %s \"$(printf %s {dir})\"",
            "# it's a comment\nprintf %s {dir}",
            "cat <<END\n{dir}\nEND",
            "cat <<'END'\n{dir}\nEND",
            ": <<END\nit's\nEND\nprintf %s {dir}",
        ] {
            let template =
                parse(&format!("A=1 sh -ec {}", quote::shell(script))).expect("it is valid");
            let words = template.fill(&Values(&|_| path.to_owned()), None);
            let output = std::process::Command::new(&words[0]).args(&words[1..]).output();
            let printed = output.expect("sh should start").stdout;
            assert_eq!(String::from_utf8_lossy(&printed).trim_end(), path, "{script}");
        }
    }

    #[test]
    fn the_program_is_found_behind_its_environment() {
        for (text, program) in [
            ("db --port=1 x", "db"),
            ("env A=1 B=2 db x", "db"),
            ("A=1 B=2 db x", "db"),
            ("env A=1", "env"),
            ("env -u A db", "env"),
        ] {
            assert_eq!(parse(text).expect("it is valid").program(), program, "{text}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("db {prot}", "unknown placeholder {prot}; known are {id} {port}"),
            ("db 'x", "a quote is not closed"),
            (" ", "expected a command"),
            ("A=1", "expected a program after the variables"),
            ("db ping | grep PONG", "`|` needs a shell"),
        ] {
            let error = parse(text).expect_err("it is invalid");
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
