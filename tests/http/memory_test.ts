/** Many HTTP callers at once stay within the memory limit, and each gets a clear answer. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Guarded, SECRET } from "../support/guarded.ts";
import { until } from "../support/wait.ts";
import { peakMib } from "../wire/memory/loads.ts";
import { Gateway, headOf } from "./gateway.ts";

const LIMIT_MIB = 250;
const CALLERS = 60;
const LARGE = new Uint8Array(10_000_000).fill(120);

/** Checks that some of the answers are 200, and that all others say when to try again. */
function assertServedOrPutOff(answers: { status: number; retryAfter: unknown }[]): void {
  assert.ok(answers.some(({ status }) => status === 200), "nobody was served");
  for (const { status, retryAfter } of answers) {
    if (status !== 200) assert.deepEqual([status, retryAfter], [503, "1"]);
  }
}

Deno.test("large messages of many callers", async (test) => {
  await using gateway = await Gateway.start(
    {},
    { provider: "sqlite", limits: `max_message_size: 16MiB\nmemory: ${LIMIT_MIB}MiB` },
  );
  const together = <T>(call: (i: number) => Promise<T>) =>
    Promise.all(Array.from({ length: CALLERS }, (_, i) => call(i)));
  const store = (topic: string) =>
    until("room", async () => (await gateway.post(`/v1/topics/${topic}`, LARGE)).status === 200);
  const assertWithinLimit = () => {
    const peak = peakMib(gateway.guarded.broker.pid);
    assert.ok(peak < 1.1 * LIMIT_MIB, `the peak was ${peak} MiB`);
  };
  const get = async (topic: string) => {
    const { status, headers, body } = await fetch(
      `http://127.0.0.1:${gateway.port}/v1/topics/${topic}`,
    );
    let length = 0;
    for await (const piece of body!) length += piece.length;
    if (status === 200) assert.equal(length, LARGE.length);
    return { status, retryAfter: headers.get("retry-after") };
  };

  await test.step("some uploads succeed, and the others are told to try again", async () => {
    const headers = { "Content-Length": `${LARGE.length}` };
    const connections = await together(() => gateway.open());
    // All uploads have begun before the first one ends.
    await together(async (i) => {
      await connections[i].write(headOf("POST", `/v1/topics/state/${i}`, { headers }));
      await connections[i].write(LARGE.subarray(0, LARGE.length / 2));
    });
    assertServedOrPutOff(
      await together(async (i) => {
        using http = connections[i];
        await http.write(LARGE.subarray(LARGE.length / 2));
        const { status, headers } = await http.answer();
        return { status, retryAfter: headers.get("retry-after") };
      }),
    );
    assertWithinLimit();
  });

  await test.step("a large message gets through EMQX's route too", async () => {
    const body = JSON.stringify({ topic: "state/e", qos: 1, payload: "x".repeat(LARGE.length) });
    await until("room", async () => (await gateway.post("/api/v5/publish", body)).status === 200);
    assertWithinLimit();
  });

  for (const channel of ["state", "log"]) {
    await test.step(`large values of the channel ${channel} are read within the limit`, async () => {
      for (const topic of [0, 1, 2]) await store(`${channel}/${topic}`);
      assertServedOrPutOff(await together((i) => get(`${channel}/${i % 3}`)));
      assertWithinLimit();
    });
  }

  await test.step("readers of large records take turns, and each gets an answer", async () => {
    for (let topic = 3; topic < 6; topic++) await store(`log/${topic}`);
    const page = async (offset: number) => {
      const { status, headers, body } = await fetch(
        `http://127.0.0.1:${gateway.port}/v1/channels/log/records?limit=1&from=${offset}`,
      );
      await body!.pipeTo(new WritableStream());
      return { status, retryAfter: headers.get("retry-after") };
    };
    assertServedOrPutOff(await Promise.all(Array.from({ length: 6 }, (_, i) => page(1 + i))));
  });

  await test.step("a value's memory is released when its callers have it", async () => {
    await until("no value to be held", async () => {
      return !await gateway.holds("http_values");
    });
  });
});

/** Returns an Argon2id hash of `SECRET` that takes this much memory to check. */
async function argon2(kib: number): Promise<string> {
  const nonce = Buffer.from("twelve bytes");
  const algorithm = { name: "Argon2id", memory: kib, passes: 1, parallelism: 1, nonce };
  const secret = Buffer.from(SECRET);
  const key = await crypto.subtle.importKey("raw-secret" as "raw", secret, "Argon2id", false, [
    "deriveBits",
  ]);
  const digest = Buffer.from(await crypto.subtle.deriveBits(algorithm, key, 192));
  return `$argon2id$v=19$m=${kib},t=1,p=1$${nonce.toString("base64")}$${digest.toString("base64")}`;
}

Deno.test("a password whose hash is costly", async (test) => {
  await using gateway = await Gateway.start(
    { users: ["ann"] },
    { limits: `memory: ${LIMIT_MIB}MiB` },
  );
  const { guarded } = gateway;
  Deno.writeTextFileSync(`${guarded.broker.directory}/passwords`, `ann:${await argon2(65_536)}\n`);
  await guarded.reload({});

  await test.step("a bulk request checks it once, whatever client ids it names", async () => {
    // A check for each of these would take minutes.
    const messages = Array.from({ length: 3_000 }, (_, i) => {
      return { topic: "nobody", payload: "", clientid: `device-${i}` };
    });
    const answer = await gateway.post("/api/v5/publish/bulk", JSON.stringify(messages), "ann");
    assert.deepEqual([answer.status, answer.json.length], [202, messages.length]);
  });

  await test.step("checks of Argon2id count against the memory limit, and take turns", async () => {
    const logIn = async (clientId: string) => {
      using _client = await guarded.client("ann", { clientId });
    };
    let isCounted = false;
    const logins = ["a", "b", "c", "d"].map(async (clientId) => {
      do await logIn(clientId); while (!isCounted);
    });
    const counted = until("a check to be counted", () => gateway.holds("password_checks"));
    await Promise.all([counted.finally(() => isCounted = true), ...logins]);
    const peak = peakMib(guarded.broker.pid);
    assert.ok(peak < LIMIT_MIB, `the peak was ${peak} MiB`);
  });
});

Deno.test("a hash that does not fit into the memory limit is not checked", async () => {
  await using guarded = await Guarded.start({ users: ["ann"] }, { limits: "memory: 96MiB" });
  Deno.writeTextFileSync(`${guarded.broker.directory}/passwords`, `ann:${await argon2(65_536)}\n`);
  await guarded.reload({});
  await guarded.broker.line(/a password hash needs over a third of the memory limit/);
  await guarded.refused(0x89, "ann");
  await guarded.broker.line(/Argon2id hash cannot be checked.*broker\.limits\.memory/);
});

Deno.test("L14 the warning about memory names the room that is kept for a login", async () => {
  await using guarded = await Guarded.start({ users: ["ann"] }, { limits: "memory: 256MiB" });
  Deno.writeTextFileSync(`${guarded.broker.directory}/passwords`, `ann:${await argon2(65_536)}\n`);
  await guarded.reload({});
  using clients = new DisposableStack();
  const warning = () =>
    guarded.broker.lines.find((line) => line.includes('near its memory limit"'));
  // Each client leaves a PUBLISH of a megabyte unfinished.
  const unfinished = new Uint8Array(900_000);
  unfinished.set([0x30, 0xff, 0xff, 0x3e]);
  for (let n = 0; n < 400 && warning() === undefined; n++) {
    await clients.use(await guarded.client("ann", { clientId: `c${n}` })).send(unfinished);
  }
  assert.match(warning(), /kept_for_login=\d{8}/);
});
