/** What the client of PostgreSQL says to a server before and after verifying it. It needs no database. */
import assert from "node:assert/strict";
import { readUrl } from "../../src/config/values/postgresql_url.ts";
import { findServer } from "../../src/storage/postgresql/client/connection.ts";
import { serverCases } from "../support/certificate_cases.ts";
import { Certified } from "../support/certificates.ts";
import { recordingServer } from "../support/tls_server.ts";

Deno.test("a login is sent only to a server that is verified as sslmode says", async (t) => {
  await using stack = new AsyncDisposableStack();
  const roots = Deno.makeTempFileSync();
  stack.defer(() => Deno.removeSync(roots));
  Deno.env.set("NODE_TLS_REJECT_UNAUTHORIZED", "0");
  stack.defer(() => Deno.env.delete("NODE_TLS_REJECT_UNAUTHORIZED"));
  for (const { name, presented, trusted, refused, host = "localhost" } of serverCases()) {
    await t.step(name, async () => {
      await using server = await recordingServer(presented, { postgresql: true });
      Deno.writeTextFileSync(roots, trusted);
      const expect = async (query, refusal) => {
        const url = readUrl(
          `postgresql://saguin@${host}:${server.port}/plant?connect_timeout=60&${query}`,
        );
        // The server refuses every login that it hears.
        const { message } = await findServer({ url, schema: "s" }).catch((error) => error);
        const logins = server.heard.splice(0).filter((text) => text.includes("saguin"));
        assert.equal(logins.length > 0, refusal === undefined, `${query}: ${message}`);
        if (refusal !== undefined) assert.match(message, refusal);
      };
      await expect(`sslmode=verify-full&sslrootcert=${roots}`, refused);
      // A version 1 certificate has no name to constrain but the host's.
      if (/may not certify/.test(refused?.source)) return;
      const ofChain = /does not match/.test(refused?.source) ? undefined : refused;
      await expect(`sslmode=verify-ca&sslrootcert=${roots}`, ofChain);
      if (!/signed by the root|another authority$|another host/.test(name)) return;
      for (const mode of ["prefer", "require"]) {
        await expect(`sslmode=${mode}&sslrootcert=${roots}`, ofChain);
        await expect(`sslmode=${mode}`, undefined);
      }
      await expect("sslrootcert=system", /no trusted authority/);
    });
  }
});

Deno.test("channel binding works with a version 1 certificate in TLS 1.3", async () => {
  const own = Certified.selfSigned({ commonName: "localhost", version: 1 });
  await using server = await recordingServer(own, { postgresql: true, minVersion: "TLSv1.3" });
  for (const retired of ["", "&allow_unproved_server=true"]) {
    const query = `sslmode=require&channel_binding=require${retired}`;
    const url = readUrl(`postgresql://saguin@localhost:${server.port}/plant?${query}`);
    const { message } = await findServer({ url, schema: "s" }).catch((error) => error);
    assert.ok(server.heard.splice(0).length > 0, message);
  }
});
