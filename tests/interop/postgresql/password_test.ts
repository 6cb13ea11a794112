/** A real server beyond the loopback, and a URL without `sslmode`. */
import assert from "node:assert/strict";
import { findServer } from "../../../src/storage/postgresql/client/connection.ts";
import { checkedNotes } from "../../server/upgrade_notes/site.ts";
import { configurationText, temporaryPlace } from "../../support/broker_process.ts";
import { PASSWORD, PostgresServer, targetOf } from "./support/server.ts";

async function askingFor(method: string, stored: string): Promise<PostgresServer> {
  const server = await PostgresServer.start();
  await server.set("password_encryption", stored);
  await server.sql("public", `ALTER USER saguin PASSWORD '${PASSWORD}'`);
  const file = `${server.folder}/data/pg_hba.conf`;
  Deno.writeTextFileSync(file, Deno.readTextFileSync(file).replace("scram-sha-256", method));
  await server.kill();
  await server.startAgain();
  return server;
}

/** 0.0.0.0 is no loopback address, but a connection to it stays on this machine. */
const remote = ({ url }: PostgresServer) => url.replace("127.0.0.1", "0.0.0.0");

async function checked(url: string) {
  const place = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }) };
  const file = `${place.directory}/saguin.yaml`;
  Deno.writeTextFileSync(file, configurationText(place, { url }));
  return await checkedNotes(file);
}

for (const [method, stored] of [["md5", "scram-sha-256"], ["trust", "md5"]]) {
  Deno.test(`a remote server with ${method} and a password stored as ${stored} needs no sslmode`, async () => {
    await using server = await askingFor(method, stored);
    await (await findServer(targetOf(remote(server)))).end();
    const { code, notes, stderr } = await checked(remote(server));
    assert.deepEqual([code, notes], [0, []], stderr);
  });
}

for (const [method, query] of [["md5", ""], ["password", "?application_name=plant"]]) {
  Deno.test(`the check names a remote server that asks for ${method}, and its line helps`, async () => {
    await using server = await askingFor(method, "md5");
    const url = remote(server) + query;
    await assert.rejects(findServer(targetOf(url)), /gets no password/);
    const { code, notes, stderr } = await checked(url);
    assert.deepEqual([code, notes.length], [0, 1], stderr);
    assert.match(stderr, /the broker will not start/);
    assert.ok(notes[0].loss.includes(`0.0.0.0:${server.port}`) && !stderr.includes(PASSWORD));
    await (await findServer(targetOf(url + notes[0].line))).end();
    const after = await checked(url + notes[0].line);
    assert.deepEqual([after.code, after.notes], [0, []], after.stderr);
  });
}
