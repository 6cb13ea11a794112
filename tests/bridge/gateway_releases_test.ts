/** Releases that know no reports, at either end of a bridge. */
import assert from "node:assert/strict";
import { hasHistory, releasedCommand } from "../support/releases.ts";
import { sleep, until } from "../support/wait.ts";
import { LIST, TappedLink } from "./gateways.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

/** Returns the bytes of the cheapest of some lone readings, since the first ones set the link up. */
async function readingBytes(from: BridgeSite, link: BadLink, topic: string): Promise<number> {
  const costs = [];
  for (let n = 1; n <= 8; n++) {
    // The time since the last reading takes a byte less if it is very short.
    await sleep(150);
    const before = link.bytes;
    await publish(from, `${topic}=${n}`);
    await from.bridge(({ sent }) => sent === n);
    costs.push(link.bytes - before);
  }
  return Math.min(...costs);
}

for (const [version, commit] of [["0.4.0", "0ae012c6"], ["0.5.0", "391b364c"]]) {
  Deno.test(`D18.70 ${version} works at either end, is listed, and sends no cheaper reading`, {
    ignore: !hasHistory(),
  }, async () => {
    await using centre = await BridgeSite.start();
    using oldLink = new BadLink(centre);
    using newLink = new BadLink(centre);
    await using old = await BridgeSite.start({
      command: releasedCommand(commit),
      bridges: { up: to(oldLink, [rule("out", "log/#")], { client_id: "old" }) },
    });
    using toOld = new TappedLink(old);
    await using today = await BridgeSite.start({
      bridges: {
        up: to(newLink, [rule("out", "log/#")], { client_id: "new" }),
        toOld: to(toOld, [rule("out", "orders/#")]),
      },
    });
    await Promise.all([old.bridge(), today.bridge()]);
    const before = await readingBytes(old, oldLink, "log/a");
    const now = await readingBytes(today, newLink, "log/b");
    assert.ok(now <= before, `a reading took ${before} bytes, and takes ${now}`);

    using atOld = await Ear.at(old, "orders/#");
    await publish(today, "orders/a=1");
    await atOld.upTo(["orders/a=1"]);
    assert.deepEqual(toOld.reports, []);

    const listed = async () =>
      JSON.parse(await centre.get(`/v1/operations/${LIST}?filter=old`)).rows[0];
    assert.partialDeepStrictEqual(
      await listed(),
      { state: "connected", trouble: "old", version, lag_records: null, problems: null },
    );
    await old.broker.kill();
    await until("the absence", async () => (await listed()).state === "down");
  });
}
