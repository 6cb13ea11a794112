/** The files that a user starts from, each in a folder of its own with stored data. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { parse, stringify } from "yaml";
import { siteText } from "../../src/cli/setup/site_template.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { command } from "../cli/checked.ts";
import { BrokerProcess, executable, temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { published } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { isMapping, type Mapping } from "./merging.ts";
import { ROOT } from "./pages.ts";

export const LOGIN = { userName: "device", password: "secret" };
export const RETAINED = { topic: "stored/before", payload: "the merge" };

const PASSWORDS = `${LOGIN.userName}:${cheapHash(LOGIN.password)}\n`;

const authority = Certified.authority("manual");
const own = authority.issue({ commonName: "localhost", dns: ["localhost"] });

/** The files that a page tells its reader to make, by the end of the key that names them. */
const MADE_FILES = {
  ca_file: authority.cert,
  cert_file: own.cert,
  key_file: own.key,
  password_file: PASSWORDS,
  acl_file: "roles: {all: [{topic: stored/#, allow: [read, write]}]}\nusers: {device: [all]}\n" +
    "anonymous: [all]\n",
};

async function written(directory: string, ...args: string[]): Promise<string> {
  const { code, stderr } = await command(args);
  assert.equal(code, 0, stderr);
  return Deno.readTextFileSync(`${directory}/saguin.yaml`);
}

export const STARTING_FILES: Record<string, (directory: string) => string | Promise<string>> = {
  "the setup": () =>
    siteText({
      backupDir: "/var/lib/saguin/backups",
      backupFiles: true,
      tls: true,
      remotePage: true,
      phone: "",
    }),
  "--init": async (directory) => {
    const text = await written(directory, "--init", directory);
    Deno.writeTextFileSync(`${directory}/users.passwd`, PASSWORDS);
    return text;
  },
  "--from-mosquitto": (directory) => {
    const [file, passwords] = [`${directory}/mosquitto.conf`, `${directory}/passwords`];
    Deno.writeTextFileSync(passwords, PASSWORDS);
    Deno.writeTextFileSync(file, `listener 1883\npassword_file ${passwords}\n`);
    return written(directory, "--from-mosquitto", file, "--output", directory);
  },
  "the Debian file": () => Deno.readTextFileSync(`${ROOT}packaging/saguin.yaml`),
  "the home example": () => Deno.readTextFileSync(`${ROOT}fixtures/home-hub.yaml`),
};

export class StartingSite implements Disposable {
  readonly directory = temporaryPlace().directory;
  readonly path = `${this.directory}/saguin.yaml`;
  /** The starting file, as it was written. */
  file!: Mapping;
  readonly #ports = new Map<string, number>();

  static async withData(name: string): Promise<StartingSite> {
    const site = new StartingSite();
    site.file = parse(await STARTING_FILES[name](site.directory));
    site.write(site.file);
    const broker = await site.start();
    try {
      using client = await WireClient.connected(site.port(1883), LOGIN);
      await published(client, RETAINED.topic, RETAINED.payload, { retain: true });
    } finally {
      await broker.stop();
    }
    return site;
  }

  /** Returns the free port that stands in for one of the manual. */
  port(written: number | string): number {
    if (!this.#ports.has(`${written}`)) this.#ports.set(`${written}`, freePort());
    return this.#ports.get(`${written}`)!;
  }

  /** The default ports are moved by variables, which change nothing else about a file. */
  get variables(): Record<string, string> {
    const { broker } = parse(Deno.readTextFileSync(this.path));
    const variables = {};
    for (const [service, port] of Object.entries({ operations: 9883, http: 9884, amqp: 5672 })) {
      if (broker[service] === undefined || broker[service].listen !== undefined) continue;
      const name = `SAGUIN_BROKER__${service.toUpperCase()}__LISTEN__TCP__ADDRESS`;
      variables[name] = `127.0.0.1:${this.port(port)}`;
    }
    return variables;
  }

  /** Moves the paths into the site's folder and the ports to free ones, and makes missing files. */
  moved(value: unknown, key = ""): unknown {
    if (Array.isArray(value)) return value.map((item) => this.moved(item, key));
    if (isMapping(value)) {
      return Object.fromEntries(Object.entries(value).map(([k, v]) => [k, this.moved(v, k)]));
    }
    if (typeof value !== "string" || value === "none") return value;
    if (key === "address") return value.replace(/\d+$/, (port) => `${this.port(port)}`);
    // The check reads a provider's database, and must not look for the manual's servers.
    if (value.startsWith("postgres") && key === "url") {
      return `postgresql://saguin@127.0.0.1:${this.port(5432)}/none`;
    }
    if (key === "file_group") return `${Deno.gid()}`;
    if (!/(file|path|dir)$/.test(key)) return value;
    const path = resolve(this.directory, value.replace(/^\/(etc|var\/lib|run)\/saguin/, "$1"));
    assert.ok(path.startsWith(this.directory), `${value} is outside the folders of a service`);
    Deno.mkdirSync(key.endsWith("dir") ? path : dirname(path), { recursive: true });
    const content = Object.entries(MADE_FILES).find(([end]) => key.endsWith(end))?.[1];
    if (content && !existsSync(path)) Deno.writeTextFileSync(path, content, { mode: 0o600 });
    return path;
  }

  write(file: Mapping): void {
    Deno.writeTextFileSync(this.path, stringify(this.moved(file), { lineWidth: 0 }));
  }

  /** The caller stops the broker. Disposing of it would remove the folder. */
  async start(): Promise<BrokerProcess> {
    const text = Deno.readTextFileSync(this.path);
    const variables = Object.entries(this.variables).map((pair) => pair.join("="));
    const place = { directory: this.directory, port: this.port(1883), database: "" };
    return await BrokerProcess.start(() => text, place, () => ["env", ...variables, executable()]);
  }

  [Symbol.dispose](): void {
    if (existsSync(this.directory)) Deno.removeSync(this.directory, { recursive: true });
  }
}
