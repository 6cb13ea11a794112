import assert from "node:assert/strict";
import { BrokerProcess, configurationText, type Place } from "../../support/broker_process.ts";
import type { Certified } from "../../support/certificates.ts";
import { freePort } from "../../support/ports.ts";
import { devices, others, servers, tls, write } from "../../support/tls_listeners.ts";
import { within } from "../../support/wait.ts";

/** Handshakes as openssl does them, with the session kept between them. */
class Handshakes {
  readonly #files: string[];

  constructor(private readonly place: Place, private readonly name: string, own: Certified) {
    this.#files = [
      ...["-CAfile", write(place, "trust.crt", servers.cert)],
      ...["-cert", write(place, `${name}.crt`, own.cert)],
      ...["-key", write(place, `${name}.key`, own.key)],
    ];
  }

  /** How the handshake went, and whether a CONNECT was answered: 0x20 is the CONNACK's first byte. */
  async connect(port: number, version: string, session: "keep" | "resume" | "none") {
    const kept = `${this.place.directory}/${this.name}.session`;
    const options = { keep: ["-sess_out", kept], resume: ["-sess_in", kept], none: [] }[session];
    const connect = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01s";
    const args = ["s_client", "-connect", `localhost:${port}`, `-${version}`];
    const child = new Deno.Command("openssl", {
      args: [...args, ...this.#files, ...options],
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const writer = child.stdin.getWriter();
    await writer.write(new TextEncoder().encode(connect));
    let text = "";
    const decoder = new TextDecoder("latin1");
    const reader = child.stdout.getReader();
    // Until the CONNACK (3.1.1: 20 02 00 00) is there, or the broker has closed.
    const reading = (async () => {
      for (;;) {
        const { done, value } = await reader.read();
        if (done) return;
        text += decoder.decode(value);
        if (text.includes("\x20\x02\x00\x00")) break;
      }
    })();
    await within("the answer to openssl", reading);
    const admitted = text.includes("\x20\x02\x00\x00");
    // Its session is written at the end of its input.
    await writer.close().catch(() => {});
    while (!(await reader.read()).done);
    await child.stderr.cancel();
    await child.status;
    return { admitted, reused: /^Reused, /m.test(text) };
  }
}

for (const version of ["tls1_2", "tls1_3"]) {
  Deno.test(`a resumed session (${version}) counts only at the listener that verified its certificate`, async () => {
    const [first, second, open] = [freePort(), freePort(), freePort()];
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, {
        provider: "memory",
        listen: [
          "tcp:",
          `  - {name: plain, address: "127.0.0.1:${place.port}"}`,
          `  - {name: first, address: "127.0.0.1:${first}", ${tls(place, "ecdsa", devices)}}`,
          `  - {name: second, address: "127.0.0.1:${second}", ${tls(place, "ecdsa", others)}}`,
          `  - {name: open, address: "127.0.0.1:${open}", ${tls(place, "ecdsa")}}`,
        ].join("\n"),
      })
    );
    const device = new Handshakes(
      broker.place,
      "device",
      devices.issue({ commonName: "device-1" }),
    );
    assert.deepEqual(await device.connect(first, version, "keep"), {
      admitted: true,
      reused: false,
    });
    assert.deepEqual(await device.connect(first, version, "resume"), {
      admitted: true,
      reused: true,
    });
    // The listener of other authorities has never verified this certificate, and would not.
    assert.equal((await device.connect(second, version, "resume")).admitted, false);
    await broker.line(/listener=second .*has not verified/);
    // Nor does a session without a certificate stand for one.
    const nobody = new Handshakes(broker.place, "nobody", others.issue({ commonName: "x" }));
    assert.equal((await nobody.connect(open, version, "keep")).admitted, true);
    assert.equal((await nobody.connect(first, version, "resume")).admitted, false);

    // Authorities that are no longer in force vouch for no session either.
    assert.equal((await device.connect(first, version, "keep")).admitted, true);
    write(broker.place, "devices.crt", others.cert);
    broker.signal("SIGHUP");
    await broker.line(/msg="certificate" listener=first /);
    assert.equal((await device.connect(first, version, "resume")).admitted, false);
    await broker.line(/listener=first .*has not verified/);
  });
}
