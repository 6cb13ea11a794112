/** What differs between the tests of release 9b16071 and today's executable. */
import { type Exception, fewer, switchOff } from "./exception.ts";
import { NOT_BLACK_BOX, SHARED_EXCEPTIONS } from "./first_two_releases.ts";
import type { Release } from "./release.ts";

const NEWLY_ACCEPTED: readonly Exception[] = [
  {
    file: "cli/refused_starts_test.ts",
    reason: "input that is newly accepted",
    detail:
      "A start makes missing folders, so the test puts a dangling link or a folder in the way.",
    replace: [
      [
        'const database = place.directory + "/missing/broker.db";',
        `Deno.symlinkSync(place.directory + "/disk/saguin", place.directory + "/missing");
  const database = place.directory + "/missing/broker.db";`,
      ],
      ["/missing/saguin.pid`;", "/saguin.pid`; Deno.mkdirSync(missing);"],
      ["cannot be written: No such file or directory", "cannot be written: Is a directory"],
    ],
  },
  {
    file: "interop/amqp_test.ts",
    reason: "input that is newly accepted",
    detail: "Headers exchanges and x-message-ttl are served.",
    replace: [
      [
        `"refused NOT_IMPLEMENTED - exchange type 'headers' is not supported; " +
      "supported: direct, fanout, topic",`,
        "",
      ],
      ['["404", "540", "403", "406"]', '["404", "403", "406"]'],
    ],
  },
  {
    file: "interop/amqplib_client.mjs",
    reason: "input that is newly accepted",
    detail: "Headers exchanges and x-message-ttl are served.",
    replace: [
      ["const { message } = await refused(connection, (other) => other.", "await (channel."],
      ['console.log("refused", /540', "// "],
      ['console.log(await code((channel) => channel.assertQueue("q", { messageTtl', "// "],
    ],
  },
  {
    file: "interop/paho_client.py",
    reason: "input that is newly accepted",
    detail: "MQTT 3.1.1 clients may join a shared subscription.",
    replace: [['writer.refused(f"$share/group/{topic}")', ""]],
  },
  {
    file: "interop/mqttjs_client.mjs",
    reason: "input that is newly accepted",
    detail: "MQTT 3.1.1 clients may join a shared subscription.",
    replace: [["await assert.rejects(() => writer.subscribe(`$share/group/${topic}`, 1));", ""]],
  },
  {
    file: "crash/snapshots_test.ts",
    reason: "input that is newly accepted",
    detail: "A start makes missing folders, so the test puts a file in the way.",
    replace: [["${place.directory}/no/where.db", "${place.directory}/saguin.yaml/no/where.db"]],
  },
  {
    file: "mqtt/doors/ws_door_test.ts",
    reason: "input that is newly accepted",
    detail: "same_origin ignores the scheme, so the test tries a page on another port.",
    replace: [[
      'upgradeRequest({ ...host, "Origin": `http://localhost:${port}` })',
      'upgradeRequest({ ...host, "Origin": "https://localhost:1" })',
    ]],
  },
  {
    file: "wire/access_test.ts",
    reason: "input that is newly accepted",
    detail: "A client over its publish rate is read more slowly instead of refused.",
    replace: [['(slow, "a", "2", 0x97)', '(slow, "a", "2")']],
  },
  {
    file: "wire/c13_connecting_test.ts",
    reason: "input that is newly accepted",
    detail: "MQTT 3.1 is admitted unless min_protocol_version says otherwise.",
    replace: [['["", true]', '["min_protocol_version: 3.1.1", true]']],
  },
];

const CORRECTED: readonly Exception[] = [
  {
    file: "crash/durable_reader.ts",
    reason: "a corrected wrong result",
    detail: "A record that was acknowledged out of order is not sent again after a restart.",
    replace: [
      ["#lowest = 1;", "#lowest = 1; readonly #everAcknowledged = new Set<number>();"],
      ["offsets.push(offset);", "offsets.push(offset); this.#everAcknowledged.add(offset);"],
      [
        'assert.equal(offset, next, next === from ? "resumed at"',
        `while (next < offset && this.#everAcknowledged.has(next)) this.#acknowledged.add(next++);
          assert.equal(offset, next, next === from ? "resumed at"`,
      ],
    ],
  },
  {
    file: "cli/named_files_test.ts",
    reason: "a reworded error",
    detail: "A start that is refused also writes its reason to the log.",
    replace: [[
      'assert.deepEqual([code, stdout], [1, ""]);\n      // There is no line',
      `assert.equal(code, 1);
      assert.match(stdout, flag === "--config" ? /^time=\\S+ level=ERROR .*\\n$/ : /^$/);
      // There is no line`,
    ]],
  },
  {
    file: "crash/snapshots_test.ts",
    reason: "a reworded error",
    detail: "A start that is refused also writes its reason to the log.",
    replace: [[
      "const [line, ...more] = broker.lines.slice(from);",
      "const [line, ...more] = broker.lines.slice(from).filter((l) => !/does not start/.test(l));",
    ], [
      "second.lines.slice(from), [",
      "second.lines.slice(from).filter((l) => !/does not start/.test(l)), [",
    ]],
  },
  {
    file: "mqtt/doors/tls_door_test.ts",
    reason: "a reworded error",
    detail: "A client that does not speak TLS gets a TLS alert before the close.",
    replace: [[
      `await sendAll(conn, bytes);
    assert.equal((await readToEnd(conn)).length, 0);`,
      `await sendAll(conn, bytes);
    assert.equal((await readToEnd(conn)).length, 7);`,
    ]],
  },
];

/** Release 6d4f713 changed these on purpose, and its own tests ask for today's behaviour. */
const CHANGED_BY_6D4F713: readonly Exception[] = [
  {
    file: "amqp/operations_test.ts",
    reason: "the releases disagree",
    detail: "A queue at amqp.max_ready refuses publishes, and only x-max-length drops the oldest.",
    replace: [
      ['"  max_ready: 2",', ""],
      ['("q", { durable: true })', '("q", { durable: true, args: { "x-max-length": 2 } })'],
      ["{ exclusive }", '{ exclusive, args: { "x-max-length": 2 } }'],
    ],
  },
  {
    file: "amqp/tls_test.ts",
    reason: "the releases disagree",
    detail: "A reload closes an AMQP connection whose password was changed.",
    replace: [[
      'assert.equal((await long.declare("q")).messages, 1, "who is in stays in");',
      "await long.expectClose(320);",
    ]],
  },
  {
    file: "cli/signals_test.ts",
    reason: "the releases disagree",
    detail: "A reload closes an MQTT connection whose password was changed.",
    replace: [['await published(connected, "second", "x");', "await connected.expectClose(0x87);"]],
  },
  {
    file: "cli/signals_test.ts",
    reason: "the releases disagree",
    detail: "A second signal does not cut an orderly stop short.",
    replace: [
      [
        'assert.deepEqual(await within("the end", broker.ended), { code: 1, signal: null });',
        'assert.deepEqual(await within("the end", broker.ended), { code: 0, signal: null });',
      ],
      [
        "level=ERROR .*a second signal: the broker ends at once",
        "a second signal: the stop goes on",
      ],
    ],
  },
  {
    file: "interop/amqp_test.ts",
    reason: "the releases disagree",
    detail: "The server property `product` is RabbitMQ.",
    replace: [['"product saguin"', '"product RabbitMQ"']],
  },
  {
    file: "interop/starting_configurations_test.ts",
    reason: "the releases disagree",
    detail:
      "--check-config warns of an ACL file that has no rule for AMQP, and still exits with 0.",
    replace: [[
      'assert.equal(checked.stderr, "");',
      'assert.equal(checked.stderr.replace(/^warning: acl_file has no amqp: .*\\n/gm, ""), "");',
    ]],
  },
  {
    file: "operations/day_test.ts",
    reason: "the releases disagree",
    detail: "The metric of missed records names the reader in a label.",
    replace: [[
      "!day.metrics.includes(MARK)",
      '!day.metrics.replace(/^saguin_channel_reader_missed_records.*/gm, "").includes(MARK)',
    ]],
  },
  {
    file: "mqtt/doors/tls_door_test.ts",
    reason: "the releases disagree",
    detail: "A reload closes a connection whose certificate authority was removed.",
    replace: [[
      'await old.publish({ topic: "old/t", payload: "still here", qos: 1, packetId: 9 });',
      "await old.expectClose(0x87);",
    ], [
      `const packets = [await old.next(), await old.next()];
  assert.deepEqual(packets.map(({ type }) => type).sort(), ["puback", "publish"]);`,
      "",
    ]],
  },
  {
    file: "operations/day.ts",
    reason: "the releases disagree",
    detail: "A queue at amqp.max_ready refuses publishes, and only x-max-length drops the oldest.",
    replace: [["max_ready: 2, ", ""], [
      '("welds", { durable: true })',
      '("welds", { durable: true, args: { "x-max-length": 2 } })',
    ]],
  },
  {
    file: "wire/access_test.ts",
    reason: "the releases disagree",
    detail: "A reload ends the connections and Wills whose right is gone.",
    replace: [["/a Will could not be published/", "/taken away.* wills=1/"], [
      `(02b 8.4).
  await guarded.publish(dev, "a", "1");`,
      `(02b 8.4).
  await dev.expectClose(0x87);`,
    ]],
  },
  {
    file: "wire/access_test.ts",
    reason: "the releases disagree",
    detail: "A group keeps a record that no member may read until one may.",
    replace: [[
      'await dev.expectPublish("log/a", "5");',
      'await dev.expectPublish("log/a", "4"); await dev.expectPublish("log/a", "5");',
    ]],
  },
  {
    file: "wire/bounds_test.ts",
    reason: "the releases disagree",
    detail:
      "A publish waits a minute for another program's write lock, unless lock_timeout says 5s.",
    replace: [[
      `and then goes on", async () => {
  await using broker = await started("sqlite");`,
      `and then goes on", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: channels("1h"), providerKeys: "lock_timeout: 5s" })
  );`,
    ]],
  },
  {
    file: "interop/operations_test.ts",
    reason: "the releases disagree",
    detail: "Release 6d4f713 has another page, and these tests name the elements of the old one.",
    replace: [switchOff("the page: loads without"), [
      `await browser.until("#updated", "this operator may not read it");`,
      "",
    ], [`await browser.until("#sessions-table", "this operator may not read it");`, ""]],
  },
];

const CHANGES_OF_THE_TESTS: readonly Exception[] = [
  fewer("wire/deaf_subscribers_test.ts", "PUBLISHES", "30_000", "6_000"),
  {
    file: "wire/deaf_subscribers_test.ts",
    reason: "a test that depends on the machine",
    detail: "Every publish must be acknowledged, but latencies are not compared.",
    replace: [[' && within("median") && within("p99")', ""]],
  },
  {
    file: "crash/snapshots_test.ts",
    reason: "a test that depends on the machine",
    detail: "A kill at a random time need not fall between two files.",
    replace: [["assert.ok(mixed > 0,", "// "]],
  },
  {
    file: "interop/syncs_test.ts",
    reason: "a test that depends on the machine",
    detail: "Another thread's line may cut one of strace's lines in two.",
    replace: [[",sync_file_range", ""], [
      "/(?:fsync|fdatasync)(?:\\(.*\\)| resumed>.*)\\s+= 0/g",
      "/\\)\\s+= 0$/gm",
    ]],
  },
  {
    file: "mqtt/doors/admission_door_test.ts",
    reason: "a test that depends on the machine",
    detail:
      "The broker's clock starts before the test's, and it gives a socket without a slot 100 ms to speak.",
    replace: [
      ["ms > 30 && ", ""],
      ["assert.ok(ms > 900,", "// "],
      [
        "using five = await WireClient.open",
        'broker.signal("SIGSTOP"); using five = await WireClient.open',
      ],
      [
        "await five.expectConnack(0x89);",
        'broker.signal("SIGCONT"); await five.expectConnack(0x89);',
      ],
      [
        "using three = await WireClient.open",
        'broker.signal("SIGSTOP"); using three = await WireClient.open',
      ],
      [
        "await three.expectConnack(0x03);",
        'broker.signal("SIGCONT"); await three.expectConnack(0x03);',
      ],
      ["const opening = await", 'broker.signal("SIGSTOP"); const opening = await'],
      [
        "sendAll(opening, connect.slice(0, 14));",
        'sendAll(opening, connect.slice(0, 14)); broker.signal("SIGCONT");',
      ],
    ],
  },
];

export const RELEASE_9B16071: Release = {
  commit: "9b16071",
  notBlackBox: NOT_BLACK_BOX,
  exceptions: [
    ...SHARED_EXCEPTIONS,
    ...NEWLY_ACCEPTED,
    ...CORRECTED,
    ...CHANGED_BY_6D4F713,
    ...CHANGES_OF_THE_TESTS,
  ],
};
