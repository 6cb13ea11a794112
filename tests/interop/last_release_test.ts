/**
 * What a user of the last release has works with today's broker: that release's example files, the
 * files that its code wrote, and a bridge to it. Only paths, ports and other machines' names are
 * changed. If a file needs a step of the changelog, apply that step to it here.
 */
import assert from "node:assert/strict";
import { dirname, relative } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { EMPTY_DISK, healed, restore, storedAt } from "../bridge/disks.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "../bridge/sites.ts";
import { checkConfiguration } from "../manual/configuration.ts";
import { leadOf, withParents, withPrevious } from "../manual/merging.ts";
import { example, examples, pages, ROOT, writtenYaml } from "../manual/pages.ts";
import { BrokerProcess, temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import type { ConnectOptions } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { hasHistory, LAST_RELEASE, releasedCommand, releasedSource } from "../support/releases.ts";
import { command } from "../support/same_thread.ts";
import { linkExecutable, ShellBroker, typed } from "../support/shell_broker.ts";
import { WireClient } from "../support/wire.ts";
import { PASSWORD, typeFirst } from "./examples/started.ts";

const RELEASE = hasHistory() ? releasedSource(LAST_RELEASE) : undefined;
const RUNNING = /Recovered .*\n|the broker is running/;
const NOBODY = `127.0.0.1:${freePort()}`;

const test = (name, fn) => Deno.test({ name, fn, ignore: RELEASE === undefined });
const released = (path: string) => Deno.readTextFileSync(`${RELEASE}/${path}`);
const withoutServers = (text: string) =>
  text.replace(/\b(\w+:\/\/(?:[^@\s/]*@)?)(?!127\.0\.0\.1)[\w.:,-]+(?=[/?\s"]|$)/g, `$1${NOBODY}`);

/** A folder that stands for the root of a machine. */
class Site implements AsyncDisposable {
  readonly root = temporaryPlace().directory;
  readonly file = `${this.root}/etc/saguin/saguin.yaml`;
  variables: Record<string, string> = {};
  readonly #ports = new Map<number, number>();
  #broker: ShellBroker | undefined;

  constructor() {
    linkExecutable(this.root);
    for (const folder of ["etc/saguin", "var/lib/saguin/backups", "run/saguin"]) {
      Deno.mkdirSync(`${this.root}/${folder}`, { recursive: true });
    }
  }

  /** Returns the free port that stands in for a file's. */
  port(written: number): number {
    return this.#ports.getOrInsertComputed(written, freePort);
  }

  moved(text: string): string {
    return withoutServers(text)
      .replace(/(?<=^|[\s"=])\/(etc|var\/lib|var\/tmp|run)\/(saguin|secrets)/g, `${this.root}$&`)
      .replace(/(address: "?)[\d.]*:(\d+)/g, (_, key, at) => `${key}127.0.0.1:${this.port(+at)}`)
      .replace("file_group: grafana", `file_group: "${Deno.gid()}"`);
  }

  write(path: string, text: string): void {
    Deno.mkdirSync(dirname(this.moved(path)), { recursive: true });
    Deno.writeTextFileSync(this.moved(path), text, { mode: 0o600 });
  }

  configure(text = Deno.readTextFileSync(this.file)): void {
    Deno.writeTextFileSync(this.file, this.moved(text));
  }

  /** Runs a command of the last release, and returns what it printed. */
  async runReleased(args: string): Promise<string> {
    const program = releasedCommand(LAST_RELEASE).map((word) => `'${word}'`).join(" ");
    const { code, output } = await typed(`${program} ${args}`, { cwd: this.root });
    assert.equal(code, 0, output);
    return output;
  }

  /** Passes the strict check as the changelog asks, starts, and returns what the check said. */
  async start(): Promise<string> {
    const own = Object.entries(this.variables).map(([name, value]) => [name, this.moved(value)]);
    const env = {
      ...Object.fromEntries(own),
      SAGUIN_MQTT_PORT: `${this.port(1883)}`,
      SAGUIN_HTTP_PORT: `${this.port(9883)}`,
      SAGUIN_BROKER__LOG_LEVEL: "info",
    };
    const shell = { cwd: this.root, env };
    const { code, output } = await typed(`./saguin --check-config '${this.file}' --strict`, shell);
    assert.equal(code, 0, output);
    this.#broker = await ShellBroker.start(`./saguin -c '${this.file}'`, shell, RUNNING);
    return output;
  }

  /** @param tls has the name in the broker's certificate, and the file of its authority */
  async client(port: number, login: ConnectOptions = {}, tls?: [string, string]) {
    const socket = await Deno.connect({ hostname: "127.0.0.1", port: this.port(port) });
    const caCerts = tls && [Deno.readTextFileSync(this.moved(`/etc/saguin/${tls[1]}`))];
    const client = WireClient.over(
      tls ? await Deno.startTls(socket, { hostname: tls[0], caCerts }) : socket,
    );
    await client.connect({ clientId: crypto.randomUUID(), ...login });
    await client.expectConnack();
    return client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const code = await this.#broker?.end();
    Deno.removeSync(this.root, { recursive: true });
    assert.equal(code ?? 0, 0, this.#broker?.output);
  }
}

async function assertCarries(
  topic: string,
  connect: () => Promise<WireClient>,
  connectWriter = connect,
): Promise<void> {
  using reader = await connect();
  using writer = await connectWriter();
  await subscribed(reader, topic);
  await published(writer, topic, "21.5");
  await taken(reader, topic, "21.5");
}

const login = (userName: string, password = PASSWORD) => ({ userName, password });

/** Each uses the broker of that file. The pair has its own test. */
const EXAMPLES: Record<string, (site: Site) => Promise<void>> = {
  "packaging/saguin.yaml": (site) => assertCarries("a", () => site.client(1883)),
  "fixtures/quickstart.yaml": (site) =>
    assertCarries("iot/a/devices/telemetry/b", () => site.client(1883)),
  "fixtures/home-hub.yaml": (site) =>
    assertCarries("home/hall/sensor/heat", () => site.client(1883, login("devices"))),
  "fixtures/plant-gateway.yaml": (site) =>
    assertCarries(
      "plant/a/press-1/alarm/heat",
      () => site.client(8884, login("warehouse"), ["gateway", "plant-ca.pem"]),
    ),
  "fixtures/fleet-broker.yaml": (site) => {
    const as = (clientId: string) => () =>
      site.client(8883, { clientId, ...login(clientId) }, ["localhost", "fleet.pem"]);
    return assertCarries("fleet/vehicle-1/position", as("web-map"), as("vehicle-1"));
  },
};

/** Does what the head of the file says to do first. */
async function siteOfExample(path: string): Promise<Site> {
  const site = new Site();
  // The changelog says to remove this line.
  site.configure(released(path).replace(/^ +strict_sparkplug_order: false.*\n/m, ""));
  for (const name of ["annotated.acl.yaml", "fleet-broker.acl.yaml"]) {
    site.write(`${site.root}/${name}`, released(`fixtures/${name}`));
  }
  const text = Deno.readTextFileSync(site.file);
  if (text.includes("#   mkdir")) await typeFirst(text, site.root);
  return site;
}

for (const [path, use] of Object.entries(EXAMPLES)) {
  test(`the last release's ${path} starts, and carries a message`, async () => {
    await using site = await siteOfExample(path);
    await site.start();
    await use(site);
  });
}

test("the last release's file with every key starts", async () => {
  await using site = await siteOfExample("fixtures/annotated.yaml");
  await site.start();
});

/** Each returns a container's file and its variables. */
const CONTAINERS: Record<string, () => [string, Iterable<string[]>]> = {
  "docker run": () => {
    const page = relative(ROOT, `${RELEASE}/rfcs/manual/install.md`);
    const found = example(page, "Docker, Compose and Kubernetes", "sh").matchAll(/-e (\w+)=(\S+)/g);
    return [released("packaging/oci/saguin.yaml"), found.map((match) => match.slice(1))];
  },
  "Compose file": () => {
    const { environment } = parse(released("fixtures/containers/compose.yaml")).services.saguin;
    return [released("packaging/oci/saguin.yaml"), Object.entries(environment)];
  },
  "Kubernetes manifest": () => {
    const [files, , set] = parseAllDocuments(released("fixtures/containers/kubernetes.yaml"));
    const [{ env }] = set.toJS().spec.template.spec.containers;
    return [files.toJS().data["saguin.yaml"], env.map(({ name, value }) => [name, value])];
  },
};

for (const [name, container] of Object.entries(CONTAINERS)) {
  test(`the settings of the last release's ${name} start, and carry a message`, async () => {
    await using site = new Site();
    const [file, variables] = container();
    site.configure(file);
    site.variables = { SAGUIN_DATA: "/var/lib/saguin", SAGUIN_BIND: "127.0.0.1" };
    Object.assign(site.variables, Object.fromEntries(variables));
    const { SAGUIN_USER, SAGUIN_PASSWORD, SAGUIN_PASSWORD_FILE } = site.variables;
    if (SAGUIN_PASSWORD_FILE) site.write(SAGUIN_PASSWORD_FILE, PASSWORD);
    await site.start();
    await assertCarries("sensors/a", () => site.client(1883, login(SAGUIN_USER, SAGUIN_PASSWORD)));
  });
}

test("the files of the last release's --init start, and carry a message", async () => {
  await using site = new Site();
  const [, password] = /device +password (\w+)/.exec(await site.runReleased("--init etc/saguin"))!;
  site.configure();
  assert.match(await site.start(), /defaults.*\bline\b/);
  await assertCarries("a", () => site.client(1883, login("device", password)));
});

test("the files of the last release's --from-mosquitto start, and carry a message", async () => {
  await using site = new Site();
  const [passwords, acl] = [`${site.root}/passwords`, `${site.root}/acl`];
  const made = await typed(`mosquitto_passwd -c -b passwords lamp '${PASSWORD}'`, {
    cwd: site.root,
  });
  assert.equal(made.code, 0, made.output);
  site.write(acl, "user lamp\ntopic readwrite home/#\n");
  site.write(
    `${site.root}/mosquitto.conf`,
    `listener 1883\npassword_file ${passwords}\nacl_file ${acl}\n`,
  );
  await site.runReleased("--from-mosquitto mosquitto.conf --output etc/saguin");
  site.configure();
  await site.start();
  await assertCarries("home/lamp", () => site.client(1883, login("lamp")));
});

for (const kind of ["new", "used"]) {
  test(`the files of the last release's setup for a ${kind} site start, and carry a message`, async () => {
    await using site = new Site();
    const authority = Certified.authority("setup");
    const { cert, key } = authority.issue({ commonName: "localhost", dns: ["localhost"] });
    site.write("/etc/saguin/ca.pem", authority.cert);
    for (const name of ["mqtt", "page"]) {
      site.write(`/etc/saguin/${name}.pem`, cert);
      site.write(`/etc/saguin/${name}.key`, key);
    }
    site.write(site.file, released("packaging/saguin.yaml"));
    site.write(`${site.root}/phone`, `http://${NOBODY}/alerts`);
    // The script makes the certificates and the service, and leaves these files to the executable.
    await site.runReleased("--setup-step logins etc/saguin . users.passwd operators.passwd");
    await site.runReleased(
      `--setup-step site --site=${kind} --file='${site.file}' --output='${site.file}' --tls=yes ` +
        "--remote-page=yes --backup-dir=/var/lib/saguin/backups --backup-files=yes --phone-file=phone",
    );
    site.configure();
    await site.start();
    const device = login("device", Deno.readTextFileSync(`${site.root}/device.password`));
    await assertCarries(
      "a",
      () => site.client(1883, kind === "new" ? device : {}),
      () => site.client(8883, device, ["localhost", "ca.pem"]),
    );
  });
}

test("the YAML blocks of the last release's manual are valid", async (t) => {
  let checked = 0;
  for (const name of pages(`${RELEASE}/`)) {
    let before = "{}";
    for (const block of examples(relative(ROOT, `${RELEASE}/${name}`))) {
      const isYaml = block.language === "yaml";
      const whole = isYaml ? [withParents(withPrevious(block).text, leadOf(block))] : [];
      for (const text of [...whole, ...writtenYaml(block)].map(withoutServers)) {
        checked++;
        await t.step(
          `${name}:${block.line}`,
          () => checkConfiguration(text, before, (args) => command(...args)),
        );
      }
      if (isYaml && /^(broker|channels):/m.test(block.text)) before = withoutServers(block.text);
    }
  }
  assert.ok(checked > 80, `only ${checked} blocks were found`);
});

test("a centre of the last release, which would make jobs of a refill, is not refilled by default", async () => {
  await using centre = await BridgeSite.start({ command: releasedCommand(LAST_RELEASE) });
  const bridges = { up: to(centre, [rule("out", "log/#")]) };
  await using gateway = await BridgeSite.start({ bridges });
  await publish(gateway, "log/a=1");
  await healed(gateway);
  await restore(centre, EMPTY_DISK);
  await gateway.said(/has lost acknowledged records/);
  await healed(gateway);
  assert.deepEqual(await storedAt(centre, "log"), []);
  assert.match(await gateway.get("/v1/operations/overview/status"), /Set resend_lost on the rule/);
});

for (const old of ["gateway", "central"]) {
  test(`a bridge carries messages both ways, through an outage, with the last release as its ${old}`, async () => {
    const places = { gateway: temporaryPlace(), central: temporaryPlace() };
    const start = (end: string) =>
      BrokerProcess.start(
        ({ directory }) =>
          released(`fixtures/pair-${end}.yaml`).replaceAll("/var/tmp", directory)
            .replace(/:988\d/, `:${freePort()}`)
            .replace(":1884", `:${places.central.port}`)
            .replace(":1885", `:${places.gateway.port}`),
        places[end],
        end === old ? () => releasedCommand(LAST_RELEASE) : undefined,
      );
    await using central = await start("central");
    await using gateway = await start("gateway");
    const readings = numbered(40, (n) => `readings/boiler=${n}`);
    const orders = numbered(40, (n) => `orders/pump=${n}`);
    const north = (lines: string[]) => lines.map((line) => `sites/north/${line}`);
    {
      // Orders wait only for a gateway that has subscribed, which it does before it says online.
      using there = await Ear.at(central, "sites/north/status");
      await there.upTo(north(["status=online"]));
      using here = await Ear.at(gateway, "orders/#");
      await publish(gateway, ...readings.slice(0, 20), "state/pump=off");
      await publish(central, ...north(orders.slice(0, 20)));
      await here.upTo(orders.slice(0, 20));
    }
    await gateway.stop();
    await publish(central, ...north(orders.slice(20)));
    await central.kill();
    await gateway.startAgain();
    await publish(gateway, ...readings.slice(20), "state/pump=on");
    await central.startAgain();

    using there = await Ear.at(central, "sites/north/readings/#");
    assert.deepEqual(await there.upTo(north(readings)), north(readings));
    using here = await Ear.at(gateway, "orders/#");
    assert.deepEqual(await here.upTo(orders), orders);
    using state = await Ear.at(central, "sites/north/state/#");
    await state.upTo(north(["state/pump=on"]));
  });
}
