import assert from "node:assert/strict";
import { jsonLines, siteOn } from "../cli/channels/site.ts";
import { outcomeOf } from "../support/in_process.ts";
import { InProcessServer, SECOND } from "../support/server.ts";

Deno.test("the page and --channels count deleted keys as records, but not as values", async () => {
  await using server = await InProcessServer.start({ channels: "doors: {type: latest}" });
  const counts = async () => {
    await server.time.pass(SECOND);
    const [{ records, values }] = (await server.answer("overview/channels")).rows;
    return { records, values };
  };
  await server.publish(["doors/a", "shut"], ["doors/b", "open"], ["doors/c", "open"]);
  assert.deepEqual(await counts(), { records: 3, values: 3 });
  await server.publish(["doors/b", ""], ["doors/c", ""]);
  assert.deepEqual(await counts(), { records: 3, values: 1 });
  const { stdout } = await outcomeOf(["--channels", server.place.database]);
  assert.match(stdout, /^doors \(latest\): 1 value, 2 deleted keys, /);
  await server.publish(["doors/b", "shut"]);
  assert.deepEqual(await counts(), { records: 3, values: 2 });
});

Deno.test("--channels tells the values of a snapshot from its deleted keys", async () => {
  using site = siteOn("memory", "log: {type: latest}");
  await site.imports(
    "log",
    jsonLines(["", "1"].map((payload, n) => ({ topic: `log/${n}`, payload }))),
  );
  const [{ records, values }] = await site.lists();
  assert.deepEqual({ records, values }, { records: 2, values: 1 });
});

Deno.test("channels of all types are sorted by the number that the page shows", async () => {
  await using server = await InProcessServer.start({
    channels: "doors: {type: latest}\nlog: {type: append}",
  });
  await server.publish(["doors/a", "open"], ["doors/b", "open"], ["log/a", "1"]);
  await server.publish(["doors/a", ""], ["doors/b", ""]);
  await server.time.pass(SECOND);
  const [first, second] = (await server.answer("overview/channels?sort=-values")).rows;
  assert.deepEqual([first.channel, first.values, second.values], ["log", 1, 0]);
});
