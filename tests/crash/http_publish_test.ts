/** Kills a broker while HTTP callers publish, and looks for every publish that was answered. */
import assert from "node:assert/strict";
import { Gateway } from "../http/gateway.ts";
import { until } from "../support/wait.ts";

Deno.test("an answered HTTP publish survives SIGKILL, at the offset that it was told", async () => {
  // Commits wait, so that an answer which left before its commit would be lost by the kill.
  await using gateway = await Gateway.start(
    {},
    {
      provider: "sqlite",
      providerKeys: "publish_commit_interval: 20ms\npublish_commit_max_records: 1000",
    },
  );
  const { broker } = gateway.guarded;
  const answered = new Map<string, number | undefined>();
  let sent = 0;
  for (let round = 1; round <= 3; round++) {
    let killing: Promise<void> | undefined;
    const publishers = Array.from({ length: 6 }, async (_, i) => {
      while (killing === undefined) {
        const topic = `${["log", "state", "retained"][i % 3]}/${++sent}`;
        const message = JSON.stringify({ topic, payload: topic, retain: true });
        const answer =
          await (i < 3
            ? gateway.post(`/v1/topics/${topic}?retain=true`, topic)
            : gateway.post("/api/v5/publish", message)).catch((error) => {
              if (killing === undefined) {
                throw error;
              }
            });
        if (answer === undefined) {
          return;
        }
        assert.equal(answer.status, 200);
        answered.set(topic, answer.json.offset);
        if (answered.size >= 40 * round) {
          killing ??= broker.kill();
        }
      }
    });
    await Promise.all(publishers);
    await killing;
    const from = broker.lines.length;
    await broker.startAgain();
    await until("HTTP", () => broker.lines.slice(from).some((line) => /for HTTP/.test(line)));
    for (const [topic, offset] of answered) {
      const { body, headers } = await gateway.get(`/v1/topics/${topic}`);
      assert.equal(body, topic);
      if (offset !== undefined) assert.equal(headers.get("saguin-offset"), `${offset}`);
    }
  }
});
