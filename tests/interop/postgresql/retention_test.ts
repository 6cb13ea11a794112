import assert from "node:assert/strict";
import { appended, message, submit } from "../../storage/conformance/subject.ts";
import { serverOfFile } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("retention goes by offset, also when newer records fill the pages that a vacuum has freed", async () => {
  await using opened = await openProvider(server);
  const events = opened.provider.append("events");
  const publish = (count: number, timestamp: bigint) =>
    submit(
      opened.provider,
      Array.from({ length: count }, () => appended(events, message("t", "x", { timestamp }))),
    );
  await publish(2_500, 1_000n);
  await publish(1, 6_000n);
  await publish(500, 9_000n);
  await events.trim(5_000n, undefined);
  await opened.sql("VACUUM records");
  await publish(2_500, 9_000n);
  await events.trim(7_000n, undefined);
  assert.equal(events.floor(), 2_502);
});
