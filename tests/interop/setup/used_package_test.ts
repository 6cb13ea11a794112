import assert from "node:assert/strict";
import { Machine } from "../../packaging/setup/machine.ts";
import { CONFIG, expectLogins, installPackage, stateOf } from "./site.ts";

/** Zigbee2MQTT still sends the login that it had at mosquitto. */
const LOCAL = "-u z2m -P secret -q 1";

async function expectKeptSite(machine: Machine, report: string) {
  assert.match(report, /kept its data.*127.0.0.1:1883 without a login.*machines use port 8883/s);
  await expectLogins(machine, report);
  for (const login of [LOCAL, ""]) {
    assert.equal(await machine.run(`mosquitto_sub ${login} -t state -C 1 -W 60`), "online\n");
  }
  const outside = "mosquitto_pub -h 192.0.2.7 -t a -m b";
  assert.match((await machine.attempt(outside)).said, /Connection refused/);
  for (const login of [LOCAL, ""]) {
    const { said } = await machine.attempt(
      `${outside} -p 8883 --cafile /etc/saguin/ca.pem ${login}`,
    );
    assert.match(said, /not authorised|bad user name/i);
  }
  assert.match(machine.read(CONFIG), /backup_dir: "\/var\/backups\/saguin"/);
}

Deno.test("a used package says what it lacks, and that command keeps its data and local clients", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await machine.run(`mosquitto_pub ${LOCAL} -r -t state -m online
    mosquitto_sub ${LOCAL} -c -i away -t jobs -E; mosquitto_pub -q 1 -t jobs -m waiting`);
  const before = await stateOf(machine);
  const said = await machine.run("saguin-setup");
  assert.equal(await stateOf(machine), before);
  const [, command] = /no logins, TLS or backups.*\n +sudo (.*)/.exec(said);

  // A run that fails leaves the broker serving, and the next one needs no second yes.
  await machine.run("echo broken >/etc/saguin/users.passwd");
  assert.match((await machine.attempt(command)).said, /would not start/);
  await machine.run("mosquitto_pub -q 1 -t a -m b; rm /etc/saguin/users.passwd");
  await expectKeptSite(machine, await machine.run("saguin-setup"));
  assert.equal(await machine.run(`mosquitto_sub ${LOCAL} -c -i away -t x -C 1 -W 60`), "waiting\n");
});

Deno.test("a message that arrives during the questions stays after a yes", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  const report = await machine.run(
    `{ until grep -qs Folder /tmp/seen; do sleep 0.2; done
      mosquitto_pub ${LOCAL} -r -t state -m online; printf '\\n\\n\\nyes\\n'; } |
      script -qefc saguin-setup /tmp/seen`,
  );
  await expectKeptSite(machine, report);
});
