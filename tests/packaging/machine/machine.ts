// A Debian with the real systemd under qemu. It reaches no other machine, not even its host.
// All its state is in one folder, so any process can give commands to a machine that another has started.

import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { machineImage, onHost } from "./image.ts";

export const PHONE_URL = "http://127.0.0.1:8099/alerts";
/** This only ends a test that hangs. The setup can take a third of it on a busy host. */
const HUNG_MS = 60 * 60_000;

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

/** Makes the image of an empty USB disk with the label BACKUP. The type is ext4 or vfat. */
export async function makeUsbDisk(file, type = "ext4") {
  await onHost("truncate", "--size=1G", file);
  await onHost(`/sbin/mkfs.${type}`, type === "vfat" ? "-n" : "-L", "BACKUP", file);
  return file;
}

export class QemuMachine {
  #qemu;

  constructor(readonly folder: string) {}

  /**
   * Boots from the folder's card, which is new at the first time. The machine reads `shared` as /host.
   * `ports` maps loopback ports of the host to its own.
   */
  async boot({ shared, name = "gateway", usbDisk = undefined, ports = {}, daysAhead = 0 }) {
    const image = await machineImage();
    await Deno.mkdir(this.folder, { recursive: true });
    if (!existsSync(this.#path("card"))) {
      await onHost("cp", "--sparse=always", join(image, "disk"), this.#path("card"));
    }
    if (existsSync(this.#path("monitor"))) {
      throw new Error(`a machine is running in ${this.folder}`);
    }
    const socket = (id) => ["-chardev", `socket,id=${id},path=${id},server=on,wait=off`];
    const forwards = Object.entries(ports).map(([from, to]) =>
      `,hostfwd=tcp:127.0.0.1:${from}-:${to}`
    );
    const kernelLine =
      "root=/dev/vda rw quiet console=ttyS0 panic=-1 mitigations=off no_timer_check " +
      `net.ifnames=0 systemd.firstboot=off systemd.service_watchdogs=no systemd.hostname=${name}`;
    const args = [
      ["-nodefaults", "-display", "none", "-cpu", "Nehalem", "-m", "1536", "-device", "virtio-rng"],
      ["-rtc", `base=${new Date(Date.now() + daysAhead * 86_400_000).toISOString().slice(0, 19)}`],
      ["-kernel", join(image, "kernel"), "-initrd", join(image, "initrd"), "-append", kernelLine],
      ["-drive", "file=card,format=raw,if=virtio,cache=unsafe", "-device", "qemu-xhci"],
      ["-nic", `user,model=virtio-net-pci,restrict=on,ipv6=off${forwards.join("")}`],
      ["-virtfs", `local,path=${shared},mount_tag=host,security_model=none,readonly=on`],
      [...socket("commands"), "-device", "virtio-serial"],
      ["-device", "virtserialport,chardev=commands,name=commands"],
      [...socket("terminal"), "-serial", "file:console.log", "-serial", "chardev:terminal"],
      [...socket("monitor"), "-mon", "chardev=monitor,mode=control"],
    ].flat();
    this.#qemu = new Deno.Command("qemu-system-x86_64", { args, cwd: this.folder, stdin: "null" })
      .spawn();
    this.ended = this.#qemu.status.then(() => this.#qemu = undefined);
    while (this.#qemu && !existsSync(this.#path("monitor"))) await pause(100);
    if (usbDisk) await this.plug(usbDisk);
    await this.run("true");
  }

  /** Runs a script with `bash -e` as root. `output` has both of its streams. */
  async attempt(script) {
    const id = crypto.randomUUID();
    const request = `${id} ${Buffer.from(script).toString("base64")}\n`;
    const [, code, output] = (await this.#ask("commands", request, id)).split(" ");
    return { code: Number(code), output: Buffer.from(output, "base64").toString().trimEnd() };
  }

  /** Returns the output of a script that must succeed. */
  async run(script) {
    const { code, output } = await this.attempt(script);
    if (code !== 0) throw new Error(`${script}\nexited with ${code}:\n${output}`);
    return output;
  }

  /** Repeats a script until it succeeds, and returns its output. */
  async until(script) {
    for (const began = Date.now(); Date.now() - began < HUNG_MS; await pause(5000)) {
      const { code, output } = await this.attempt(script);
      if (code === 0) return output;
    }
    return await this.run(script);
  }

  async plug(usbDisk) {
    await this.#monitor(`drive_add 0 if=none,id=stick,format=raw,cache=unsafe,file=${usbDisk}`);
    await this.#monitor("device_add usb-storage,id=usb,drive=stick");
  }

  /** Pulls the USB disk out without unmounting it. */
  async pull() {
    await this.#monitor("device_del usb");
  }

  async shutDown() {
    await this.run(
      "systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl poweroff",
    );
    while (existsSync(this.#path("monitor"))) await pause(200);
    await this.ended;
  }

  /** Cuts the power of a machine that this process has booted. */
  async [Symbol.asyncDispose]() {
    this.#qemu?.kill();
    await this.ended;
  }

  #path(name) {
    return join(this.folder, name);
  }

  async #monitor(command) {
    const id = crypto.randomUUID();
    const request = JSON.stringify({ execute: "qmp_capabilities" }) +
      JSON.stringify({
        execute: "human-monitor-command",
        arguments: { "command-line": command },
        id,
      });
    const answer = await this.#ask("monitor", request, id);
    if (!/^(OK)?\s*$/.test(JSON.parse(answer).return)) throw new Error(`${command}: ${answer}`);
  }

  /** Returns the line with the request's id. Other lines answer callers that have gone. */
  async #ask(socket, request, id) {
    const connection = await Deno.connect({ transport: "unix", path: this.#path(socket) });
    await connection.writable.getWriter().write(Buffer.from(request));
    const signal = AbortSignal.timeout(HUNG_MS);
    let text = "";
    for await (const part of connection.readable.pipeThrough(new TextDecoderStream(), { signal })) {
      text += part;
      const line = text.split("\n").slice(0, -1).find((line) => line.includes(id));
      if (line) return line;
    }
    throw new Error(
      `the machine has ended:\n${await Deno.readTextFile(this.#path("console.log"))}`,
    );
  }
}
