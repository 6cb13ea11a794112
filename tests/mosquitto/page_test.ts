import assert from "node:assert/strict";
import { accepted, load } from "../config/support.ts";
import { translated } from "./translated.ts";

Deno.test("a converted file has the page as commented lines, and no block opens it", () => {
  const text = translated({ "mosquitto.conf": "listener 1883\nallow_anonymous true\n" })
    .text("saguin.yaml")!;
  for (const each of [text, text.replace(/^broker:\n/m, "$&  http: {}\n")]) {
    assert.equal(accepted(load(each)).operations, undefined);
  }
  const uncommented = text.replace(
    /^ {2}# operations:\n(.*\n){3}/m,
    (it) => it.replaceAll("# ", ""),
  );
  assert.equal(accepted(load(uncommented)).operations!.listeners[0].address.text, "127.0.0.1:9883");
});
