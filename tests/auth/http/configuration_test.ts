import assert from "node:assert/strict";
import { writeOut } from "../../../src/config/output.ts";
import { broker, findings, load } from "../../config/support.ts";

const withKeys = (keys: string) => load(broker(`auth: {http: {${keys}}}`));
const URL = 'url: "http://logins.example/user"';

Deno.test("keys of a back end that contradict each other are refused, and no secret is quoted", () => {
  const cases: [string, RegExp][] = [
    [`dialect: emqx, ${URL}, acl_url: "http://logins.example/acl"`, /only with dialect go-auth/],
    [`dialect: go-auth, ${URL}, body: {a: b}`, /only with dialect emqx/],
    [`dialect: go-auth, ${URL}, headers: {A: "\${username}"}`, /only dialect emqx fills in/],
    [`dialect: go-auth, ${URL}, method: GET, format: form`, /cannot be form with method GET/],
    [`dialect: emqx, ${URL}, ca_file: /ca.pem`, /no effect without TLS/],
    [`dialect: emqx, ${URL}, headers: {Host: hush}`, /saguin sets itself/],
    [`dialect: emqx, ${URL}, headers: {A: "hush\\nB: c"}`, /line break/],
    [`dialect: emqx, ${URL}, headers: {A: "***"}`, /in place of a secret/],
    [`dialect: emqx, ${URL}, body: {a: "hush\${cert_subject}"}`, /unknown placeholder/],
    [`dialect: emqx, ${URL}, headers: {a: {b: hush}}`, /is not a text/],
    [`dialect: emqx, ${URL}, body: {a: [{b: "hush\${no}"}]}`, /unknown placeholder/],
    [`dialect: emqx, ${URL}, body: {a: {b: "***"}}`, /in place of a secret/],
    ['dialect: emqx, url: "http://logins.example${username}/?key=hush"', /in its host/],
    ['dialect: emqx, url: "http://me:hush@logins.example/"', /has a login in it/],
  ];
  for (const [keys, says] of cases) {
    const said = findings(withKeys(keys)).join("\n");
    assert.match(said, says, keys);
    assert.doesNotMatch(said, /hush/, keys);
  }
});

Deno.test("--output prints a back end's placeholders, and none of its fixed values", () => {
  const loading = withKeys(
    'dialect: emqx, url: "http://logins.example/?c=${clientid}&key=hush", ' +
      'headers: {Authorization: Bearer hush}, body: {key: hush, name: "${username}", ' +
      'inner: {keys: [hush], id: "${clientid}"}}',
  );
  assert.ok("settings" in loading);
  const output = writeOut(loading.settings);
  assert.doesNotMatch(output, /hush/);
  assert.match(output, /inner: \{"keys":\["\*\*\*"\],"id":"\$\{clientid\}"\}/);
  assert.match(output, /\?c=\$\{clientid\}&key=\*\*\*.*name: "\$\{username\}"/s);
});
