/**
 * An empty machine for `saguin-setup`: a root with its own mounts, processes and network, in which a
 * script stands in for systemd. It is called `gateway`, at 192.0.2.7, and reaches no other host. It
 * takes root.
 */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { filesBeside } from "../../../packaging/beside.ts";
import { setupScript } from "../../../packaging/setup_script.ts";
import { executable, temporaryPlace } from "../../support/broker_process.ts";

export const CLONE = Deno.realPathSync(fileURLToPath(new URL("../../../", import.meta.url)));
/** The unpacked archive, in a home folder that the service's user cannot enter. */
export const DOWNLOAD = "/home/pi/down load";
const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin";
/** All machines share what the broker compiles or unpacks, which takes seconds. */
const COMPILED = `${CLONE}/run/setup-modules`;
/** The archive's folders have only documents and examples, which take long to copy. */
const ARCHIVE_FILES = filesBeside(CLONE, "linux").filter(({ name }) => !name.includes("/"));
const BUILT_AT = Date.parse("2025-01-01") / 1000;

export class Machine implements AsyncDisposable {
  private constructor(private readonly place: string, private readonly init: Deno.ChildProcess) {}

  /** @param folders further folders of the host that the machine can read */
  static async boot(...folders: string[]): Promise<Machine> {
    const { directory } = temporaryPlace();
    const saguin = Deno.realPathSync(executable());
    Deno.mkdirSync(COMPILED, { recursive: true });
    Deno.chmodSync(COMPILED, 0o1777);
    const init = new Deno.Command("unshare", {
      args: ["--mount", "--net", "--uts", "--pid", "--kill-child"].concat(
        [`${CLONE}/tests/packaging/setup/boot.sh`, directory],
        [CLONE, dirname(Deno.execPath()), dirname(saguin), ...folders],
      ),
      env: { PATH, COMPILED },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const reader = init.stdout.getReader();
    assert.ok(!(await reader.read()).done, "the machine does not boot");
    await reader.cancel();
    const machine = new Machine(directory, init);
    await machine.run(
      `mkdir -p "$1" && chmod 700 /home/pi && cd "$1"
      printf '#!/bin/sh\\nSAGUIN_CACHE=/compiled/cache DENO_DIR=/compiled/$(id -u) exec "%s" "$@"\\n' "$2" >saguin
      chmod 700 saguin`,
      DOWNLOAD,
      saguin,
    );
    for (const { name, path } of ARCHIVE_FILES) {
      Deno.copyFileSync(`${CLONE}/${path}`, machine.path(`${DOWNLOAD}/${name}`));
    }
    machine.write(`${DOWNLOAD}/saguin-setup`, setupScript(BUILT_AT), 0o700);
    return machine;
  }

  /** Gives the archive the built executable itself, which then unpacks inside the machine. */
  async copyExecutable(): Promise<void> {
    const script = `[ "$(head -c 2 "$1")" = '#!' ] || cp "$1" "$2/saguin"`;
    await this.run(script, Deno.realPathSync(executable()), DOWNLOAD);
  }

  /** The path by which the test reaches a file of the machine. */
  path(inside: string): string {
    return `/proc/${this.init.pid}/root${this.place}/root${inside}`;
  }

  read(inside: string): string {
    return Deno.readTextFileSync(this.path(inside));
  }

  write(inside: string, text: string, mode?: number): void {
    Deno.writeTextFileSync(this.path(inside), text, { mode });
  }

  /** Runs shell commands as root. `said` has both standard output and standard error. */
  async attempt(script: string, ...args: string[]): Promise<{ code: number; said: string }> {
    const { pid } = this.init;
    const { code, stdout } = await new Deno.Command("nsenter", {
      args: ["-t", `${pid}`, "-m", "-n", "-u", `--pid=/proc/${pid}/ns/pid_for_children`].concat(
        ["chroot", `${this.place}/root`, "sh", "-ec", `exec 2>&1\n${script}`, "sh", ...args],
      ),
      env: { PATH, HOME: "/root" },
      clearEnv: true,
      stdin: "null",
      stderr: "inherit",
    }).output();
    return { code, said: new TextDecoder().decode(stdout) };
  }

  /** Like `attempt`, but the commands must succeed. */
  async run(script: string, ...args: string[]): Promise<string> {
    const { code, said } = await this.attempt(script, ...args);
    assert.equal(code, 0, `${script}\n${said}`);
    return said;
  }

  /** Runs the archive's script, with the umask of a careful administrator. */
  setup(...flags: string[]): Promise<{ code: number; said: string }> {
    return this.attempt(`umask 077; cd "${DOWNLOAD}"; ./saguin-setup "$@"`, ...flags);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.init.stdin.close();
    await this.init.status;
    Deno.removeSync(this.place, { recursive: true });
  }
}
