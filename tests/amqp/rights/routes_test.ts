/** The rules about topics hold by whatever route a message reaches `amq.topic`. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { TX_COMMIT, TX_SELECT } from "../support/shortcuts.ts";
import { ALL_NAMES, ALL_TOPICS, boundQueue, RightsSite, type Rule } from "../support/site.ts";

const ROOT = [ALL_NAMES, ALL_TOPICS];
const NO_LOCKS: Rule = { topic: "home/locks/#", deny: ["write"] };
const TO_TOPICS = { "x-dead-letter-exchange": "amq.topic" };

/** The ways in which `app` can send a message under `key` to `amq.topic`, along what `owner` sets up. */
const WAYS: Record<string, (site: RightsSite, owner: string, key: string) => Promise<unknown>> = {
  "CC": (site, _, key) =>
    site.attempt(
      "app",
      amqp.publish(1, "amq.topic", "home.x", key, { properties: { headers: { CC: [key] } } }),
    ),
  "a key that is no topic": (site, _, key) =>
    site.attempt("app", amqp.publish(1, "amq.topic", `${key}.+`, key)),
  "an alternate exchange": async (site, owner, key) => {
    const args = { "alternate-exchange": "amq.topic" };
    await site.does(owner, amqp.exchangeDeclare(1, "x", "direct", { args }));
    await site.attempt("app", amqp.publish(1, "x", key, key));
  },
  "an exchange binding, with BCC in a transaction": async (site, owner, key) => {
    await site.does(
      owner,
      amqp.exchangeDeclare(1, "x", "fanout"),
      amqp.exchangeBind(1, "amq.topic", "x"),
    );
    const properties = { headers: { BCC: [key] } };
    await site.attempt(
      "app",
      TX_SELECT,
      amqp.publish(1, "x", "home.x", key, { properties }),
      TX_COMMIT,
    );
  },
  "a dead letter that keeps its key": async (site, owner, key) => {
    await site.does(
      owner,
      amqp.queueDeclare(1, "d", { args: TO_TOPICS }),
      amqp.queueBind(1, "d", "amq.fanout"),
    );
    await site.attempt("app", amqp.publish(1, "amq.fanout", key, key));
    await site.rejectAll("root", "d");
  },
  "a dead letter with a fixed key, through an exchange": async (site, owner, key) => {
    await site.does(
      owner,
      amqp.exchangeDeclare(1, "x", "fanout"),
      amqp.exchangeBind(1, "amq.topic", "x"),
    );
    const args = { "x-dead-letter-exchange": "x", "x-dead-letter-routing-key": key };
    await site.does("app", amqp.queueDeclare(1, "d", { args }), amqp.publish(1, "", "d", key));
    await site.rejectAll("root", "d");
  },
};

Deno.test("R13 no route into amq.topic gets round a denial, and no user's own route round its grants", async () => {
  const app = [ALL_NAMES, { topic: "home/#", allow: ["write"] }, NO_LOCKS];
  await using site = await RightsSite.start({ root: ROOT, app });
  await site.does("root", ...boundQueue("seen", "*.*.front.#"));
  for (const [name, way] of Object.entries(WAYS)) {
    for (
      const [owner, key, arrives] of [
        ["app", "home.lights.front", true],
        ["app", "home.locks.front", false],
        ["app", "shop.till.front", false],
        ["root", "home.lights.front", true],
        ["root", "home.locks.front", false],
      ] as const
    ) {
      await way(site, owner, key);
      assert.deepEqual(
        await site.drain("root", "seen"),
        arrives ? [key] : [],
        `${key} by ${name} of ${owner}`,
      );
      await site.does("root", amqp.queueDelete(1, "d"), amqp.exchangeDelete(1, "x"));
    }
  }
});

Deno.test("R13 a route lends its user's grants, and a publish that is withheld everywhere is refused", async () => {
  const rules = { root: ROOT, app: [ALL_NAMES, ALL_TOPICS, NO_LOCKS], shop: [ALL_NAMES] };
  await using site = await RightsSite.start(rules);
  await site.does(
    "root",
    ...boundQueue("seen", "#"),
    amqp.exchangeBind(1, "amq.topic", "amq.fanout"),
  );
  await site.does("shop", amqp.publish(1, "amq.fanout", "a", "lent"));
  const denied = amqp.publish(1, "amq.fanout", "home.locks.front", "denied");
  assert.equal(await site.attempt("app", denied), 403);
  assert.equal(
    await site.attempt("app", TX_SELECT, amqp.publish(1, "", "seen", "first"), denied, TX_COMMIT),
    403,
  );
  await site.does("root", ...boundQueue("beside", "", "amq.fanout"));
  await site.does("app", denied);
  assert.deepEqual(await site.drain("root", "beside"), ["denied"]);

  await site.does(
    "app",
    amqp.exchangeDeclare(1, "x", "fanout"),
    amqp.exchangeBind(1, "amq.topic", "x"),
  );
  assert.equal(await site.publishByApi("x", "home.locks.front", "denied"), 400);
  assert.equal(await site.publishByApi("x", "home.lights", "operator"), 200);
  assert.deepEqual(await site.drain("root", "seen"), ["lent", "operator"]);
  const withheld = (await site.metrics()).get("saguin_crossing_withheld_total", {
    cause: "not_authorized",
  });
  assert.equal(withheld, 4);
});

Deno.test("R13 a denial of reading holds behind an exchange that somebody else bound to amq.topic", async () => {
  const eve = [ALL_NAMES, { topic: "home/locks/#", deny: ["read"] }];
  await using site = await RightsSite.start({ root: ROOT, eve });
  await site.does("root", amqp.exchangeBind(1, "amq.fanout", "amq.topic", "#"));
  await site.does("eve", ...boundQueue("q", "", "amq.fanout"));
  for (const topic of ["home/locks/front", "home/lights"]) await site.publish("root", { topic });
  assert.deepEqual(await site.drain("eve", "q"), ["home/lights"]);
});

Deno.test("R14 over AMQP a grant with %c gives nothing, and a denial with %c holds for every client id", async () => {
  const app = [
    ALL_NAMES,
    { topic: "%c/#", allow: ["read", "write"] },
    { topic: "home/#", allow: ["write"] },
    { topic: "home/%c/lock", deny: ["write"] },
  ];
  await using site = await RightsSite.start({ app });
  assert.equal(await site.attempt("app", ...boundQueue("q", ".locks.#")), 403);
  for (
    const [key, outcome] of [
      [".locks", 403],
      ["home.a.lock", 403],
      ["home.a.lamp", "done"],
    ] as const
  ) {
    assert.equal(await site.attempt("app", amqp.publish(1, "amq.topic", key, "m")), outcome, key);
  }
});

Deno.test("R15 dead letters and alternate exchanges wait for a user with the right, who takes them over", async () => {
  const own = { amqp: "shop-*", allow: ["configure", "write", "read"] };
  await using site = await RightsSite.start({
    root: ROOT,
    shop: [own, { amqp: "amq.fanout", allow: ["write"] }],
  });
  const declarations = [
    amqp.queueDeclare(1, "shop-d", {
      durable: true,
      args: { "x-dead-letter-exchange": "amq.fanout" },
    }),
    amqp.exchangeDeclare(1, "shop-x", "direct", {
      durable: true,
      args: { "alternate-exchange": "amq.fanout" },
    }),
  ];
  const send = async (round: string) => {
    await site.does(
      "root",
      amqp.publish(1, "shop-x", "", `alternate ${round}`),
      amqp.publish(1, "", "shop-d", `letter ${round}`),
    );
    await site.rejectAll("root", "shop-d");
  };
  await site.does("root", ...boundQueue("invoices", "", "amq.fanout"));
  await site.does("shop", ...declarations);
  await site.reload({ root: ROOT, shop: [{ ...own, allow: ["write", "read"] }] });
  await send("1");
  assert.deepEqual(await site.drain("root", "invoices"), []);

  await site.does("root", ...declarations);
  const waited = async () => (await site.drain("root", "invoices")).includes("letter 1");
  await until("the letter that waited", waited);
  await site.crash();
  await send("2");
  assert.deepEqual(await site.drain("root", "invoices"), ["alternate 2", "letter 2"]);
});

Deno.test("R19 removing the last rule of a user or of the file opens nothing, also after a restart", async () => {
  const orders = { amqp: "orders", allow: ["write"] };
  await using site = await RightsSite.start({ root: [ALL_NAMES, ALL_TOPICS], app: [ALL_NAMES] });
  await site.does("app", amqp.queueDeclare(1, "q", { durable: true }));
  const opensNothing = async () => {
    for (const method of [amqp.get(1, "q"), amqp.queueDeclare(1, "other")]) {
      assert.equal(await site.attempt("app", method), 403);
    }
    const { queue } = await (await site.amqp("app")).declare("");
    assert.equal(await site.attempt("app", amqp.queueBind(1, queue, "amq.topic", "#")), 403);
  };
  for (const root of [[orders], []]) {
    await site.reload({ root, app: [] });
    await opensNothing();
    await site.crash();
    await opensNothing();
  }
  await site.reload({ app: [] }, { implicit_amqp_rights: "refuse" });
  await assert.rejects(
    site.reload({ app: [] }, { implicit_amqp_rights: "grant" }),
    /implicit_amqp_rights no longer exists: an AMQP user gets only what a rule grants/,
  );
});
