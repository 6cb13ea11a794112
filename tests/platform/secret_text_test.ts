import assert from "node:assert/strict";
import { readSecrets } from "../../src/bridge/client/secrets.ts";
import { environmentPasswordFile } from "../../src/config/defaults/environment_login.ts";
import { readUrl } from "../../src/config/values/postgresql_url.ts";
import { credentialsOf } from "../../src/storage/postgresql/client/connection.ts";

Deno.test("blank lines at the end of a file are no part of its secret, and spaces in its line are", () => {
  const file = Deno.makeTempFileSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(file) };
  const secret = " se cret ";
  for (const end of ["", "\n", "\r\n", "\n\n\n", "\r\n\r\n", "\n \t\n", "\r\n  "]) {
    Deno.writeTextFileSync(file, secret + end);
    const files = { passwordFile: file, proxyPasswordFile: file };
    const { password, proxyPassword } = readSecrets(files, Deno.readFileSync, assert.fail);
    assert.deepEqual([new TextDecoder().decode(password), proxyPassword], [secret, secret]);
    assert.equal(credentialsOf(readUrl("postgresql://a@b/c"), file)[0].password, secret);
    const login = (more) =>
      environmentPasswordFile({ SAGUIN_USER: "a", ...more }, Deno.readFileSync);
    assert.deepEqual(login({ SAGUIN_PASSWORD_FILE: file }), login({ SAGUIN_PASSWORD: secret }));
  }
});
