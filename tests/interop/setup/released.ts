/** Gives a machine the last release, with its own script, unit and package. */
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { isMap, isSeq, parse, parseDocument } from "yaml";
import { Machine } from "../../packaging/setup/machine.ts";
import { notesIn } from "../../server/upgrade_notes/site.ts";
import { LAST_RELEASE, releasedCommand, releasedSource } from "../../support/releases.ts";
import { CONFIG, eventually, pack } from "./site.ts";

/** The last release's unpacked archive. Its executable runs that release's source. */
export const OLD_DOWNLOAD = "/home/pi/old";

/** @param folders further folders of the host that the machine can read */
export async function bootWithRelease(...folders: string[]): Promise<Machine> {
  const cache = Deno.realPathSync(
    Deno.env.get("DENO_DIR") ?? `${Deno.env.get("HOME")}/.cache/deno`,
  );
  const source = releasedSource(LAST_RELEASE);
  const command = releasedCommand(LAST_RELEASE).map((word) => `'${word}'`).join(" ");
  const { setupScript } = await import(pathToFileURL(`${source}/packaging/setup_script.ts`).href);
  const machine = await Machine.boot(cache, ...folders);
  await machine.run(
    `mkdir "$1"; cd "$2/packaging"; cp systemd/saguin.service saguin.yaml cgroup.sh "$1"`,
    OLD_DOWNLOAD,
    source,
  );
  machine.write(`${OLD_DOWNLOAD}/saguin-setup`, setupScript(0), 0o755);
  // All machines share what each user has compiled.
  machine.write(
    `${OLD_DOWNLOAD}/saguin`,
    `#!/bin/sh
export DENO_DIR=/compiled/released-$(id -u)
[ -L $DENO_DIR/npm ] || { mkdir -p $DENO_DIR && ln -sf '${cache}/remote' '${cache}/npm' $DENO_DIR; }
exec ${command} "$@"
`,
    0o755,
  );
  return machine;
}

/** Installs the last release's package as version 1, and returns its path. */
export async function installReleasedPackage(machine: Machine): Promise<string> {
  const path = await pack(machine, "1", OLD_DOWNLOAD, releasedSource(LAST_RELEASE));
  await machine.run(`dpkg -i "$1"`, path);
  await awaitBroker(machine, "released");
  return path;
}

export function servicePid(machine: Machine): Promise<string> {
  return machine.run("systemctl show -p MainPID --value saguin");
}

/** Waits until the service listens, which must then run that version. */
export async function awaitBroker(machine: Machine, version: "released" | "new"): Promise<void> {
  await eventually(
    machine,
    `! systemctl is-active saguin || ss -Hltnp | grep ":188[34] .*pid=$(cat /run/units/saguin.pid),"`,
  );
  const pid = (await servicePid(machine)).trim();
  assert.notEqual(pid, "0", machine.read("/run/units/saguin.log"));
  const command = await machine.run(`cat /proc/${pid}/cmdline`);
  assert.equal(command.includes("/run/released/") ? "released" : "new", version);
}

/** Does what each note says, as far as it is a command or a line below a key of the named file. */
export async function followNotes(machine: Machine, said: string): Promise<void> {
  for (const { how, line } of notesIn(said)) {
    if (/^run\b/.test(how)) {
      await machine.run(line.replace(/^sudo /gm, ""));
      continue;
    }
    const file = /\/etc\/\S+\.yaml/.exec(how)?.[0] ?? CONFIG;
    const role = /\brole (\S+)/.exec(how)?.[1];
    const key = /\bbroker(\.\w+)*/.exec(how)?.[0];
    const top = /\btop\b/.test(how) ? [] : undefined;
    const path = role === undefined ? key?.split(".") ?? top : ["roles", role];
    assert.ok(path, `the note does not say where its line goes: ${how}`);
    const document = parseDocument(machine.read(file));
    const place = document.getIn(path);
    assert.ok(isMap(place) || isSeq(place), `${file} has no ${path.join(".")}`);
    for (const [name, value] of Object.entries(parse(line))) {
      if (isSeq(place)) place.add(value);
      else place.set(name, value);
    }
    machine.write(file, document.toString());
  }
}
