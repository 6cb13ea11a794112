// What a user does with the downloads of dist/ on the machine under qemu.

import assert from "node:assert/strict";
import { join } from "node:path";
import { VERSION } from "../../../src/version.ts";
import { makeUsbDisk, QemuMachine } from "./machine.ts";

const DIST = join(import.meta.dirname, "../../../dist");
const UNPACKED = `saguin-${VERSION}-linux-x86_64`;
const DOWNLOADS = {
  archive: { install: `tar -xf /host/${UNPACKED}.tar.gz`, setup: `./${UNPACKED}/saguin-setup` },
  package: { install: `sudo dpkg -i /host/saguin_${VERSION}_amd64.deb`, setup: "saguin-setup" },
};

export const quoted = (word) => `'${word.replaceAll("'", `'\\''`)}'`;

export class Gateway extends QemuMachine {
  readonly usbDisk = join(this.folder, "usb");
  passwords = {};

  constructor(private readonly download: keyof typeof DOWNLOADS) {
    super(Deno.makeTempDirSync({ prefix: "saguin-gateway-" }));
  }

  /** Boots with an empty USB disk, and installs the download. */
  async begin(diskType = "ext4") {
    await this.boot({ usbDisk: await makeUsbDisk(this.usbDisk, diskType) });
    await this.install();
  }

  async install() {
    // Whatever waits for a missing disk then waits for ever, so no test has to measure time.
    await this.run("echo DefaultDeviceTimeoutSec=infinity >>/etc/systemd/system.conf");
    await this.type(DOWNLOADS[this.download].install);
  }

  /** Cuts the power, and boots from an empty card with the same USB disk. */
  async replaceCard(options) {
    await super[Symbol.asyncDispose]();
    await Deno.remove(join(this.folder, "card"));
    await this.boot({ name: "replacement", usbDisk: this.usbDisk, ...options });
    await this.install();
  }

  override boot(options) {
    return super.boot({ shared: DIST, ...options });
  }

  /** Types a line as the user pi. */
  type(line) {
    return this.run(`cd /home/pi; runuser -u pi -- bash -ec ${quoted(line)}`);
  }

  /** Returns the report, and notes the passwords in it. */
  async setup(flags = "") {
    const report = await this.type(`sudo ${DOWNLOADS[this.download].setup} ${flags}`);
    if (Deno.env.has("SAGUIN_VERBOSE")) console.log(report);
    for (const [, user, password] of report.matchAll(/(device|admin) +password (\S+)/g)) {
      this.passwords[user] = password;
    }
    return report;
  }

  async pasteFstabLine(report) {
    const line = report.split("\n").find((line) => line.includes("tee -a /etc/fstab"));
    assert.ok(line, report);
    await this.type(line);
  }

  async mountDisk(folder, options = "defaults") {
    await this.until("test -e /dev/disk/by-label/BACKUP");
    await this.run(`mkdir -p ${quoted(folder)}; mount -o ${options} -L BACKUP ${quoted(folder)}`);
  }

  /** Waits until the broker is healthy, and returns its process id. */
  async healthy() {
    await this.until(
      "curl -fsS http://127.0.0.1:9883/health || [ $(systemctl show -P NRestarts saguin) != 0 ]",
    );
    await this.run("[ $(systemctl show -P NRestarts saguin) = 0 ] || ! journalctl -b -u saguin");
    return await this.run("systemctl show -P MainPID saguin");
  }

  /** Waits for the first backup into the folder since the boot, and returns its file. */
  async backupIn(folder) {
    const lines = await this.until(
      `journalctl -b -u saguin -o cat | grep 'made a backup' | grep -F ${quoted(`${folder}/`)}`,
    );
    return `${folder}/${/disk-\S+\.db/.exec(lines)[0]}`;
  }

  /** Writes and removes a file with the user and the mounts of the running service. */
  writeAsService(folder) {
    return this.run(
      `nsenter -m -t $(systemctl show -P MainPID saguin) -S $(id -u saguin) -G $(id -g saguin) \
      sh -c 'touch "$0" && rm "$0"' ${quoted(`${folder}/probe`)}`,
    );
  }

  override async [Symbol.asyncDispose]() {
    await super[Symbol.asyncDispose]();
    await Deno.remove(this.folder, { recursive: true });
  }
}

/** Each step needs the ones before it, so a failure ends the test. */
export function stepsOf(context) {
  return async (name, body) => assert.ok(await context.step(name, body), name);
}
