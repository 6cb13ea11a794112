/** Types the manual's blocks on an empty machine. */
import { examples } from "../../manual/pages.ts";
import { Machine } from "../../packaging/setup/machine.ts";

const SUDO = `#!/bin/sh
[ "$1" = -u ] || exec "$@"
user=$2 && shift 2
exec setpriv --reuid "$user" --regid "$user" --init-groups env CACHE_DIRECTORY=/var/cache/saguin "$@"
`;

export const blocks = (page: string, heading: string) =>
  examples(`rfcs/manual/${page}`).filter((it) => it.heading === heading).map(({ text }) => text);

export async function readersMachine(): Promise<Machine> {
  const machine = await Machine.boot();
  machine.write("/usr/local/bin/sudo", SUDO, 0o755);
  return machine;
}

/** Repeats a command until it succeeds. A reload or a start returns before the broker is ready. */
export function eventually(machine: Machine, command: string): Promise<string> {
  return machine.run(
    `for i in $(seq 400); do sh -ec "$1" >/tmp/said 2>&1 && exec cat /tmp/said; sleep 0.3; done
    cat /tmp/said; journalctl; exit 1`,
    command,
  );
}
