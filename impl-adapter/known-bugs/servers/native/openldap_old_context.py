#!/usr/bin/env python3
"""OpenLDAP: a consumer never gets an entry that its provider added before it was killed.

The paths of the schema and the modules are those of Debian.
"""

import signal
import time
from pathlib import Path

import machine

URLS = {"provider": "ldap://127.0.0.1:3890", "consumer": "ldap://127.0.0.1:3891"}
COMMON = """include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload syncprov
database mdb
suffix o=test
rootdn cn=admin,o=test
rootpw test
"""
OWN = {
    "provider": "overlay syncprov\nsyncprov-checkpoint 100 10",
    "consumer": f'syncrepl rid=1 provider={URLS["provider"]} searchbase=o=test type=refreshAndPersist retry="1 +"',
}


def entries(name: str) -> list[str]:
    lines = machine.attempt(f"ldapsearch -x -LLL -H {URLS[name]} -b o=test 1.1").splitlines()
    return [line.removeprefix("dn: ") for line in lines if line.startswith("dn: ")]


def start() -> None:
    for name, url in URLS.items():
        machine.start(name, f"slapd -f {name}.conf -h {url} -d sync")
        machine.wait_for(lambda: entries(name))
    # The consumer compares its state with that of the provider.
    time.sleep(3)


def add(name: str) -> None:
    Path("entry").write_text(f"dn: cn={name},o=test\nobjectClass: device\n")
    machine.shell(f"ldapadd -x -H {URLS['provider']} -D cn=admin,o=test -w test -f entry")


def show() -> bool:
    for name, settings in OWN.items():
        Path(name).mkdir()
        Path(f"{name}.conf").write_text(f"{COMMON}directory {name}\n{settings}\n")
    machine.shell(r"printf 'dn: o=test\nobjectClass: organization\no: test\n' | slapadd -f provider.conf -w")
    start()
    machine.kill("consumer", number=signal.SIGTERM)
    add("before")
    machine.kill("provider")
    start()
    add("after")
    machine.wait_for(lambda: "cn=after,o=test" in entries("consumer"))
    # Not even a clean restart of both repairs the consumer.
    machine.kill(*URLS, number=signal.SIGTERM)
    start()
    found = {name: entries(name) for name in URLS}
    print(found)
    return set(found["provider"]) - set(found["consumer"]) == {"cn=before,o=test"}


machine.main(show)
