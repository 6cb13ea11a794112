/** Runs `saguin-setup` on a real terminal of a `Machine`, and interrupts it at a chosen step. */
import assert from "node:assert/strict";
import { CLONE, type Machine } from "./machine.ts";

/** `close` is what a dropped SSH connection does. A signal goes to the script and its children. */
export type Interruption = "close" | "ctrl-c" | "SIGTERM" | "SIGKILL";

/** Each call of these is a step, such as `systemctl restart saguin.service #1` for the first such call. */
const PROGRAMS = ["mv", "systemctl"];

const GATE = `#!/bin/sh
call="\${0##*/} $*"
if [ -n "\${ON_TERMINAL-}" ]; then
  step="$call #$(($(grep -cF "$call #" /run/terminal/steps) + 1))"
  echo "$step" >>/run/terminal/steps
  if [ "$step" = "$(cat /run/terminal/chosen)" ]; then
    touch /run/terminal/paused
    until [ -e /run/terminal/resumed ]; do sleep 0.02; done
  fi
fi
exec "/usr/bin/\${0##*/}" "$@"
`;

/** Types the command without interrupting it, and returns its steps and what the terminal showed. */
export function onTerminal(machine: Machine, command: string, programs = PROGRAMS) {
  return type(machine, command, "close", "", programs);
}

/** Interrupts the command just before that step. It returns what was shown, once the setup has ended. */
export async function interruptAt(
  machine: Machine,
  command: string,
  how: Interruption,
  step: string,
  programs = PROGRAMS,
): Promise<string> {
  const { steps, said } = await type(machine, command, how, step, programs);
  assert.ok(steps.includes(step), `no step "${step}" among:\n${steps.join("\n")}\n${said}`);
  return said;
}

async function type(
  machine: Machine,
  command: string,
  how: Interruption,
  step: string,
  programs: string[],
) {
  await machine.run("rm -rf /run/terminal; mkdir /run/terminal; touch /run/terminal/steps");
  machine.write("/run/terminal/chosen", step);
  for (const name of programs) machine.write(`/usr/local/bin/${name}`, GATE, 0o755);
  const said = await machine.run(
    `ON_TERMINAL=yes python3 -B "$1/tests/packaging/setup/terminal.py" "$2" "$3"
    flock /run/saguin-setup.lock true; cd /usr/local/bin; rm ${programs.join(" ")}`,
    CLONE,
    how,
    command,
  );
  return { steps: machine.read("/run/terminal/steps").split("\n").slice(0, -1), said };
}
