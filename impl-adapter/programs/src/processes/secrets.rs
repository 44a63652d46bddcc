//! Hides passwords and tokens in the texts that reports and errors quote.

use std::ops::Range;

pub(super) const MASK: &str = "***";
/// A shorter secret is hidden only behind its name. Elsewhere, the same characters mean other things.
const LENGTH_MIN: usize = 4;
/// A shorter secret is not looked for inside of words.
const UNIQUE_MIN: usize = 7;
/// Switches such as `auth = true` have these values.
const COMMON_WORDS: [&str; 10] = [
    "true", "false", "none", "null", "trust", "enabled", "disabled", "required", "simple", "schism",
];

/// The secrets of a target file.
#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// Takes the `known` secrets and those that the commands and files name. A password that equals one of the `public`
    /// words, such as the name of the program, is left out: hiding that word would only give it away.
    pub(super) fn new(known: &[&str], commands: &[&str], public: &[&str]) -> Secrets {
        let named = commands.iter().flat_map(|text| named_secrets(text));
        let is_public = |secret: &str| {
            public.iter().chain(&COMMON_WORDS).any(|word| word.eq_ignore_ascii_case(secret))
        };
        let all = known.iter().copied().chain(named);
        let all = all.filter(|secret| secret.len() >= LENGTH_MIN && !is_public(secret));
        // JSON and quoted requests escape these characters.
        let escape = |secret: &str| secret.replace('\\', "\\\\").replace('"', "\\\"");
        let mut secrets: Vec<String> = all.flat_map(|it| [it.to_owned(), escape(it)]).collect();
        secrets.dedup();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Secrets(secrets)
    }

    /// Hides the secrets of the target file.
    pub(super) fn hide_known(&self, text: &mut String) {
        for secret in &self.0 {
            let is_whole = |at: &Range<usize>| {
                secret.len() >= UNIQUE_MIN
                    || !(text[..at.start].ends_with(char::is_alphanumeric)
                        || text[at.end..].starts_with(char::is_alphanumeric))
            };
            let places = text.match_indices(secret).map(|(at, _)| at..at + secret.len());
            let places: Vec<Range<usize>> = places.filter(is_whole).collect();
            mask(text, &places);
        }
    }

    /// Whether one of the secrets occurs in a text, which is only read if there are any.
    pub(super) fn occur_in(&self, read: impl FnOnce() -> String) -> bool {
        let text = if self.0.is_empty() { String::new() } else { read() };
        let mut hidden = text.clone();
        self.hide_known(&mut hidden);
        hidden != text
    }

    /// Whether a script or a configuration names a secret, even one that is too short to be looked for elsewhere.
    pub(super) fn are_named_in(text: &str) -> bool {
        let is_switch = |value: &&str| COMMON_WORDS.iter().any(|it| it.eq_ignore_ascii_case(value));
        named_secrets(text).any(|value| !is_switch(&value))
    }

    /// Also hides each value whose name says that it is secret, except for a fencing token: `token=7`.
    pub(super) fn hide(&self, text: &mut String) {
        let is_fencing_token = |place: &Range<usize>| {
            let name =
                text[..place.start].trim_end_matches([' ', '=']).rsplit([' ', '`', '(']).next();
            let value = text[place.clone()].trim_end_matches(|c: char| c.is_ascii_punctuation());
            name == Some("token") && value.parse::<u64>().is_ok()
        };
        let mut places = find_values(text);
        places.retain(|place| !is_fencing_token(place));
        mask(text, &places);
        self.hide_known(text);
    }
}

fn named_secrets(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| {
        find_values(line).into_iter().map(|at| &line[at]).chain(values_in_files(line))
    })
}

/// The places must be in order, and must not overlap.
fn mask(text: &mut String, places: &[Range<usize>]) {
    if places.is_empty() {
        return;
    }
    let (mut masked, mut end) = (String::new(), 0);
    for place in places {
        masked.extend([&text[end..place.start], MASK]);
        end = place.end;
    }
    *text = masked + &text[end..];
}

/// Whether this option, variable or header holds a secret.
pub(super) fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['_', '.'], "-");
    let parts = ["passw", "passphrase", "secret", "token", "credential", "authorization", "cookie"];
    let endings = ["pass", "passcode", "pwd", "auth", "apikey"];
    parts.iter().any(|part| name.contains(part))
        || endings.iter().any(|ending| name.ends_with(ending))
        || (name.trim_start_matches('-').ends_with("-key") && !name.contains("idempotency"))
}

/// The ends of the words in a text that are names of secrets.
fn secret_names(text: &str) -> impl Iterator<Item = usize> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let mut next = 0;
    text.split_inclusive(is_separator).filter_map(move |part| {
        let (start, word) = (next, part.trim_end_matches(is_separator));
        next += part.len();
        (word.len() > 2 && is_secret_name(word)).then_some(start + word.len())
    })
}

/// Whether any word of a text is the name of a secret.
pub(super) fn mentions_secret(text: &str) -> bool {
    secret_names(text).next().is_some()
}

/// Hides the named secrets in a payload of any format. If the end of one is not clear, as in XML, it hides all the rest.
pub(super) fn hide_in_free_text(text: &str) -> String {
    let mut places = find_values(text);
    let is_handled = |end: usize| {
        // The value may go on after an escaped quote.
        let is_whole = |place: &Range<usize>| !text[place.end..].starts_with('\\');
        places.iter().any(|place| place.start <= end + 4 && end <= place.end && is_whole(place))
    };
    if let Some(end) = secret_names(text).find(|end| !is_handled(*end)) {
        let start = end + text[end..].chars().next().map_or(0, char::len_utf8);
        let start = places.iter().find(|it| it.end > start).map_or(start, |it| it.start.min(start));
        places.retain(|place| place.end <= start);
        places.extend(Some(start..text.len()).filter(|rest| !rest.is_empty()));
    }
    let mut text = text.to_owned();
    mask(&mut text, &places);
    text
}

/// The places of the secret values in `--password x`, `TOKEN=x`, `token = x`, `PASSWORD 'x'`, `"secret":"x"`,
/// `--user a:x` and `//a:x@host`.
fn find_values(text: &str) -> Vec<Range<usize>> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let (mut places, mut at) = (Vec::new(), 0);
    while let Some(start) = text[at..].find(is_name).map(|skipped| at + skipped) {
        at = text[start..].find(|c| !is_name(c)).map_or(text.len(), |length| start + length);
        let Some(place) = value_behind(&text[start..at], &text[at..]) else { continue };
        places.push(at + place.start..at + place.end);
        at += place.end;
    }
    places
}

/// The secrets of a line in forms that also occur in sentences, so that only a target file and its templates are
/// searched for them: `password: x`, `password x`, `Bearer x`, `IDENTIFIED BY 'x'`, `redis-cli -a x` and `mysql -px`.
fn values_in_files(line: &str) -> Vec<&str> {
    let words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'', '\\', ',', ';']));
    let words: Vec<&str> = words.collect();
    let mentions = |programs: &[&str]| programs.iter().any(|program| line.contains(program));
    let is_scheme = |word: &str| ["bearer", "basic"].iter().any(|it| word.eq_ignore_ascii_case(it));
    let mut values = Vec::new();
    for (index, pair) in words.windows(2).enumerate().filter(|_| !line.trim().starts_with('#')) {
        let is_secret = match pair[0].strip_suffix(':') {
            Some(name) => is_secret_name(name),
            None if pair[0] == "-a" => mentions(&["redis-cli", "valkey-cli"]),
            None if pair[0].eq_ignore_ascii_case("by") => mentions(&["IDENTIFIED", "identified"]),
            None if is_scheme(pair[0]) => index > 0 && is_secret_name(words[index - 1]),
            None => words.len() == 2 && !line.contains('=') && is_secret_name(pair[0]),
        };
        values.extend((is_secret && !is_scheme(pair[1])).then_some(pair[1]));
    }
    if mentions(&["mysql", "mariadb"]) {
        values.extend(words.iter().filter_map(|word| word.strip_prefix("-p")));
    }
    values
}

/// The place of the secret in the text that follows a name.
fn value_behind(name: &str, rest: &str) -> Option<Range<usize>> {
    if let Some(url) = rest.strip_prefix("://") {
        let authority = url.split([' ', '\n', '/', '"', '\'']).next()?;
        let (login, _) = authority.rsplit_once('@')?;
        return Some(3 + login.find(':').map_or(0, |colon| colon + 1)..3 + login.len());
    }
    let is_login = matches!(name, "-u" | "--user");
    if !is_login && !is_secret_name(name) {
        return None;
    }
    let is_option = name.starts_with('-') || matches!(name, "requirepass" | "masterauth");
    let value = match rest.strip_prefix('=') {
        Some(value) => value,
        None if rest.trim_start_matches(' ').starts_with("= ") => {
            rest.split_once("= ")?.1.trim_start()
        }
        None if name.eq_ignore_ascii_case("password") && rest.starts_with(" '") => &rest[1..],
        None if is_option => {
            Some(rest.strip_prefix(' ')?.trim_start()).filter(|it| !it.starts_with('-'))?
        }
        None => {
            let value = rest.strip_prefix("\":").or_else(|| rest.strip_prefix("':"))?.trim_start();
            if !value.starts_with(['"', '\'', '\\']) {
                let start = rest.len() - value.len();
                return unquoted_secret(name, value).map(|secret| start..start + secret.len());
            }
            value
        }
    };
    let value = value.strip_prefix('\\').unwrap_or(value);
    let (value, length) = match value.chars().next().filter(|c| "\"'".contains(*c)) {
        Some(quote) => (&value[1..], value[1..].find([quote, '\n'])),
        None => (value, value.find([' ', '\n', '&', '"', '\'', ';'])),
    };
    let start = rest.len() - value.len();
    let value = value[..length.unwrap_or(value.len())].trim_end_matches('\\');
    let skipped = if is_login { value.find(':')? + 1 } else { 0 };
    Some(start + skipped..start + value.len()).filter(|place| !place.is_empty())
}

/// The value of a JSON key if it is no string. A number that is called a token is the fencing token of a lock.
fn unquoted_secret<'a>(name: &str, text: &'a str) -> Option<&'a str> {
    let value = text.split([' ', '\n', ',', '{', '}', '[', ']', '"', '\'']).next()?;
    let is_fencing_token = name.to_lowercase().contains("token") && value.parse::<i128>().is_ok();
    Some(value).filter(|value| !value.is_empty() && !is_fencing_token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hidden(secrets: &Secrets, text: &str) -> String {
        let mut text = text.to_owned();
        secrets.hide(&mut text);
        text
    }

    #[test]
    fn values_with_the_name_of_a_secret_are_hidden() {
        for (text, expected) in [
            ("redis --requirepass a --port 1", "redis --requirepass *** --port 1"),
            ("PGPASSWORD='a b' psql", "PGPASSWORD='***' psql"),
            ("env ACCESS_KEY=a db --auth --key k1", "env ACCESS_KEY=*** db --auth --key k1"),
            ("stale token=7, ?token=7 TOKEN=7", "stale token=7, ?token=*** TOKEN=***"),
            ("GET /k1?token=a&b=c", "GET /k1?token=***&b=c"),
            (r#"{"key":"k1","password": "ä"}"#, r#"{"key":"k1","password": "***"}"#),
            (r#"{"a":{"password":1234},"b":1}"#, r#"{"a":{"password":***},"b":1}"#),
            (r#"{"a":{"token":7},"token":"7"}"#, r#"{"a":{"token":7},"token":"***"}"#),
            (r#"{"auth":{"user":"me"}}"#, r#"{"auth":{"user":"me"}}"#),
            ("db://me:a@b@host/x http://host:1", "db://me:***@host/x http://host:1"),
            ("curl -u me:a --user me", "curl -u me:*** --user me"),
            ("client-password = \"a b\nline 2", "client-password = \"***\nline 2"),
            ("ALTER USER me PASSWORD 'a';", "ALTER USER me PASSWORD '***';"),
            ("password authentication failed", "password authentication failed"),
        ] {
            assert_eq!(hidden(&Secrets::default(), text), expected);
        }
    }

    #[test]
    fn commands_and_templates_name_secrets_in_many_forms() {
        for text in [
            "port 1\nrequirepass hunter22\n",
            "db:\n  password: \"hunter22\"\n",
            "[db]\npassword   = hunter22",
            "password hunter22",
            "curl -H 'Authorization: Bearer hunter22' x",
            "redis-cli -a hunter22 ping",
            "mysql -u root -phunter22",
            "CREATE USER me IDENTIFIED BY 'hunter22';",
        ] {
            let secrets = Secrets::new(&[], &[text, "auth: true\n# password: some words"], &[]);
            assert_eq!(
                hidden(&secrets, "true some Bearer hunter22"),
                "true some Bearer ***",
                "{text}"
            );
        }
    }

    #[test]
    fn a_secret_of_the_target_file_is_hidden_everywhere() {
        let secrets = Secrets::new(&["test", "postgres"], &["db --pass hunter22"], &["postgres"]);
        let text = r"postgres latest test AUTH\r\nhunter22";
        assert_eq!(hidden(&secrets, text), r"postgres latest *** AUTH\r\n***");
    }
}
