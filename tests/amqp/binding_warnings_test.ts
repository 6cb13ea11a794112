/** What `--check-config` says of users who probably cannot bind to `amq.topic`. */
import assert from "node:assert/strict";
import { bindingWarnings } from "../../src/auth/acl/file/binding_warnings.ts";
import { acl, cheapHash } from "../auth/support.ts";
import { configurationText, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { AmqpHouse } from "./support/house.ts";

const CHANNELS = "events: {type: append, filter: plant/#}\njobs: {type: queue, filter: work}";
const QUEUES = '{amqp: "*", allow: [configure, write, read]}';
const EVERYTHING = '{topic: "#", allow: [read]}, {channel: "events", allow: [read]}, ' +
  '{channel: "jobs__dlq", allow: [read]}';

function aclText(rules: string): string {
  return `roles: {erp: [{broker: amqp, allow: [connect]}, ${rules}],
    device: [{topic: x, allow: [write]}]}\nusers: {ann: [erp], bob: [erp], press: [device]}`;
}

Deno.test("the rules that a role lacks are named, and adding them ends the warning", async () => {
  await using house = await AmqpHouse.open({ channels: CHANNELS });
  const { configuration } = house.house;
  const named = (rules: string) =>
    bindingWarnings(configuration, acl(aclText(rules), configuration))
      .map((warning) => warning.split("add to the role: ")[1]);
  const cases: [rules: string, missing?: string][] = [
    [""],
    ["{topic: a/#, allow: [read]}, {topic: a/b, allow: [write]}"],
    ["{topic: a/#, allow: [write]}"],
    [
      `${QUEUES}, {channel: events, filter: plant/%u/#, allow: [write]}`,
      '{channel: "events", filter: "plant/%u/#", allow: [read]}',
    ],
    ["{amqp: amq.topic, allow: [read]}, {topic: a/%c, allow: [read]}", EVERYTHING],
    [QUEUES],
    [`${QUEUES}, {topic: a, allow: [read]}, {topic: b, allow: [write]}`],
    [`${QUEUES}, {topic: b, allow: [write]}`, '{topic: "b", allow: [read]}'],
    ["{amqp: amq.topic, allow: [read]}", EVERYTHING],
  ];
  for (const [rules, missing] of cases) {
    assert.deepEqual(named(rules), missing === undefined ? [] : [missing], rules);
    if (missing !== undefined) assert.deepEqual(named(`${rules}, ${missing}`), [], rules);
  }
});

Deno.test("--check-config prints the warning where topics cross, and still succeeds", async () => {
  const place = temporaryPlace();
  const { directory } = place;
  Deno.writeTextFileSync(
    `${directory}/acl`,
    aclText(`${QUEUES}, {channel: events, allow: [write]}`),
  );
  Deno.writeTextFileSync(`${directory}/users`, `ann:${cheapHash("a")}\n`, { mode: 0o600 });
  const check = async (crossing: boolean) => {
    Deno.writeTextFileSync(
      `${directory}/saguin.yaml`,
      configurationText(place, {
        channels: CHANNELS,
        mqtt: `password_file: ${directory}/users\nacl_file: ${directory}/acl`,
        broker: `amqp: {crossing: ${crossing}, listen: {tcp: {address: "127.0.0.1:5672"}}}`,
      }),
    );
    const { code, stderr } = await runToEnd(["--check-config", `${directory}/saguin.yaml`]);
    assert.equal(code, 0);
    return stderr;
  };
  try {
    assert.match(
      await check(true),
      /^warning: .*role erp .*\{channel: "events", allow: \[read\]\}\n$/,
    );
    assert.equal(await check(false), "");
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
