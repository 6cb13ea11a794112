import assert from "node:assert/strict";
import { temporaryPlace } from "../support/broker_process.ts";
import { serverCases } from "../support/certificate_cases.ts";
import { write } from "../support/tls_listeners.ts";
import { recordingServer } from "../support/tls_server.ts";
import { until } from "../support/wait.ts";
import { BridgeSite, rule } from "./sites.ts";

Deno.test("a bridge logs in only at a verified peer, whatever the environment says", async (t) => {
  await using stack = new AsyncDisposableStack();
  const place = temporaryPlace();
  const cases = serverCases();
  const servers = [];
  const bridges = {};
  for (const [i, { presented, trusted, host = "localhost" }] of cases.entries()) {
    servers.push(stack.use(await recordingServer(presented)));
    bridges[`b${i}`] = {
      peer: `tls://${host}:${servers[i].port}`,
      client_id: `b${i}`,
      user: "north",
      password_file: write(place, "password", "secret"),
      ca_file: write(place, `${i}.pem`, trusted),
      topics: [rule("out", `log/b${i}/#`)],
    };
  }
  Deno.env.set("NODE_TLS_REJECT_UNAUTHORIZED", "0");
  stack.defer(() => Deno.env.delete("NODE_TLS_REJECT_UNAUTHORIZED"));
  const { broker } = stack.use(await BridgeSite.start({ bridges }, place));
  for (const [i, { name, refused }] of cases.entries()) {
    await t.step(name, async () => {
      const { heard } = servers[i];
      const line = await broker.line(new RegExp(`cannot connect.* bridge=b${i} `));
      if (refused === undefined) return void await until(line, () => /secret/.test(heard[0]));
      assert.deepEqual(heard, []);
      assert.match(line, /the peer's certificate/);
      assert.match(line.replaceAll("\\", ""), refused);
    });
  }
});
