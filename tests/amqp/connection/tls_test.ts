/** AMQPS and logins as the executable serves them: files, and a reload of both. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, type Place } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { freePort } from "../../support/ports.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient, text } from "../support/client.ts";

const authority = Certified.authority("servers");

async function connection(port: number, trusted = authority): Promise<AmqpClient> {
  return AmqpClient.over(
    await Deno.connectTls({ hostname: "localhost", port, caCerts: [trusted.cert] }),
  );
}

function write(place: Place, certified: Certified, password: string): void {
  Deno.writeTextFileSync(`${place.directory}/server.crt`, certified.cert);
  Deno.writeTextFileSync(`${place.directory}/server.key`, certified.key);
  Deno.writeTextFileSync(`${place.directory}/amqp.passwd`, `anna:${cheapHash(password)}\n`, {
    mode: 0o600,
  });
}

Deno.test("AMQPS asks for a password of its file, and a reload takes new certificates and passwords", async () => {
  const port = freePort();
  const server = () => authority.issue({ commonName: "broker", dns: ["localhost"] });
  await using broker = await BrokerProcess.start((place) => {
    write(place, server(), "first");
    const { directory } = place;
    return configurationText(place, {
      broker: [
        "amqp:",
        "  listen:",
        "    tcp:",
        `      address: 127.0.0.1:${port}`,
        `      password_file: ${directory}/amqp.passwd`,
        "      tls:",
        `        cert_file: ${directory}/server.crt`,
        `        key_file: ${directory}/server.key`,
      ].join("\n"),
    });
  });
  {
    using client = await connection(port);
    await client.handshake({ user: "anna", password: "first" });
    await client.openChannel(1);
    await client.declare("q");
    const body = new Uint8Array(300_000).map((_, i) => i * 7);
    await client.send(amqp.publish(1, "", "q", body, { split: 100_000 }));
    assert.deepEqual((await client.get("q", true)).body, body);
    await client.send(amqp.publish(1, "", "q", "kept for later"));
    await client.close();
  }
  for (const login of [{ user: "anna", password: "wrong" }, { user: "bert", password: "first" }]) {
    using client = await connection(port);
    await client.send(amqp.HEADER, amqp.startOk(login));
    await client.expect("start");
    const closed = await client.expectClose(403);
    assert.equal(closed.text, `ACCESS_REFUSED - login refused for user '${login.user}'`);
  }
  using long = await connection(port);
  await long.handshake({ user: "anna", password: "first" });
  await long.openChannel(1);
  const other = Certified.authority("others");
  write(broker.place, other.issue({ commonName: "broker", dns: ["localhost"] }), "second");
  broker.signal("SIGHUP");
  await broker.line(/msg=reloaded|msg="reloaded/);
  await assert.rejects(async () => {
    using client = await connection(port);
    await client.send(amqp.HEADER);
    await client.expect("start");
  });
  {
    using late = await connection(port, other);
    await late.send(amqp.HEADER, amqp.startOk({ user: "anna", password: "first" }));
    await late.expect("start");
    await late.expectClose(403);
  }
  await long.expectClose(320);
  using client = await connection(port, other);
  await client.handshake({ user: "anna", password: "second" });
  await client.openChannel(1);
  assert.equal(text(await client.get("q", true)), "kept for later");
});

Deno.test("a password file that cannot be read refuses the start by name", async () => {
  const port = freePort();
  await assert.rejects(
    BrokerProcess.start((place) =>
      configurationText(place, {
        broker: `amqp:\n  listen:\n    tcp:\n      address: 127.0.0.1:${port}\n` +
          `      password_file: ${place.directory}/missing`,
      })
    ),
    /broker\.amqp\.listen\.tcp\.password_file.*missing/s,
  );
});

Deno.test("EXTERNAL logs in the user of a certificate, and nobody else", async () => {
  const port = freePort();
  const configuration = (more: string) => (place: Place) => {
    const { directory } = place;
    write(place, authority.issue({ commonName: "broker", dns: ["localhost"] }), "secret");
    Deno.writeTextFileSync(`${directory}/ca.crt`, authority.cert);
    const tls = `cert_file: ${directory}/server.crt, key_file: ${directory}/server.key, ` +
      `client_ca_file: ${directory}/ca.crt, require_certificate: false`;
    const tcp = `address: "127.0.0.1:${port}", password_file: ${directory}/amqp.passwd${more}`;
    return configurationText(place, { broker: `amqp: {listen: {tcp: {${tcp}, tls: {${tls}}}}}` });
  };
  const { cert, key } = authority.issue({ commonName: "app" });
  const external = { mechanism: "EXTERNAL", response: "anna" };
  const connect = async (certificate: object) =>
    AmqpClient.over(
      await Deno.connectTls({
        hostname: "localhost",
        port,
        caCerts: [authority.cert],
        ...certificate,
      }),
    );
  const isRefused = async (certificate: object) => {
    using client = await connect(certificate);
    await client.send(amqp.HEADER, amqp.startOk(external));
    assert.equal((await client.expect("start")).mechanisms, "PLAIN AMQPLAIN");
    assert.match((await client.expectClose(503)).text, /needs a client certificate/);
  };
  {
    await using broker = await BrokerProcess.start(configuration(""));
    await broker.line(/listening for AMQP/);
    await isRefused({});
    using client = await connect({ cert, key });
    await client.send(amqp.HEADER, amqp.startOk(external));
    assert.equal((await client.expect("start")).mechanisms, "PLAIN AMQPLAIN EXTERNAL");
    await client.expect("tune");
    await client.call(amqp.join(amqp.tuneOk(0, 0, 0), amqp.open("/")), "open-ok");
    await client.openChannel(1);
    await client.send(amqp.publish(1, "", "q", "m", { properties: { userId: "anna" } }));
    assert.match((await client.expectChannelClose(406)).text, /authenticated user was 'app'/);
  }
  await using broker = await BrokerProcess.start(configuration(", user_from_certificate: false"));
  await broker.line(/listening for AMQP/);
  await isRefused({ cert, key });
});
