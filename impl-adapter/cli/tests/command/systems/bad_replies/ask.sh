# Sends a request to the shop, and sets `body`. Fails unless the response is a success, and whole.
ask() {
  local response
  exec 3<>/dev/tcp/shop/80 && printf '%s HTTP/1.0\r\n\r\n' "$1" >&3 || return
  IFS= read -r -t 15 -d '' response <&3
  body=${response#*$'\r\n\r\n'}
  [[ $response == "HTTP/1."?" 200"*"Content-Length: ${#body}"$'\r\n'* ]]
}
