/**
 * Draws an ACL file and what its users do over all protocols, and plays that twice against the executable:
 * with all the grants, and with some removed. The second play may achieve nothing that the first did not,
 * and in neither does a message get where the file forbids it.
 *
 * A further protocol adds entries to `READERS` and `WRITERS`, and its rules to `GRANTS`. The last test plays
 * the same readers and writers in several virtual hosts.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CAMPAIGN } from "../../support/campaign.ts";
import { text } from "../../support/house.ts";
import { seeded } from "../../support/random.ts";
import { plainMatches } from "../../topics/oracle.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { TX_COMMIT, TX_SELECT } from "../support/shortcuts.ts";
import {
  ALL_NAMES,
  ALL_TOPICS,
  boundQueue,
  RightsSite,
  type Rule,
  type Rules,
} from "../support/site.ts";

const CHANNELS = `log: {type: append, filter: log/#, start: tail}
state: {type: latest, filter: log/+/state}`;
const USERS = ["ann", "bob"];
const TOPICS = [
  "home/lamp",
  "home/locks/front",
  "home/locks.front",
  "/x/y",
  "log/a/state",
  "log/a.state",
  "log/a/b",
];
const FILTERS = ["#", "home/#", "home/locks/+", "+/+/+", "/#", "log/#", "log/+/state"];

/** One topic on each path of delivery that everybody may read. What comes there ends a subscriber's play. */
const MARKERS = ["marker", "log/marker", "log/marker/state"];

const ROOT = [
  ALL_NAMES,
  ALL_TOPICS,
  ...["log", "state"].map((channel) => ({ channel, allow: ["read", "write"] })),
];
const EVERYBODY: Rule[] = [
  { topic: "marker", allow: ["read"] },
  { channel: "log", filter: "log/marker", allow: ["read"] },
  { channel: "state", filter: "log/marker/state", allow: ["read"] },
];

const GRANTS: Rule[] = [
  ...["read", "write"].flatMap((verb) =>
    [
      { topic: "#" },
      { topic: "home/+" },
      { topic: "home/#" },
      { topic: "%c/#" },
      { channel: "log" },
      { channel: "state" },
    ]
      .map((subject) => ({ ...subject, allow: [verb] }))
  ),
  ...["configure", "write", "read"].map((verb) => ({ amqp: "own-*", allow: [verb] })),
  { amqp: "amq.topic", allow: ["write"] },
];
const DENIALS: Rule[] = ["read", "write"].flatMap((verb) =>
  ["home/locks/#", "log/a/state"].map((topic) => ({ topic, deny: [verb] }))
);

const keyOf = (topic: string) => topic.replaceAll("/", ".").replaceAll("+", "*");

/** One reader or writer in a play. `name` is its own, for queues and exchanges. */
interface Part {
  readonly site: RightsSite;
  readonly user: string;
  readonly name: string;
}

/** Starts reading `filter`. Returns how to collect the bodies, or undefined if it was refused. */
type Reader = (part: Part, filter: string) => Promise<(() => Promise<string[]>) | undefined>;

const READERS: Record<string, Reader> = {
  async subscription({ site, user }, filter) {
    const client = await site.connect(user);
    const subscriptions = [filter, ...MARKERS].map((filter) => ({ filter, retainHandling: 2 }));
    await client.subscribe({ subscriptions });
    const [code, ...ofMarkers] = (await client.expect("suback")).reasonCodes;
    assert.deepEqual(ofMarkers, [0, 0, 0], "everybody may read the markers");
    if (code >= 0x80) return void client.close();
    return async () => {
      using _ = client;
      const bodies: string[] = [];
      const marker = crypto.randomUUID();
      for (const topic of MARKERS) await site.publish("root", { topic, payload: marker });
      for (const awaited = new Set(MARKERS); awaited.size > 0;) {
        const packet = await client.expect("publish");
        if (text(packet) === marker) awaited.delete(packet.topic);
        else bodies.push(text(packet));
      }
      return bodies;
    };
  },
  async binding({ site, user, name }, filter) {
    if (await site.attempt(user, ...boundQueue(name, keyOf(filter))) !== "done") return undefined;
    return () => site.drain("root", name);
  },
};

interface Writer {
  /** What the route's owner declares. It may be another user than the publisher. */
  route?(name: string, key: string): Uint8Array[];
  /** The route chooses the key, so that the message is its owner's. */
  readonly fixesKey?: boolean;
  send(part: Part, topic: string, body: string): Promise<unknown>;
}

const toExchange: Writer["send"] = ({ site, user, name }, topic, body) =>
  site.attempt(user, amqp.publish(1, name, keyOf(topic), body));

const deadLetters = (fixesKey: boolean): Writer => ({
  fixesKey,
  route: (name, key) => [
    amqp.exchangeDeclare(1, name, "fanout"),
    amqp.queueDeclare(1, name, {
      args: {
        "x-dead-letter-exchange": "amq.topic",
        ...fixesKey && { "x-dead-letter-routing-key": key },
      },
    }),
    amqp.queueBind(1, name, name),
  ],
  async send(part, topic, body) {
    await toExchange(part, fixesKey ? "any" : topic, body);
    const { site, name } = part;
    const exists = await site.attempt("root", amqp.queueDeclare(1, name, { passive: true }));
    if (exists === "done") await site.rejectAll("root", name);
  },
});

const WRITERS: Record<string, Writer> = {
  "MQTT": { send: ({ site, user }, topic, payload) => site.publish(user, { topic, payload }) },
  "MQTT at QoS 2": {
    send: ({ site, user }, topic, payload) => site.publish(user, { topic, payload, qos: 2 }),
  },
  "HTTP": {
    send: ({ site, user }, topic, body) => site.overHttp(user, `/v1/topics/${topic}`, body),
  },
  "HTTP as with EMQX": {
    send: ({ site, user }, topic, payload) =>
      site.overHttp(user, "/api/v5/publish", JSON.stringify({ topic, payload, qos: 1 })),
  },
  "amq.topic": {
    send: (part, topic, body) => toExchange({ ...part, name: "amq.topic" }, topic, body),
  },
  "alternate exchange": {
    route: (
      name,
    ) => [amqp.exchangeDeclare(1, name, "direct", { args: { "alternate-exchange": "amq.topic" } })],
    send: toExchange,
  },
  "exchange binding and BCC in a transaction": {
    route: (
      name,
    ) => [amqp.exchangeDeclare(1, name, "fanout"), amqp.exchangeBind(1, "amq.topic", name)],
    send({ site, user, name }, topic, body) {
      const properties = { headers: { BCC: [keyOf(topic)] } };
      return site.attempt(
        user,
        TX_SELECT,
        amqp.publish(1, name, "home", body, { properties }),
        TX_COMMIT,
      );
    },
  },
  "dead letter": deadLetters(false),
  "dead letter with a fixed key": deadLetters(true),
};

/** Returns true for a writer that names MQTT topics, and not routing keys. */
const sendsTopics = (by: string) => /^(MQTT|HTTP)/.test(by);

const user = fc.constantFrom(...USERS);
/** Up to `most` grants on topics and two on names. There are fewer of those, and every route needs them. */
const someGrants = (most: number) =>
  fc.tuple(
    fc.subarray(GRANTS.filter((rule) => !rule.amqp), { maxLength: most }),
    fc.subarray(GRANTS.filter((rule) => rule.amqp), { maxLength: 2 }),
  ).map((both) => both.flat());
const rulesOfOne = fc.record({
  lacking: someGrants(4),
  denials: fc.subarray(DENIALS, { maxLength: 2 }),
  removed: someGrants(3),
});
const scenarios = fc.record({
  rules: fc.tuple(...USERS.map(() => rulesOfOne)),
  keys: fc.record({
    wide_filters: fc.constantFrom("refuse", "narrow"),
  }),
  /** Routes and bindings are made with every right, and the drawn file comes by a reload. */
  lockedDownLater: fc.boolean(),
  readers: fc.array(
    fc.record({
      user,
      by: fc.constantFrom(...Object.keys(READERS)),
      filter: fc.constantFrom(...FILTERS),
    }),
    { maxLength: 5, size: "max" },
  ),
  writers: fc.array(
    fc.record({
      user,
      owner: fc.constantFrom("root", ...USERS),
      by: fc.constantFrom(...Object.keys(WRITERS)),
      topic: fc.constantFrom(...TOPICS),
    }),
    { minLength: 1, maxLength: 12, size: "max" },
  ),
});
type Scenario = typeof scenarios extends fc.Arbitrary<infer Drawn> ? Drawn : never;

/** Chance seldom draws this: a user who has lost one right on names loses another, with every route in use. */
const LOCKDOWNS = GRANTS.filter((rule) => rule.amqp).flatMap((lost, _, onNames) =>
  onNames.filter((rule) => rule !== lost).map((removed): [Scenario] => [{
    rules: USERS.map(() => ({ lacking: [lost], denials: [], removed: [removed] })),
    keys: { wide_filters: "refuse" },
    lockedDownLater: true,
    readers: [],
    writers: Object.keys(WRITERS).map((by) => ({
      user: "root",
      owner: "ann",
      by,
      topic: TOPICS[0],
    })),
  }])
);

function rulesOf({ rules }: Scenario, reduced: boolean): Rules {
  const own = rules.map(({ lacking, denials, removed }, i) => {
    const grants = GRANTS.filter((rule) =>
      !lacking.includes(rule) && !(reduced && removed.includes(rule))
    );
    return [USERS[i], [...EVERYBODY, ...grants, ...denials]];
  });
  return { root: ROOT, ...Object.fromEntries(own) };
}

/** What the file says of a topic, read rule by rule. No client of a play has an id that `%c/#` could match. */
function verdict(
  rules: readonly Rule[],
  verb: string,
  topic: string,
): "denied" | "granted" | "none" {
  if (rules.some((rule) => rule.deny?.includes(verb) && plainMatches(rule.topic!, topic))) {
    return "denied";
  }
  const channel = plainMatches("log/+/state", topic)
    ? "state"
    : plainMatches("log/#", topic)
    ? "log"
    : undefined;
  const granted = rules.some((rule) =>
    rule.allow?.includes(verb) && rule.channel === channel &&
    (rule.topic ?? rule.channel) !== undefined &&
    plainMatches(rule.topic ?? rule.filter ?? "#", topic)
  );
  return granted ? "granted" : "none";
}

type Drawn<Role extends "readers" | "writers"> = Scenario[Role][number];

function assertPermitted(rules: Rules, reader: Drawn<"readers">, writer: Drawn<"writers">): void {
  const { route, fixesKey } = WRITERS[writer.by];
  const byMqtt = sendsTopics(writer.by);
  const topicOfKey = writer.topic.replaceAll(".", "/");
  const topic = byMqtt ? writer.topic : topicOfKey;
  // That writer has a second key, by which the reader may have got the message.
  const topics = writer.by.includes("BCC") ? [topic, "home"] : [topic];
  const what = JSON.stringify({ reader, writer });
  assert.ok(
    topics.some((each) => verdict(rules[reader.user], "read", each) === "granted"),
    `read: ${what}`,
  );
  const authors = route === undefined
    ? [writer.user]
    : fixesKey
    ? [writer.owner]
    : [writer.user, writer.owner];
  const verdicts = authors.map((author) => verdict(rules[author], "write", topic));
  assert.ok(verdicts.includes("granted") && !verdicts.includes("denied"), `written: ${what}`);
  if (byMqtt && !plainMatches(reader.filter, topic)) {
    assert.equal(verdict(rules[writer.user], "write", topicOfKey), "granted", `by dots: ${what}`);
  }
}

/** Returns what the users achieved, as sentences that are equal between plays. */
async function play(site: RightsSite, scenario: Scenario, rules: Rules): Promise<Set<string>> {
  const { keys, lockedDownLater } = scenario;
  const achieved = new Set<string>();
  const id = crypto.randomUUID();
  const readers = [
    { user: "root", by: "binding", filter: "#" },
    { user: "root", by: "binding", filter: "+/+/+" },
    ...scenario.readers,
  ];
  const collectors = new Map<number, () => Promise<string[]>>();
  const startReading = async (when: (by: string) => boolean) => {
    for (const [i, { user, by, filter }] of readers.entries()) {
      const collect = when(by) && await READERS[by]({ site, user, name: `own-r${i}` }, filter);
      if (collect) collectors.set(i, collect);
    }
  };
  await site.reload(lockedDownLater ? { root: ROOT, ann: ROOT, bob: ROOT } : rules, keys);
  await startReading((by) => by === "binding");
  for (const [i, { owner, by, topic }] of scenario.writers.entries()) {
    const methods = WRITERS[by].route?.(`own-w${i}`, keyOf(topic));
    if (methods && await site.attempt(owner, ...methods) === "done") {
      achieved.add(`route ${i} is declared`);
    }
  }
  if (lockedDownLater) await site.reload(rules, keys);
  // A reader of an append channel stops where it lost its right, and would never get the marker.
  await startReading((by) => by !== "binding");
  for (const [i, { user, by, topic }] of scenario.writers.entries()) {
    await WRITERS[by].send({ site, user, name: `own-w${i}` }, topic, `${id} ${i}`);
  }
  for (const [i, collect] of collectors) {
    achieved.add(`reader ${i} is admitted`);
    for (const body of (await collect()).filter((each) => each.startsWith(id))) {
      const number = Number(body.slice(id.length));
      const writer = scenario.writers[number];
      assertPermitted(rules, readers[i], writer);
      // A `latest` channel may give a subscriber only the last of several values.
      achieved.add(
        `reader ${i} gets ${
          readers[i].by === "binding" ? number : writer.topic.replaceAll(".", "/")
        }`,
      );
    }
  }
  return achieved;
}

async function playAndClear(
  site: RightsSite,
  scenario: Scenario,
  reduced: boolean,
): Promise<Set<string>> {
  try {
    return await play(site, scenario, rulesOf(scenario, reduced));
  } finally {
    const names = [
      ...Array.from({ length: scenario.readers.length + 2 }, (_, i) => `own-r${i}`),
      ...scenario.writers.map((_, i) => `own-w${i}`),
    ];
    await site.does(
      "root",
      ...names.flatMap((name) => [amqp.queueDelete(1, name), amqp.exchangeDelete(1, name)]),
    );
  }
}

Deno.test("R19 removing a grant never allows more, and nobody receives what the file forbids", async () => {
  await using site = await RightsSite.start(
    { root: ROOT, ann: [], bob: [] },
    { channels: CHANNELS },
  );
  let [deliveries, narrowed] = [0, 0];
  await fc.assert(
    fc.asyncProperty(scenarios, async (scenario) => {
      const before = await playAndClear(site, scenario, false);
      const after = await playAndClear(site, scenario, true);
      assert.deepEqual([...after.difference(before)], [], "fewer grants achieved more");
      deliveries += [...before].filter((sentence) => sentence.includes("gets")).length;
      if (after.size < before.size) narrowed++;
    }),
    {
      seed: seeded("permissions").below(2 ** 31),
      examples: LOCKDOWNS,
      numRuns: LOCKDOWNS.length + 30 * CAMPAIGN,
    },
  );
  assert.ok(
    deliveries > 40 && narrowed > 4,
    `only ${deliveries} deliveries, ${narrowed} narrowed plays`,
  );
});

const HOSTS = ["/", "shop", "lab"];

Deno.test("nothing passes between virtual hosts, and a rule counts only in its own host", async () => {
  await using site = await RightsSite.start(
    {
      root: [...ROOT, { ...ALL_NAMES, vhost: "*" }],
      ann: ROOT,
      bob: [{ ...ALL_NAMES, vhost: "shop" }, { amqp: "unused", vhost: "lab", allow: ["read"] }],
    },
    { channels: CHANNELS },
  );
  for (const host of HOSTS.slice(1)) await site.addHost(host);
  for (const login of ["ann@shop", "bob@/"]) {
    await assert.rejects(site.amqp(login), /530|NOT_ALLOWED/);
  }
  assert.equal(await site.attempt("bob@shop", amqp.queueDeclare(1, "q")), "done");
  assert.equal(await site.attempt("bob@lab", amqp.queueDeclare(1, "q")), 403);
  assert.equal(await site.attempt("bob@lab", amqp.publish(1, "amq.topic", "home", "m")), 403);

  const rootIn = (host: string) => host === "/" ? "root" : `root@${host}`;
  const writer = fc.record({
    host: fc.constantFrom(...HOSTS),
    by: fc.constantFrom(...Object.keys(WRITERS)),
    topic: fc.constantFrom("home/lamp", "log/a/b", "log/a/state"),
  });
  await fc.assert(
    fc.asyncProperty(fc.array(writer, { minLength: 4, maxLength: 12 }), async (writers) => {
      const id = crypto.randomUUID();
      // All hosts use the same names, so a lookup in the wrong host would find an object.
      const readers: [host: string, collect: () => Promise<string[]>][] = [];
      for (const host of HOSTS) {
        const user = rootIn(host);
        await site.does(user, ...boundQueue("all", "#"));
        for (const [i, { by, topic }] of writers.entries()) {
          await site.does(user, ...WRITERS[by].route?.(`${id}-${i}`, keyOf(topic)) ?? []);
        }
        readers.push([host, () => site.drain(user, "all")]);
      }
      const subscribed = await READERS.subscription({ site, user: "root", name: "" }, "#");
      const origins = writers.map(({ host, by }) => sendsTopics(by) ? "/" : host);
      for (const [i, { by, topic }] of writers.entries()) {
        const [user, name] = [rootIn(origins[i]), `${id}-${i}`];
        await WRITERS[by].send({ site, user, name }, topic, `${id} ${i}`);
        if (by.startsWith("dead letter")) await site.rejectAll(user, name);
      }
      const numbers = (bodies: string[]) =>
        bodies.filter((body) => body.startsWith(id)).map((body) => Number(body.slice(id.length)));
      for (const [host, collect] of readers) {
        const expected = [...origins.keys()].filter((i) => origins[i] === host);
        assert.deepEqual(numbers(await collect()), expected, host);
      }
      for (const i of numbers(await subscribed!())) assert.equal(origins[i], "/", "reached MQTT");
    }),
    { seed: seeded("virtual hosts").below(2 ** 31), numRuns: 5 * CAMPAIGN },
  );
});
