// Builds the system disk of the tests' machine, and keeps it until one of its scripts changes.

import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";

const HERE = import.meta.dirname;
const SCRIPTS = ["debian.sh", "guest/commands.sh", "guest/configure.sh", "guest/phone.sh"];
const KEPT = resolve(Deno.env.get("SAGUIN_MACHINES") ?? join(HERE, "../../../.packaging"));

export async function onHost(program, ...args) {
  const { success, stderr } = await new Deno.Command(program, { args }).output();
  if (!success) throw new Error(`${program} failed: ${new TextDecoder().decode(stderr)}`);
}

/** Returns the folder with the files `kernel`, `initrd` and `disk`. */
export async function machineImage() {
  const hash = createHash("sha256");
  for (const script of SCRIPTS) hash.update(await Deno.readFile(join(HERE, script)));
  const image = join(KEPT, `machine-${hash.digest("hex").slice(0, 12)}`);
  if (existsSync(image)) return image;

  await Deno.mkdir(KEPT, { recursive: true });
  const unfinished = await Deno.makeTempDir({ dir: KEPT, prefix: "machine-unfinished-" });
  const root = join(unfinished, "root");
  await onHost(join(HERE, "debian.sh"), root);
  await onHost("cp", "-r", join(HERE, "guest"), join(root, "opt"));
  await onHost("chroot", root, "/opt/guest/configure.sh");
  await Deno.copyFile(join(root, "vmlinuz"), join(unfinished, "kernel"));
  await Deno.copyFile(join(root, "boot/initrd"), join(unfinished, "initrd"));
  await onHost("/sbin/mke2fs", "-qt", "ext4", "-d", root, join(unfinished, "disk"), "4G");
  await Deno.remove(root, { recursive: true });
  await Deno.rename(unfinished, image);
  return image;
}
