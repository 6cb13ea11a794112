import assert from "node:assert/strict";
import { broker, findings, load } from "./support.ts";

const backEnd = (keys: string) =>
  broker(`auth: {http: {dialect: emqx, url: "http://logins.example/", ${keys}}}`);
const webhook = (keys: string) =>
  `${broker("")}\nbridges: {app: {peer: "http://app.example/", ${keys}}}\n`;

Deno.test("a secret that is written in the wrong form is not quoted in the error", () => {
  const cases: [string, RegExp][] = [
    [broker("auth: {jwt: hush}"), /is a single value/],
    [broker("auth: {jwt: {secret: *hush}}"), /begins with \*.* in quotes/],
    [broker("auth: {jwt: {secret: &hush }}"), /begins with &.* in quotes/],
    [broker("auth: {jwt: {secret: !hush }}"), /begins with !.* in quotes/],
    [backEnd('headers: "Authorization: hush"'), /is a single value/],
    [backEnd("headers: {Authorization:Bearer hush}"), /headers.Authorization is not a text/],
    [backEnd("headers: {X-Key: *hush}"), /in quotes/],
    [backEnd('body: "key=hush"'), /is a single value/],
    [webhook('headers: "Authorization: hush"'), /is a single value/],
    [webhook("signing_secret: *hush"), /in quotes/],
  ];
  for (const [text, says] of cases) {
    const said = findings(load(text)).join("\n");
    assert.match(said, says);
    assert.doesNotMatch(said, /hush/);
  }
});
