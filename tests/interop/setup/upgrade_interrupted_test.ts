import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { interruptAt, onTerminal } from "../../packaging/setup/terminal.ts";
import { CONFIG, eventually, installVersion, passwordOf, setUp } from "./site.ts";

const COMMAND = `"${DOWNLOAD}/saguin-setup"`;
/** The stand-in for systemd calls `install` before each start, and so between a stop and a start. */
const PROGRAMS = ["mv", "systemctl", "install"];
/** These leave nothing behind that the next step does not. */
const CHANGES_NOTHING = /^systemctl (show|cat|is-enabled|daemon-reload)|^install |^mv -fT \/run/;

Deno.test("a broker runs wherever an upgrade is interrupted, and the same command finishes it", async (t) => {
  await using machine = await Machine.boot();
  const login = `-u device -P ${passwordOf("device", await setUp(machine))}`;
  await machine.run(`mosquitto_pub ${login} -q 1 -r -t a -m kept`);
  const pid = () => machine.read("/run/units/saguin.pid");
  const isReplaced = () => machine.read("/usr/bin/saguin") === machine.read(`${DOWNLOAD}/saguin`);

  await installVersion(machine, "/usr/bin/saguin", "0.6.0");
  await machine.run("mkdir -p /usr/lib/saguin/program-0123456789abcdef");
  const { steps, said } = await onTerminal(machine, COMMAND, PROGRAMS);
  assert.match(said, /Upgraded from 0.6.0/);
  assert.equal(await machine.run("ls /usr/lib/saguin"), "");
  const stop = steps.findIndex((step) => /^systemctl (restart|stop) saguin.service/.test(step));
  const swap = steps.find((step) => step.startsWith("mv -fT /usr/bin/saguin.new /usr/bin/saguin "));
  const stopped = steps[stop + 1];
  const ways = ["close", "ctrl-c", "SIGTERM"];
  const plan = [
    ...steps.filter((step) => !CHANGES_NOTHING.test(step))
      .map((step, index) => [ways[index % ways.length], step]),
    ...ways.map((how) => [how, stopped]),
    ["SIGKILL", swap],
    ["SIGKILL", steps[stop]],
  ];
  assert.ok(plan.length > 10, steps.join("\n"));

  for (const [how, step] of plan) {
    await t.step(`${how} at ${step}`, async () => {
      await installVersion(machine, "/usr/bin/saguin", "0.6.0");
      const old = pid();
      await interruptAt(machine, COMMAND, how, step, PROGRAMS);
      await machine.run("systemctl is-active saguin");
      await eventually(machine, `mosquitto_sub ${login} -t a -C 1 -W 5 | grep -x kept`);
      // Until the executable is replaced, the next round's run is the repetition.
      if (!isReplaced()) return assert.equal(pid(), old);
      await machine.run(`[ ! -e /var/lib/saguin-setup ] || ${COMMAND}`);
      assert.notEqual(pid(), old);
      assert.equal(
        await machine.run(
          `saguin --health ${CONFIG} >/dev/null; test ! -e /var/lib/saguin-setup
          find /usr/bin /usr/sbin /usr/libexec /usr/share/saguin -maxdepth 1 -path '*saguin*.*'`,
        ),
        "/usr/share/saguin/cgroup.sh\n",
      );
    });
  }
  assert.ok(isReplaced());
});
