#!/bin/bash
# Runs the host's commands as root, one at a time. A request is a line with an id and a script in base64.
# The answer has the id, the exit status and the output in base64.
exec 3<>/dev/virtio-ports/commands
while true; do
  # The port reads as empty while no host is connected.
  read -r id script <&3 || { sleep 0.5 && continue; }
  bash -ec "$(base64 -d <<<"$script")" >"/run/output-$id" 2>&1 </dev/null 3>&-
  echo "$id $? $(base64 -w0 "/run/output-$id")" >&3
  rm "/run/output-$id"
done
