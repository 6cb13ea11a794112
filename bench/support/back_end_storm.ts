/**
 * A reconnect storm through a login back end, beside the same storm without one. Every device has
 * its own name and password, the broker has its default limits, and it remembers no answer when the
 * storm begins.
 */
import { BrokerProcess, configurationText } from "../../tests/support/broker_process.ts";
import { sleep, until } from "../../tests/support/wait.ts";
import { BenchClient } from "./client.ts";
import { processorSeconds, residentBytes, table, whole } from "./measure.ts";

/** Devices that connect at a time. More would only overflow the kernel's queue of connections. */
const ABREAST = 1_000;

/** The default `max_connect_rate` allows a burst of this size, and earns it back in this time. */
const BURST = { connections: 1_000, ms: 2_000 };

/** The keys of `broker.auth.http` for a back end at an origin. */
const SETUPS: Readonly<Record<string, ((origin: string) => string) | undefined>> = {
  "no back end": undefined,
  "emqx": (origin) => `dialect: emqx, url: "${origin}/user"`,
  "go-auth with superuser_url": (origin) =>
    `dialect: go-auth, response: status, url: "${origin}/user", superuser_url: "${origin}/superuser"`,
};

/** Connects every device once. A device that is refused does not try again. */
async function connectAll(port: number, devices: number) {
  const clients: BenchClient[] = [];
  let next = 0;
  await Promise.all(Array.from({ length: ABREAST }, async () => {
    while (next < devices) {
      const user = `device-${next++}`;
      const wish = { clientId: user, expiry: 3_600, login: { user, password: `of ${user}` } };
      await BenchClient.open(port, { level: 5, ...wish }).then(
        (client) => clients.push(client),
        (error) => console.error(`${user}: ${error}`),
      );
    }
  }));
  return clients;
}

async function storm(devices: number, delayMs: number, keys?: (origin: string) => string) {
  let questions = 0;
  let [open, mostOpen] = [0, 0];
  await using backEnd = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { username, password } = await request.json();
      questions++;
      mostOpen = Math.max(mostOpen, ++open);
      await sleep(delayMs);
      open--;
      const allowed = password === `of ${username}`;
      return Response.json({ result: allowed ? "allow" : "deny" }, { status: allowed ? 200 : 403 });
    },
  );
  const auth = keys && `auth: {http: {${keys(`http://127.0.0.1:${backEnd.addr.port}`)}}}`;
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: auth })
  );
  for (const client of await connectAll(broker.port, devices)) client.close();
  const left = () => broker.lines.filter((line) => line.includes("a client disconnected")).length;
  await until("the devices to be gone", () => left() >= devices, 60_000, 100);
  broker.signal("SIGHUP");
  await broker.line(/msg="?reloaded/);
  if (2 * devices > BURST.connections) await sleep(BURST.ms);

  questions = mostOpen = 0;
  const [began, cpu] = [performance.now(), processorSeconds(broker.pid)];
  const clients = await connectAll(broker.port, devices);
  const result = {
    seconds: (performance.now() - began) / 1_000,
    resumed: clients.filter(({ sessionPresent }) => sessionPresent).length,
    questions,
    mostOpen,
    cpuMicros: (processorSeconds(broker.pid) - cpu) * 1e6 / devices,
    resident: residentBytes(broker.pid),
  };
  for (const client of clients) client.close();
  return result;
}

/** Prints the table. Returns false if a device did not get its session back. */
export async function compareBackEnds(devices: number, delayMs: number): Promise<boolean> {
  const results = [];
  for (const [name, keys] of Object.entries(SETUPS)) {
    console.error(`${name}: ${whole(devices)} devices ...`);
    results.push({ name, ...await storm(devices, delayMs, keys) });
  }
  const [{ seconds: without }] = results;
  console.log(`\n${whole(devices)} devices reconnect, and a back end takes ${delayMs} ms\n`);
  console.log(table(
    ["", "resumed", "questions", "at once", "seconds", "ratio", "cpu us a login", "resident MiB"],
    results.map(({ name, resumed, questions, mostOpen, seconds, cpuMicros, resident }) => [
      name,
      whole(resumed),
      whole(questions),
      whole(mostOpen),
      seconds.toFixed(2),
      (seconds / without).toFixed(2),
      whole(cpuMicros),
      whole(resident / 1024 ** 2),
    ]),
  ));
  const paced = Math.max(0, devices / BURST.connections - 1) * BURST.ms / 1_000;
  console.log(
    `\nThe default max_connect_rate admits them in ${paced.toFixed(1)} s at the earliest.`,
  );
  return results.every(({ resumed }) => resumed === devices);
}
