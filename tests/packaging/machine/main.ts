// The tests' machine for use by hand. tests/packaging/machine/machine starts this file.

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { makeUsbDisk, PHONE_URL, QemuMachine } from "./machine.ts";

const USAGE = `usage: machine FOLDER COMMAND

  up SHARED [PORT:PORT...]  boots from the card in FOLDER, and stays until the machine is off; it reads the
                            folder SHARED as /host, and 19443:9443 leads a loopback port to one of its own
  run SCRIPT                runs a script as root, without a terminal
  terminal                  opens a terminal of the user pi, who may use sudo; Ctrl-] leaves it
  plug FILE [ext4|vfat]     plugs in a USB disk with the label BACKUP, and makes it if it is missing
  pull                      pulls that disk out
  down                      shuts the machine down

In the machine, ${PHONE_URL} is a mock phone that writes to /var/log/phone.`;

const [folder = ".", command, ...words] = Deno.args;
const machine = new QemuMachine(resolve(folder));

if (command === "up" && words.length > 0) {
  const ports = Object.fromEntries(words.slice(1).map((pair) => pair.split(":")));
  await machine.boot({ shared: resolve(words[0]), ports });
  console.log("The machine is up.");
} else if (command === "run") {
  const { code, output } = await machine.attempt(words.join(" "));
  console.log(output);
  Deno.exitCode = code;
} else if (command === "terminal") {
  const args = ["STDIO,rawer,escape=0x1d", `UNIX-CONNECT:${join(folder, "terminal")}`];
  Deno.exitCode = (await new Deno.Command("socat", { args }).spawn().status).code;
} else if (command === "plug" && words.length > 0) {
  if (!existsSync(words[0])) await makeUsbDisk(words[0], words[1]);
  await machine.plug(resolve(words[0]));
} else if (command === "pull") await machine.pull();
else if (command === "down") await machine.shutDown();
else {
  console.error(USAGE);
  Deno.exitCode = 2;
}
