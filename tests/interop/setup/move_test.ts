/** Moves a real mosquitto with `saguin-setup --from`, and asks its clients what they get. */
import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { servers } from "../../support/tls_listeners.ts";
import {
  brokers,
  FROM_MOSQUITTO,
  installDependent,
  installMosquitto,
  only,
  reboot,
} from "./mosquitto.ts";
import { blocks } from "./reader.ts";
import { CONFIG, eventually, expectRefusal, installPackage, passwordOf, setUp } from "./site.ts";

const METER = "-u meter -P secret";
const PANEL = "-u panel -P secret";
const NEW_TLS = "-h 192.0.2.7 -p 8883 --cafile /etc/saguin/ca.pem";
const WITH_PASSWORDS = "listener 1883\npassword_file /etc/mosquitto/passwd\n";

const read = (machine: Machine, flags: string) => machine.run(`mosquitto_sub ${flags} -C 1 -W 60`);

async function expectRefused(machine: Machine, flags: string) {
  const { said } = await machine.attempt(`mosquitto_pub -V 5 -q 1 -m x ${flags}`);
  assert.match(said, /not authori[sz]ed|bad user ?name/i, flags);
}

Deno.test("a mosquitto with passwords and an ACL file moves after a yes, and comes back", async (t) => {
  await using machine = await Machine.boot();
  await installMosquitto(machine, {
    "conf.d/site.conf": `${WITH_PASSWORDS}acl_file /etc/mosquitto/acl\n`,
    acl: "user meter\ntopic cellar/#\nuser panel\ntopic read cellar/meter\ntopic read $SYS/#\n",
  });
  await installDependent(machine);
  await machine.run(`mosquitto_sub ${PANEL} -i panel -c -q 1 -t cellar/meter -E
    mosquitto_pub ${METER} -q 1 -r -t cellar/level -m 4711
    mosquitto_pub ${METER} -q 1 -t cellar/meter -m waiting`);
  const files = () => machine.run("find /etc/mosquitto -type f -exec cksum {} +");
  const before = await files();

  await expectRefusal(machine, /has port 1883.*--from \/etc\/mosquitto/s, "--yes");
  const fragment = ["--from", "/etc/mosquitto/conf.d/site.conf"];
  await expectRefusal(machine, /with --from \/etc\/mosquitto\/mosquitto.conf/, ...fragment);
  const asks = /ACL forbids.*zigbee2mqtt.service names mosquitto.service in Requires=.*add --yes/s;
  await expectRefusal(machine, asks, ...FROM_MOSQUITTO);
  assert.doesNotMatch(machine.read("/run/units/calls"), /stop mosquitto/);

  const flags = [...FROM_MOSQUITTO, "--yes", "--remote-page", "--phone", "http://127.0.0.1:81/x"];
  const report = await setUp(machine, ...flags);
  await machine.run("systemctl is-active zigbee2mqtt");
  await reboot(machine);
  await machine.run("systemctl is-active zigbee2mqtt");
  assert.deepEqual(await brokers(machine), only("saguin"));
  await eventually(machine, `saguin --health ${CONFIG}`);

  await t.step("clients keep their data and rights, also on the new port", async () => {
    assert.equal(await read(machine, `${PANEL} -i panel -c -q 1 -t cellar/meter`), "waiting\n");
    for (const at of ["-h 192.0.2.7", NEW_TLS]) {
      assert.equal(await read(machine, `${at} ${METER} -t cellar/level`), "4711\n");
      await expectRefused(machine, `${at} ${PANEL} -t cellar/meter`);
      await expectRefused(machine, `${at} -t cellar/meter`);
      await expectRefused(machine, `${at} -u admin -P ${passwordOf("admin", report)} -t a`);
    }
    assert.match(await read(machine, `${PANEL} -v -t '$SYS/#'`), /^\$SYS\/broker\//);
    assert.doesNotMatch(report, /device +password|anonymous/);
    assert.equal(report.match(/ACL forbids/g)?.length, 1);
  });

  await t.step("the site has what a new one has", async () => {
    const page = (login: string, path: string) =>
      machine.attempt(
        `curl -fsS --cacert /etc/saguin/ca.pem -u "$1" https://192.0.2.7:9443${path}`,
        login,
      );
    assert.equal((await page(`admin:${passwordOf("admin", report)}`, "/v1/users")).code, 0);
    assert.match((await page("meter:secret", "/v1/users")).said, /401/);
    assert.match(report, /Phone +alerts go to.*Backups +\/var\/backups\/saguin\n/s);
    assert.match(machine.read(CONFIG), /edits_file: /);
  });

  await t.step("the same command changes nothing more", async () => {
    const text = machine.read(CONFIG);
    assert.match(await setUp(machine, ...flags), /taken over from mosquitto already/);
    assert.equal(machine.read(CONFIG), text);
  });

  await t.step("the printed commands go back", async () => {
    const [back] = blocks("reference/setup.md", "Move from mosquitto");
    assert.ok(report.includes(back.trimEnd().replace(/^/gm, "  ")), report);
    await machine.run(back.replaceAll("sudo ", ""));
    await reboot(machine);
    assert.deepEqual(await brokers(machine), only("mosquitto"));
    assert.equal(await read(machine, `${METER} -t cellar/level`), "4711\n");
    assert.equal(await files(), before);
    await expectRefusal(machine, /edited or used.*To give that site up/s, ...flags);
  });
});

Deno.test("Debian's stock mosquitto moves without a yes, and stays on the loopback", async () => {
  await using machine = await Machine.boot();
  await installMosquitto(machine);
  await machine.run("mosquitto_pub -q 1 -r -t a -m kept");
  const [command] = blocks("coming-from.md", "The move");
  const report = await machine.run(`cd "$1"; ${command.replace("sudo ", "")}`, DOWNLOAD);
  assert.match(report, /anonymous clients get in without a password at 127.0.0.1:1883/);
  // A later run adds no listener either.
  await setUp(machine, "--phone", "http://127.0.0.1:81/x");
  for (const host of ["127.0.0.1", "::1"]) {
    assert.equal(await read(machine, `-h ${host} -u any -P thing -t a`), "kept\n");
  }
  const open = await machine.run("ss -Hltn | awk '{ print $4 }' | sort");
  assert.equal(open, "127.0.0.1:1883\n127.0.0.1:9883\n[::1]:1883\n");
});

Deno.test("a mosquitto that does not save is found out, and the printed commands cure it", async () => {
  await using machine = await Machine.boot();
  await installMosquitto(machine);
  const file = "/etc/mosquitto/mosquitto.conf";
  await machine.run(`mosquitto_pub -q 1 -r -t door -m old; systemctl stop mosquitto
    echo 'allow_anonymous true' >${file}; systemctl start mosquitto
    mosquitto_pub -q 1 -r -t door -m new`);
  const said = await expectRefusal(machine, /without persistence/, ...FROM_MOSQUITTO);
  const [edit, reload] = said.match(/^ +(printf|sudo) .*/gm)!.map((it) => it.replace("sudo ", ""));
  await machine.run(edit);
  await expectRefusal(machine, /did not save.*is stale.*reload mosquitto/s, ...FROM_MOSQUITTO);
  await machine.run(reload);
  await setUp(machine, ...FROM_MOSQUITTO);
  assert.equal(await read(machine, "-t door"), "new\n");
});

Deno.test("mosquitto is neither asked to save nor stopped on a full disk", async () => {
  await using machine = await Machine.boot();
  await installMosquitto(machine);
  await machine.run(`systemctl stop mosquitto; cd /var/lib
    mount -t tmpfs -o size=3m,uid=$(id -u mosquitto) small mosquitto; systemctl start mosquitto
    mosquitto_pub -q 1 -r -t door -m shut; systemctl restart mosquitto
    cp mosquitto/mosquitto.db /tmp; ! cat /dev/zero >mosquitto/download`);
  await expectRefusal(machine, /too full.*Free 2 MiB/s, ...FROM_MOSQUITTO, "--yes");
  await machine.run("cd /var/lib/mosquitto; cmp mosquitto.db /tmp/mosquitto.db; rm download");
  await setUp(machine, ...FROM_MOSQUITTO);
  assert.equal(await read(machine, "-t door"), "shut\n");
});

Deno.test("the trial finds a first database by a relative path, and is not held up by a log of its name", async () => {
  await using machine = await Machine.boot();
  const file = (location: string) =>
    `persistence true\npersistence_file mosquitto\npersistence_location ${location}\n` +
    "log_dest file /var/log/mosquitto/mosquitto.log\n";
  await installMosquitto(machine, { "mosquitto.conf": file("/etc/") });
  await machine.run("mosquitto_pub -q 1 -r -t door -m shut");
  await expectRefusal(machine, /did not save/, ...FROM_MOSQUITTO);
  machine.write("/etc/mosquitto/mosquitto.conf", file("var/lib/mosquitto/"), 0o644);
  await machine.run("systemctl reload mosquitto");
  await setUp(machine, ...FROM_MOSQUITTO);
  assert.equal(await read(machine, "-t door"), "shut\n");
});

Deno.test("a move that is taken back says so if mosquitto's stop has lost data", async () => {
  await using machine = await Machine.boot();
  await installMosquitto(machine);
  machine.write(
    "/usr/local/bin/systemctl",
    `#!/bin/sh\n[ "$*" != "stop mosquitto.service" ] || chmod 500 /var/lib/mosquitto
exec /usr/bin/systemctl "$@"\n`,
    0o755,
  );
  const { code, said } = await machine.setup(...FROM_MOSQUITTO);
  assert.match(said, /did not save at its stop.*mosquitto runs.*has lost the retained/s);
  assert.equal(code, 1);
  assert.deepEqual(await brokers(machine), only("mosquitto"));
});

Deno.test("certbot's certificate is copied and renewed, and each listener keeps its logins", async () => {
  await using machine = await Machine.boot();
  const live = "/etc/letsencrypt/live/gateway";
  const issue = async (number: number) => {
    const { cert, key } = servers.issue({ commonName: `number${number}`, dns: ["localhost"] });
    machine.write(`/etc/letsencrypt/archive/gateway/fullchain${number}.pem`, cert);
    machine.write(`/etc/letsencrypt/archive/gateway/privkey${number}.pem`, key, 0o600);
    await machine.run(`for name in fullchain privkey; do
      ln -sf ../../archive/gateway/\${name}${number}.pem ${live}/$name.pem; done`);
  };
  await machine.run(
    `umask 077; mkdir -p ${live} /etc/letsencrypt/archive/gateway /etc/letsencrypt/renewal
    echo 'renew_hook = systemctl restart mosquitto' >/etc/letsencrypt/renewal/gateway.conf
    ln -s ${live}/privkey.pem /etc/linked.key`,
  );
  await issue(1);
  machine.write("/tmp/ca.pem", servers.cert);
  await installMosquitto(machine, {
    "mosquitto.conf": `user root\nper_listener_settings true
listener 9883 127.0.0.1\nallow_anonymous true
listener 8883\ncertfile ${live}/fullchain.pem\nkeyfile /etc/linked.key\npassword_file /etc/mosquitto/passwd
listener 443\nprotocol websockets\npassword_file /etc/mosquitto/passwd\n`,
  });
  const asks = /without persistence.*CBC.*hook of certbot refers to mosquitto.*gateway.conf/s;
  await expectRefusal(machine, asks, ...FROM_MOSQUITTO);

  const report = await setUp(machine, ...FROM_MOSQUITTO, "--yes");
  assert.match(report, /WebSocket .*:443\n.*Web page +http:\/\/127.0.0.1:9884\//s);
  assert.doesNotMatch(report, /ca.pem/);
  const tls = "-h localhost -p 8883 --cafile /tmp/ca.pem";
  await machine.run("mosquitto_pub -p 9883 -u any -P thing -q 1 -r -t a -m open");
  assert.equal(await read(machine, `${tls} ${METER} -t a`), "open\n");
  await expectRefused(machine, `${tls} -t a`);

  await issue(2);
  await machine.run("/etc/letsencrypt/renewal-hooks/deploy/saguin-setup");
  await eventually(machine, "openssl s_client -connect localhost:8883 </dev/null | grep number2");
});

Deno.test("a mosquitto outside systemd must be stopped first, and is then converted", async () => {
  await using machine = await Machine.boot();
  await installMosquitto(machine, { "conf.d/site.conf": WITH_PASSWORDS.replace("1883", "1884") });
  await machine.run(`systemctl disable --now mosquitto; rm /usr/lib/systemd/system/mosquitto.service
    cd /etc/mosquitto; mosquitto -d -c mosquitto.conf`);
  await eventually(machine, `mosquitto_pub -p 1884 ${METER} -q 1 -r -t a -m kept`);
  await expectRefusal(
    machine,
    /runs outside mosquitto.service.*Stop it/s,
    ...FROM_MOSQUITTO,
    "--yes",
  );
  await machine.run(`pid=$(cat /run/mosquitto/mosquitto.pid); kill $pid
    while [ -d /proc/$pid ]; do sleep 0.05; done`);
  const report = await setUp(machine, "--from", "/etc/mosquitto/mosquitto.conf");
  assert.match(report, /nothing starts it again/);
  assert.equal(await read(machine, `-p 1884 ${METER} -t a`), "kept\n");
});

Deno.test("the package's broker comes back after a failed move, and is a backup after a good one", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await installMosquitto(machine, { "conf.d/site.conf": WITH_PASSWORDS.replace("1883", "1884") });
  await machine.run(`mosquitto_pub -q 1 -r -t a -m package
    mosquitto_pub -p 1884 ${METER} -q 1 -r -t a -m mosquitto`);
  await expectRefusal(machine, /package's broker has data.*add --yes/s, ...FROM_MOSQUITTO);

  machine.write(
    "/usr/local/bin/systemctl",
    `#!/bin/sh\n[ "$1" != restart ] || chmod 600 /etc/saguin/users.passwd\nexec /usr/bin/systemctl "$@"\n`,
    0o755,
  );
  const { code, said } = await machine.setup(...FROM_MOSQUITTO, "--yes");
  assert.match(said, /the broker has stopped.*mosquitto runs/s);
  assert.equal(code, 1);
  const both = "mosquitto\nsaguin";
  assert.deepEqual(await brokers(machine), { running: both, enabled: both });
  await eventually(machine, `saguin --health ${CONFIG}`);
  assert.equal(await read(machine, "-t a"), "package\n");

  await machine.run("rm /usr/local/bin/systemctl");
  const report = await machine.run("saguin-setup --from /etc/mosquitto --yes");
  assert.deepEqual(await brokers(machine), only("saguin"));
  assert.equal(await read(machine, `-p 1884 ${METER} -t a`), "mosquitto\n");
  const [, backup] = /stays as a backup in (\S+)\./.exec(report)!;
  await machine.run(`grep -aq package ${backup}/saguin.db`);
});

Deno.test("on a terminal the setup offers the move, and stops nothing after a no", async () => {
  await using machine = await Machine.boot();
  // Without a listener line, Debian 12's mosquitto serves the network, and later versions do not.
  await installMosquitto(machine, { "conf.d/site.conf": "password_file /etc/mosquitto/passwd\n" });
  const reaches = async () =>
    (await machine.attempt(`mosquitto_pub -h 192.0.2.7 ${METER} -q 1 -t a -m b`)).code === 0;
  const before = await reaches();
  const answer = (...lines: string[]) =>
    machine.attempt(
      `cd "$1"; shift; printf '%s\\n' "$@" | script -qec ./saguin-setup /dev/null`,
      DOWNLOAD,
      ...lines,
    );
  assert.match((await answer("no")).said, /Take over its clients.*nothing was changed/s);
  assert.deepEqual(await brokers(machine), only("mosquitto"));
  const { code, said } = await answer(
    "yes",
    ...before ? [] : ["yes"],
    "/var/backups/own",
    "no",
    "no",
  );
  assert.equal(code, 0, said);
  assert.match(said, /Backups +\/var\/backups\/own/);
  assert.deepEqual(await brokers(machine), only("saguin"));
  assert.equal(await reaches(), before);
});
