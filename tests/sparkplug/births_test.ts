/** What the broker does with Sparkplug births, as dead-node.md says: aliases, certificates and rebirths. */
import assert from "node:assert/strict";
import { INT32, sparkplug } from "../ingest/sparkplug.ts";
import { InProcessServer, MINUTE, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";

const keys = (text: string) => `sparkplug: {${text}}`;
const OPTIONS = {
  mqtt: keys("certificates: true, request_rebirth: true"),
  channels: 'commands: {type: append, filter: "spBv1.0/+/NCMD/+", start: tail}',
  ingest: `routes:
- filter: spBv1.0/#
  table: t
  payload: sparkplug
  levels: {kind: 3, node: 4}
  columns: {temp: {type: REAL, from: metrics.T}}`,
};

const AT = Date.UTC(2026, 0, 2);
const birth = (node: string, int: number): Sent => [
  `spBv1.0/g/NBIRTH/${node}`,
  sparkplug(AT + int, { name: "T", alias: 7, type: INT32, int }),
];
const data = (
  node: string,
  int: number,
): Sent => [`spBv1.0/g/NDATA/${node}`, sparkplug(AT + int, { alias: 7, int })];
const death = (node: string): Sent => [`spBv1.0/g/NDEATH/${node}`, sparkplug(AT)];

Deno.test("N90 the newest birth of each sender is its certificate, until the key is switched off", async () => {
  await using server = await InProcessServer.start(OPTIONS);
  const certificates = () =>
    server.sql(
      "SELECT topic || ' ' || lower(hex(payload)) FROM latest_values WHERE topic GLOB '$sparkplug/*' AND length(payload) ORDER BY 1",
    );
  const certificateOf = ([topic, payload]: Sent) =>
    `$sparkplug/certificates/${topic} ${(payload as Uint8Array).toHex()}`;
  await server.publish(birth("a", 1), birth("b", 2), birth("a", 3), data("a", 4), death("b"));
  await server.restart();
  assert.deepEqual(certificates(), [birth("a", 3), birth("b", 2)].map(certificateOf));

  await server.reload({ mqtt: keys("certificates: false") });
  await until("the deletion of the certificates", () => certificates().length === 0);
});

Deno.test("aliases are read by the last birth, also after a restart, and data after a death is a problem", async () => {
  await using server = await InProcessServer.start(OPTIONS);
  await server.publish(birth("a", 1), data("a", 2), data("b", 3));
  await server.restart();
  await server.publish(data("a", 4));
  assert.deepEqual(server.sql("SELECT temp FROM t WHERE kind = 'NDATA' ORDER BY _id"), [
    2,
    null,
    4,
  ]);

  await server.publish(birth("b", 5), death("a"));
  const isDead = async (node: string) =>
    (await server.answer(`ingest/t/devices?by=_sender&topic=spBv1.0/g/%2B/${node}`)).rows[0]._dead;
  assert.deepEqual([await isDead("a"), await isDead("b")], [1, 0]);
  await server.publish(data("a", 6));
  assert.equal((await server.problems("missed_birth")).length, 1);
  await server.publish(birth("a", 7));
  server.time.passAtOnce(MINUTE);
  assert.deepEqual(await server.problems("missed_birth"), []);
});

Deno.test("N94 a node with unknown aliases is asked at once, then after doubling waits, and not after its birth", async () => {
  await using server = await InProcessServer.start(OPTIONS);
  const began = server.now;
  for (let minute = 0; minute < 20; minute++) {
    if (minute === 10) await server.publish(birth("a", minute));
    await server.publish(data("a", minute));
    server.time.passAtOnce(MINUTE);
  }
  await server.stop();
  assert.deepEqual(
    server.sql(
      `SELECT topic || ' ' || ((timestamp / 1000000 - ${began}) / ${MINUTE}) FROM records WHERE channel = 'commands'`,
    ),
    [0, 1, 3, 7].map((minute) => `spBv1.0/g/NCMD/a ${minute}`),
  );
  assert.match(server.payloads("commands")[0], /Node Control\/Rebirth/);
});
