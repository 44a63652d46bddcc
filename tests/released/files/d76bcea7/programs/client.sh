while read -r _; do echo "{\"ok\": 1}"; done
