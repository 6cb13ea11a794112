/** A machine whose network cable leads to a stranger's network namespace, and to nothing else. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { patient, until, within } from "../../support/wait.ts";
import type { Outcome } from "./stranger.ts";

const STRANGER = fileURLToPath(new URL("stranger.ts", import.meta.url));
const GUESS = "the-guess-of-a-stranger";
const STEP_MS = patient(120_000);

/** The stand-in for systemd writes the service's output here too. */
const LOG = "/run/units/saguin.log";

/** What the owner types wherever a password is asked for. */
export const PASSWORD = "the-password-of-the-owner";

export class Gateway implements AsyncDisposable {
  readonly #secrets = [PASSWORD, GUESS, "#token=", "PRIVATE KEY", "whsec_"];

  private constructor(readonly machine: Machine) {}

  static async boot(): Promise<Gateway> {
    const machine = await Machine.boot();
    await machine.run(
      `ip netns attach gateway $$ && ip netns add stranger && ip link set switch netns stranger
      nsenter --net=/run/netns/stranger sh -ec 'ip address add 192.0.2.8/24 dev switch
        ip link set switch up'
      mkdir -p /srv/site /opt/bin && ln -s "$1/saguin" /opt/bin/saguin`,
      DOWNLOAD,
    );
    return new Gateway(machine);
  }

  /** Runs commands in an empty folder, with `saguin` on the path. Passwords that they print are noted. */
  async type(script: string): Promise<string> {
    const said = await this.machine.run(`cd /srv/site; PATH=/opt/bin:$PATH\n${script}`);
    for (const [, password] of said.matchAll(/password (\w{20,})/g)) this.#secrets.push(password);
    return said;
  }

  /** Starts a broker in the background. */
  async start(command: string): Promise<void> {
    await this.type(
      `: >${LOG}; ( (${command}) || echo the broker does not start) </dev/null >>${LOG} 2>&1 &`,
    );
    await this.logs(/Recovered .*\n/);
  }

  get log(): string {
    return this.machine.read(LOG);
  }

  async logs(pattern: RegExp): Promise<void> {
    await until(`a log like ${pattern}`, () => {
      const { log } = this;
      assert.ok(!log.includes("the broker does not start"), log);
      return pattern.test(log);
    }, STEP_MS);
  }

  async reload(): Promise<void> {
    const from = this.log.length;
    await this.type(`kill -HUP ${/the broker is running.* pid=(\d+)/.exec(this.log)![1]}`);
    await this.logs(new RegExp(`^[^]{${from}}[^]*msg="log level"`));
  }

  /** Lets the stranger try each port on which anything listens. */
  async visit(from?: "from this machine"): Promise<Record<number, Outcome>> {
    const [network, host] = from ? ["gateway", "127.0.0.1"] : ["stranger", "192.0.2.7"];
    const ports = new Set((await this.machine.run("ss -Hltn")).match(/(?<=:)\d+(?= )/g));
    const visit = new Deno.Command("nsenter", {
      args: [`--net=${this.machine.path(`/run/netns/${network}`)}`, Deno.execPath(), "run"].concat(
        ["--allow-net", "--allow-env", "--no-config", "--unsafely-ignore-certificate-errors"],
        [STRANGER, host, GUESS, ...ports],
      ),
      // The machine's proxies are out of the stranger's reach.
      env: { NO_PROXY: "*", no_proxy: "*" },
    }).output();
    const { code, stdout, stderr } = await within("the stranger's visit", visit, STEP_MS);
    assert.equal(code, 0, new TextDecoder().decode(stderr));
    return JSON.parse(new TextDecoder().decode(stdout));
  }

  async expectNoSecretInLog(): Promise<void> {
    const stored = await this.machine.attempt("cat /etc/saguin/*.password 2>/dev/null");
    const { log } = this;
    for (const secret of [...this.#secrets, ...stored.said.split("\n").filter(Boolean)]) {
      assert.ok(!log.includes(secret), `the log has ${secret}:\n${log}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.machine[Symbol.asyncDispose]();
  }
}
