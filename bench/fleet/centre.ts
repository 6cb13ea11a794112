/** The centre of the manual's fleet. Only its port and its paths differ from the manual's. */
import { fileURLToPath } from "node:url";
import { hashPassword, writeHash } from "../../src/passwords/hash.ts";
import { examples } from "../../tests/manual/pages.ts";
import { BrokerProcess, type Place, temporaryPlace } from "../../tests/support/broker_process.ts";
import { Certified } from "../../tests/support/certificates.ts";
import { openDatabase } from "../../tests/support/database.ts";
import { freePort } from "../../tests/support/ports.ts";
import { WireClient } from "../../tests/support/wire.ts";

const MANUAL = fileURLToPath(new URL("../../rfcs/manual/fleet.md", import.meta.url));
const PASSWORD = "0123456789abcdef0123456789abcdef";

export function gatewayName(index: number): string {
  return `gw-${String(index).padStart(4, "0")}`;
}

function yamlBelow(heading: string, manual: string): string[] {
  return examples(manual, Deno.readTextFileSync(manual))
    .filter((one) => one.heading === heading && one.language === "yaml").map(({ text }) => text);
}

/** Starts a broker whose file may leave its ports to the defaults. */
export function startAt(
  place: Place,
  text: string,
  executable: string,
  ready?: (port: number) => Promise<boolean>,
): Promise<BrokerProcess> {
  const ports = [`SAGUIN_MQTT_PORT=${place.port}`, `SAGUIN_HTTP_PORT=${freePort()}`];
  const moved = text.replaceAll("/var/lib/saguin", place.directory);
  return BrokerProcess.start(() => moved, place, () => ["env", ...ports, executable], ready);
}

async function office(port: number, ca: string): Promise<WireClient> {
  const socket = await Deno.connectTls({ hostname: "127.0.0.1", port, caCerts: [ca] });
  const client = WireClient.over(socket);
  await client.connect({ clientId: "office", userName: "office", password: PASSWORD });
  await client.expectConnack(0, 120_000);
  return client;
}

export class Centre implements AsyncDisposable {
  private constructor(
    readonly process: BrokerProcess,
    private readonly ca: string,
    private readonly manual: string,
  ) {}

  static async start(gateways: number, executable: string, manual = MANUAL): Promise<Centre> {
    const place = temporaryPlace();
    const [text, acl] = yamlBelow("The centre", manual);
    const authority = Certified.authority("plant-ca", "rsa");
    const own = authority.issue({
      commonName: "broker",
      addresses: ["127.0.0.1"],
      algorithm: "rsa",
    });
    // The centre hashes the password of each login anew, so a shared one saves it no work.
    const hash = writeHash(await hashPassword(new TextEncoder().encode(PASSWORD)));
    const users = ["office", ...Array.from({ length: gateways }, (_, at) => gatewayName(at))];
    const files = {
      "acl.yaml": acl,
      "ca.pem": authority.cert,
      "broker.pem": own.cert,
      "broker.key": own.key,
      "centre.secret": PASSWORD,
      "users.passwd": users.map((user) => `${user}:${hash}\n`).join(""),
    };
    for (const [name, content] of Object.entries(files)) {
      Deno.writeTextFileSync(`${place.directory}/${name}`, content, { mode: 0o600 });
    }
    const local = text.replace('":8883"', `"127.0.0.1:${place.port}"`);
    const process = await startAt(place, local, executable, () => Promise.resolve(true));
    await process.line(/broker is running/, 120_000).catch(async (error) => {
      await process[Symbol.asyncDispose]();
      throw new Error(process.lines.join("\n"), { cause: error });
    });
    return new Centre(process, authority.cert, manual);
  }

  /** Returns the manual's configuration of a gateway of this centre. */
  gatewayText(name: string): string {
    const { port, directory } = this.process;
    return yamlBelow("Prepare an image", this.manual)[0].replaceAll("SITE", name)
      .replace("centre.example:8883", `127.0.0.1:${port}`)
      .replace(/ca\.pem|centre\.secret/g, `${directory}/$&`);
  }

  office(): Promise<WireClient> {
    return office(this.process.port, this.ca);
  }

  /** Counts the stored readings, and how many of them differ. */
  readings(): { stored: number; different: number } {
    using database = openDatabase(`${this.process.directory}/saguin.db`);
    return database.prepare(
      "SELECT count(*) AS stored, count(DISTINCT payload) AS different FROM records " +
        "WHERE topic LIKE 'sites/%/readings/%'",
    ).get() as { stored: number; different: number };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.process[Symbol.asyncDispose]();
  }
}
