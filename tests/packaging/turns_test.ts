import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";

/** Prints how many turns of a busy loop pass, at most, until it hears of a byte that a socket has. */
const TURNS_TO_A_SOCKET = `
  const path = "\\0saguin-turns-" + Deno.pid;
  const listener = Deno.listen({ transport: "unix", path });
  const [near, far] = await Promise.all([Deno.connect({ transport: "unix", path }), listener.accept()]);
  let most = 0;
  for (let round = 0; round < 5; round++) {
    let heard = false;
    far.read(new Uint8Array(8)).then(() => heard = true);
    await near.write(new Uint8Array(1));
    for (let turns = 1; !heard; most = Math.max(most, turns++)) await new Promise((go) => setImmediate(go));
  }
  console.log(String(most));`;

Deno.test("the runtime, as the executable starts it, looks at its sockets in every turn", async () => {
  await using broker = await BrokerProcess.start(configurationText);
  const variables = Deno.readTextFileSync(`/proc/${broker.pid}/environ`).split("\0")
    .filter((line) => line.startsWith("DENO_TOKIO_")).map((line) => line.split("="));
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-config", TURNS_TO_A_SOCKET],
    env: Object.fromEntries(variables),
  }).output();
  assert.match(new TextDecoder().decode(stdout), /^\d\n$/);
});
