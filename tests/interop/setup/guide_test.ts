/** Types the guide from the setup to a dead card and back, with the real script, user and paths. */
import assert from "node:assert/strict";
import { mergedText } from "../../manual/merging.ts";
import { ROOT } from "../../manual/pages.ts";
import { DOWNLOAD } from "../../packaging/setup/machine.ts";
import { servers } from "../../support/tls_listeners.ts";
import { matches, readTour } from "../tour.ts";
import { blocks, eventually, readersMachine } from "./reader.ts";

const FILE = "/etc/saguin/saguin.yaml";

Deno.test("the guide's commands make a site, and bring it back", async (t) => {
  await using machine = await readersMachine();
  let password = "";
  // A folder stands in for the USB disk.
  await machine.run("mkdir /stick; mount -t tmpfs -o mode=755 tmpfs /stick");
  await machine.run(
    `cd "$1"; tar -c --transform 's,^,saguin-1-linux/,' * | gzip -1 >../saguin-1-linux.tar.gz`,
    DOWNLOAD,
  );
  const type = (commands: string) =>
    machine.run(
      `cd /home/pi; PASSWORD=${password}\n${commands.replace("/dev/sda1", "--bind /stick")}`,
    );
  const merge = (block: string) => machine.write(FILE, mergedText(machine.read(FILE), block));
  const started = (heading: string) => blocks("getting-started.md", heading);
  const healthy = () => eventually(machine, "curl -sf http://127.0.0.1:9883/health");
  const [checkAndReload] = started("Write a configuration");
  const restart = () => type(checkAndReload.replace("reload", "restart")).then(healthy);
  const [overTls] = blocks("security.md", "TLS");
  const alertFires = async () =>
    assert.match(
      await type(`mosquitto_sub -u device -P $PASSWORD -t '$SYS/alerts/warm/#' -C 1 -W 120`),
      /firing/,
    );
  const typeConsole = async (page: string) => {
    for (const stop of readTour(page, Deno.readTextFileSync(`${ROOT}rfcs/manual/${page}`))) {
      if ("action" in stop) {
        await type(`systemctl ${stop.action} saguin`);
        if (stop.action === "start") await healthy();
      } else {
        const said = await type(
          `{ ${stop.command}; } 2>/tmp/errors || { cat /tmp/errors; exit 1; }`,
        );
        assert.ok(
          matches(said.split("\n").slice(0, -1), stop.expected),
          `${stop.command}\n${said}`,
        );
      }
    }
  };

  const report = await type(started("Set up")[0]);
  assert.match(report, /^Preparing saguin/);
  password = /device +password (\S+)/.exec(report)![1];

  await t.step("a table, an alert and a channel", async () => {
    await type(started("Open the page from your laptop")[0]);
    const [table, reading] = started("Keep a topic's history");
    merge(table);
    merge(started("Get an alert")[0]);
    merge(blocks("channels.md", "Channels: what is kept, and for how long")[0]);
    await type(checkAndReload);
    await eventually(machine, "journalctl | grep reloaded");
    await type(reading.replace("21.7", "30").replace(" -t", " -q 1 -t"));
    await alertFires();
    await typeConsole("channels.md");
  });

  await t.step("a user with permissions, over TLS", async () => {
    await typeConsole("security.md");
    const [acl, keys] = blocks("security.md", "Permissions");
    machine.write(
      "/etc/saguin/acl.yaml",
      acl.replace("  press:", '    - {topic: "$SYS/alerts/#", allow: [read]}\n  press:'),
    );
    merge(keys);
    await restart();
    await type(overTls);
    await type(blocks("certificates.md", "Add a name")[0]);
    await type("echo 127.0.0.1 mqtt.example.com >>/etc/hosts");
    await eventually(machine, overTls.replace("localhost", "mqtt.example.com"));
  });

  await t.step("a backup and a restore", () => typeConsole("backups.md"));

  await t.step("only the backup disk is left", async () => {
    merge("broker: {storage: {providers: {disk: {backup_interval: 2s}}}}");
    await type(blocks("backups.md", "Daily backups")[0]);
    await eventually(machine, "ls /mnt/usb/*/*.files/manifest.json");
    // The stand-in for systemctl knows no --now.
    await type("cp /etc/saguin/ca.pem /tmp/; systemctl stop saguin; umount /mnt/usb");
    await type(blocks("reference/install.md", "Reset or uninstall")[0]);
    assert.equal(
      await type(
        "find /etc /var/lib /var/cache /usr/*bin /usr/lib /usr/share -maxdepth 3 -name 'saguin*'",
      ),
      "",
    );
    await type(blocks("backups.md", "Come back from a dead card")[0]);
    await type(overTls.replace("/etc/saguin", "/tmp"));
    await alertFires();
  });

  await t.step("certbot's certificate", async () => {
    const live = "/etc/letsencrypt/live/mqtt.example.com";
    await type(`umask 077; mkdir -p ${live} /etc/letsencrypt/renewal-hooks/deploy`);
    const { cert, key } = servers.issue({ commonName: "public", dns: ["localhost"] });
    machine.write(`${live}/fullchain.pem`, cert);
    machine.write(`${live}/privkey.pem`, key, 0o600);
    machine.write("/tmp/ca.pem", servers.cert);
    await type(blocks("certificates.md", "Let's Encrypt")[0]);
    await eventually(machine, overTls.replace("/etc/saguin", "/tmp"));
  });
});
