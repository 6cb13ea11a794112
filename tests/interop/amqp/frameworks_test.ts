/** Frameworks that were written for RabbitMQ, unmodified, against a running broker. */
import assert from "node:assert/strict";
import { amqpBroker, HERE, ROOT, run } from "./support.ts";

const CELERY = [`${ROOT}.interop/amqp/python/bin/python`, `${HERE}celery_app.py`];
const NODE = ["node", `${HERE}node_frameworks.mjs`];
const CELERY_ENDS = ["retries 2", "ping [{'one@here': {'ok': 'pong'}}]", "shutdown 0"];

const CASES: Record<string, readonly [command: string[], expected: string[]]> = {
  "Celery: priorities, expires, rpc results, events, countdown, retry, remote control": [
    [...CELERY, "classic"],
    [
      "priorities [9, 5, 1]",
      "countdown 3",
      "behind eight that wait an hour 5",
      "scheduled 8",
      ...CELERY_ENDS,
    ],
  ],
  "Celery on quorum queues: delays in the broker, a chord": [
    [...CELERY, "quorum"],
    ["countdown celery_delayed_0 celery_delayed_1", "chord 12", ...CELERY_ENDS],
  ],
  "NestJS: requests by direct reply-to, and events": [
    [...NODE, "nest"],
    ["send 2 4 6", "emit hello"],
  ],
  "amqp-connection-manager: goes on over a new connection": [
    [...NODE, "manager"],
    ["connected", "connected again"],
  ],
  "Rascal: delayed retries, then a dead letter": [
    [...NODE, "rascal"],
    ["order 7 rejected after 3"],
  ],
  "amqplib: closes with publishes in its buffer": [[...NODE, "amqplib"], ["closed"]],
  "php-amqplib: logs in by AMQPLAIN and reads x-death": [
    ["php", `${HERE}client.php`],
    ["hello expired 1"],
  ],
  "aio-pika and aioamqp: calls, a transaction, the header of 0-9": [
    ["/usr/bin/python3", `${HERE}python_clients.py`],
    ["aio-pika rpc 42", "aioamqp committed"],
  ],
};

for (const [name, [[program, script, ...more], expected]] of Object.entries(CASES)) {
  Deno.test(name, async () => {
    const { process, port } = await amqpBroker();
    await using _ = process;
    assert.deepEqual(await run(program, script, `${port}`, ...more), expected);
    assert.deepEqual(process.lines.filter((line) => /ERROR|closed an AMQP/.test(line)), []);
  });
}
