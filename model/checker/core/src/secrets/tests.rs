//! Tests of the forms in which secrets are recognised.

use super::*;

fn hidden(secrets: &Secrets, text: &str) -> String {
    secrets.hidden(text.to_owned())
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
        assert_eq!(hidden(&secrets, "true some Bearer hunter22"), "true some Bearer ***", "{text}");
    }
}

#[test]
fn a_secret_of_the_target_file_is_hidden_everywhere() {
    let secrets =
        Secrets::new(&[("A", "test"), ("B", "postgres")], &["db --pass hunter22"], &["postgres"]);
    let text = r"postgres latest test AUTH\r\nhunter22";
    assert_eq!(hidden(&secrets, text), r"postgres latest *** AUTH\r\n***");
}

/// `§` marks the secret.
#[test]
fn output_loses_a_secret_in_each_usual_form() {
    for form in [
        "> Authorization: Bearer §\n> Accept: */*",
        "proxy-authorization: §",
        r"GET / HTTP/1.1\r\nAuthorization: Basic §\r\nHost: a",
        "curl -H 'X-Api-Key: §' http://web/",
        "Set-Cookie: §\nServer: a",
        "map[Accept:[*/*] Authorization:[Bearer §]]",
        "[(b'b', b'Bearer §'), (b'a', b'Basic §')]",
        "{'Authorization': '§', 'a': 1}",
        r#"{\"password\":\"§\"} {"token" : "§"} {"api_key": ["§"]}"#,
        "db_password: §\nuser: me",
        "{User:me Password:§ Port:1}",
        r#"Config { password: "§", token: Some("§") }"#,
        r#"{:password=>"§"} [secret] => §"#,
        "<password>§</password>",
        r#"token: Secret("§"), (b'x-api-key', b'§'), assert token == '§'"#,
        r#"{"name":"DB_PASSWORD","value":"§"} {"secret": {"value": "§"}}"#,
        r#"<property name="password" value="§"/>"#,
        "password: str = '§'; password := \"§\"; \"password\":\n  \"§\"",
        "Command '['db', '--password', '§']' failed",
        "+ redis-cli -a § ping; mysql -p§",
        "cannot reach postgres://app:§@db/app or app:§@tcp(db:3306)/app",
        r#""GET /password-reset/§ HTTP/1.1" 200"#,
        "Post \"http://web/v1/tokens/§?a=b\": EOF",
        "SET session-token:§ 1",
        "(after `export GITHUB_TOKEN=§`)",
        "ACL SETUSER ann on >§ >§ ~* +@all",
        r#"user default on >§ ~*; "acl" "setuser" "ann" ">§""#,
        "GET /a?X-Amz-Expires=60&X-Amz-Signature=§&b=c /b?sig=§",
    ] {
        for secret in ["hunter-two", "9f8E7d6"] {
            let expected = form.replace('§', MASK);
            assert_eq!(hidden(&Secrets::default(), &form.replace('§', secret)), expected);
            assert_eq!(hidden(&Secrets::default(), &expected), expected);
        }
    }
}

#[test]
fn a_secret_is_hidden_up_to_its_end() {
    for (text, expected) in [
        ("Cookie: a=1; session=b\nnext", "Cookie: ***\nnext"),
        (r#"Authorization: Digest user="a", response="b""#, "Authorization: Digest ***"),
        (r#"{"password":"a\"b","c":1}"#, r#"{"password":"***","c":1}"#),
        ("\x1b[3mtoken\x1b[0m\x1b[2m=\x1b[0mabc\n [31mred [0m", "token=***\n [31mred [0m"),
        ("amqp://me:a/b+c@host/x", "amqp://me:***@host/x"),
        ("db://me:12/b@host https://me:1a/b@host", "db://me:***@host https://me:***@host"),
        ("curl -b 'a=1; b=2' -b c=3 -b jar.txt", "curl -b '***' -b *** -b jar.txt"),
        ("cannot reach postgres:app:swordfish@db/app", "cannot reach postgres:app:***@db/app"),
        ("got eyJhbGciOi.eyJzdWIiOi.c2ln from n1", "got *** from n1"),
    ] {
        assert_eq!(hidden(&Secrets::default(), text), expected);
    }
}

#[test]
fn ordinary_output_stays() {
    for text in [
        "InvalidTokenError: signature has expired",
        "--- PASS: TestToken (0.00s)",
        "FAILED test_auth.py::test_token - assert 1 == 2",
        "panicked at src/token.rs:12:5",
        "lookup auth: no such host, dial auth:8080, http://token-service:8080/a@b",
        "open /run/secrets/db: no such file",
        "POST /auth/login 401, the Bearer token is missing",
        "Lease { token: 7 } fencing_token=8 last_key=k3 auth=false",
        "if token == other",
        "db --user me >out.log, invalid signature=abc, cache:user:ann@example.com",
        "cannot refresh token: connection refused, secretary=ann bypass=1 ['token', 'id']",
    ] {
        assert_eq!(hidden(&Secrets::default(), text), text);
    }
}

#[test]
fn a_known_secret_is_hidden_if_it_is_encoded_or_shortened() {
    let secrets = Secrets::new(&[("A", "open sesame/42")], &[], &[]);
    let text = "?a=open%20sesame%2F42, `open sesam…`, open season";
    assert_eq!(hidden(&secrets, text), "?a=***, `***…`, open season");
    let command = ["node", "--passphrase", "two words", "--port", "8080"].map(str::to_owned);
    assert_eq!(hidden(&Secrets::of_command(&command), "two words at 8080"), "*** at 8080");
}

#[test]
fn each_line_of_a_secret_file_is_secret_except_for_certificates() {
    let pem = |kind, line| format!("-----BEGIN {kind}-----\r\n{line}\r\n-----END {kind}-----\r\n");
    let file = pem("CERTIFICATE", "MIIpublic") + &pem("PRIVATE KEY", "MIIprivate") + "}\n";
    assert_eq!(Vec::from_iter(secret_lines(&file)), ["MIIprivate"]);
    assert_eq!(Vec::from_iter(secret_lines("abcd\n")), ["abcd"]);
    assert_eq!(hidden(&Secrets::new(&[("A", &file)], &[], &[]), "read MIIprivate"), "read ***");
}

#[test]
fn no_text_causes_a_panic_or_changes_the_number_of_lines() {
    let parts = [
        "token",
        "Authorization",
        "Bearer",
        "-p",
        "--password",
        "mysql",
        "GET",
        "eyJ.a.b",
        "ä",
        "…",
        "hunter2ä2",
        "b",
        "://",
        "@tcp(",
        "=",
        ":",
        " ",
        "\n",
        "\"",
        "'",
        "\\",
        "/",
        "<",
        ">",
        "[",
        "]",
        ",",
        "@",
    ];
    let secrets = Secrets::new(
        &[("A", "hunter2ä22"), ("B", "ääää"), ("C", "token"), ("D", "b -p:")],
        &[],
        &[],
    );
    for seed in 0..3_000 {
        let mut draws = schism_history::seed::Seed(seed).draws();
        let text: String = (0..12).filter_map(|_| draws.pick(&parts).copied()).collect();
        let lines = |text: &str| text.matches('\n').count();
        assert_eq!(lines(&hidden(&secrets, &text)), lines(&text), "{text}");
        let mut name = text.clone();
        secrets.hide_in_name(&mut name);
        assert_eq!(without_digests(&name), hidden(&secrets, &text));
        assert!(hide_in_free_text(&text).is_empty() == text.is_empty());
    }
}

#[test]
fn one_secret_does_not_uncover_another() {
    let known = [("A", "password"), ("B", "secret"), ("C", "Bearer"), ("D", "open sesame")];
    let secrets = Secrets::new(&known, &[], &[]);
    for (text, expected) in [
        (r#"{"password": "x"} password=y"#, r#"{"password": "***"} password=***"#),
        ("client_secret=x, AUTH secret", "client_secret=***, AUTH ***"),
        ("got Bearer 9f8E7d6", "got *** ***"),
        ("token=open sesame", "token=***"),
        ("token=*** sesame", "token=***"),
    ] {
        assert_eq!(hidden(&secrets, text), expected);
    }
}

#[test]
fn a_password_that_is_a_word_is_hidden_only_where_a_program_is_quoted() {
    for word in ["test", "failed", "output", "status", "3600"] {
        let secrets = Secrets::new(&[("DB_PASSWORD", word)], &[], &[]);
        let form = "the test a failed at 3600 ms (exit status: 1) after `§`. Its last output:\nlogin § in test_a.py";
        let mut text = form.replace('§', word);
        secrets.hide_in_sentence(&mut text);
        assert_eq!(text, form.replace('§', MASK));
    }
}

#[test]
fn a_setting_that_only_mentions_a_secret_declares_none() {
    for (name, value, is_secret) in [
        ("TOKEN_TTL", "3600", false),
        ("--token-lifetime", "900s", false),
        ("PASSWORD_ROUNDS", "10000", false),
        ("QUEUE_KEY", "orders", false),
        ("SECRET_NAME", "billing", false),
        ("QUEUE_KEY", "9f8E7d6", true),
        ("API_KEY", "orders", true),
        ("DB_PASSWORD_2", "3600", true),
        ("PASSWORD_OF_ADMIN", "swordfish", true),
    ] {
        assert_eq!(is_secret_setting(name, value), is_secret, "{name}");
        let secrets = Secrets::new(&[], &[&format!("app {name}={value}")], &[]);
        assert_eq!(hidden(&secrets, value) == MASK, is_secret, "{name}");
    }
}

#[test]
fn the_values_in_a_secret_file_are_secret() {
    for content in [
        r#"{"account": "ann", "key": "hunter22"}"#,
        "{\n  \"account\": \"-----BEGIN KEY-----\\nhunter22\\n\"\n}",
        "db:5432:account:ann:hunter22\n",
        "account=ann\nlogin=hunter22\n",
    ] {
        let known = Vec::from_iter(secret_parts(content).map(|part| ("file", part)));
        let secrets = Secrets::new(&known, &[], &[]);
        assert_eq!(hidden(&secrets, "account ann hunter22"), "account ann ***", "{content}");
    }
}

#[test]
fn a_secret_is_hidden_as_python_quotes_it() {
    let secrets = Secrets::new(&[("DB_PASSWORD", r#"Zq7a"b\c'77"#)], &[], &[]);
    assert_eq!(secrets.hidden(r#"no login: 'Zq7a"b\\c\'77'"#.to_owned()), "no login: '***'");
}
