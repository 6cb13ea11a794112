#!/bin/bash
# The mock phone: answers one HTTP request, and appends its body to /var/log/phone.
length=0
while IFS=$' \r' read -r name value _ && [ -n "$name" ]; do
  [ "${name,,}" != content-length: ] || length=$value
done
printf '%s\n' "$(head -c "$length")" >>/var/log/phone
printf 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'
