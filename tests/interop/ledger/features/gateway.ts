/**
 * A gateway whose centre is the broker of the run, which keeps its readings only in a table. Before
 * each fault the gateway misses some acknowledgements, so it sends those messages again afterwards.
 * Once it is restored from a backup, and goes on with a wrong clock.
 */
import { type Backup, backUp, healed, restore } from "../../../bridge/disks.ts";
import { BadLink } from "../../../bridge/peers.ts";
import { BridgeSite, rule, to } from "../../../bridge/sites.ts";
import { setClock } from "../../../bridge/wrong_clock.ts";
import { PASSWORD, TRUSTED_USER } from "../clients/client.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import { MqttReader, within } from "../clients/mqtt_reader.ts";
import { type Area, Destination, type Stream } from "../ledger.ts";
import { type Feature, randomFor } from "../plan.ts";
import { QUERY_POLL_MS, type Run } from "../run.ts";

const meters: Area = { name: "meters", kind: "broadcast" };
const valves: Area = { name: "valves", kind: "broadcast", retain: true };
const STREAMS: Stream[] = [meters, valves].flatMap((area) =>
  ["a", "b"].map((label) => ({ topic: `${area.name}/north/q2/${label}`, area, qos: 2, label }))
);
const ROUNDS_OF_A_BURST = 5;

/** A new subscriber at the centre has to be sent the newest value of each valve. */
async function expectNewestValves(run: Run): Promise<void> {
  const name = "valves-newcomer";
  const terms = { name, takes: within([valves]), ordered: false, once: false };
  const destination = new Destination(run.ledger, terms);
  const options = { name, sessionExpiry: 0, filters: ["valves/#"], destination };
  const reader = await run.connect(new MqttReader(run, { ...options, qos: 1 }));
  const streams = STREAMS.filter(({ area }) => area === valves);
  await run.until("the values of the valves", () => destination.last.size === streams.length);
  for (const stream of streams) {
    const newest = run.ledger.possibleValues(stream).at(-1);
    if (destination.last.get(stream) !== newest) run.ledger.fail("a valve has gone back", newest);
  }
  await reader.leave();
}

export const gateway: Feature = {
  name: "gateway",
  configure(run) {
    run.hooks.configured.push(() => {
      const routes = [meters, valves].map(({ name }) => ({ filter: `${name}/#`, table: "sites" }));
      run.set("ingest.routes", [...run.get("ingest.routes") as object[] ?? [], ...routes]);
    });
  },
  async start(run) {
    const { ledger } = run;
    const link = run.cleanup.use(new BadLink(run.place));
    const password_file = `${run.place.directory}/gateway-password`;
    Deno.writeTextFileSync(password_file, PASSWORD, { mode: 0o600 });
    const rules = [rule("out", "meters/#"), rule("out", "valves/#")];
    const site = run.cleanup.use(
      await BridgeSite.start({
        channels: "meters: {type: append}",
        bridges: { up: to(link, rules, { user: TRUSTED_USER, password_file }) },
      }),
    );
    const options = { name: "north", port: site.port, sessionExpiry: 0 };
    const publisher = await run.connect(new MqttPublisher(run, options));
    const terms = { name: "the centre's table", takes: within([meters, valves]) };
    const table = ledger.destination({ ...terms, ordered: true, once: true });
    let lastId = 0;
    const read = async () => {
      const rows = await run.store.rows(
        `SELECT _id, _topic, CAST(doc AS TEXT) AS payload FROM sites WHERE _id > ${lastId} ORDER BY _id`,
      );
      for (const [id, topic, payload] of rows) {
        lastId = Number(id);
        table.receive(String(topic), String(payload), `(row ${id})`);
      }
    };
    const burst = async () => {
      await run.until("the gateway's publisher", () => publisher.online);
      for (let round = 0; round < ROUNDS_OF_A_BURST; round++) {
        for (const stream of STREAMS) publisher.publish(ledger.create(stream));
      }
      await run.until("the gateway's rows", async () => {
        await read();
        return publisher.unfinished === 0 && table.missing().length === 0;
      }, QUERY_POLL_MS);
    };
    const reconnect = async () => {
      link.open = true;
      await healed(site);
      await read();
    };

    await burst();
    let backup: Backup | undefined = await backUp(site);
    run.hooks.beforeFault.push(async () => {
      await reconnect();
      ledger.step("the gateway's messages are stored, but it gets no answers");
      const release = link.stall("down");
      await burst();
      link.open = false;
      link.cut();
      release();
    });
    run.hooks.settled.push(async () => {
      await reconnect();
      if (backup !== undefined) {
        const minutes = randomFor(run.plan.seed, "gateway's clock").pick([-60, 60]);
        ledger.step(`the gateway is restored, and its clock is off by ${minutes} minutes`);
        setClock(site, minutes);
        await restore(site, backup);
        backup = undefined;
        await reconnect();
        await expectNewestValves(run);
        await burst();
      }
      await expectNewestValves(run);
    });
  },
};
