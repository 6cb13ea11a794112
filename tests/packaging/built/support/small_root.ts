/**
 * A root folder with BusyBox, some of Debian's packages and the portable file. It takes root. For another
 * processor, SAGUIN_MACHINE names that and SAGUIN_FILE its file.
 */
import { existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { output } from "../../../../packaging/command.ts";
import { executable, temporaryPlace } from "../../../support/broker_process.ts";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
export const MACHINE = Deno.env.get("SAGUIN_MACHINE") ?? Deno.build.arch;

/**
 * Runs the file in the root, in the caller's folder. Other tests may have mounts below that of the tests,
 * and the emulator's user namespace can only bind it together with them.
 */
const ENTER = `#!/bin/sh
root=$(dirname "$(readlink -f "$0")")
tests=$(dirname "$root")
mkdir -p "$root$tests" "$root$PWD"
unset SAGUIN_CACHE HOME XDG_CACHE_HOME
SAGUIN_FILE=unshare exec @UNSHARE@ --mount sh -euc '
  mount --rbind /proc "$0/proc"
  mount --rbind "$1" "$0$1"
  shift
  unset QEMU_LD_PREFIX
  exec unshare --root="$0" --wd="$PWD" /bin/busybox env /saguin "$@"' "$root" "$tests" "$@"
`;

async function packageFile(name: string): Promise<string> {
  const architecture = MACHINE === "x86_64" ? "amd64" : "arm64";
  const store = `${ROOT}.packaging/roots-${architecture}`;
  if (!existsSync(store)) {
    const args = ["packages", `${store}.new`, architecture, "busybox-static", "musl"];
    await output(`${ROOT}packaging/c_library.sh`, args);
    Deno.renameSync(`${store}.new`, store);
  }
  return `${store}/${readdirSync(store).find((file) => file.startsWith(`${name}_`))}`;
}

/** While it exists, the executable under test is the one in this root. */
export class SmallRoot implements Disposable {
  readonly directory = temporaryPlace().directory;
  readonly #outside = executable();

  static async with(packages: readonly string[]): Promise<SmallRoot> {
    const root = new SmallRoot();
    for (const name of ["busybox-static", ...packages]) await root.install(name);
    for (const name of ["/proc", "/tmp", "/etc", "/lib64"]) {
      Deno.mkdirSync(root.path(name), { recursive: true });
    }
    Deno.copyFileSync(Deno.env.get("SAGUIN_FILE") ?? executable(), root.path("/saguin"));
    const emulator = `"${fileURLToPath(new URL("on_arm64.sh", import.meta.url))}"`;
    const enter = ENTER.replace("@UNSHARE@", MACHINE === Deno.build.arch ? "unshare" : emulator);
    Deno.writeTextFileSync(root.path("/enter"), enter, { mode: 0o755 });
    Deno.env.set("SAGUIN_BIN", root.path("/enter"));
    return root;
  }

  path(inside: string): string {
    return this.directory + inside;
  }

  async install(name: string): Promise<void> {
    await output("dpkg-deb", ["--extract", await packageFile(name), this.directory]);
  }

  [Symbol.dispose](): void {
    Deno.env.set("SAGUIN_BIN", this.#outside);
    Deno.removeSync(this.directory, { recursive: true });
  }
}
