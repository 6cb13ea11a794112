/** The portable file on machines whose C library cannot run it. SAGUIN_ROOTS narrows the roots by name. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { PostgresServer } from "../../interop/postgresql/support/server.ts";
import { typeDemonstration } from "../../interop/readme.ts";
import { rowsOf } from "../../storage/migrate/support.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  runToEnd,
} from "../../support/broker_process.ts";
import { buildKind } from "../../support/build_kind.ts";
import { Certified } from "../../support/certificates.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { patient } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { MACHINE, SmallRoot } from "./support/small_root.ts";

const ROOTS = { "only BusyBox": [], "musl": ["musl"], "glibc but no libgcc_s": ["libc6"] };
const NATIVE = executable();
const CENTRE = "centre.plant.test";
const READING = '{"ts": "2026-07-01T10:00:00Z", "value": 20.5}';
const CACHE = "/var/tmp/saguin-0";
const compiled = buildKind() === "compiled";

async function good(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runToEnd(args, patient(120_000));
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stderr, /could not fill/);
  return stdout;
}

/** Gives the root a name server that answers every question for an IPv4 address with 127.0.0.1. */
async function nameServerFor(root: SmallRoot) {
  const socket = createSocket("udp4", (query, { port, address }) => {
    const wantsIpv4 = query.readUInt16BE(query.length - 4) === 1;
    const record = wantsIpv4 ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1] : [];
    const answer = Buffer.from([...query, ...record]);
    answer.writeUInt16BE(0x8180, 2);
    answer.writeUInt16BE(Number(wantsIpv4), 6);
    socket.send(answer, port, address);
  });
  // resolv.conf cannot name a port, so each server has a loopback address of its own.
  const unique = freePort();
  const address = `127.53.${unique >> 8}.${unique & 255}`;
  await once(socket.bind(53, address), "listening");
  writeFileSync(root.path("/etc/resolv.conf"), `nameserver ${address}\n`);
  return { [Symbol.asyncDispose]: () => once(socket.close(), "close") };
}

function startCentre(tlsPort: number): Promise<BrokerProcess> {
  const authority = Certified.authority("plant");
  const { cert, key } = authority.issue({ commonName: CENTRE, dns: [CENTRE] });
  const text = (place) => {
    for (const [name, pem] of Object.entries({ ca: authority.cert, cert, key })) {
      writeFileSync(`${place.directory}/${name}.pem`, pem);
    }
    const tls = { cert_file: "cert.pem", key_file: "key.pem" };
    const tcp = [
      { name: "plain", address: `127.0.0.1:${place.port}` },
      { name: "tls", address: `127.0.0.1:${tlsPort}`, tls },
    ];
    return configurationText(place, { listen: `tcp: ${JSON.stringify(tcp)}` });
  };
  return BrokerProcess.start(text, undefined, () => [NATIVE]);
}

for (const [name, packages] of Object.entries(ROOTS)) {
  const ignore = compiled || !name.includes(Deno.env.get("SAGUIN_ROOTS") ?? "");

  Deno.test(
    `the portable file for ${MACHINE} works in a root with ${name}`,
    { ignore },
    async (t) => {
      using root = await SmallRoot.with(packages);
      assert.ok((await good("--version")).includes(MACHINE));
      await t.step("the README's demonstration", typeDemonstration);

      const [tlsPort, httpPort] = [freePort(), freePort()];
      await using _names = await nameServerFor(root);
      await using centre = await startCentre(tlsPort);
      using office = await WireClient.connected(centre.port);
      await subscribed(office, "site/#");
      const up = {
        peer: `tls://${CENTRE}:${tlsPort}`,
        client_id: "gateway",
        ca_file: `${centre.directory}/ca.pem`,
        topics: [{ direction: "out", filter: "events/#", topic: "site/$#" }],
      };
      await using gateway = await BrokerProcess.start((place) =>
        configurationText(place, {
          broker: `operations: {listen: {tcp: {address: "127.0.0.1:${httpPort}"}}}`,
          channels: "events: {type: append}",
          ingest:
            "routes: [{filter: events/+, table: readings, columns: {ts: TIMESTAMP, value: REAL}}]",
        }) + `bridges: ${JSON.stringify({ up })}\n`
      );
      // Init scripts find the process by this name.
      assert.equal(readFileSync(`/proc/${gateway.pid}/comm`, "utf8"), "saguin\n");
      using device = await WireClient.connected(gateway.port);
      await published(device, "events/hall", READING);

      await t.step("a TLS bridge to a host name", async () => {
        await taken(office, "site/hall", READING);
      });

      await t.step("a query in a named time zone", async () => {
        const series = `http://127.0.0.1:${httpPort}/v1/operations/ingest/readings/series`;
        const query = "from=2026-07-01&to=2026-07-02&format=spreadsheet&time_zone=America/St_Johns";
        assert.match(
          await (await fetch(`${series}?${query}`)).text(),
          /2026-07-01 07:30:00.*20\.5/,
        );
      });

      await t.step(
        "a backup, and its migrations to snapshots and PostgreSQL and back",
        async () => {
          const at = (file: string) => `${gateway.directory}/${file}`;
          await using server = await PostgresServer.start();
          writeFileSync(root.path("/etc/resolv.conf"), "");
          writeFileSync(root.path("/etc/hosts"), "127.0.0.1 database\n");
          const url = server.url.replace("127.0.0.1", "database");
          await good("--backup", gateway.database, at("backup.db"));
          await good("--sqlite-to-postgresql", at("backup.db"), url);
          await good("--postgresql-to-sqlite", url, at("moved.db"));
          await good("--sqlite-to-snapshots", at("moved.db"), at("snapshots"));
          await good("--snapshots-to-sqlite", at("snapshots"), at("returned.db"));
          const records = rowsOf(at("returned.db")).records.filter(({ channel }) =>
            channel === "events"
          );
          assert.deepEqual(records.map(({ topic }) => topic), ["events/hall"]);
        },
      );
      assert.deepEqual(await gateway.stop(), { code: 0, signal: null });
    },
  );
}

Deno.test("each start takes the packed C library only if the machine's cannot serve", {
  // The choice is the same code on both processors, and the emulator is slow.
  ignore: compiled || MACHINE !== Deno.build.arch,
}, async (t) => {
  using root = await SmallRoot.with(["libc6", "libgcc-s1", "musl"]);
  const library = (name: string) => root.path(`/lib/${MACHINE}-linux-gnu/${name}`);
  const loader = library(MACHINE === "x86_64" ? "ld-linux-x86-64.so.2" : "ld-linux-aarch64.so.1");
  const packed = () =>
    readdirSync(root.path(CACHE)).filter((name) => name.startsWith("libc-"))
      .map((name) => root.path(`${CACHE}/${name}`));
  const replaceIn = (path: string, from: string, to: string) =>
    writeFileSync(path, readFileSync(path, "latin1").replaceAll(from, to), "latin1");
  const musl = `/lib/${MACHINE}-linux-musl/libc.so`;
  const faults = {
    "glibc is too old": () => replaceIn(library("libc.so.6"), "GLIBC_2.27", "GLIBC_1.27"),
    "libgcc_s is missing": () => Deno.removeSync(library("libgcc_s.so.1")),
    "musl stands in for the loader": () => Deno.copyFileSync(root.path(musl), loader),
  };
  await good("--version");
  assert.deepEqual(packed(), []);
  for (const [name, cause] of Object.entries(faults)) {
    await t.step(name, async () => {
      for (const name of ["libc6", "libgcc-s1"]) await root.install(name);
      cause();
      await good("--version");
    });
  }

  await t.step("a damaged library is unpacked again", async () => {
    replaceIn(`${packed()[0]}/libc.so.6`, "malloc", "mallod");
    await good("--version");
  });

  await t.step("a repaired machine uses its own again", async () => {
    Deno.removeSync(packed()[0], { recursive: true });
    await root.install("libc6");
    await good("--version");
    assert.deepEqual(packed(), []);
  });
});
