/** What a webhook needs in order to reach a phone: a first state, patience and clear refusals. */
import assert from "node:assert/strict";
import { excerptOf } from "../../src/bridge/webhook/excerpt.ts";
import { AlertSite } from "../alerts/site.ts";
import { until } from "../support/wait.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, numbered, publish } from "./sites.ts";

const EXISTING = { send_existing_values: true };

Deno.test("a webhook begins with the firing alerts that its rules allow", async () => {
  using phone = new Receiver();
  const leak = { table: "zigbee", value: "wet", equals: true };
  await using site = await AlertSite.start({ rules: { leak, other: leak } });
  const report = (name: string, wet: boolean) => site.publish([`zigbee/${name}`, { wet }]);
  const expect = async (...names: string[]) => {
    await until(`${names}`, async () =>
      phone.accepted.length >= names.length &&
      (await site.get("bridges")).bridges.every(({ lag_records }) => lag_records === 0));
    const topics = phone.accepted.splice(0).map(({ topic }) => topic);
    assert.deepEqual(topics.sort(), names.map((name) => `$SYS/alerts/leak/zigbee/${name}`));
  };
  await report("a", true);
  await report("b", true);
  await report("b", false);
  await until("all changes", async () => (await site.told()).length === 6);

  phone.answer = () => 503;
  const bridges = { phone: phone.webhook(["$SYS/alerts/leak/#"], EXISTING) };
  site.document.bridges = bridges;
  await site.reload();
  await until("a first try", () => phone.posts.length > 0);
  await site.restart("kill");
  phone.answer = () => 200;
  await expect("a");

  await site.restart("stop");
  await report("c", true);
  await expect("c");

  bridges.phone.peer += "/corrected";
  await site.reload();
  await expect("a", "c");

  delete site.document.bridges;
  await site.reload();
  await report("d", true);
  site.document.bridges = bridges;
  await site.reload();
  await expect("a", "c", "d");
});

Deno.test("stored values go only to a webhook that asks, and never follow a change", async () => {
  using asking = new Receiver();
  using plain = new Receiver();
  await using site = await BridgeSite.start({});
  const topics = [...numbered(50, (n) => `state/${n}`), ...numbered(50, (n) => `kept/${n}`)];
  const set = (some: string[], payload: string) =>
    publish(site, ...some.map((topic) => ({ topic, payload, qos: 1, retain: true })));
  await set(topics, "old");
  const filters = ["state/#", "kept/#"];
  await site.reload({
    bridges: { asking: asking.webhook(filters, EXISTING), plain: plain.webhook(filters) },
  });
  const changed = topics.filter((_, n) => n % 2 === 0);
  await set(changed, "new");
  const last = topics.map((topic) => `${topic}=${changed.includes(topic) ? "new" : "old"}`);
  const lines = await asking.upTo(...last);
  assert.deepEqual(topics.map((it) => lines.findLast((line) => line.startsWith(`${it}=`))), last);
  assert.equal((await plain.upTo(...changed.map((it) => `${it}=new`))).length, changed.length);
});

Deno.test("H3.16 a 429 slows later requests, and each refusal is quoted", async () => {
  using phone = new Receiver();
  const keys = { format: "raw", retry_min: "200ms", retry_max: "200ms" };
  const hook = phone.webhook(["log/#"], { ...keys, headers: { "x-key": "Bearer tk_hush1" } });
  hook.peer += "/hush2?chat_id=hush3";
  phone.answer = ({ url, headers, body }, response) => {
    const status = phone.posts.length < 3 ? 429 : String(body) === "bad" ? 400 : 200;
    const echo = `${url} ${headers["x-key"]} ${phone.posts.length}`;
    response.writeHead(status).end(`chat\nnot found ${echo}`);
  };
  await using site = await BridgeSite.start({ bridges: { hook } });
  await publish(site, "log/a=1", "log/a=2", "log/a=bad");
  await site.said(/answered 400 \(it said: chat not found /);
  const times = phone.posts.map(({ atMs }) => atMs);
  assert.ok(times[3] - times[2] > 150 && times[4] - times[3] > 150, `${times}`);
  const { lines } = site.broker;
  assert.equal(lines.filter((line) => line.includes("429 (it said: chat")).length, 1);
  const shown = await site.get("/v1/operations/bridges");
  assert.match(shown, /chat not found/);
  assert.doesNotMatch(shown + lines, /hush/);
});

Deno.test("an excerpt is one short line, however the answer repeats a secret", () => {
  const url = new URL("https://me:hush%2F1@a.example/bot12345678:hush-2/hüsh?key=hush+3&hush4==");
  const excerpt = (text: string) => excerptOf(new TextEncoder().encode(text), url, ["hush5"]);
  const echoes = [
    url.href,
    url.href.toUpperCase(),
    decodeURIComponent(url.href),
    encodeURIComponent(url.href),
    url.href.replaceAll("/", "&#x2F;"),
    "token 12345678 \\u002Fh\\u00fcsh hush5",
    `${"x".repeat(195)} 12345678`,
  ];
  for (const echo of echoes) assert.doesNotMatch(excerpt(echo), /sh|1234/i);
  assert.equal(excerpt(" no\r\nkey\x1b[0m 100% "), "no key\\u001b[0m 100%");
  assert.equal(excerpt("x".repeat(70_000)).length, 203);
});
