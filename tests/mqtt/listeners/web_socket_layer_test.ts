import assert from "node:assert/strict";
import { webSocketLayer } from "../../../src/mqtt/listeners/web_socket_layer.ts";
import { ManualTime, RecordingLog } from "../../broker/rig.ts";
import { upgradeRequest } from "./clients.ts";
import { Pipe } from "../../listeners/pipe.ts";

/** The ws layer over a pipe that has received `request` and takes nothing for now. */
function layered(request: Uint8Array) {
  const pipe = new Pipe();
  let release!: () => void;
  pipe.held = new Promise((resolve) => release = resolve);
  pipe.receive(request);
  let closings = 0;
  const layer = webSocketLayer(() => ({ sameOrigin: true, allowedOrigins: [] }));
  const carried = layer(
    { link: pipe, address: "peer", certified: true, proved: "name" },
    {
      log: new RecordingLog(),
      timers: new ManualTime(),
      listener: "ws",
      closing: () => closings++,
    },
  );
  return { pipe, carried, release, closings: () => closings };
}

Deno.test("a request that is not upgraded has given its place back before it is answered", async () => {
  const { pipe, carried, release, closings } = layered(
    new TextEncoder().encode("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
  );
  await new Promise((resolve) => setTimeout(resolve, 20));
  assert.equal(closings(), 1);
  assert.equal(pipe.written.length, 0);
  release();
  assert.equal(await carried, undefined);
  assert.match(new TextDecoder().decode(pipe.written[0]), /^HTTP\/1\.1 426 /);
});

Deno.test("an upgraded connection keeps its place, its address and its proved name", async () => {
  const { carried, release, closings } = layered(upgradeRequest());
  release();
  const { address, proved } = (await carried)!;
  assert.deepEqual([address, proved, closings()], ["peer", "name", 0]);
});

Deno.test("a peer that is gone before its answer is nobody's connection", async () => {
  const { pipe, carried, release } = layered(upgradeRequest());
  await new Promise((resolve) => setTimeout(resolve, 20));
  pipe.close();
  release();
  assert.equal(await carried, undefined);
});
