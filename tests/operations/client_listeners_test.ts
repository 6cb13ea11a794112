import assert from "node:assert/strict";
import { clientListeners } from "../../src/operations/v1/client_listeners.ts";
import { loaded } from "../config/support.ts";

Deno.test("the page learns each listener's address, and what a client needs there", () => {
  const { configuration } = loaded(`
broker:
  mqtt:
    listen:
      tcp:
        - {name: open, address: ":1883", allow_anonymous: true, client_id_prefix: lab-}
        - name: proved
          address: 192.0.2.7:8883
          tls: {cert_file: /c, key_file: /k, client_ca_file: /ca}
        - {name: any, address: "127.0.0.1:0"}
      ws: {address: "[::1]:8080", password_file: /users}
      unix: {path: /run/mqtt}
`);
  const plain = { protocol: "mqtt", local: false, tls: false };
  assert.deepEqual(JSON.parse(JSON.stringify(clientListeners(configuration))), [
    { ...plain, host: null, port: 1883, needs: [], client_id_prefix: "lab-" },
    { ...plain, host: "192.0.2.7", port: 8883, tls: true, needs: ["certificate"] },
    { ...plain, protocol: "ws", host: "::1", port: 8080, local: true, needs: ["login"] },
  ]);
});
