/** What stays of a move from mosquitto once its site is gone. */
import assert from "node:assert/strict";
import { Machine } from "../../packaging/setup/machine.ts";
import { brokers, installMosquitto, only } from "./mosquitto.ts";
import { CONFIG, eventually, installPackage } from "./site.ts";

const METER = "-V 5 -u meter -P secret -q 1";
const MOVE = "saguin-setup --from /etc/mosquitto --yes";
const HOOK = "/etc/letsencrypt/renewal-hooks/deploy/saguin-setup";

async function expectRefused(machine: Machine) {
  const { said } = await machine.attempt(`mosquitto_pub ${METER} -t door -m open`);
  assert.match(said, /not authori[sz]ed|bad user ?name/i);
}

Deno.test("mosquitto's users never stay without their ACL", async (t) => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await machine.run("systemctl stop saguin");
  await installMosquitto(machine, {
    "conf.d/site.conf": "listener 1883\npassword_file /etc/mosquitto/passwd\n" +
      "acl_file /etc/mosquitto/acl\nlistener 80\nprotocol websockets\n",
    acl: "user meter\ntopic cellar\n",
  });
  await machine.run(`mosquitto_pub ${METER} -r -t cellar -m 4711; ${MOVE}`);

  await t.step("a purge takes the move's files, and lets mosquitto start", async () => {
    await machine.run(`install -D /dev/null ${HOOK}; dpkg --purge saguin`);
    const left = await machine.run(`find /etc -name .moved-from -o -name low-ports.conf \
      -o -name saguin.conf -o -path ${HOOK} -o -path /etc/saguin/users.passwd`);
    assert.equal(left, "");
    await machine.run("systemctl start mosquitto; systemctl is-active mosquitto");
  });

  await t.step("the package's file is no moved site, whatever lies beside it", async () => {
    await machine.run("systemctl stop mosquitto");
    await installPackage(machine);
    await machine.run("echo /etc/mosquitto/mosquitto.conf >/etc/saguin/.moved-from");
    assert.doesNotMatch(await machine.run(MOVE), /already/);
    assert.deepEqual(await brokers(machine), only("saguin"));
    assert.equal(await machine.run(`mosquitto_sub ${METER} -t cellar -C 1 -W 60`), "4711\n");
    await expectRefused(machine);
  });

  await t.step("a site that comes back from its backup knows of the move", async () => {
    await eventually(machine, "find /var/backups/saguin -name '*Z.db' | grep .");
    await machine.run("dpkg --purge saguin");
    await installPackage(machine);
    assert.doesNotMatch(await machine.run("saguin-setup --from /var/backups/saguin"), /MQTT user/);
    await machine.run("systemctl stop saguin; systemctl start mosquitto; systemctl start saguin");
    assert.deepEqual(await brokers(machine), only("saguin"));
  });

  await t.step("a new site in its place has new logins", async () => {
    await machine.run(`systemctl stop saguin; rm -r ${CONFIG} /var/lib/saguin/*`);
    const report = await machine.run(
      "saguin-setup --backup-dir /srv/new; test ! -e /etc/saguin/.moved-from",
    );
    assert.match(report, /MQTT user +device +password.*users.passwd.moved/s);
    await expectRefused(machine);
  });
});
