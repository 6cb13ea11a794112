/** `saguin-setup --from` with what real brokers have left. */
import assert from "node:assert/strict";
import { Machine } from "../../packaging/setup/machine.ts";
import {
  CONFIG,
  edit,
  eventually,
  expectLogins,
  expectRefusal,
  installPackage,
  passwordOf,
  setUp,
} from "./site.ts";

const DISK = "/mnt/usb";
const EDITS = "/var/lib/saguin/saguin-edits.yaml";
const TABLE = "ingest: {routes: [{filter: room, table: rooms, columns: {degrees: REAL}}]}";

/** The machine has a copy of the disk of `former`, or an empty one. */
async function bootWithDisk(former?: Machine): Promise<Machine> {
  const machine = await Machine.boot();
  await machine.run(`mkdir ${DISK}; mount -t tmpfs -o mode=755 disk ${DISK}`);
  if (former === undefined) return machine;
  await former.run(`systemctl stop saguin; tar -C ${DISK} -cf /tmp/disk.tar .`);
  Deno.copyFileSync(former.path("/tmp/disk.tar"), machine.path("/tmp/disk.tar"));
  await machine.run(`tar -C ${DISK} -xf /tmp/disk.tar`);
  return machine;
}

function contentsOf(machine: Machine, folder: string): Promise<string> {
  return machine.run(`find "$1" -printf '%p %U %m %T@\\n' -type f -exec cksum {} +`, folder);
}

/** Waits for a backup that has begun after the call. */
async function nextBackup(machine: Machine, folder: string): Promise<void> {
  for (const _ of [1, 2]) {
    await machine.run("touch /tmp/now");
    await eventually(machine, `find ${folder} -name '*.files' -newer /tmp/now | grep -q .`);
  }
}

const publish = (machine: Machine, report: string, degrees: number) =>
  machine.run(
    `mosquitto_pub -u device -P "$1" -q 1 -t room -m '{"degrees":${degrees}}'`,
    passwordOf("device", report),
  );

async function historyOf(machine: Machine, report: string): Promise<number[]> {
  const rows = await machine.run(
    `curl -fsS -u "admin:$1" http://127.0.0.1:9883/v1/operations/ingest/rooms`,
    passwordOf("admin", report),
  );
  return [...rows.matchAll(/"degrees":(\d+)/g)].map(([, degrees]) => Number(degrees)).sort();
}

Deno.test("a site outlives two dead cards, and its history outlives backups without files", async () => {
  await using first = await bootWithDisk();
  await first.run("hostname cellar");
  const report = await setUp(first, "--backup-dir", DISK, "--remote-page");
  edit(first, CONFIG, "backup_interval: 1d", "backup_interval: 2s");
  first.write(EDITS, TABLE);
  await first.run("systemctl restart saguin");
  await eventually(first, "curl -fsS http://127.0.0.1:9883/health");
  await publish(first, report, 21);
  await nextBackup(first, DISK);
  await expectRefusal(first, /holds data/, "--from", DISK);

  await using second = await bootWithDisk(first);
  await second.run("useradd -rU -u 321 saguin; echo '192.0.2.7 cellar' >>/etc/hosts");
  await installPackage(second);
  const source = await contentsOf(second, `${DISK}/saguin`);
  assert.match(await setUp(second, "--from", DISK), /Backups +\/mnt\/usb\/saguin-2\n/);
  assert.equal(second.read("/etc/saguin/ca.pem"), first.read("/etc/saguin/ca.pem"));
  await expectLogins(second, report);
  for (const name of ["cellar", "gateway"]) {
    await second.run(`curl -fsS --cacert /etc/saguin/ca.pem https://${name}:9443/health`);
  }
  await publish(second, report, 22);
  await nextBackup(second, `${DISK}/saguin-2`);
  assert.equal(await contentsOf(second, `${DISK}/saguin`), source);

  await using third = await bootWithDisk(second);
  await third.run(`rm ${DISK}/*/ca/ca.key`);
  await setUp(third);
  await expectRefusal(third, /went on in another folder/, "--from", `${DISK}/saguin`);
  assert.match(
    await setUp(third, "--from", DISK, "--backup-dir", "/srv/copies"),
    /lack the CA's key.*Backups +\/srv\/copies\n/s,
  );
  assert.equal(third.read("/etc/saguin/mqtt.pem"), second.read("/etc/saguin/mqtt.pem"));
  await expectLogins(third, report);
  assert.deepEqual(await historyOf(third, report), [21, 22]);

  await using fourth = await bootWithDisk(third);
  await fourth.run(`rm -r ${DISK}/*/*.files`);
  const anew = await setUp(fourth, "--from", DISK);
  await expectLogins(fourth, anew);
  fourth.write(EDITS, TABLE);
  await fourth.run("systemctl restart saguin");
  await eventually(fourth, "curl -fsS http://127.0.0.1:9883/health");
  assert.deepEqual(await historyOf(fourth, anew), [21, 22]);
});

Deno.test("a broker of --init becomes the service once it is killed and there is room", async () => {
  await using machine = await Machine.boot();
  const folder = "/home/pi/trial";
  const report = await machine.run(`/home/pi/*/saguin --init ${folder}`);
  machine.write(`${folder}/saguin-edits.yaml`, TABLE, 0o600);
  await machine.run(
    `/home/pi/*/saguin -c ${folder}/saguin.yaml >/tmp/log 2>&1 & echo $! >/tmp/pid`,
  );
  await eventually(machine, "curl -fsS http://127.0.0.1:9883/health");
  await publish(machine, report, 21);
  await expectRefusal(machine, /a broker is running/, "--from", folder);
  await machine.run(`kill -KILL $(cat /tmp/pid); test -s ${folder}/saguin-data/saguin.db-wal`);
  await eventually(machine, "test ! -e /proc/$(cat /tmp/pid)");
  edit(machine, `${folder}/saguin.yaml`, '":1883"', "192.0.2.5:1883");
  const source = await contentsOf(machine, folder);

  await machine.run("mkdir /var/lib/saguin; mount -t tmpfs -o size=8m card /var/lib/saguin");
  await expectRefusal(machine, /too little room/, "--from", folder);
  await machine.run("umount /var/lib/saguin");

  assert.match(
    await setUp(machine, "--from", folder),
    /MQTT +192.0.2.7:1883\n.*Backups +\/var\/backups\/saguin\n/s,
  );
  assert.deepEqual(await historyOf(machine, report), [21]);
  assert.equal(await contentsOf(machine, folder), source);

  // This is the state of a run that was interrupted, after which somebody started the service.
  await machine.run("systemctl stop saguin; systemctl disable saguin");
  await machine.run("mkdir /var/lib/saguin-setup; touch /var/lib/saguin-setup/restoring");
  await expectRefusal(machine, /has used the data/, "--from", folder);
});
