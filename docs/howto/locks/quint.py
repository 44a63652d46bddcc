"""Lets one interpreter of Quint take an action for each fact. Usage: quint.py FILE"""
import json
import subprocess
import sys

command = ["quint", "-q", "--backend", "typescript", "-r", f"{sys.argv[1]}::tokens"]
quint = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def allows(action: str) -> bool:
    print(f'{action}\n"END"', file=quint.stdin, flush=True)
    words = []
    for line in quint.stdout:
        if "END" in line:
            break
        words += line.split()
    if words[-1:] not in (["true"], ["false"]):
        raise RuntimeError(f"Quint cannot evaluate {action}: {' '.join(words)}")
    return words[-1] == "true"


for event in map(json.loads, sys.stdin):
    if event["type"] == "begin":
        verdict = "pass" if allows("init") else "fail"
    elif event["type"] == "fact" and verdict == "pass":
        action = f"{event['name']}({event['fields']['token']})"
        if not allows(action):
            print(f"event {event['event']}: Quint does not allow the action {action}")
            verdict = "fail"
    elif event["type"] == "end":
        print(verdict, event["event"], flush=True)
