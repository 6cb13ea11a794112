/** However the broker is started, another machine gets only what the file grants. It takes root. */
import assert from "node:assert/strict";
import { parse, parseAllDocuments } from "yaml";
import { CLONE, DOWNLOAD } from "../../packaging/setup/machine.ts";
import { installPackage } from "../setup/site.ts";
import { Gateway, PASSWORD } from "./gateway.ts";
import type { Outcome } from "./stranger.ts";

type Outcomes = Record<number, Outcome>;

const shipped = (path: string) => Deno.readTextFileSync(`${CLONE}/${path}`);
const all = (outcome: Outcome, ...ports: number[]): Outcomes =>
  Object.fromEntries(ports.map((port) => [port, outcome]));

const LOCAL = all("unreachable", 1883, 9883);
const MQTT_WITH_LOGIN = { ...LOCAL, 1883: "refused" } as const;

/** A port that demands a client certificate is silent. */
const EXAMPLES: Record<string, Outcomes> = {
  "annotated.yaml": all("silent", 5671, 8084, 8883, 9443, 9885),
  "fleet-broker.yaml": all("refused", 8443, 8883, 9443),
  "home-hub.yaml": { ...MQTT_WITH_LOGIN, 8083: "refused" },
  "pair-central.yaml": all("unreachable", 1884, 9884),
  "pair-gateway.yaml": all("unreachable", 1885, 9885),
  "plant-gateway.yaml": { ...all("refused", 5671, 8884, 9443), 8883: "silent" },
  "quickstart.yaml": LOCAL,
};

async function startWith(gateway: Gateway, text: string): Promise<void> {
  gateway.machine.write("/srv/site/saguin.yaml", text);
  await gateway.start("saguin -c saguin.yaml");
}

/** Types what the head of the example says to type first. */
async function startExample(gateway: Gateway, name: string): Promise<void> {
  const first = [...shipped(`fixtures/${name}`).matchAll(/^# {3}(\S.*)$/gm)].map(([, it]) => it);
  await gateway.type(`cp "${CLONE}"/fixtures/*.yaml .; echo grafana:x:500: >>/etc/group
    mkdir /var/lib/saguin
    saguin() { printf '%s\\n' ${PASSWORD} ${PASSWORD} | /opt/bin/saguin "$@"; }
    ${first.join("\n")}`);
  await gateway.start(`saguin -c ${name}`);
}

async function makeRun(gateway: Gateway): Promise<void> {
  await gateway.type(`mkdir bin; ln -s /opt/bin/saguin bin
    for name in Makefile fixtures packaging src tests; do ln -s "${CLONE}/$name" .; done`);
  await gateway.start("make --old-file=bin/saguin run");
}

/** Starts the image's entry point with the image's file and variables. */
async function startImage(
  gateway: Gateway,
  variables: Record<string, string> = {},
  file = shipped("packaging/oci/saguin.yaml"),
): Promise<void> {
  const recipe = shipped("packaging/oci/Containerfile");
  const words = [
    ...[...recipe.matchAll(/^ENV (.*)/gm)].flatMap(([, pairs]) => pairs.split(" ")),
    ...Object.entries(variables).map((pair) => pair.join("=")),
    ...JSON.parse(/^ENTRYPOINT (.*)/m.exec(recipe)![1]),
  ];
  const secret = variables.SAGUIN_PASSWORD_FILE ?? "/run/unused";
  await gateway.type(`mkdir /etc/saguin /var/lib/saguin; ln -s /opt/bin/saguin /usr/bin
    install -D -t /usr/share/saguin "${CLONE}/packaging/cgroup.sh"
    echo ${PASSWORD} | install -D -m 600 /dev/stdin ${secret}`);
  gateway.machine.write("/etc/saguin/saguin.yaml", file);
  await gateway.start(`env ${words.map((word) => `'${word}'`).join(" ")}`);
}

async function convert(gateway: Gateway, prepare: string): Promise<void> {
  await gateway.type(`mkdir /etc/mosquitto /var/lib/mosquitto; ${prepare}
    saguin --from-mosquitto /etc/mosquitto/mosquitto.conf --output .`);
  await gateway.start("saguin -c saguin.yaml");
}

const WAYS: [name: string, start: (gateway: Gateway) => Promise<void>, Outcomes][] = [
  ["no file", (gateway) => gateway.start("saguin"), LOCAL],
  ["no file, and SAGUIN_BIND", (gateway) => gateway.start("SAGUIN_BIND=* saguin"), MQTT_WITH_LOGIN],
  ["a minimal file", (gateway) => startWith(gateway, "broker: {amqp: {}, http: {}}"), {
    ...LOCAL,
    ...all("unreachable", 5672, 9884),
  }],
  ["a file that spells out its storage", (gateway) =>
    startWith(
      gateway,
      "broker: {id: a, storage: {default: a, default_retention_period: 7d, " +
        "default_retention_bytes: 1GiB, providers: {a: {type: sqlite, file_path: a.db}}}}",
    ), LOCAL],
  ["make run", makeRun, LOCAL],
  ["make run with the copy of an earlier quickstart", async (gateway) => {
    await gateway.type(`mkdir run; sed -e 's|/var/lib/saguin|/srv/site/run|' \\
      -e 's|127.0.0.1:1883 .*|":1883" # all interfaces; 127.0.0.1:1883 admits only this machine|' \\
      "${CLONE}/fixtures/quickstart.yaml" >run/saguin.yaml; grep -q 'all interfaces' run/saguin.yaml`);
    await makeRun(gateway);
  }, LOCAL],
  ["--init", async (gateway) => {
    assert.match(await gateway.type("saguin --init ."), /password \w{20}/);
    await gateway.start("saguin -c saguin.yaml");
  }, MQTT_WITH_LOGIN],
  ["the archive", async (gateway) => {
    await gateway.type("mkdir /var/lib/saguin");
    await gateway.start(`cd "${DOWNLOAD}"; ./saguin -c saguin.yaml`);
  }, LOCAL],
  ["the package", (gateway) => installPackage(gateway.machine), LOCAL],
  ["the setup", async (gateway) => {
    assert.match(await gateway.type(`cd "${DOWNLOAD}"; ./saguin-setup`), /password \w{20}/);
  }, { ...MQTT_WITH_LOGIN, 8883: "refused" }],
  ["the image", async (gateway) => {
    await startImage(gateway);
    const lines = gateway.log.match(/.*SAGUIN_USER and SAGUIN_PASSWORD.*ALLOW_ANONYMOUS=true.*/g);
    assert.match(lines![0], /a listener admits nobody/);
  }, MQTT_WITH_LOGIN],
  ["the image with compose.yaml", (gateway) =>
    startImage(
      gateway,
      parse(shipped("fixtures/containers/compose.yaml")).services.saguin.environment,
    ), all("refused", 1883, 9883)],
  ["the image with kubernetes.yaml", (gateway) => {
    const [files, , set] = parseAllDocuments(shipped("fixtures/containers/kubernetes.yaml"))
      .map((document) => document.toJS());
    const variables = set.spec.template.spec.containers[0].env.map((it) => [it.name, it.value]);
    return startImage(gateway, Object.fromEntries(variables), files.data["saguin.yaml"]);
  }, all("refused", 1883, 9883)],
  [
    "the converter, from a file that names only a listener",
    (gateway) => convert(gateway, "echo listener 1883 >/etc/mosquitto/mosquitto.conf"),
    all("refused", 1883),
  ],
  [
    "the converter, from a file with allow_anonymous true",
    (gateway) => convert(gateway, `cp "${CLONE}"/fixtures/mosquitto/house/* /etc/mosquitto`),
    all("admitted", 1883, 9001),
  ],
];

for (const { name } of Deno.readDirSync(`${CLONE}/fixtures`)) {
  if (!/(?<!\.acl)\.yaml$/.test(name)) continue;
  WAYS.push([name, (gateway) => startExample(gateway, name), EXAMPLES[name]]);
}

Deno.test("in every way to start, a stranger gets only what the file says, and the log has no secret", async (t) => {
  for (const [name, start, expected] of WAYS) {
    await t.step(name, async () => {
      await using gateway = await Gateway.boot();
      await start(gateway);
      await gateway.logs(/Recovered .*\n/);
      assert.deepEqual(await gateway.visit(), expected);
      await gateway.expectNoSecretInLog();
    });
  }
});

const CLIENT_PORTS = [1883, 8883, 8083, 8084, 5672, 5671, 9884, 9885];

/** Every kind of listener for clients, with and without TLS, on every interface. */
function everyListener(more: object): string {
  const tls = { cert_file: "a.pem", key_file: "a.key" };
  const pair = (plain: number, secure: number) => [
    { name: `at-${plain}`, address: `:${plain}`, ...more },
    { name: `at-${secure}`, address: `:${secure}`, tls, ...more },
  ];
  return JSON.stringify({
    broker: {
      mqtt: { listen: { tcp: pair(1883, 8883), ws: pair(8083, 8084) } },
      amqp: { listen: { tcp: pair(5672, 5671) } },
      http: { listen: { tcp: pair(9884, 9885) } },
    },
  });
}

Deno.test("the stranger gets in at every kind of listener, but only while allow_anonymous is written", async () => {
  await using gateway = await Gateway.boot();
  await gateway.type(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \\
    -days 900 -subj /CN=gateway -addext subjectAltName=IP:192.0.2.7 -keyout a.key -out a.pem`);
  const expect = async (outcome: Outcome) =>
    assert.deepEqual(await gateway.visit(), { ...LOCAL, ...all(outcome, ...CLIENT_PORTS) });
  await startWith(gateway, everyListener({}));
  await expect("refused");
  for (const [allow_anonymous, outcome] of [[true, "admitted"], [undefined, "refused"]] as const) {
    gateway.machine.write("/srv/site/saguin.yaml", everyListener({ allow_anonymous }));
    await gateway.reload();
    await expect(outcome);
  }
});

Deno.test("the stranger gets into a page whose password it guesses", async () => {
  await using gateway = await Gateway.boot();
  await startImage(gateway, { SAGUIN_USER: "guest", SAGUIN_PASSWORD: "guest" });
  assert.deepEqual(await gateway.visit(), all("admitted", 1883, 9883));
});

Deno.test("an imported guest logs in from the loopback, and not from another machine", async () => {
  await using gateway = await Gateway.boot();
  const everything = { configure: ".*", write: ".*", read: ".*" };
  const definitions = {
    users: [{
      name: "guest",
      password: "guest",
      hashing_algorithm: "rabbit_password_hashing_sha256",
    }],
    vhosts: [{ name: "/" }],
    permissions: [{ user: "guest", vhost: "/", ...everything }],
  };
  gateway.machine.write("/srv/site/definitions.json", JSON.stringify(definitions));
  await startWith(
    gateway,
    "broker: {amqp: {definitions_file: definitions.json, " +
      "listen: {tcp: {address: ':5672', allow_anonymous: true}}}}",
  );
  assert.deepEqual(await gateway.visit(), { ...LOCAL, 5672: "refused" });
  await gateway.logs(/guest logs in only from the loopback/);
  assert.equal((await gateway.visit("from this machine"))[5672], "admitted");
});
