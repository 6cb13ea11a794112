import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { Webhook } from "standardwebhooks";
import { outcomeOf } from "../../src/bridge/webhook/outcome.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { SECRET } from "../support/guarded.ts";
import { checkHttpsCases } from "../support/https_cases.ts";
import { freePort } from "../support/ports.ts";
import { write } from "../support/tls_listeners.ts";
import { until } from "../support/wait.ts";
import { listening, relay } from "./peers.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, numbered, publish, rule, to } from "./sites.ts";

const newSecret = () => `whsec_${randomBytes(32).toString("base64")}`;
const verify = (secret, { body, headers }) =>
  new Webhook(secret).verify(body, headers, { jsonParse: false });

Deno.test("a broker with webhooks", async (t) => {
  await using stack = new AsyncDisposableStack();
  const place = temporaryPlace();
  const [batch, raw, failing, picky, small, far, guarded, slow, secure, fragile] = Array.from(
    { length: 10 },
    () => stack.use(new Receiver()),
  );
  const tunnels = [];
  const proxy = stack.use(
    listening(createServer((socket) =>
      socket.on("error", () => {}).once("data", (head) => {
        tunnels.push(String(head).split("\r")[0]);
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        relay(socket, far.port);
      })
    )),
  );
  // This receiver refuses by the head alone. Its answer is lost in a reset if the body has arrived.
  const abrupt = stack.use(
    listening(createServer((socket) =>
      socket.on("error", () => {}).once("data", (bytes) => {
        if (!String(bytes).endsWith("\r\n\r\n")) socket.destroy();
        else socket.end("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n");
      })
    )),
  );
  const root = Certified.authority("root");
  const [own, theirs] = ["gateway", "localhost"].map((it) =>
    root.issue({ commonName: it, dns: [it] })
  );
  const names = [];
  const front = stack.use(listening(
    createTlsServer(
      { cert: theirs.cert, key: theirs.key, ca: root.cert, requestCert: true },
      (socket) => {
        names.push(socket.getPeerCertificate().subject?.CN);
        relay(socket, secure.port);
      },
    ),
  ));
  const [first, second] = [newSecret(), newSecret()];
  const bridges = {
    batch: batch.webhook(["batch/#", "state/batch/#"], {
      peer: `http://north:p%40${SECRET}@127.0.0.1:${batch.port}/${SECRET}?key=${SECRET}`,
      signing_secret_file: write(place, "signing", `${first}\n`),
      headers: { "X-Key": SECRET },
    }),
    raw: raw.webhook(["raw/#"], {
      format: "raw",
      signing_secret: first,
      user: "south",
      password_file: write(place, "password", `${SECRET}\n`),
    }),
    failing: failing.webhook(["failing/#", "log/failing/#", "state/failing/#"]),
    picky: picky.webhook(["log/picky/#"]),
    small: small.webhook(["log/small/#"], { batch_records: 8, batch_bytes: "4KiB" }),
    far: far.webhook(["far/#"], {
      peer: "http://receiver.invalid/in",
      proxy: `http://127.0.0.1:${proxy.port}`,
    }),
    guarded: guarded.webhook([], {
      local_user: "hook",
      topics: ["log/guarded/#", "state/guarded/#", "guarded/#"].map((filter, at) => (
        { direction: "out", filter, topic: `${at}/$#` }
      )),
    }),
    fragile: fragile.webhook([], {
      topics: ["log/fragile/#", "state/fragile/#", "fragile/#"].map((filter) => (
        { direction: "out", filter, ...filter === "fragile/#" && { keep: "none" } }
      )),
    }),
    mistyped: slow.webhook(["unused/#"], { peer: `http://127.0.0.1:${freePort()}` }),
    abrupt: slow.webhook(["log/abrupt"], { peer: `http://127.0.0.1:${abrupt.port}` }),
    secure: secure.webhook(["secure/#"], {
      peer: `https://localhost:${front.port}`,
      ca_file: write(place, "ca", root.cert),
      cert_file: write(place, "cert", own.cert),
      key_file: write(place, "key", own.key),
    }),
    slow: slow.webhook(["slow/#"], { publish_timeout: "1s", keep: "none" }),
  };
  let wide_filters = "narrow";
  const plan = (...readable) => {
    const all = [{ topic: "#", allow: ["write"] }].concat(
      ["log", "state"].map((channel) => ({ channel, allow: ["write"] })),
    );
    const hook = readable.flatMap((name) => [
      { topic: `guarded/${name}`, allow: ["read"] },
      ...["log", "state"].map((channel) => (
        { channel, filter: `${channel}/guarded/${name}`, allow: ["read"] }
      )),
    ]);
    const users = { hook: { roles: ["hook"] } };
    const acl = { roles: { all, hook }, users, anonymous: ["all"], wide_filters };
    const files = { users: ["hook"], listener: "allow_anonymous: true", acl: JSON.stringify(acl) };
    // Some messages try to add a header with a line end.
    return { bridges, actions: true, mqtt: "control_characters: allow", ...files };
  };
  const site = stack.use(await BridgeSite.start(plan("a", "b"), place));
  const report = (name, wanted) => site.bridge(wanted, name);
  const properties = {
    contentType: "text/x\r\nX-Added: 1",
    responseTopic: "back",
    correlationData: Uint8Array.of(255),
    payloadFormat: 0,
    messageExpiry: 3_600,
    userProperties: [["Host", "elsewhere"], ["Host", 'é"']],
  };

  await t.step("an idle webhook is connected only if it could connect", async () => {
    const down = await report("mistyped", ({ state }) => state !== "connecting");
    assert.deepEqual([down.state, down.connected], ["down", false]);
    assert.match(down.reason, /refused/i);
    await report("raw", ({ state }) => state === "connected");
    assert.deepEqual(raw.posts, []);
  });

  await t.step("H3.2 a batch carries the whole message, and is the same after a kill", async () => {
    batch.answer = () => 500;
    const before = Date.now();
    await publish(site, {
      topic: "batch/é",
      payload: Uint8Array.of(0, 255),
      retain: true,
      properties,
    });
    await until("two tries", () => batch.posts.length > 1);
    await site.broker.kill();
    batch.answer = () => 202;
    await site.broker.startAgain();
    await batch.upTo("batch/é=AP8=");
    assert.equal(new Set(batch.posts.map(({ headers }) => headers["webhook-id"])).size, 1);
    const [{ id, time, ...rest }] = batch.accepted;
    assert.ok(id.length > 20 && time >= before - 1_000 && time <= Date.now() + 1_000);
    assert.deepEqual(rest, {
      topic: "batch/é",
      qos: 1,
      retain: true,
      payload: "AP8=",
      payload_encoding: "base64",
      properties: {
        content_type: properties.contentType,
        response_topic: "back",
        correlation_data: "/w==",
        payload_format_indicator: 0,
        message_expiry_interval: 3_600,
        user_properties: properties.userProperties,
      },
    });
    const { url, headers } = batch.posts.at(-1);
    assert.deepEqual(
      [url, headers.authorization, headers["x-key"], headers["content-type"]],
      [
        `/${SECRET}?key=${SECRET}`,
        `Basic ${btoa(`north:p@${SECRET}`)}`,
        SECRET,
        "application/json",
      ],
    );
  });

  await t.step("requests are signed with each secret, and never sent unsigned", async () => {
    verify(first, batch.posts.at(-1));
    assert.throws(() => verify(second, batch.posts.at(-1)));
    write(place, "signing", "half written");
    await site.reload(plan("a", "b"));
    const count = batch.posts.length;
    await publish(site, "state/batch/a=\ufeffé");
    await report("batch", ({ reason }) => /signing secrets/.test(reason));
    assert.equal(batch.posts.length, count);
    write(place, "signing", `${second}\r\n${first}\r\n`);
    await batch.upTo("state/batch/a=\ufeffé");
    for (const secret of [first, second]) verify(secret, batch.posts.at(-1));
  });

  await t.step("no topic or property of a bare message adds a header", async () => {
    const topic = "raw/../@é?#".replace("#", "\r\nX-Added: 1");
    await publish(
      site,
      { topic, payload: "{}", properties },
      { topic, payload: "{}" },
      { topic, payload: "" },
      { topic, payload: "a,b", properties: { contentType: "text/csv" } },
    );
    await until("four requests", () => raw.posts.length === 4);
    assert.deepEqual(raw.posts.map(({ body, headers }) => `${headers["content-type"]} ${body}`), [
      "application/json {}",
      "application/json {}",
      "text/plain; charset=utf-8 ",
      "text/csv a,b",
    ]);
    assert.equal(new Set(raw.posts.map(({ headers }) => headers["webhook-id"])).size, 4);
    const [{ url, headers }] = raw.posts;
    verify(first, raw.posts[0]);
    assert.deepEqual(
      [url, headers.host, decodeURIComponent(headers["saguin-topic"]), headers["x-added"]],
      ["/in", `127.0.0.1:${raw.port}`, topic, undefined],
    );
    assert.equal(headers.authorization, `Basic ${btoa(`south:${SECRET}`)}`);
  });

  await t.step("H3.5 a failure of the receiver parks and drops nothing", async () => {
    const statuses = [301, 302, 307, 308, 401, 403, 404, 405, 408, 415, 429, 500, 502, 503];
    failing.answer = (_, response) => {
      response.setHeader("location", `http://127.0.0.1:${far.port}/`);
      return statuses[failing.posts.length - 1] ?? 503;
    };
    await publish(site, "log/failing/a=0");
    await until("every status", () => failing.posts.length > statuses.length);
    const lines = numbered(6, (n) => `failing/a=${n}`);
    await publish(
      site,
      ...lines.map((_, n) => ({ topic: "failing/a", payload: `${n}`, qos: n % 2 })),
    );
    const down = await report("failing", ({ lag_records }) => lag_records === 7);
    assert.deepEqual([down.state, down.held, down.last_drop], ["down", false, null]);
    assert.match(await site.get("/metrics"), /saguin_bridge_connected\{bridge="failing"\} 0/);
    failing.answer = () => 200;
    assert.deepEqual(await failing.upTo(...lines), ["log/failing/a=0", ...lines]);
    assert.deepEqual(far.posts, []);
  });

  await t.step(
    "H3.5 a request that gets no answer is repeated, also without a buffer",
    async () => {
      slow.answer = () => slow.posts.length === 1 ? undefined : 500;
      await publish(site, "slow/a=1");
      await site.said(/bridge=slow .*did not answer within 1000 ms/);
      await publish(site, "slow/a=2");
      slow.answer = () => 200;
      assert.deepEqual(await slow.upTo("slow/a=2"), ["slow/a=1", "slow/a=2"]);
    },
  );

  await t.step("Retry-After delays the next try, and 410 stops until a reload", async () => {
    failing.posts.length = 0;
    failing.answer = (_, response) => {
      response.setHeader("retry-after", "1");
      return [429, 410][failing.posts.length - 1] ?? 200;
    };
    await publish(site, "log/failing/a=1");
    await site.said(/needs a person.* bridge=failing .*410/);
    assert.ok(failing.posts[1].atMs - failing.posts[0].atMs >= 990);
    await publish(site, "log/failing/a=2");
    await report("failing", ({ lag_records, state }) => lag_records === 2 && state === "down");
    assert.equal(failing.posts.length, 2);
    await site.reload(plan("a", "b"));
    await failing.upTo("log/failing/a=1", "log/failing/a=2");
  });

  await t.step("a seek withdraws a failed request, and sends records again", async () => {
    failing.answer = () => 503;
    await publish(site, "log/failing/a=3");
    await report("failing", ({ state }) => state === "down");
    assert.equal(await site.act("seek-bridge", { bridge: "failing", to: "-1" }), 200);
    await report("failing", ({ in_flight }) => in_flight === 0);
    failing.answer = ({ records }) => records[0].payload === "3" ? 503 : 200;
    await publish(site, "state/failing/a=4");
    await failing.upTo("state/failing/a=4");
    failing.accepted.length = 0;
    failing.answer = () => 200;
    assert.equal(await site.act("seek-bridge", { bridge: "failing", to: "1h" }), 200);
    const lines = numbered(4, (n) => `log/failing/a=${n}`);
    assert.deepEqual(await failing.upTo(...lines), lines);
  });

  await t.step("only the topic of a refused record is parked, until a skip", async () => {
    picky.answer = () => 503;
    const lines = numbered(30, (n) => `log/picky/${n % 3}=${n}`);
    await publish(site, ...lines);
    picky.answer = ({ records }) => records.some(({ payload }) => payload === "13") ? 422 : 200;
    const behind = lines.filter((_, n) => n % 3 === 1 && n >= 13);
    const others = lines.filter((line) => !behind.includes(line));
    assert.deepEqual(await picky.upTo(...others), others);
    const { parked } = await report("picky", (it) => it.parked_records === behind.length);
    assert.deepEqual(parked.map(({ topic }) => topic), ["log/picky/1"]);
    const topic = { bridge: "picky", topic: "log/picky/1" };
    assert.equal(await site.act("retry-parked", topic), 200);
    await until("the skip", async () => await site.act("skip-parked", topic) === 200);
    assert.deepEqual(await picky.upTo(behind.at(-1)), [...others, ...behind.slice(1)]);
  });

  for (const kind of ["log/", "state/", ""]) {
    await t.step(`other topics pass a record of ${kind}# that causes a crash`, async () => {
      const [a, b] = ["a", "b"].map((name) => `${kind}fragile/${name}`);
      const crash = (response) => kind === "state/" ? void response.destroy() : kind ? 502 : 500;
      const skip = () => site.act("skip-parked", { bridge: "fragile", topic: a });
      fragile.accepted.length = fragile.posts.length = 0;
      fragile.answer = ({ records }, response) =>
        records.some(({ payload }) => payload === "bad") ? crash(response) : 200;
      await publish(site, `${a}=bad`);
      // As long as the receiver accepts nothing, it may be broken as a whole.
      const down = await report("fragile", (it) => it.held && fragile.posts.length > 12);
      assert.deepEqual([down.state, down.parked_topics], ["down", 0]);
      assert.equal(down.suspected_topic, a);
      assert.match(down.reason, new RegExp(`next record of ${a} .*skip-parked`));
      const behind = kind === "state/" ? [] : [`${a}=1`, `${a}=2`];
      await publish(site, ...behind, `${b}=1`);
      assert.deepEqual(await fragile.upTo(`${b}=1`), [`${b}=1`]);
      const up = await report("fragile", (it) => it.parked_topics === 1);
      assert.deepEqual(
        [up.parked[0].topic, up.state, up.suspected_topic],
        [a, "connected", undefined],
      );
      await until("the skip", async () => await skip() === 200);
      assert.deepEqual(await fragile.upTo(...behind), [`${b}=1`, ...behind]);
      await report("fragile", (it) => it.lag_records === 0 && !it.held);
    });
  }

  await t.step("a long time of 500s and 502s parks, drops and reorders nothing", async () => {
    fragile.accepted.length = 0;
    fragile.answer = () => fragile.posts.length % 2 ? 500 : 502;
    const topics = ["log/fragile/a", "log/fragile/b", "fragile/a", "fragile/b"];
    const lines = numbered(24, (n) => `${topics[n % 4]}=${n}`);
    await publish(site, ...lines);
    const down = await report(
      "fragile",
      ({ rules }) => rules[0].reason !== null && rules[2].reason !== null,
    );
    assert.deepEqual([down.parked_topics, down.lag_records], [0, 24]);
    fragile.answer = () => 200;
    const arrived = await fragile.upTo(...lines);
    for (const topic of topics) {
      const of = (all) => all.filter((line) => line.startsWith(`${topic}=`));
      assert.deepEqual(of(arrived), of(lines));
    }
  });

  await t.step("batches are bounded, and 413 makes them smaller", async () => {
    small.answer = () => 503;
    const lines = numbered(60, (n) => `log/small/a=${n < 20 ? n : `${n}`.repeat(400)}`);
    await publish(site, ...lines);
    small.answer = ({ body }) => body.length > 2_500 ? 413 : 200;
    assert.deepEqual(await small.upTo(...lines), lines);
    assert.equal(Math.max(...small.posts.map(({ records }) => records.length)), 8);
    assert.ok(small.posts.every(({ body }) => body.length <= 4_096));
    const refused = small.posts.filter(({ body }) => body.length > 2_500).length;
    assert.ok(refused >= 1 && refused <= 4, `${refused} requests were too large`);
  });

  await t.step(
    "the ACL of local_user bounds what leaves, also what waits at a reload",
    async () => {
      const round = (n) =>
        ["log/", "state/", ""].flatMap((kind) =>
          ["a", "b", "c"].map((name) => `${kind}guarded/${name}=${n}`)
        );
      const only = (n, ...names) =>
        [0, 1, 2].flatMap((at) => names.map((it) => `${at}/${it}=${n}`));
      const settled = (denied) =>
        report("guarded", (it) => it.lag_records === 0 && it.unsent.denied >= denied);
      await publish(site, ...round(1));
      await settled(3);
      assert.deepEqual((await guarded.upTo(...only(1, "a", "b"))).sort(), only(1, "a", "b"));
      guarded.accepted.length = 0;
      guarded.answer = () => 503;
      await publish(site, ...round(2));
      await report("guarded", ({ state }) => state === "down");
      await site.reload(plan("b"));
      // The request that was on its way during the reload is still refused.
      const count = guarded.posts.length;
      guarded.answer = () => guarded.posts.length > count + 1 ? 200 : 503;
      await guarded.upTo(...only(2, "b"));
      await settled(0);
      assert.deepEqual((await guarded.upTo()).sort(), only(2, "b"));
      await settled(9);
    },
  );

  await t.step("what an ACL denies by mistake waits, also through a kill", async () => {
    // A stop stores the positions. Otherwise the kill below could bring back what was skipped above.
    await site.broker.stop();
    await site.broker.startAgain();
    wide_filters = undefined;
    await site.reload(plan("b"));
    guarded.accepted.length = 0;
    const round = (name, n) => ["log/", "state/", ""].map((it) => `${it}guarded/${name}=${n}`);
    await publish(site, ...round("a", 3), ...round("a", 4), ...round("b", 3));
    const before = await report("guarded", (it) => it.parked_topics === 3 && it.in_flight === 0);
    assert.match(before.reason, /local_user/);
    const others = ["0/b=3", "1/b=3", "2/b=3"];
    assert.deepEqual((await guarded.upTo(...others)).sort(), others);
    await site.crash();
    await report("guarded", (it) => it.parked_topics === 3);
    await site.reload(plan("a", "b"));
    const waited = ["0/a=3", "0/a=4", "1/a=4", "2/a=3", "2/a=4"];
    const arrived = (await guarded.upTo(...waited)).filter((line) => line.includes("/a="));
    assert.deepEqual(arrived.sort((x, y) => x[0] - y[0]), waited);
    await report("guarded", (it) => it.lag_records === 0 && !it.held);
  });

  await t.step("a webhook uses its proxy, and a reload gives it another URL", async () => {
    await publish(site, "far/a=1");
    await report("far", ({ sent }) => sent === 1);
    assert.deepEqual([...new Set(tunnels)], ["CONNECT receiver.invalid:80 HTTP/1.1"]);
    far.answer = ({ url }) => url === "/new" ? 200 : 404;
    await publish(site, "far/a=2");
    bridges.far.peer = "http://receiver.invalid/new";
    await site.reload(plan("b"));
    assert.deepEqual(await far.upTo("far/a=2"), ["far/a=1", "far/a=2"]);
  });

  await t.step(
    "a 413 is heard from a receiver that hangs up without reading the body",
    async () => {
      await publish(site, { topic: "log/abrupt", payload: new Uint8Array(30_000) });
      await site.said(/the subscription of a bridge rule.* bridge=abrupt .*413/);
    },
  );

  await t.step("what came over a bridge goes on, with a client certificate", async () => {
    await using other = await BridgeSite.start({ provider: "memory" });
    bridges.up = to(other, [rule("in", "secure/#")]);
    await site.reload(plan("b"));
    await site.bridge();
    await publish(other, "secure/a=1");
    await secure.upTo("secure/a=1");
    assert.deepEqual([...new Set(names)], ["gateway"]);
  });

  await t.step("no log line, report or metric shows a secret", async () => {
    const paths = ["/metrics", "/v1/operations/bridges", "/v1/operations/config"];
    for (
      const shown of [
        site.broker.lines.join("\n"),
        ...await Promise.all(paths.map((it) => site.get(it))),
      ]
    ) {
      assert.match(shown, /http:\/\/127.0.0.1:\d+\/\*\*\*/);
      for (const secret of [SECRET, first.slice(6), second.slice(6)]) {
        assert.ok(!shown.includes(secret));
      }
    }
    assert.equal((await site.broker.stop()).code, 0);
  });
});

Deno.test("Retry-After is read in seconds and as a date, up to an hour", () => {
  const now = Date.UTC(2031, 10, 6, 8, 49, 7);
  const pause = (text, date = "") => {
    const headers = new Map([["retry-after", text], ["date", date]]);
    return outcomeOf({ status: 503, headers, body: new Uint8Array() }, true, now).pauseMs;
  };
  const dates = ["Thu, 06 Nov 2031 08:49:37 GMT", "Thursday, 06-Nov-31 08:49:37 GMT"];
  for (const text of ["30", ...dates, "Thu Nov  6 08:49:37 2031"]) {
    assert.equal(pause(text), 30_000, text);
  }
  assert.equal(pause(dates[0], "Thu, 06 Nov 2031 08:49:35 GMT"), 2_000);
  assert.equal(pause("9".repeat(400)), 3_600_000);
  for (const text of ["", "-5", "soon", "Mon, 01 Jan 2001 00:00:00 GMT"]) {
    assert.equal(pause(text), 0, text);
  }
});

Deno.test("a webhook posts only to a verified receiver, whatever the environment says", async () => {
  await using stack = new AsyncDisposableStack();
  const place = temporaryPlace();
  Deno.env.set("NODE_TLS_REJECT_UNAUTHORIZED", "0");
  stack.defer(() => Deno.env.delete("NODE_TLS_REJECT_UNAUTHORIZED"));
  let site;
  await checkHttpsCases(
    async ({ index }) => (await site.bridge((it) => it.reason, `b${index}`)).reason,
    async (all) => {
      const bridges = Object.fromEntries(all.map(({ origin, trusted, index }) => [`b${index}`, {
        peer: origin,
        ca_file: write(place, `${index}.pem`, trusted),
        retry_min: "30s",
        topics: [{ direction: "out", filter: "log/#" }],
      }]));
      site = stack.use(await BridgeSite.start({ bridges }, place));
      await publish(site, "log/a=1");
    },
  );
});
