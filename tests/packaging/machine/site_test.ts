import assert from "node:assert/strict";
import { Gateway, quoted, stepsOf } from "./gateway.ts";
import { PHONE_URL } from "./machine.ts";

for (const download of ["archive", "package"]) {
  Deno.test(`a site from the ${download} outlives reboots, a missing backup disk and a dead card`, async (t) => {
    await using gateway = new Gateway(download);
    const step = stepsOf(t);
    // Clients keep what they were given at first.
    let ca, passwords;
    const withCa = (command) => gateway.run(`echo ${quoted(ca)} >trusted.pem; ${command}`);
    const publish = (device, degrees, host = "gateway") =>
      withCa(
        `mosquitto_pub -h ${host} -p 8883 --cafile trusted.pem -u device -P ${
          quoted(passwords.device)
        } \
        -k 3600 -q 1 -t cold/${device} -m '{"degrees": ${degrees}}'`,
      );
    const ask = async (route, flags = "") =>
      JSON.parse(
        await withCa(
          `curl -sS --fail-with-body --cacert trusted.pem -u admin:${quoted(passwords.admin)} \
        ${flags} https://10.0.2.15:9443/v1/operations/${route}`,
        ),
      );
    const save = (change) => ask("edits", `--json ${quoted(JSON.stringify(change))}`);
    const history = async () =>
      (await ask("ingest/cold")).rows.map((row) => row.doc.degrees).sort();
    const firing = async () =>
      (await ask("alerts?rule=warm")).alerts.map(({ topic }) => topic).sort();
    const atPhone = (pattern) => gateway.until(`grep ${quoted(pattern)} /var/log/phone`);

    await step("one command makes the site", async () => {
      await gateway.begin();
      await gateway.mountDisk("/mnt/usb");
      const report = await gateway.setup(
        `--backup-dir /mnt/usb --remote-page --phone ${PHONE_URL}`,
      );
      assert.doesNotMatch(report, /warning|do not survive/);
      await gateway.pasteFstabLine(report);
      passwords = { ...gateway.passwords };
      ca = await gateway.type("cat /etc/saguin/ca.pem");
      for (const key of ["/etc/saguin/ca.key", "/mnt/usb/saguin/ca/ca.key"]) {
        await assert.rejects(gateway.run(`runuser -u saguin cat ${key}`), /Permission denied/);
      }
    });

    await step("a reading over TLS reaches a saved table, and its alert the phone", async () => {
      await save({
        change: "add-route",
        route: { filter: "cold/+", table: "cold", columns: { degrees: "REAL" } },
      });
      await save({
        change: "add-rule",
        name: "warm",
        rule: { table: "cold", value: "degrees", above: 5 },
      });
      await publish("fridge", 6);
      await atPhone("cold/fridge");
      assert.deepEqual([await history(), await firing()], [[6], ["cold/fridge"]]);
      await gateway.backupIn("/mnt/usb/saguin");
    });

    await step("a reboot starts the site and mounts the disk", async () => {
      await gateway.shutDown();
      await gateway.boot({ usbDisk: gateway.usbDisk });
      await gateway.healthy();
      await gateway.until("mountpoint /mnt/usb");
      await gateway.writeAsService("/mnt/usb/saguin");
      assert.deepEqual([await history(), await firing()], [[6], ["cold/fridge"]]);
    });

    await step("the broker runs on while the disk is pulled out and plugged in", async () => {
      const pid = await gateway.healthy();
      await gateway.pull();
      await gateway.until("! mountpoint /mnt/usb");
      await publish("cellar", 1);
      await gateway.plug(gateway.usbDisk);
      await gateway.until("mountpoint /mnt/usb");
      await gateway.writeAsService("/mnt/usb/saguin");
      assert.equal(await gateway.healthy(), pid);
    });

    await step("after a reboot without the disk, backups fail until it returns", async () => {
      await gateway.run("systemctl stop saguin; : >/var/log/phone");
      await gateway.shutDown();
      await gateway.boot({ daysAhead: 2 });
      const pid = await gateway.healthy();
      await publish("cellar", 2);
      await atPhone("last backup of storage disk failed");
      assert.equal(await gateway.run("ls -A /mnt/usb"), "");
      await gateway.plug(gateway.usbDisk);
      await gateway.backupIn("/mnt/usb/saguin");
      assert.equal(await gateway.healthy(), pid);
    });

    await step("one command brings the site back on an empty machine", async () => {
      await gateway.replaceCard({ daysAhead: 3 });
      await gateway.mountDisk("/mnt/found");
      const source = () =>
        gateway.run("cd /mnt/found/saguin; ls -lnR --full-time; find -type f | xargs cksum");
      const before = await source();
      await gateway.setup("--from /mnt/found");
      assert.deepEqual([await history(), await firing()], [[1, 2, 6], ["cold/fridge"]]);
      await publish("cellar", 3);
      await publish("freezer", 7, "replacement");
      await atPhone("cold/freezer");
      await gateway.backupIn("/mnt/found/saguin-2");
      await gateway.run("cmp /mnt/found/saguin{,-2}/ca/ca.key; systemctl is-enabled saguin");
      assert.equal(await source(), before);
    });
  });
}
