import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { expectLogins, expectRefusal, passwordOf, setUp } from "./site.ts";

/** Kills the script and its children the first time that it runs a command with these arguments. */
const KILLER = `#!/bin/sh
call="$0 $*"
if [ -d /var/lib/saguin-setup ] && ! grep -qxF "$call" /tmp/killed; then
  echo "$call" >>/tmp/killed
  kill -KILL 0
fi
exec "/usr/bin/\${0##*/}" "$@"
`;

/** Repeats the setup until it gets through, and returns its report. */
async function killAtEveryStep(machine: Machine, ...flags: string[]): Promise<string> {
  machine.write("/tmp/killed", "");
  for (const name of ["mv", "systemctl"]) machine.write(`/usr/local/bin/${name}`, KILLER, 0o755);
  for (let kills = 0;; kills++) {
    const { code, said } = await machine.attempt(
      `setsid -w "${DOWNLOAD}/saguin-setup" "$@"; :`,
      ...flags,
    );
    if (code === 0) {
      assert.ok(kills > 10);
      await machine.run("rm /usr/local/bin/mv /usr/local/bin/systemctl");
      return said;
    }
    assert.ok(kills < 100, machine.read("/tmp/killed"));
    assert.equal(code, 137, said + machine.read("/tmp/killed"));
  }
}

Deno.test("a setup that is killed at every step ends with passwords that work", async () => {
  await using machine = await Machine.boot();
  const report = await killAtEveryStep(machine);
  assert.match(report, /starts at every boot.*Backups +\/var\/backups\/saguin\n.*do not survive/s);
  await expectLogins(machine, report);
});

Deno.test("--from replaces an unused site, though it is killed at every step", async () => {
  await using machine = await Machine.boot();
  await setUp(machine, "--phone", "http://127.0.0.1:81/x");
  const said = await machine.run(`systemctl stop saguin; saguin --init /home/pi/trial`);
  const login = `-u device -P ${passwordOf("device", said)}`;
  await machine.run(`saguin -c /home/pi/trial/saguin.yaml &
    until mosquitto_pub ${login} -q 1 -r -t a -m kept; do kill -0 $!; sleep 0.3; done; kill $!; wait`);
  assert.match(await killAtEveryStep(machine, "--from", "/home/pi/trial"), /starts at every boot/);
  assert.equal(await machine.run(`mosquitto_sub ${login} -t a -C 1 -W 60`), "kept\n");
  await machine.run("ls /etc/saguin.replaced-*/ca.key");
  await expectRefusal(machine, /holds data/, "--from", "/home/pi/trial");
});

Deno.test("a start that fails shows the log, and the next run shows the passwords", async () => {
  await using machine = await Machine.boot();
  machine.write(
    "/usr/local/bin/systemctl",
    `#!/bin/sh\n[ "$1" != restart ] || chmod 600 /etc/saguin/mqtt.key\nexec /usr/bin/systemctl "$@"\n`,
    0o755,
  );
  const { code, said } = await machine.setup();
  assert.equal(code, 1);
  assert.match(said, /the broker has stopped.*mqtt.key.*not finished/s);
  await machine.run("rm /usr/local/bin/systemctl; chmod 640 /etc/saguin/mqtt.key");
  await expectLogins(machine, await setUp(machine));
});
