/** The Debian package keeps the last release running while its upgrade would lock somebody out. */
import assert from "node:assert/strict";
import { CLONE, DOWNLOAD, type Machine } from "../../packaging/setup/machine.ts";
import { notesIn } from "../../server/upgrade_notes/site.ts";
import { hasHistory } from "../../support/releases.ts";
import { reboot } from "./mosquitto.ts";
import {
  awaitBroker,
  bootWithRelease,
  followNotes,
  installReleasedPackage,
  servicePid,
} from "./released.ts";
import { CONFIG, edit, eventually, pack } from "./site.ts";

const test = (name, fn) => Deno.test({ name, fn, ignore: !hasHistory() });

const WAITS = /goes on with the earlier version.*sudo saguin-setup\n/s;

const UNPACKED = "/usr/lib/saguin/program-0123456789abcdef";

const OPEN_SITE = `broker:
  mqtt:
    acl_file: acl.yaml
    listen:
      tcp: {address: ":1883"}
      ws: {address: ":8083", password_file: users.passwd}
  amqp:
    listen:
      tcp: {address: "127.0.0.1:5672", password_file: users.passwd}
  operations:
    password_file: operators.passwd
    actions: true
  storage:
    default: disk
    providers:
      disk: {type: sqlite, file_path: /var/lib/saguin/saguin.db}
`;

const ACL = `roles:
  tasks:
    - {broker: amqp, allow: [connect]}
  sensors:
    - {topic: "home/#", allow: [read, write]}
users:
  guest: [tasks]
  "*": [sensors]
`;

async function expectNothingKept(machine: Machine): Promise<void> {
  const found = "find /etc/systemd/system /usr/libexec -name '*kept*' -o -name 'saguin'";
  assert.equal(await machine.run(found), "");
}

test("a site that would lose rights runs the last release until the printed lines are followed", async (t) => {
  const python = Deno.realPathSync(`${CLONE}/.interop/amqp/python`);
  await using machine = await bootWithRelease(python);
  await installReleasedPackage(machine);
  machine.write(CONFIG, OPEN_SITE);
  machine.write("/etc/saguin/acl.yaml", ACL, 0o644);
  await machine.run(`cd /etc/saguin; saguin --passwd add users.passwd guest guest
    saguin --passwd add operators.passwd ada secret; systemctl restart saguin`);
  const expectRights = async (version: "released" | "new") => {
    await awaitBroker(machine, version);
    await machine.run(`mosquitto_sub -h 192.0.2.7 -i gone -c -q 1 -t home/a -E
      mosquitto_pub -h 192.0.2.7 -q 1 -r -t home/a -m ${version}
      mosquitto_sub -h 192.0.2.7 -t home/a -C 1 -W 60 | grep -x ${version}`);
    // The setup ends with a reload, which gives the operator its scope.
    await eventually(
      machine,
      `curl -fsS -u ada:secret --json '{"client_id": "gone"}' 127.0.0.1:9883/v1/actions/forget-session`,
    );
  };
  const expectCelery = async () => {
    const celery = await machine.run(
      `mkdir -p /dev/shm; "$1/bin/python" -B "$2/tests/interop/amqp/celery_app.py" 5672 classic`,
      python,
      CLONE,
    );
    assert.match(celery, /^priorities \[9, 5, 1\]$.*^ping .*pong.*^shutdown 0$/ms);
  };
  await expectRights("released");
  await expectCelery();
  const next = await pack(machine, "2");
  let said = "";

  await t.step("it survives a reboot between the unpacking and the check", async () => {
    await machine.run(`dpkg --unpack ${next}`);
    await reboot(machine);
    await awaitBroker(machine, "released");
  });

  await t.step("the package names each loss, and leaves the broker running", async () => {
    const pid = await servicePid(machine);
    said = await machine.run("dpkg --configure saguin");
    assert.match(said, WAITS);
    const lines = notesIn(said).map(({ line }) => line).join("\n");
    for (const line of [/amqp: "\*"/, /allow_anonymous: true/, /\bada\b/]) {
      assert.match(lines, line);
    }
    assert.equal(await servicePid(machine), pid);
  });

  await t.step("so do a repeated installation and a further upgrade", async () => {
    const pid = await servicePid(machine);
    for (const path of [next, await pack(machine, "3")]) {
      assert.match(await machine.run(`dpkg -i ${path}`), WAITS);
    }
    assert.equal(await servicePid(machine), pid);
  });

  await t.step("no yes passes the failed check, and no command upgrades the data", async () => {
    assert.match((await machine.attempt("saguin-setup --yes")).said, /nothing was upgraded/);
    await machine.run("systemctl stop saguin; : >/tmp/lines");
    for (const command of [`-c ${CONFIG}`, `--import /tmp/lines --channel log -c ${CONFIG}`]) {
      const { said } = await machine.attempt(`timeout 60 saguin ${command}`);
      assert.match(said, /still runs the earlier version/);
    }
    await reboot(machine);
    await expectRights("released");
  });

  await t.step("the last release restarts with the printed lines", async () => {
    await followNotes(machine, said);
    await reboot(machine);
    await expectRights("released");
  });

  await t.step(
    "the setup then makes a backup and asks nothing, and all keep their rights",
    async () => {
      const report = await machine.run("saguin-setup");
      assert.match(report, /The backup from before is .*Upgraded from/s);
      await expectNothingKept(machine);
      assert.match(machine.read("/etc/saguin/operators.passwd"), /^ada:.*:all$/m);
      await expectRights("new");
      await expectCelery();
    },
  );
});

test("the kept release outlasts a failed upgrade, and goes with a downgrade or a removal", async (t) => {
  await using machine = await bootWithRelease();
  const released = await installReleasedPackage(machine);
  await machine.run("mosquitto_pub -q 1 -r -t a -m kept");
  const next = await pack(machine, "2");
  // Another package has a file of this one, so dpkg fails halfway through the unpacking.
  const clashing = "/tmp/clashing.deb";
  await machine.run(`cd /tmp; dpkg-deb -R ${next} tree; touch tree/usr/share/zz
    sed -i 's/^Version.*/Version: 9/' tree/DEBIAN/control; dpkg-deb -Znone -b tree ${clashing}
    rm -r tree/DEBIAN/p* tree/etc tree/usr/*bin tree/usr/lib tree/usr/share/saguin
    sed -i 's/^Package.*/Package: other/' tree/DEBIAN/control; dpkg-deb -b tree other.deb; dpkg -i other.deb`);
  const failToUnpack = async () =>
    assert.match((await machine.attempt(`dpkg -i ${clashing}`)).said, /trying to overwrite/);

  await t.step("an aborted upgrade keeps nothing", async () => {
    await failToUnpack();
    await expectNothingKept(machine);
  });

  await t.step("without a backup, a stopped service starts the old release too", async () => {
    await machine.run("systemctl stop saguin; touch /var/lib/saguin/before-upgrade");
    // A portable executable names the folders that it has unpacked.
    await machine.run(`mkdir -p ${UNPACKED}; echo '# ${UNPACKED}' >>/usr/bin/saguin`);
    const said = await machine.run(`dpkg -i ${next}; test -d ${UNPACKED}`);
    assert.match(said, /no backup from before the upgrade/);
    assert.match(said, WAITS);
    await failToUnpack();
    await reboot(machine);
    await awaitBroker(machine, "released");
  });

  await t.step("the old package needs nothing that was kept", async () => {
    await machine.run(`dpkg -i ${released}`);
    await expectNothingKept(machine);
    await awaitBroker(machine, "released");
  });

  await t.step("a new version that does not start has a way back", async () => {
    assert.match(await machine.run(`dpkg -i ${next}`), WAITS);
    await machine.run("rm /var/lib/saguin/before-upgrade");
    machine.write(
      "/usr/bin/saguin.new",
      `#!/bin/sh\n[ "$1" != --config ] && exec /opt/saguin "$@"\n`,
    );
    await machine.run(
      `install -D "$1/saguin" /opt/saguin; install /usr/bin/saguin.new /usr/bin/saguin`,
      DOWNLOAD,
    );
    const { said } = await machine.attempt("saguin-setup");
    const [commands] = /(?<=To go back.*\n)( {2}sudo .*\n)+/.exec(said) ?? assert.fail(said);
    await machine.run(commands.replaceAll("sudo ", ""));
    await awaitBroker(machine, "released");
  });

  await t.step("after a removal, the next package makes the backup and starts", async () => {
    await machine.run("dpkg --remove saguin");
    await expectNothingKept(machine);
    assert.match(await machine.run(`dpkg -i ${next}`), /The backup from before is /);
    await awaitBroker(machine, "new");
    await eventually(machine, "mosquitto_sub -t a -C 1 -W 5 | grep -x kept");
  });
});

test("the package keeps the owner's command, and waits for a backup that only the owner can make", async () => {
  await using machine = await bootWithRelease();
  await installReleasedPackage(machine);
  edit(
    machine,
    CONFIG,
    /type: sqlite.*/s,
    "type: memory\n        snapshot_dir: /var/lib/saguin/s\n",
  );
  await machine.run("mkdir /etc/systemd/system/saguin.service.d");
  machine.write(
    "/etc/systemd/system/saguin.service.d/override.conf",
    `[Service]\nExecStart=\nExecStart=/usr/bin/saguin --config ${CONFIG} --port 1884\n`,
  );
  await reboot(machine);
  await awaitBroker(machine, "released");
  await machine.run("mosquitto_pub -p 1884 -q 1 -r -t a -m kept");
  const said = await machine.run(`dpkg -i ${await pack(machine, "2")}`);
  assert.match(said, /cannot back up the snapshots of provider disk/);
  await reboot(machine);
  await awaitBroker(machine, "released");
  await machine.run("mosquitto_pub -p 1884 -t b -n");

  assert.match((await machine.attempt("saguin-setup")).said, /Make that backup.*--yes/s);
  await machine.run("saguin-setup --yes");
  await awaitBroker(machine, "new");
  assert.equal(await machine.run("mosquitto_sub -p 1884 -t a -C 1 -W 60"), "kept\n");
});
