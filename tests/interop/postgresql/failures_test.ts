/** A provider whose server, network or permissions fail it. */
import assert from "node:assert/strict";
import type { Provider } from "../../../src/storage/contract.ts";
import {
  appended,
  enqueued,
  message,
  set,
  submit,
  window,
} from "../../storage/conformance/subject.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { Certified } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { Cable } from "./support/cable.ts";
import { PASSWORD, serverOfFile, targetOf, urlOf, versions } from "./support/server.ts";
import { findingsIn, openProvider } from "./support/subject.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

/** Short enough to wait out, and long enough for a start on a busy machine. */
const SOON_MS = 3_000;

function publish({ provider }: { provider: Provider }, topic: string) {
  return submit(provider, [appended(provider.append("events"), message(topic, topic))]);
}

for (const how of ["request lost", "answer lost", "late"] as const) {
  Deno.test(`Q3 a commit with its ${how} is acknowledged, and stored once`, async () => {
    using cable = new Cable(server);
    await using opened = await openProvider(server, { url: targetOf(urlOf(cable)).url });
    const { provider } = opened;
    const [events, jobs, state] = [
      provider.append("events"),
      provider.queue("jobs"),
      provider.latest("state"),
    ];
    const all = (topic: string) => {
      const sent = message(topic, topic);
      return submit(provider, [appended(events, sent), enqueued(jobs, sent), set(state, sent)]);
    };
    await all("first");
    cable.breakAt("doubtful", how);
    assert.deepEqual(await all("doubtful"), [2, 2, 2]);
    cable.deliver();
    assert.deepEqual(await all("last"), [3, 3, 3]);
    assert.equal(await window(events, 1), "1:first 2:doubtful 3:last");
    cable.breakAt("COMMIT", how);
    const deadLetter = await jobs.deadLetter(
      1,
      undefined,
      message("t", "x"),
      provider.append("jobs__dlq"),
    );
    assert.deepEqual([deadLetter?.offset, jobs.depth(), state.size(), cable.breaks], [1, 2, 3, 2]);
    assert.deepEqual(await findingsIn(server, opened.schema), []);
  });
}

Deno.test("Q4 a write checks the owner's number in its own transaction", async () => {
  await using opened = await openProvider(server);
  // The lease is left alone, so only the write itself can find out.
  await opened.sql("UPDATE saguin_owner SET owner = owner + 1");
  assert.equal(await publish(opened, "a"), "failed");
  assert.deepEqual(await opened.sql("SELECT topic FROM records"), []);
  assert.match(opened.fatal.join(), /another broker has taken over/);
});

Deno.test("Q4 an owner that lives is not replaced, and one that is cut off is", async () => {
  using cable = new Cable(server);
  await using lively = await openProvider(server);
  const { schema } = lively;
  await assert.rejects(
    openProvider(server, { schema }),
    /is held by another broker \(process \d+ on/,
  );
  await lively.restart({ url: targetOf(urlOf(cable)).url, leaseMs: 1_000 });
  cable.dead = true;
  const lost = publish(lively, "lost");
  await using next = await openProvider(server, { schema });
  assert.equal(lively.provider.unconfirmed, true);
  cable.dead = false;
  assert.equal(await lost, "failed");
  assert.match(lively.fatal.join(), /another broker has taken over/);
  assert.deepEqual(await publish(next, "kept"), [1]);
});

Deno.test("publishes wait for a server that is gone, are then refused, and go on when it is back", async () => {
  await using patient = await openProvider(server);
  await using hasty = await openProvider(server, { waitMs: SOON_MS });
  await server.crash();
  await until("the loss to be noticed", () => /cannot be used/.test(hasty.lines.join()));
  const waiting = publish(patient, "a");
  assert.equal(await publish(hasty, "a"), "failed");
  await server.startAgain();
  assert.deepEqual(await waiting, [1]);
  await until("the return to be noticed", () => /is back/.test(hasty.lines.join()));
  assert.deepEqual(await publish(hasty, "b"), [1]);
  assert.equal(await window(hasty.provider.append("events"), 1), "1:b");
});

Deno.test("a database that has lost commits ends the provider", async () => {
  await using opened = await openProvider(server);
  await publish(opened, "a");
  await opened.sql("UPDATE saguin_owner SET mark = mark - 1");
  await opened.sql(
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'saguin'",
  );
  assert.match(await until("its end", () => opened.fatal[0]), /has lost the last 1 transactions/);
});

Deno.test("a timeout, a lost permission and a full disk are one line each, and leave nothing", async () => {
  await using opened = await openProvider(server, { statementTimeoutMs: SOON_MS });
  const admin = await server.session(opened.schema);
  const fails = async (cause: string[], fix: string, outcome: string, line: RegExp) => {
    await admin.run(cause.map((text) => [text]));
    const next = opened.provider.append("events").next();
    assert.deepEqual(await Promise.all([publish(opened, "a"), publish(opened, "b")]), [
      outcome,
      outcome,
    ]);
    assert.equal(opened.lines.length, 1);
    assert.match(opened.lines.pop()!, line);
    await admin.run([[fix]]);
    assert.deepEqual(await publish(opened, "c"), [next]);
  };
  await fails(
    ["BEGIN", "LOCK records"],
    "ROLLBACK",
    "failed",
    /statement timeout; look for a lock/,
  );
  await fails(
    ["REVOKE INSERT ON records FROM saguin"],
    "GRANT INSERT ON records TO saguin",
    "failed",
    /permission denied for table records/,
  );
  const full =
    "ALTER TABLE records ADD CONSTRAINT disk CHECK (saguin_raise('53100', 'No space left on device') = 0) NOT VALID";
  await fails(
    [full],
    "ALTER TABLE records DROP CONSTRAINT disk",
    "full",
    /the disk of the server is full/,
  );
  await admin.end();
});

Deno.test("a start is refused in one line that shows no password", async () => {
  await server.sql("public", "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
  const refused = (url: string, line: RegExp) =>
    assert.rejects(
      openProvider(server, { url: targetOf(url).url }),
      ({ message }: Error) => line.test(message) && !/s3cret|\n/.test(message),
    );
  await refused(server.url.replace(PASSWORD, "s3cret-typo"), /password authentication failed/);
  await refused(server.url.replace(/postgres$/, "latin"), /encoded as LATIN1/);
  await refused(server.url.replace(/postgres$/, "template1"), /permission denied for database/);
  await refused(`${server.url}?sslmode=require`, /does not support SSL/);
  await assert.rejects(
    openProvider(server, { acknowledge: "replicated" }),
    /has no synchronous standby/,
  );
});

Deno.test("Q2 a row that the server refuses fails its own publish, whole, and no other", async () => {
  await using opened = await openProvider(server);
  const { provider } = opened;
  const odd = "a\\\"{,}'NULL";
  const refused = [
    enqueued(provider.queue("jobs"), message("t", "x")),
    set(provider.latest("state"), message("\0", "x")),
  ];
  assert.deepEqual(
    await Promise.all([publish(opened, odd), submit(provider, refused), publish(opened, "NULL")]),
    [[1], "failed", [2]],
  );
  assert.deepEqual(
    await opened.sql("SELECT topic FROM records UNION ALL SELECT topic FROM queue_items"),
    [[odd], ["NULL"]],
  );
});

Deno.test("TLS is verified as sslmode says, and the password comes from its file", async () => {
  const authority = Certified.authority("ours");
  const own = authority.issue({ commonName: "localhost", dns: ["localhost"] });
  const write = (name: string, text: string) => {
    const path = `${server.folder}/data/${name}`;
    Deno.writeTextFileSync(path, text, { mode: 0o600 });
    Deno.chownSync(path, Deno.statSync(server.folder).uid, null);
    return path;
  };
  write("server.crt", own.cert);
  write("server.key", own.key);
  const [ours, theirs] = [
    write("ours", authority.cert),
    write("theirs", Certified.authority("theirs").cert),
  ];
  await server.set("ssl", "on");
  // Backends of earlier tests may not have ended yet, and they had no TLS to be offered.
  const [[since]] = await server.sql("public", "SELECT now()::text");
  const connects = async (host: string, query: string) => {
    const { url } = targetOf(`postgresql://saguin@${host}:${server.port}/postgres?${query}`);
    await using opened = await openProvider(server, {
      url,
      passwordFile: write("password", `${PASSWORD}\n`),
    });
    assert.deepEqual(
      await submit(opened.provider, [
        appended(opened.provider.append("events"), message("t", "x".repeat(1e6))),
      ]),
      [1],
    );
    const secured = "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) " +
      `WHERE usename = 'saguin' AND backend_start > '${since}'`;
    assert.deepEqual(await opened.sql(secured), [[true]]);
  };
  await connects("127.0.0.1", "");
  await connects("127.0.0.1", `sslmode=verify-ca&sslrootcert=${ours}`);
  await connects("localhost", `sslmode=verify-full&sslrootcert=${ours}`);
  await assert.rejects(
    connects("127.0.0.1", `sslmode=verify-full&sslrootcert=${ours}`),
    /no server can be used.*cert/i,
  );
  await assert.rejects(
    connects("localhost", `sslmode=verify-ca&sslrootcert=${theirs}`),
    /no server can be used.*cert/i,
  );
  // PostgreSQL's manual makes such a certificate with OpenSSL before 3.2.
  const old = authority.issue({ commonName: "localhost", version: 1, algorithm: "rsa" });
  write("server.crt", old.cert);
  write("server.key", old.key);
  await server.set("ssl", "off");
  await server.set("ssl", "on");
  await connects("localhost", `sslmode=verify-full&sslrootcert=${ours}&channel_binding=require`);
  const impostor = write("impostor", Certified.authority("ours").cert);
  await assert.rejects(
    connects("localhost", `sslmode=verify-full&sslrootcert=${impostor}`),
    /no trusted authority has signed it/,
  );
});
