/** The right to read a certificate is the right to read its birth. */
import assert from "node:assert/strict";
import { status, TestBackEnd } from "../auth/http/back_end.ts";
import { Receiver } from "../bridge/receiver.ts";
import { BridgeSite, publish } from "../bridge/sites.ts";
import { Gateway } from "../http/gateway.ts";
import { left, subscribed, taken } from "../support/clients.ts";
import { acl, Guarded, SECRET } from "../support/guarded.ts";
import { basic } from "../support/http.ts";
import { WireClient } from "../support/wire.ts";
import { AWARE, C } from "./aware.ts";

const NOT_AUTHORIZED = 0x87;
const GROUPS = ["dairy", "mill", "stored"];
const birthOf = (group: string) => `spBv1.0/${group}/NBIRTH/n`;
const reads = (topic: string) => `{topic: "${topic}", allow: [read]}`;

/** Returns the groups whose certificates come before that of the group `end`, which all may read. */
async function groupsHeard(client: WireClient): Promise<string[]> {
  for (const groups = [];;) {
    const group = (await taken(client)).topic.split("/")[3];
    if (group === "end") return groups.sort();
    groups.push(group);
  }
}

Deno.test("N93 a reader gets a certificate only if it may read the birth", async (t) => {
  const readers = {
    host: [[reads("spBv1.0/#")], ["dairy", "mill"]],
    dairy: [[reads("spBv1.0/dairy/#"), reads("$sparkplug/#")], ["dairy"]],
    curious: [[reads("$sparkplug/#")], []],
    clerk: [["{channel: stored, allow: [read]}"], ["stored"]],
    barred: [[reads("#"), '{topic: "spBv1.0/mill/#", deny: [read]}'], ["dairy"]],
  };
  const aclOf = (changes = {}) =>
    acl({
      node: ['{topic: "#", allow: [write]}', "{channel: stored, allow: [write]}"],
      denied: [reads("#"), '{topic: "$sparkplug/#", deny: [read]}'],
      ...Object.fromEntries(
        Object.entries({ ...readers, ...changes })
          .map(([user, [rules]]) => [user, [...rules, reads("spBv1.0/end/#")]]),
      ),
    });
  await using gateway = await Gateway.start(
    { users: ["node", "denied", ...Object.keys(readers)], acl: aclOf(), mqtt: AWARE },
    { channels: 'stored: {type: append, filter: "spBv1.0/stored/#"}' },
  );
  const { guarded } = gateway;
  using node = await guarded.client("node");
  const bear = async (groups: readonly string[]) => {
    for (const group of groups) await guarded.publish(node, birthOf(group), group);
  };
  await bear(GROUPS);

  await t.step("as a retained message, live, and in a shared subscription", async () => {
    for (const [user, [, expected]] of Object.entries(readers)) {
      using plain = await guarded.client(user);
      await guarded.subscribe(plain, user === "host" ? "$sparkplug/#" : `${C}#`);
      using member = await guarded.client(user, { clientId: "member" });
      await guarded.subscribe(member, `$share/${user}/${C}spBv1.0/+/NBIRTH/+`);
      await bear(["end"]);
      // The retained certificate of the marker may be the first, so both rounds are counted.
      await bear([...GROUPS, "end"]);
      const heard = [];
      for (let ends = user === "host" ? 2 : 3; ends > 0; ends--) {
        heard.push(...await groupsHeard(plain));
      }
      assert.deepEqual(heard.sort(), [...expected, ...expected].sort(), user);
      assert.deepEqual(
        [await groupsHeard(member), await groupsHeard(member)],
        [[], expected],
        user,
      );
    }
    using denied = await guarded.client("denied");
    await guarded.subscribe(denied, `${C}#`, NOT_AUTHORIZED);
  });

  await t.step("over HTTP", async () => {
    const statusOf = async (user: string, group: string, method = "GET") => {
      const url = `http://127.0.0.1:${gateway.port}/v1/topics/${C}${birthOf(group)}`;
      const answer = await fetch(url, { method, headers: basic(user, SECRET) });
      await answer.body?.cancel();
      return answer.status;
    };
    assert.equal(await statusOf("host", "mill"), 200);
    assert.equal(await statusOf("dairy", "mill"), 403);
    assert.equal(await statusOf("denied", "mill"), 403);
    assert.equal(await statusOf("node", "mill", "POST"), 403);
  });

  await t.step("in a stored session, by the rights at the time of delivery", async () => {
    const durable = { cleanStart: false, properties: { sessionExpiry: 3_600 } };
    const before = await guarded.client("host", durable);
    await before.subscribe({ subscriptions: [{ filter: `${C}#`, qos: 1, retainHandling: 2 }] });
    await before.expectSuback(1, [1]);
    await before.disconnect();
    await bear([...GROUPS, "end"]);
    await guarded.reload({ acl: aclOf({ host: [[reads("spBv1.0/mill/#")]] }) });
    using after = await guarded.client("host", durable);
    assert.deepEqual(await groupsHeard(after), ["mill"]);
  });
});

Deno.test("N93 a login back end is asked about the birth, and not about its certificate", async () => {
  await using backEnd = new TestBackEnd(({ fields: { topic = "", acc } }) =>
    status(acc === 2 || /^$|^spBv1.0\/(dairy|end)\//.test(`${topic}`) ? 200 : 401)
  );
  const urls = `url: "${backEnd.origin}/user", acl_url: "${backEnd.origin}/acl"`;
  await using guarded = await Guarded.start(
    { mqtt: AWARE },
    { broker: `auth: {http: {dialect: go-auth, ${urls}}}` },
  );
  using node = await guarded.client("node");
  for (const group of GROUPS) await guarded.publish(node, birthOf(group), group);
  using host = await guarded.client("host");
  await guarded.subscribe(host, `${C}#`);
  for (const group of [...GROUPS, "end"]) await guarded.publish(node, birthOf(group), group);
  const heard = await groupsHeard(host);
  assert.deepEqual([...new Set(heard)], ["dairy"]);
  assert.ok(backEnd.questions.every(({ fields }) => !`${fields.topic}`.includes("$sparkplug")));
});

for (const how of ["reload", "crash"] as const) {
  Deno.test(`N93 queued certificates reach nobody after a ${how} has switched them off`, async () => {
    using receiver = new Receiver();
    receiver.answer = () => 503;
    const plan = (curious: string, mqtt?: string) => ({
      provider: "sqlite" as const,
      mqtt,
      users: ["curious"],
      listener: "allow_anonymous: true",
      acl: `roles:
  node: [{topic: "#", allow: [write]}, {topic: "$sparkplug/#", allow: [write]}]
  curious: [${reads("$sparkplug/#")}, ${reads(curious)}]
users: {curious: [curious]}
anonymous: [node]`,
      bridges: { hook: receiver.webhook([`${C}#`], { local_user: "curious" }) },
    });
    await using site = await BridgeSite.start(plan("spBv1.0/#", AWARE));
    const connect = (clientId: string) =>
      WireClient.connected(site.port, {
        ...{ clientId, userName: "curious", password: SECRET },
        ...{ cleanStart: false, properties: { sessionExpiry: 3_600 } },
      });
    const filters = { offline: `${C}#`, member: `$share/g/${C}#`, unacknowledged: `${C}#` };
    using clients = new DisposableStack();
    for (const [id, filter] of Object.entries(filters)) {
      const client = clients.use(await connect(id));
      await subscribed(client, filter);
      if (id === "unacknowledged") {
        await publish(site, `${birthOf("mill")}=secret`);
        await client.expectPublish(C + birthOf("mill"));
      }
      await left(client);
    }
    await site.bridge(({ state }) => state === "down", "hook");

    await site[how](plan("other/#"));
    // A request that was on its way during the reload is still refused.
    const count = receiver.posts.length;
    receiver.answer = () => receiver.posts.length > count + 1 ? 200 : 503;
    const end = `${C}${birthOf("end")}=a client's own`;
    await publish(site, end);
    const heard = { hook: await receiver.upTo(end) };
    for (const id of Object.keys(filters)) {
      heard[id] = await groupsHeard(clients.use(await connect(id)));
    }
    assert.deepEqual(heard, { hook: [end], offline: [], member: [], unacknowledged: [] });
  });
}
