/** What small devices and apps send to the HTTP listeners. */
import assert from "node:assert/strict";
import { Gateway } from "./gateway.ts";

const APP = "capacitor://localhost";

Deno.test("devices and apps", async (t) => {
  await using gateway = await Gateway.start({}, { http: `allowed_origins: ["${APP}"],` });
  const post = async (target: string, ...pieces: string[]) => {
    using http = await gateway.open();
    await http.write(`POST /v1/topics/${target} HTTP/1.0\r\n${pieces.shift() ?? "\r\n"}`);
    for (const piece of pieces) await http.write(piece);
    return (await http.answer()).status;
  };

  await t.step(
    "HTTP/1.0 without a length neither loses a body nor deletes a value",
    async () => {
      for (const target of ["state/tank", "plain?retain=true"]) {
        const value = async () => (await gateway.get(`/v1/topics/${target.split("?")[0]}`)).body;
        await gateway.post(`/v1/topics/${target}`, "21");
        assert.deepEqual([await post(target, "\r\n22"), await post(target)], [411, 411]);
        assert.equal(await value(), "21");
        assert.ok(await post(target, "Content-Length: 0\r\n\r\n") < 300);
        assert.notEqual(await value(), "21");
      }
      assert.equal(await post("log/a", "\r\n", "22"), 411);
      assert.equal(await post("log/a", "\r\n\r\n"), 200);
    },
  );

  await t.step("the origin of an app can be listed", async () => {
    const from = (Origin: string) =>
      gateway.ask("POST", "/v1/topics/log/a", { headers: { Origin }, body: "x" });
    const { status, headers } = await from(APP);
    assert.deepEqual([status, headers.get("access-control-allow-origin")], [200, APP]);
    for (const other of ["tauri://localhost", "app://127.0.0.1"]) {
      assert.equal((await from(other)).status, 403, other);
    }
  });
});
