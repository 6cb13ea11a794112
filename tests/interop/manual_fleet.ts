/** The centre and one gateway of fleet.md in the test's process, with the office's subscription. */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { example, examples } from "../manual/pages.ts";
import { InProcessServer } from "../support/server.ts";
import { ShellBroker, typed } from "../support/shell_broker.ts";
import { until } from "../support/wait.ts";
import { BadLink } from "../bridge/peers.ts";

const blocks = (heading: string) =>
  examples("rfcs/manual/fleet.md").filter((one) => one.heading === heading).map(({ text }) => text);

function install({ place }: InProcessServer, files: Record<string, string>): void {
  for (const [name, text] of Object.entries(files)) {
    const moved = text.replace("/var/lib/saguin/saguin.db", place.database)
      .replaceAll("/var/lib/saguin", place.directory);
    Deno.writeTextFileSync(`${place.directory}/${name}`, moved, { mode: 0o600 });
  }
}

/** Only paths and ports differ from the manual, and `centreKeys`, which go into the block `broker`. */
export async function manualFleet(centreKeys = "") {
  await using all = new AsyncDisposableStack();
  const centre = all.use(new InProcessServer());
  const link = all.use(new BadLink(centre));
  const gateway = all.use(new InProcessServer());
  const STEPS = example(
    "rfcs/manual/reference/by-hand.md",
    "Turn on TLS",
    "sh",
  );
  const made = await typed('sh -ec "$STEPS"', { cwd: centre.place.directory, env: { STEPS } });
  assert.equal(made.code, 0, made.output);
  const ca = Deno.readTextFileSync(`${centre.place.directory}/ca.pem`);
  const [centreFile, acl, , watch] = blocks("The centre");
  install(centre, {
    "saguin.yaml": centreFile.replace(":8883", `127.0.0.1:${centre.port}`).replace(
      "broker:",
      `$&\n  ${centreKeys}`,
    ),
    "acl.yaml": acl,
    "users.passwd": `office:${cheapHash("secret")}\ngw-north:${cheapHash("secret")}\n`,
  });
  install(gateway, {
    "saguin.yaml": blocks("Prepare an image")[0].replaceAll("SITE", "gw-north")
      .replace("centre.example:8883", `localhost:${link.port}`)
      .replace("broker:", `$&\n  mqtt: {listen: {tcp: {address: "127.0.0.1:${gateway.port}"}}}`),
    "ca.pem": ca,
    "centre.secret": "secret",
  });
  await centre.start();
  const command = watch.trim().replace("centre.example -p 8883", `localhost -p ${centre.port}`);
  const shell = { cwd: centre.place.directory, env: { PASSWORD: "secret" } };
  const office = all.use(await ShellBroker.start(`stdbuf -oL ${command} -d`, shell, /Subscribed/));
  await gateway.start();

  /** Lets the gateway's time pass until `test` holds. */
  const runUntil = <T>(what: string, test: () => T) =>
    until(what, async () => (await gateway.time.pass(250), test()), undefined, 20);
  let marks = 0;
  const catchUp = async () => {
    link.open = true;
    const mark = `mark ${marks++}`;
    await gateway.publish(["readings/boiler", mark]);
    await runUntil(mark, () => centre.payloads("readings").includes(mark));
    const unsent = "SELECT 1 FROM positions JOIN channels ON channel = name WHERE offset < next";
    await runUntil("the gateway's positions", () => gateway.sql(unsent).length === 0);
  };
  await catchUp();
  const parts = all.move();
  return {
    centre,
    gateway,
    /** The machine's own disk may be nearly full, so its alerts are left out. */
    get alerts(): { topic: string; state: string; text: string }[] {
      return [...office.output.matchAll(/^(\S+) (\{.*)\n/gm)]
        .map(([, topic, json]) => ({ ...JSON.parse(json), topic }))
        .filter(({ topic }) => !topic.includes("/disk/"));
    },
    catchUp,
    async cut() {
      const downs = () => JSON.stringify(gateway.log).split("bridge link down").length;
      const before = downs();
      link.open = false;
      link.cut();
      await until("the end of the link", () => downs() > before);
    },
    runUntil,
    [Symbol.asyncDispose]: () => parts.disposeAsync(),
  };
}
