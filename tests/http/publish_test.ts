/** Publishing and reading values over HTTP, against the executable. */
import assert from "node:assert/strict";
import { HTTP_CATALOGUE } from "../operations/catalogue.ts";
import { encodePublish } from "../support/mqtt_bytes.ts";
import { until } from "../support/wait.ts";
import { Gateway, headOf } from "./gateway.ts";

const LARGEST = 64 * 1024;
const text = (bytes: Uint8Array | undefined) => new TextDecoder().decode(bytes);

Deno.test("publishes and values over HTTP", async (test) => {
  await using gateway = await Gateway.start(
    {},
    {
      provider: "sqlite",
      channels: `log: {type: append}
state: {type: latest}
jobs: {type: queue}
small: {type: append, max_bytes: ${2 * LARGEST}}`,
      limits: `max_message_size: ${LARGEST}\nmax_header_count: 3`,
      mqtt: "sys_interval: 10s",
      ingest: 'routes: ["rows/#:readings"]',
    },
  );
  const { guarded } = gateway;
  const emqx = (body: unknown, route = "") =>
    gateway.post(`/api/v5/publish${route}`, JSON.stringify(body));

  await test.step("a publish reaches channels of all kinds, and gets its offset", async () => {
    for (const [channel, offset] of [["log", 1], ["log", 2], ["state", 1], ["jobs", 1]] as const) {
      const { status, json } = await gateway.post(`/v1/topics/${channel}/a`, `at ${offset}`);
      assert.deepEqual([status, json.channel, json.offset], [200, channel, offset]);
    }
    using client = await guarded.client("reader");
    await guarded.subscribe(client, "log/a");
    await client.expectPublish("log/a", "at 1");
    await client.expectPublish("log/a", "at 2");
    using worker = await guarded.client("worker");
    await guarded.subscribe(worker, "$saguin/queue/jobs");
    await worker.expectPublish("jobs/a", "at 1");
  });

  await test.step("a table has the row when the publish is answered", async () => {
    assert.equal((await gateway.post("/v1/topics/rows/a", '{"t": 21.5}')).status, 200);
    assert.match((await gateway.operations("/v1/operations/ingest/readings")).body, /21\.5/);
  });

  await test.step("a full channel refuses with 507", async () => {
    const statuses = [];
    for (let i = 0; i < 4; i++) {
      statuses.push((await gateway.post("/v1/topics/small/a", "x".repeat(50_000))).status);
    }
    assert.deepEqual(statuses, [200, 200, 507, 507]);
  });

  await test.step("a publish that nobody takes gets 202", async () => {
    const { status, json } = await gateway.post("/v1/topics/nobody", "x");
    assert.deepEqual([status, json.reason_code], [202, 16]);
  });

  await test.step("parameters become the QoS and the properties of MQTT 5", async () => {
    using client = await guarded.client("properties");
    await guarded.subscribe(client, "live", 2, 2);
    const query = "qos=2&response_topic=re%2Fply&correlation_data_base64=AP8%3D" +
      "&message_expiry_interval=600&payload_format_indicator=1" +
      "&user_property=a:1:2&user_property=a:%C3%A9%2B";
    const headers = { "Content-Type": "text/csv" };
    const answer = await gateway.ask("POST", `/v1/topics/live?${query}`, { body: "1,2", headers });
    assert.equal(answer.status, 200);
    const { qos, properties } = await client.expectPublish("live", "1,2");
    assert.deepEqual(
      [qos, properties.contentType, properties.responseTopic, properties.payloadFormat],
      [2, "text/csv", "re/ply", 1],
    );
    assert.deepEqual([...properties.correlationData!], [0, 255]);
    assert.deepEqual(properties.userProperties, [["a", "1:2"], ["a", "é+"]]);
    assert.ok(properties.messageExpiry! > 0);
  });

  await test.step("H1.2 a topic is percent-decoded once, and is never normalised", async () => {
    using client = await guarded.client("topics");
    await guarded.subscribe(client, "+/odd/#");
    for (
      const [written, topic] of [
        ["/odd//a/", "/odd//a/"],
        ["x/odd/../.", "x/odd/../."],
        ["x%2Fodd%2F..%2Fb", "x/odd/../b"],
        ["x/odd/100%25%2541", "x/odd/100%%41"],
        ["x/odd/why%3F%20e%CC%81", "x/odd/why? e\u0301"],
      ]
    ) {
      assert.equal((await gateway.post(`/v1/topics/${written}?qos=0`, "x")).json.topic, topic);
      await client.expectPublish(topic, "x");
    }
  });

  await test.step("H1.2 what cannot be published is refused with its reason", async () => {
    const four = "user_property=a:b&".repeat(4);
    for (
      const [written, status, reason] of [
        ["", 400, /at least one character/],
        ["a/+", 400, /wildcard/],
        ["a/%23", 400, /wildcard/],
        ["a%00", 400, /NUL/],
        ["100%", 400, /%25/],
        ["%FF", 400, /UTF-8/],
        ["what?now", 400, /%3F/],
        ["a".repeat(1025), 400, /max_topic_length/],
        ["a?qos=3", 400, /qos is/],
        ["a?qos=1&qos=0", 400, /more than once/],
        ["a?retain=yes", 400, /retain is/],
        ["a?content_type=%FF", 400, /UTF-8/],
        ["a?content_type=%00", 400, /MQTT forbids/],
        ["a?response_topic=%23", 400, /wildcard/],
        ["a?message_expiry_interval=4294967296", 400, /whole number/],
        ["a?user_property=saguin-via:x", 400, /saguin-id/],
        [`a?${four}`, 413, /max_header_count/],
        ["$SYS/broker/version", 403, /\$SYS/],
        ["$saguin/sessions/disconnect", 400, /control topic/],
        ["$saguin/queue/jobs/response", 400, /control topic/],
        ["$share/g/a", 400, /\$share/],
        ["jobs/__dlq/a", 403, /from its queue only/],
      ] as const
    ) {
      const answer = await gateway.post(`/v1/topics/${written}`, "x");
      assert.equal(answer.status, status, written);
      assert.match(answer.json.reason, reason);
    }
    const notText = await gateway.post(
      "/v1/topics/a?payload_format_indicator=1",
      Uint8Array.of(255),
    );
    assert.deepEqual([notText.status, notText.json.reason_code], [400, 0x99]);
    const zipped = { body: "x", headers: { "Content-Encoding": "gzip" } };
    assert.equal((await gateway.ask("POST", "/v1/topics/a", zipped)).status, 415);
  });

  await test.step("the largest message is the largest that MQTT 5 takes", async () => {
    const packet = { topic: "state/big", qos: 1, packetId: 1 };
    const around = encodePublish({ ...packet, payload: new Uint8Array(60_000) }).length - 60_000;
    const payload = new Uint8Array(LARGEST - around).fill(7);
    assert.equal((await gateway.post("/v1/topics/state/big", payload)).status, 200);
    assert.deepEqual((await gateway.get("/v1/topics/state/big")).bytes, payload);
    for (const size of [payload.length + 1, 3 * 1024 * 1024]) {
      const { status, json } = await gateway.post("/v1/topics/state/big", new Uint8Array(size));
      assert.deepEqual([status, json.reason_code], [413, 0x95]);
    }
  });

  await test.step("a topic's value is its retained message, value or newest record", async () => {
    await gateway.post("/v1/topics/kept?retain=true&user_property=a:b", "retained");
    await gateway.post("/v1/topics/log/b", "another topic");
    for (const [topic, value] of [["kept", "retained"], ["state/a", "at 1"], ["log/a", "at 2"]]) {
      assert.equal((await gateway.get(`/v1/topics/${topic}`)).body, value);
    }
    assert.equal((await gateway.get("/v1/topics/log/a")).headers.get("saguin-offset"), "2");
    assert.match((await gateway.get("/v1/topics/$SYS/broker/version")).body, /^saguin version/);
    const { json } = await gateway.get("/v1/topics/kept?format=json");
    assert.deepEqual([json.payload, json.properties.user_properties], ["retained", [["a", "b"]]]);
    const head = await gateway.ask("HEAD", "/v1/topics/kept");
    assert.equal(head.headers.get("content-length"), "8");
    assert.equal((await gateway.get("/v1/topics/jobs/a")).status, 409);
    await gateway.post("/v1/topics/kept?retain=False", "");
    assert.equal((await gateway.get("/v1/topics/kept")).body, "retained");
    await gateway.post("/v1/topics/kept?retain=True", "");
    await gateway.post("/v1/topics/state/a", "");
    await gateway.post("/v1/topics/brief?retain=true&message_expiry_interval=1", "x");
    for (const topic of ["kept", "state/a", "log/none", "live", "$SYS/none"]) {
      assert.equal((await gateway.get(`/v1/topics/${topic}`)).status, 404, topic);
    }
    await until("its expiry", async () => (await gateway.get("/v1/topics/brief")).status === 404);
  });

  await test.step("a value never runs as a page, and a property adds no header", async () => {
    for (
      const [type, sent] of [
        ["text/html", "application/octet-stream"],
        ["image/svg+xml", "application/octet-stream"],
        ["text/javascript", "application/octet-stream"],
        ["text/plain, text/html", "application/octet-stream"],
        ["text/plain\r\nSet-Cookie: a=b", "application/octet-stream"],
        ["text/plain\n", "application/octet-stream"],
        ["text/plain; charset=utf-8", "text/plain; charset=utf-8"],
      ]
    ) {
      await gateway.post(`/v1/topics/state/page?content_type=${encodeURIComponent(type)}`, "<b>");
      const { headers, body } = await gateway.get("/v1/topics/state/page");
      assert.deepEqual([headers.get("content-type"), body], [sent, "<b>"]);
      assert.equal(headers.get("set-cookie"), undefined);
      assert.equal(headers.get("x-content-type-options"), "nosniff");
      assert.match(headers.get("content-security-policy")!, /sandbox/);
    }
  });

  await test.step("EMQX's route takes its fields and gives its answers", async () => {
    using client = await guarded.client("emqx");
    await guarded.subscribe(client, "e");
    const properties = { correlation_data: "c", user_properties: { a: "b" }, content_type: "t" };
    const message = { topic: "e", payload: "aGk=", payload_encoding: "base64", qos: 1, properties };
    const taken = await emqx(message);
    assert.deepEqual([taken.status, Object.keys(taken.json)], [200, ["id"]]);
    const got = await client.expectPublish("e", "hi");
    assert.deepEqual(
      [got.qos, text(got.properties.correlationData), got.properties.userProperties],
      [1, "c", [["a", "b"]]],
    );
    for (
      const [fields, status, code, words] of [
        [{ topic: "nobody" }, 202, 16, "no_matching_subscribers"],
        [{ topic: "a/#" }, 400, 144, "topic_name_invalid"],
        [{ payload: "x".repeat(LARGEST) }, 400, 151, "packet_too_large"],
        [{ payload: "!", payload_encoding: "base64" }, 400, 131, "decode_base64_payload_failed"],
        [{ topic: "$SYS/a" }, 403, 135, "not_authorized"],
      ] as const
    ) {
      const { status: got, json } = await emqx({ topic: "e", payload: "", ...fields });
      assert.deepEqual([got, json.reason_code, json.message], [status, code, words]);
    }
    assert.equal((await emqx({ topic: "e", payload: "eA==", encoding: "base64" })).status, 400);
    for (const body of [[], { topic: "e" }, { ...message, qos: 3 }, { ...message, retain: 1 }]) {
      const { status, json } = await emqx(body);
      assert.deepEqual([status, json.code], [400, "BAD_REQUEST"]);
    }
  });

  await test.step("a bulk request keeps its order, and a refusal shows in its status", async () => {
    const messages = Array.from({ length: 300 }, (_, i) => ({ topic: "log/n", payload: `${i}` }));
    assert.equal((await emqx([...messages, { topic: "#", payload: "" }], "/bulk")).status, 400);
    const all = await emqx(messages, "/bulk");
    assert.deepEqual([all.status, all.json.length], [200, 300]);
    const page = await fetch(
      `http://127.0.0.1:${gateway.port}/v1/channels/log/records?filter=log/n`,
    );
    const { records } = await page.json() as { records: { id: string; payload: string }[] };
    assert.deepEqual(records.map(({ payload }) => payload), messages.map(({ payload }) => payload));
    assert.deepEqual(records.map(({ id }) => ({ id })), all.json);
    const some = [messages[0], { topic: "nobody", payload: "" }];
    assert.equal((await emqx(some, "/bulk")).status, 202);
    const refused = await emqx([...some, { topic: "$SYS/a", payload: "" }], "/bulk");
    assert.equal(refused.status, 403);
    assert.deepEqual(refused.json.map(Object.keys).map(([key]: string[]) => key), [
      "id",
      "reason_code",
      "reason_code",
    ]);
  });

  await test.step("bodies come in chunks or after 100 Continue, on one connection", async () => {
    using http = await gateway.open();
    const post = (headers: Record<string, string>) =>
      headOf("POST", "/v1/topics/state/c", { headers });
    const get = headOf("GET", "/v1/topics/state/c");
    const chunks = "3;note=a\r\nabc\r\nA\r\n0123456789\r\n0\r\nTrailer: x\r\n\r\n";
    for (const byte of post({ "Transfer-Encoding": "chunked" }) + chunks) await http.write(byte);
    await http.write(get + post({ "Content-Length": "2" }) + "de" + get);
    assert.equal((await http.answer()).status, 200);
    assert.equal((await http.answer()).body, "abc0123456789");
    assert.equal((await http.answer()).status, 200);
    assert.equal((await http.answer()).body, "de");
    await http.write(post({ "Content-Length": "1", "Expect": "100-continue" }));
    assert.equal((await http.answer()).status, 100);
    await http.write("f");
    assert.equal((await http.answer()).status, 200);
    await http.write(post({ "Content-Length": "9999999", "Expect": "100-continue" }));
    assert.equal((await http.answer()).status, 413);
  });

  await test.step("a line break after a body, as println sends it, is no request", async () => {
    using http = await gateway.open();
    const post = headOf("POST", "/v1/topics/state/line", { headers: { "Content-Length": "1" } });
    for (const body of ["a", "b"]) {
      await http.write(`${post}${body}\r\n`);
      assert.equal((await http.answer()).status, 200);
    }
  });

  await test.step("a body that is badly framed or cut off publishes nothing", async () => {
    const chunked = { "Transfer-Encoding": "chunked" };
    for (
      const [headers, body, status] of [
        [{ ...chunked, "Content-Length": "5" }, "0\r\n\r\n", 400],
        [{ "Transfer-Encoding": "gzip, chunked" }, "0\r\n\r\n", 501],
        [chunked, "1\nx\n0\n\n", 400],
        [chunked, "1\r\nxy\r\n0\r\n\r\n", 400],
        [chunked, "-1\r\n", 400],
        [chunked, "fffffff\r\n", 413],
        [{ "Content-Length": "+1" }, "x", 411],
      ] as const
    ) {
      using http = await gateway.open();
      await http.write(headOf("POST", "/v1/topics/state/c", { headers }) + body);
      const answer = await http.answer();
      assert.deepEqual([answer.status, answer.headers.get("connection")], [status, "close"], body);
    }
    const holds = async () =>
      (await gateway.operations("/v1/operations/memory")).body.includes("http_bodies");
    {
      using http = await gateway.open();
      const headers = { "Content-Length": "60000" };
      await http.write(headOf("POST", "/v1/topics/state/c", { headers }) + "x".repeat(50_000));
      await until("the body to be counted", holds);
    }
    await until("the body to be let go", async () => !await holds());
    assert.equal((await gateway.get("/v1/topics/state/c")).body, "f");
  });

  await test.step("requests are counted by route and status", async () => {
    const { body } = await gateway.operations("/metrics");
    assert.match(
      body,
      /^saguin_http_requests_total\{route="\/v1\/topics\/\{topic\}",status="202"\} 2$/m,
    );
    for (const [name, type] of HTTP_CATALOGUE) assert.ok(body.includes(`# TYPE ${name} ${type}\n`));
  });
});
