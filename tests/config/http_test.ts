/** What people write for `broker.http` and `broker.auth.http` by analogy with something else. */
import assert from "node:assert/strict";
import { accepted, broker, findings, load } from "./support.ts";

Deno.test("a placeholder of EMQX 4 is refused, and the error names the right one", () => {
  const said = (keys: string, query = "") =>
    broker(`auth: {http: {dialect: emqx, url: "http://logins.example/${query}", ${keys}}}`);
  const cases: [string, RegExp][] = [
    [said('body: {u: "%u"}'), /body has %u.*write \$\{username\}/],
    [said('body: {login: {p: ["%P"]}}'), /body has %P.*write \$\{password\}/],
    [said('headers: {X-Client: "%c"}'), /headers has %c.*write \$\{clientid\}/],
    [said("", "?a=1&ip=%a"), /url has %a.*write \$\{peerhost\}/],
    [said('body: {protocol: "%r"}'), /body has %r.*remove it/],
  ];
  for (const [text, says] of cases) assert.match(findings(load(text)).join("\n"), says);
  accepted(load(said('body: {a: "100%u", b: "%"}', "?name=%c3%a9")));
});

Deno.test("broker.http may be true or false", () => {
  const http = (value: string) => accepted(load(broker(`http: ${value}`))).http;
  assert.equal(http("true")!.listeners.length, 1);
  assert.deepEqual(http("true"), http("{}"));
  assert.equal(http("false"), undefined);
});
