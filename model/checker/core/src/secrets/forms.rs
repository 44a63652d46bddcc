//! Recognises a secret by its name or its form, as in `TOKEN=x`, `Authorization: Bearer x` and `//user:x@host`.
//!
//! A secret that a file declares is then hidden in all texts, so only reliable forms count there. Output is searched
//! for more forms, since a mistake costs only one word of it.

use schism_history::internal::masks::WORD_MAX;
use std::ops::Range;

/// A name that contains one of these is that of a secret.
const NAME_PARTS: [&str; 7] =
    ["passw", "passphrase", "secret", "token", "credential", "authorization", "cookie"];
const NAME_ENDINGS: [&str; 5] = ["pass", "passcode", "pwd", "auth", "apikey"];
/// These only look like parts of such names.
const OTHER_WORDS: [&str; 3] = ["bypass", "secretar", "tokeniz"];
/// A name such as `routing_key` is that of data.
const KEYS_OF_DATA: &str = "cache current end first foreign idempotency last lock max min next partition primary public \
    routing row shard sort start";
/// A name such as `api_key` is that of a secret, whatever its value is.
const KEYS_OF_ACCESS: &str = "access account admin api app auth client crypto encryption hmac jwt license master private \
    secret session shared signing";
/// A name such as `secret_name` is that of a setting that only concerns a secret.
const SETTING_ENDINGS: &str = "algorithm dir encoder encryption file format header id method mode name path policy \
    prefix scheme timeout ttl type user";
/// Before a colon, a name must end in one of these. Otherwise `TokenError: expired` would lose its message.
const LABEL_ENDINGS: &str = "password passwd passphrase passcode secret token credential credentials authorization cookie key";
const SCHEMES: [&str; 5] = ["bearer", "basic", "digest", "negotiate", "token"];
const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];
const SWITCH_VALUES: [&str; 5] = ["true", "false", "null", "none", "nil"];
const QUOTES: [char; 2] = ['"', '\''];
/// The characters that end a value without quotes.
pub(super) const VALUE_ENDS: [char; 9] = [' ', '\t', '\r', '\n', '&', ';', '"', '\'', '`'];
/// Number of bytes before a word in which the name of its program or the start of its URL is looked for.
const CONTEXT_MAX: usize = 300;

fn normalise(name: &str) -> String {
    let name = name.to_lowercase().replace(['_', '.'], "-");
    OTHER_WORDS.iter().fold(name, |name, word| name.replace(word, ""))
}

/// Whether this option, variable or header holds a secret.
#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    let name = normalise(name);
    let key = name.trim_start_matches('-').strip_suffix("-key");
    let is_of_data =
        |kind: &str| KEYS_OF_DATA.split(' ').any(|it| kind.rsplit('-').next() == Some(it));
    NAME_PARTS.iter().any(|part| name.contains(part))
        || NAME_ENDINGS.iter().any(|ending| name.ends_with(ending))
        || key.is_some_and(|kind| !is_of_data(kind))
}

/// Whether the value of an option or a variable must be hidden wherever it appears. A number or a plain word is no
/// secret if its name only mentions one, as in `TOKEN_TTL=3600` and `QUEUE_KEY=orders`.
#[must_use]
pub fn is_secret_setting(name: &str, value: &str) -> bool {
    // It can have a unit, as in `900s`.
    let digits = value.trim_end_matches(['s', 'm', 'h', 'd']);
    let is_number = digits.parse::<u32>().is_ok();
    let is_in_word = |letter: u8| letter.is_ascii_lowercase() || b"-_.:".contains(&letter);
    let is_plain = is_number || (value.len() <= WORD_MAX && value.bytes().all(is_in_word));
    is_secret_name(name) && (!is_plain || names_credential(&normalise(name), is_number))
}

/// Whether the normalised name of a secret leaves no doubt that its value is one.
fn names_credential(name: &str, is_number: bool) -> bool {
    let name = name.trim_end_matches(|letter: char| !letter.is_alphabetic());
    let mut words = name.rsplit('-');
    let (last, kind) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    if last == "key" {
        return KEYS_OF_ACCESS.split(' ').any(|it| it == kind);
    }
    let is_setting = is_number || SETTING_ENDINGS.split(' ').any(|it| it == last);
    is_secret_name(last) || !is_setting
}

fn is_any_of(word: &str, list: &[&str]) -> bool {
    list.iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// A run of the characters that names consist of, with the text around it.
#[derive(Clone, Copy)]
struct Word<'a> {
    before: &'a str,
    name: &'a str,
    rest: &'a str,
    /// The name and the rest.
    onwards: &'a str,
}

/// Calls `find` for each word outside of the secrets so far. It returns a slice of the text that does not begin
/// before the word. Each place comes with its word.
fn find_places<'a>(
    text: &'a str,
    find: fn(Word<'a>) -> Option<&'a str>,
) -> impl Iterator<Item = (&'a str, Range<usize>)> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    let (bytes, mut places, mut at) = (text.as_bytes(), Vec::new(), 0);
    while at < bytes.len() {
        let start = at;
        while at < bytes.len() && is_name(bytes[at]) {
            at += 1;
        }
        if at == start {
            at += 1;
            continue;
        }
        let (before, onwards) = text.split_at(start);
        let word = Word { before, name: &text[start..at], rest: &text[at..], onwards };
        if let Some(secret) = find(word).filter(|secret| !secret.is_empty()) {
            let start = secret.as_ptr().addr() - text.as_ptr().addr();
            at = at.max(start + secret.len());
            // The word can be the secret itself, as in `-px`.
            let name = if start < before.len() + word.name.len() { "" } else { word.name };
            places.push((name, start..start + secret.len()));
        }
    }
    places.into_iter()
}

/// The places of the values in `--password x`, `TOKEN=x`, `"secret":"x"`, `//a:x@host` and similar forms.
pub(super) fn assigned_secrets(text: &str) -> Vec<Range<usize>> {
    find_places(text, Word::assigned_value).map(|(_, place)| place).collect()
}

/// The places of all secrets in the output of a program.
pub(super) fn printed_secrets(text: &str) -> Vec<Range<usize>> {
    let places = find_places(text, |word| {
        let value = word.assigned_value().or_else(|| word.labelled_value());
        let value = word
            .paired_value()
            .or(value)
            .or_else(|| word.credentials())
            .or_else(|| word.rest_of_path());
        value.filter(|value| !word.is_harmless(value))
    });
    places.map(|(_, place)| place).collect()
}

/// The names and values of the secrets that a command, a script or a configuration file names.
pub(super) fn declared_secrets(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let all = text.lines().flat_map(|line| {
        let assigned = find_places(line, Word::assigned_value).map(|(name, at)| (name, &line[at]));
        assigned.chain(values_of_settings(line))
    });
    // Forms such as `-u me:x` have no name of a secret.
    all.filter(|(name, value)| !is_secret_name(name) || is_secret_setting(name, value))
}

/// The names and values in `password: x`, `password x` and `Authorization: Bearer x`, if the line is no comment.
fn values_of_settings(line: &str) -> Vec<(&str, &str)> {
    let words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'', '\\', ',', ';']));
    let words: Vec<&str> = words.collect();
    let mut values = Vec::new();
    for (index, pair) in words.windows(2).enumerate().filter(|_| !line.trim().starts_with('#')) {
        let is_secret = match pair[0].strip_suffix(':') {
            Some(name) => is_secret_name(name),
            None if is_any_of(pair[0], &SCHEMES) && index > 0 => is_secret_name(words[index - 1]),
            None => words.len() == 2 && !line.contains('=') && is_secret_name(pair[0]),
        };
        values.extend((is_secret && !is_any_of(pair[1], &SCHEMES)).then_some((pair[0], pair[1])));
    }
    values
}

fn until<'a>(text: &'a str, ends: &[char]) -> &'a str {
    &text[..text.find(ends).unwrap_or(text.len())]
}

/// The content of the string with which a text begins. Its quotes may be escaped, as inside of another string.
fn quoted(text: &str) -> Option<&str> {
    // It may be wrapped, as in `Some(Secret("x"))`, `["x"]` and `b"x"`.
    let content = text.trim_start_matches(|c: char| c.is_ascii_alphabetic() || "([".contains(c));
    let wrapper = &text[..text.len() - content.len()];
    let is_wrapper =
        wrapper.trim_end_matches('b').chars().next_back().is_none_or(|it| "([".contains(it));
    let text =
        Some(content).filter(|it| is_wrapper && it.trim_start_matches('\\').starts_with(QUOTES))?;
    let opening = text.trim_start_matches('\\');
    let (quote, content, is_escaped) = (opening.chars().next()?, &opening[1..], text != opening);
    let mut ends = content.match_indices([quote, '\n']).map(|(at, _)| at);
    let is_end = |at: &usize| {
        is_escaped || content[*at..].starts_with('\n') || !content[..*at].ends_with('\\')
    };
    Some(content[..ends.find(is_end).unwrap_or(content.len())].trim_end_matches('\\'))
}

/// The word with which a text begins, without the punctuation of the sentence or the structure around it.
fn plain(text: &str) -> &str {
    until(text, &VALUE_ENDS).trim_end_matches(['\\', ',', ')', ']', '}'])
}

/// The value of an HTTP header without its scheme. It ends with its line, or with the string around the header.
fn header_value(text: &str) -> &str {
    let text = text.trim_start_matches('[');
    let scheme = text.split_once(' ').filter(|(scheme, _)| is_any_of(scheme, &SCHEMES));
    let text = scheme.map_or(text, |(_, value)| value.trim_start_matches(' '));
    let mut is_in_parameter = false;
    for (at, letter) in text.char_indices() {
        match letter {
            '"' if is_in_parameter => is_in_parameter = false,
            // Base64 can end in `=`, but a parameter such as `realm="x"` goes on with a letter.
            '"' if text[..at].ends_with('=')
                && text[at + 1..].starts_with(char::is_alphanumeric) =>
            {
                is_in_parameter = true;
            }
            '\r' | '\n' | '\\' | '"' | '\'' | '`' | ']' | '|' => return text[..at].trim_end(),
            _ => {}
        }
    }
    text
}

/// The password in the part of a URL after `://`. A user without a password may be a token.
fn password_of_url<'a>(scheme: &str, url: &'a str) -> Option<&'a str> {
    let url = until(url, &[' ', '\n', '"', '\'']);
    let authority = until(url, &['/']);
    // Only the paths of the web have an `@`, so `db://me:12/x@host` has no port.
    let may_have_port = is_any_of(scheme, &["http", "https", "ws", "wss"])
        || !until(url, &['?', ',']).contains('@');
    let has_port = |port: &str| {
        port.starts_with(['{', '$', '<'])
            || (may_have_port && until(port, &[',', '?', '#']).parse::<u16>().is_ok())
    };
    // A generated password can contain a slash.
    let is_cut = !authority.contains(['@', '['])
        && authority.split_once(':').is_some_and(|(_, port)| !has_port(port));
    let (login, _) = if is_cut { url } else { authority }.rsplit_once('@')?;
    Some(login.split_once(':').map_or(login, |(_, password)| password))
}

/// Whether a text after an `@` begins with a host. The domain of a mail address has a dot, and no port or path.
fn is_host(text: &str) -> bool {
    !text.contains('.') || text.contains([':', '/'])
}

impl<'a> Word<'a> {
    /// The end of its line before it.
    fn context(self) -> &'a str {
        let from = self.before.len().saturating_sub(CONTEXT_MAX);
        let near = (from..).find_map(|start| self.before.get(start..)).unwrap_or_default();
        near.rsplit('\n').next().unwrap_or_default()
    }

    fn is_header(self) -> bool {
        let name = self.name.to_ascii_lowercase();
        name.ends_with("authorization") || name.ends_with("cookie")
    }

    /// The value with which a text begins, if this is its name.
    fn value(self, text: &'a str) -> &'a str {
        quoted(text)
            .unwrap_or_else(|| if self.is_header() { header_value(text) } else { plain(text) })
    }

    fn assigned_value(self) -> Option<&'a str> {
        if let Some(url) = self.rest.strip_prefix("://") {
            return password_of_url(self.name, url);
        }
        if let Some(secret) = self.acl_password().or_else(|| self.signature()) {
            return Some(secret);
        }
        if self.name.starts_with('-') || matches!(self.name, "requirepass" | "masterauth") {
            return self.argument();
        }
        let closed = self.rest.trim_start_matches(['\\', '"', '\'', ']']);
        let spaced = closed.trim_start_matches(' ');
        let (is_key, has_space) = (closed.len() < self.rest.len(), spaced.len() < closed.len());
        let value = match spaced.as_bytes() {
            [b'=', b'=', ..] | [b':', b':', ..] => return None,
            [b'=', b'>', ..] | [b':', b'=', ..] => spaced[2..].trim_start_matches(' '),
            [b'=', ..] if has_space => spaced[1..].trim_start_matches(' '),
            [b'=', ..] => &spaced[1..],
            [b':', ..] if is_key => {
                let value = spaced[1..].trim_start_matches(' ');
                let scalar = || plain(until(value, &[',', '{', '}', '[', ']']));
                return is_secret_name(self.name).then(|| quoted(value).unwrap_or_else(scalar));
            }
            // These are from SQL.
            _ if self.rest.starts_with(" '") => {
                let is_password = self.name.eq_ignore_ascii_case("password")
                    || self.name.eq_ignore_ascii_case("by")
                        && self.context().to_ascii_lowercase().ends_with("identified ");
                return quoted(&self.rest[1..]).filter(|_| is_password);
            }
            _ => return None,
        };
        is_secret_name(self.name).then(|| self.value(value))
    }

    /// The password in a rule of Redis, as in `ACL SETUSER me on >x`. A shell redirects output with the same sign.
    fn acl_password(self) -> Option<&'a str> {
        let before = self.before.trim_end_matches(['!', '@', '#', '%', '^', '*', '+']);
        let before = before.strip_suffix('>').filter(|it| it.ends_with([' ', '"', '\'', '\\']))?;
        let context = Word { before, ..self }.context().to_ascii_lowercase();
        let command = context.rsplit([';', '|']).next().unwrap_or_default();
        let has =
            |word| command.split([' ', '"', '\'']).any(|it| it.trim_start_matches('-') == word);
        let is_rule = has("setuser") || (has("user") && (has("on") || has("off")));
        is_rule.then(|| until(self.onwards, &[' ', '\t', '\r', '\n', '"', '\'', '`']))
    }

    /// The signature in the query of a presigned URL.
    fn signature(self) -> Option<&'a str> {
        let value = self.rest.strip_prefix('=')?;
        // JSON can write `&` as `\u0026`.
        let escaped = self.name.strip_prefix("u0026");
        let is_in_query = escaped.is_some()
            || self.before.ends_with(['?', '&'])
            || self.before.ends_with("&amp;");
        let last = escaped.unwrap_or(self.name).rsplit(['-', '_']).next()?;
        (is_in_query && is_any_of(last, &["sig", "signature"])).then(|| plain(value))
    }

    /// The secret argument of an option, also in a list such as `['--password', 'x']`.
    fn argument(self) -> Option<&'a str> {
        let runs = |programs: [&str; 2]| programs.iter().any(|it| self.context().contains(it));
        if let Some(password) = self.name.strip_prefix("-p")
            && runs(["mysql", "mariadb"])
        {
            return quoted(self.rest).filter(|_| password.is_empty()).or(Some(password));
        }
        let in_list = self.rest.strip_prefix(QUOTES).and_then(|rest| rest.strip_prefix(','));
        let text = match self.rest.strip_prefix('=') {
            Some(text) => text,
            None => in_list.or(self.rest.strip_prefix(' '))?.trim_start_matches(' '),
        };
        let value = self.value(text);
        match self.name {
            _ if value.starts_with('-') && !self.rest.starts_with('=') => None,
            "-u" | "--user" => value.split_once(':').map(|(_, password)| password),
            // Without a `=`, it names a file.
            "-b" => (runs(["curl ", "curl'"]) && value.contains('=')).then_some(value),
            "-a" => runs(["redis-cli", "valkey-cli"]).then_some(value),
            name => is_secret_name(name).then_some(value),
        }
    }

    /// The value in `password: x`, `{Token:x}` and `<secret>x</secret>`, and the password in `user:x@tcp(host)`.
    fn labelled_value(self) -> Option<&'a str> {
        if let Some(content) = self.rest.strip_prefix('>') {
            let is_element = self.before.ends_with('<') && is_secret_name(self.name);
            return is_element.then(|| until(content, &['<', '\n']).trim());
        }
        let attached = self.rest.strip_prefix(':').filter(|rest| !rest.starts_with(':'))?;
        let address = attached.get(..CONTEXT_MAX).unwrap_or(attached);
        if let Some((password, _)) = until(address, &VALUE_ENDS).rsplit_once("@tcp(") {
            return Some(password);
        }
        // The pattern of a message turns a URL into `scheme:user:x@host`.
        let follows_scheme =
            self.before.strip_suffix(':').is_some_and(|it| it.ends_with(char::is_alphabetic));
        let login = until(address, &VALUE_ENDS).split_once('@').filter(|_| follows_scheme);
        if let Some((password, _)) = login.filter(|(it, host)| !it.contains(':') && is_host(host)) {
            return Some(password);
        }
        // `token.rs:12` is a place in a file.
        let name = normalise(self.name.rsplit('.').next().filter(|it| is_secret_name(it))?);
        let text = attached.trim_start_matches([' ', '\t']);
        // In `cannot refresh token: connection refused`, a word follows, and no token is a word.
        let word = plain(text);
        let is_sentence = self.name == "token"
            && self.context().strip_suffix(' ').is_some_and(|it| it.ends_with(char::is_alphabetic))
            && word.len() <= WORD_MAX
            && word.bytes().all(|it| it.is_ascii_lowercase());
        let is_label =
            !is_sentence && LABEL_ENDINGS.split(' ').any(|ending| name.ends_with(ending));
        // A key of Redis can be `password-reset:x`, but `auth:8080` is an address.
        let is_prefix = text.len() == attached.len()
            && NAME_PARTS.iter().any(|part| name.contains(part))
            && !text.starts_with(|c: char| c.is_ascii_digit());
        quoted(text).or_else(|| {
            ((is_label || is_prefix) && !text.starts_with('{')).then(|| self.value(text))
        })
    }

    /// The string after a name in `('x-api-key', 'x')`, `name="password" value="x"`, `"secret": {"value": "x"}`,
    /// `token == 'x'` and `password: str = "x"`, also on the next line.
    fn paired_value(self) -> Option<&'a str> {
        let is_gap = |c: char| c.is_whitespace() || "\\\"',:{".contains(c);
        let closed = self.rest.trim_start_matches('\\').strip_prefix(QUOTES);
        let text = match closed {
            Some(rest) => match rest.trim_start_matches(is_gap).strip_prefix("value") {
                Some(rest) => {
                    rest.trim_start_matches(['\\', '"', '\'']).strip_prefix([':', '='])?
                }
                // A list of columns can have `'token', 'id'`, but the name of a header has a dash.
                None if self.name.trim_start_matches('-').contains('-') || self.is_header() => {
                    rest.strip_prefix([',', ':'])?
                }
                None => rest.strip_prefix(':')?,
            },
            None => {
                self.rest.strip_prefix(" == ").or_else(|| self.rest.strip_prefix(": str = "))?
            }
        };
        quoted(text.trim_start()).filter(|_| is_secret_name(self.name))
    }

    /// A JSON Web Token, or the word after the scheme of an authorization header that has lost its name.
    fn credentials(self) -> Option<&'a str> {
        if self.name.starts_with("eyJ") && self.name.matches('.').count() >= 2 {
            return Some(self.name);
        }
        let is_scheme = self.name.eq_ignore_ascii_case("bearer")
            || (self.name == "Basic" && self.before.ends_with(QUOTES));
        let value = plain(self.rest.strip_prefix(' ').filter(|_| is_scheme)?);
        let is_prose = value.len() <= WORD_MAX
            && value.trim_end_matches(['.', ':']).bytes().all(|it| it.is_ascii_lowercase());
        (!is_prose).then_some(value)
    }

    /// The segments of a URL's path after one such as `password-reset`.
    fn rest_of_path(self) -> Option<&'a str> {
        let rest = self.rest.strip_prefix('/').filter(|_| self.before.ends_with('/'))?;
        let name = normalise(self.name);
        if !NAME_PARTS.iter().any(|part| name.contains(part)) {
            return None;
        }
        let mut words = self.context().rsplit(' ');
        let (path, method) = (words.next()?, words.next().unwrap_or_default());
        let is_url = ["://", "path=", "uri=", "url="].iter().any(|start| path.contains(start))
            || METHODS.iter().any(|it| method.ends_with(it));
        is_url.then(|| plain(until(rest, &['?', ' ', '\n'])))
    }

    /// Whether a value without quotes is a switch, or a number that is called a token: the fencing token of a lock.
    fn is_harmless(self, value: &str) -> bool {
        let start = value.as_ptr().addr().saturating_sub(self.rest.as_ptr().addr());
        let is_quoted = self.rest[..start].ends_with(QUOTES);
        let is_number =
            value.trim_end_matches(|c: char| c.is_ascii_punctuation()).parse::<i128>().is_ok();
        let is_field = !self.name.starts_with('-')
            && !self.before.ends_with(['?', '&', '/'])
            && (self.name.contains("token") || self.name.contains("Token"));
        !is_quoted && (is_any_of(value, &SWITCH_VALUES) || (is_number && is_field))
    }
}
