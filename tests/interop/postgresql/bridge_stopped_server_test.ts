import assert from "node:assert/strict";
import { healed } from "../../bridge/disks.ts";
import { BadLink } from "../../bridge/peers.ts";
import { BridgeSite, publish, rule, to } from "../../bridge/sites.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("D18.56 a gateway does not wait for a stopped server that has none of its records", async () => {
  await using centre = await BridgeSite.start({
    otherProviders: () =>
      `far: {type: postgresql, url: "${server.url}", schema: ${server.schema()}}`,
    channels: "log: {type: append}\norders: {type: append, storage: far}",
  });
  using link = new BadLink(centre);
  await using gateway = await BridgeSite.start({
    bridges: { up: to(link, [rule("out", "log/#")]) },
  });
  await publish(gateway, "log/a=1");
  await healed(gateway);
  // After a restart, the centre has no note in memory.
  link.open = false;
  await centre.crash();
  await server.pause(async () => {
    link.open = true;
    await publish(gateway, "log/a=2");
    await gateway.bridge(({ sent }) => sent === 2);
  });
  assert.deepEqual(gateway.broker.lines.filter((line) => /cannot ask its peer/.test(line)), []);
});
