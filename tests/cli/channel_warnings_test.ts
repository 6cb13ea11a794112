/** What `--check-config` and a reload say before a channel takes rights or retained messages away. */
import assert from "node:assert/strict";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const BROKER = "broker: {mqtt: {password_file: users.passwd, acl_file: acl.yaml}}\n";
const KILN = { userName: "kiln", password: "secret" };
const CHANNELS = `channels:
  log: {type: append, filter: "sensors/{kiln,press}/log"}
  state: {type: latest, filter: sensors/+/state}
  jobs: {type: queue, filter: sensors/kiln/jobs/#}
`;

const rulesIn = (said: string) => said.match(/\{channel: .*?\]\}/g) ?? [];

for (const topic of ["#", "sensors/%u/#"]) {
  Deno.test(`the printed rules give back what channels take from the rule for ${topic}`, async () => {
    await using hour = new FirstHour();
    const acl = (more: string[]) =>
      hour.write(
        "acl.yaml",
        `roles: {device: [${[`{topic: "${topic}", allow: [read, write]}`, ...more]}], ` +
          `other: [{topic: elsewhere/#, allow: [write]}]}\nusers: {kiln: [device, other]}\n`,
      );
    await hour.type("./saguin --passwd add users.passwd kiln secret");
    acl([]);
    hour.write("saguin.yaml", BROKER);
    await hour.start("-c saguin.yaml");
    await hour.publish(KILN, "sensors/kiln/log", "deleted", true);
    await hour.publish(KILN, "sensors/kiln/state", "moved", true);

    hour.write("saguin.yaml", BROKER + CHANNELS);
    const checked = await hour.type("./saguin --check-config saguin.yaml");
    assert.deepEqual(checked.match(/channel \w+ would delete.*?;/g), [
      "channel log would delete 1 retained message, such as that of sensors/kiln/log;",
    ]);
    assert.doesNotMatch(checked, /role other/);
    const reloaded = await hour.reload();
    assert.deepEqual(rulesIn(reloaded), rulesIn(checked));
    assert.match(reloaded, /WARN.*will delete data after a wait" subject=retained:log/);
    await assert.rejects(hour.publish(KILN, "sensors/kiln/log", "refused"));

    acl(rulesIn(checked));
    // The retained message still waits for its deletion.
    assert.deepEqual(
      (await hour.type("./saguin --check-config saguin.yaml")).match(/(?<=^warning: )[^,]*/gm),
      ["channel log would delete 1 retained message"],
    );
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    for (const end of ["log", "jobs/a"]) await hour.publish(KILN, `sensors/kiln/${end}`, "1");
    await hour.publish(KILN, "sensors/kiln/state", "", true);
    using reader = await WireClient.connected(hour.port, { ...KILN, clientId: "reader" });
    const filter = topic.replace("%u", "kiln");
    await reader.subscribe({ packetId: 1, subscriptions: [{ filter, qos: 1 }] });
    await reader.expectSuback(1, [1]);
    if (topic !== "#") await assert.rejects(hour.publish(KILN, "sensors/press/log", "not its own"));
  });
}

Deno.test("a topic rule inside a channel is refused with the rule that replaces it", async () => {
  await using hour = new FirstHour();
  await hour.type("./saguin --passwd add users.passwd kiln secret");
  hour.write("saguin.yaml", BROKER + CHANNELS);
  const acl = (rule: string) => hour.write("acl.yaml", `roles: {a: [${rule}]}\nusers: {kiln: [a]}`);
  acl("{topic: sensors/%u/state, allow: [write]}");
  const [rule] = rulesIn(await hour.type("./saguin --check-config saguin.yaml", 1));
  assert.equal(rule, "{channel: 'state', filter: 'sensors/%u/state', allow: [write, delete]}");
  acl(rule);
  assert.doesNotMatch(await hour.type("./saguin --check-config saguin.yaml"), /warning/);
});

for (const provider of ["{}", "{type: memory, snapshot_dir: .}"]) {
  Deno.test(`a latest channel warns of retained messages past its retention, in ${provider}`, async () => {
    await using hour = new FirstHour();
    const broker = `broker: {storage: {default: a, providers: {a: ${provider}}}}\n`;
    const check = (period: string) => {
      const channels = `channels: {state: {type: latest, retention_period: ${period}}}`;
      hour.write("saguin.yaml", broker + channels);
      return hour.type("./saguin --check-config saguin.yaml");
    };
    hour.write("saguin.yaml", broker);
    await hour.start("-c saguin.yaml");
    await hour.publish({}, "state/door", "open", true);
    const published = Date.now();
    await hour.start("-c saguin.yaml");
    assert.doesNotMatch(await check("1d"), /would delete/);
    await until("the message is a second old", () => Date.now() > published + 1_100);
    assert.match(await check("1s"), /state would delete 1 retained .* retention_period: none/);
    assert.match(
      await hour.reload(),
      /WARN.*will delete data after a wait" subject=retained:state/,
    );
  });
}
