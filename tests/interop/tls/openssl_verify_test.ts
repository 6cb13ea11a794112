/** Compares the broker's verdict on certificates with that of `openssl verify`. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ClientTrust, NO_REVOCATIONS, revokedBy } from "../../../src/listeners/tls/client_trust.ts";
import { certificatesIn } from "../../../src/platform/tls/certificate.ts";
import { verifyChain } from "../../../src/platform/tls/verifier.ts";
import { chainCases, printable, serverCases } from "../../support/certificate_cases.ts";
import { Certified, der, distinguishedName } from "../../support/certificates.ts";

/** Where the broker differs on purpose. Every other verdict has to be OpenSSL's. */
const DIFFERENCES = [
  [/^client: version 1: /, "refuses", "the runtime verifies no such certificate"],
  [
    /^client: version 3: (an expired root|a root not yet valid)$/,
    "accepts",
    "an expired authority would lock out a fleet",
  ],
  [
    /two roots of one name$/,
    "accepts",
    "without key identifiers, OpenSSL tries only the first authority of a name",
  ],
  [
    /^server: version 1: (a name outside the permitted|an excluded name)$/,
    "refuses",
    "constraints cover the host that was asked for, even a name of one label",
  ],
  [/version 1 for an address$/, "accepts", "an address may be the Common Name, as in libpq"],
  [
    /^names: letters outside ASCII/,
    "accepts",
    "RFC 5280 folds all letters, and OpenSSL only ASCII",
  ],
  [/^list: letters outside ASCII/, "accepts", "the same holds for the issuer of a list"],
  [/^list: signed by another key$/, "accepts", "the operator vouches for crl_file"],
];

const text = (tag, written) => der(tag, Buffer.from(written));
const [email, dns, uri] = [0x81, 0x82, 0x86].map((tag) => (written) => text(tag, written));
const subnet = der(0x87, Uint8Array.of(10, 0, 0, 0, 255, 255, 240, 0));
const attribute = (id, value) => der(0x30, der(0x06, Buffer.from(id, "hex")), value);
const nameOf = (...parts) => der(0x30, ...parts.map((part) => der(0x31, ...[part].flat())));
const organization = (written, tag = 0x0c) => attribute("55040a", text(tag, written));
const common = (written) => attribute("550403", text(0x0c, written));

function nameCases() {
  const bmp = distinguishedName([[0x1e, Buffer.from("Plant CA", "utf16le").swap16()]]);
  const plant = distinguishedName("Plant CA");
  const [o, cn] = [organization("Plant"), common("CA")];
  return Object.entries({
    "PrintableString": [plant, printable("Plant CA")],
    "BMPString": [plant, bmp],
    "TeletexString": [
      distinguishedName("Süd"),
      distinguishedName([[0x14, Buffer.from("Süd", "latin1")]]),
    ],
    "case and spaces": [plant, distinguishedName("  plant \t ca ")],
    "a missing space": [plant, distinguishedName("PlantCA")],
    "letters outside ASCII in another case": [distinguishedName("Süd"), distinguishedName("SÜD")],
    "another attribute": [plant, nameOf(organization("Plant CA"))],
    "another order of parts": [nameOf(o, cn), nameOf(cn, o)],
    "another order within a part": [nameOf([o, cn]), nameOf([cn, o])],
    "one part for two": [nameOf(o, cn), nameOf([o, cn])],
  }).flatMap(([name, [subject, written]]) => {
    const root = Certified.selfSigned({ subject, authority: true });
    const respelled = root.writingItsName(written);
    const presented = root.issue({ commonName: "pump" });
    const trusted = root.cert;
    return [
      { name: `names: ${name}`, trusted, presented: respelled.issue({ commonName: "pump" }) },
      { name: `list: ${name}`, trusted, presented, list: respelled.revoke() },
      { name: `revoked: ${name}`, trusted, presented, list: respelled.revoke(presented) },
    ];
  });
}

function listCases() {
  const root = Certified.authority("root");
  const middle = root.issue({ commonName: "middle", authority: true });
  const [own, other] = ["own", "other"].map((commonName) => root.issue({ commonName }));
  const lower = middle.issue({ commonName: "lower" });
  const chained = lower.withChain(middle);
  return Object.entries({
    "revoked": [own, root.revoke(other, own)],
    "another is revoked": [own, root.revoke(other)],
    "expired": [own, root.revokeUntil(new Date(Date.now() - 60_000))],
    "of another authority": [own, Certified.authority("other").revoke()],
    "the serial in another's list": [own, root.revoke() + Certified.authority("x").revoke(own)],
    "signed by another key": [own, Certified.authority("root").revoke()],
    "below an intermediate": [chained, root.revoke() + middle.revoke()],
    "revoked by an intermediate": [chained, root.revoke() + middle.revoke(lower)],
    "a revoked intermediate": [chained, root.revoke(middle) + middle.revoke()],
  }).map(([name, [presented, list]]) => ({
    name: `list: ${name}`,
    trusted: root.cert,
    presented,
    list,
  }));
}

function constraintCases() {
  const commonNames = [
    ...["pump.plant.example", "PUMP.Plant.Example", "plant.example", "pump.other.example"],
    ...["evilplant.example", "pump", "a pump.example", "a_b.example", "*.other.example"],
    ...["a-.example", "a..example", "a.example-", "other.example.", "10.0.0.1", "süd.example"],
    ["pump.plant.example", "pump.other.example"],
    "pump.other.example\0.plant.example",
  ].map((commonName) => ({ commonName }));
  const hosts = [
    ...commonNames,
    { commonName: "pump.other.example", dns: ["pump.plant.example"] },
    { commonName: "pump.other.example", addresses: ["10.0.0.1"] },
    { dns: ["pump.plant.example", "pump.other.example"] },
  ];
  const alternative = (...names) => names.map((name) => ({ otherNames: [name] }));
  const mailboxes = [
    ...alternative(...["a@plant.example", "A@PLANT.example", "a@b.plant.example", "a"].map(email)),
    { subject: nameOf(attribute("2a864886f70d010901", text(0x16, "a@other.example"))) },
  ];
  const links = alternative(
    ...["mqtt://plant.example:1883/a", "spiffe://a.plant.example/b", "urn:a:b"].map(uri),
  );
  const subjects = [
    ...[organization("Plant"), organization("PLANT", 0x13), organization("Plants")]
      .map((first) => ({ subject: nameOf(first, common("pump")) })),
    { subject: nameOf(common("pump"), organization("Plant")) },
    { subject: nameOf(organization("Plant")), otherNames: [der(0xa4, nameOf(common("a")))] },
  ];
  const registered = der(0x88, Uint8Array.of(42, 3));
  const cases = [];
  for (
    const [what, base, certified] of [
      ["a domain", dns("plant.example"), hosts],
      ["below a domain", dns(".plant.example"), hosts.slice(0, 4)],
      ["a subnet", subnet, ["10.0.15.1", "10.0.16.1"].map((it) => ({ addresses: [it] }))],
      ["mail at a host", email("plant.example"), mailboxes],
      ["mail below a domain", email(".plant.example"), mailboxes],
      ["a mailbox", email("a@plant.example"), mailboxes],
      ["a URI's host", uri("plant.example"), links],
      ["a URI's domain", uri(".plant.example"), links],
      ["a subject", der(0xa4, nameOf(organization("Plant"))), subjects],
      ["an unknown kind", registered, [{}, ...alternative(registered)]],
    ]
  ) {
    for (const kind of ["permitted", "excluded"]) {
      const subtrees = { [kind]: base };
      const root = Certified.selfSigned({ commonName: "root", authority: true, subtrees });
      for (const [i, subject] of certified.entries()) {
        const presented = root.issue({ commonName: "pump", ...subject });
        const name = `${kind} ${what}: ${JSON.stringify(subject.commonName ?? i)}, case ${i}`;
        cases.push({ name, trusted: root.cert, presented });
      }
    }
  }
  const root = Certified.selfSigned({ commonName: "root", authority: true, permitted: "example" });
  for (const named of [{ dns: ["a.example"] }, { dns: ["a.org"] }, { commonName: "a.org" }]) {
    const middle = root.issue({ commonName: "middle", authority: true, ...named });
    const presented = middle.issue({ dns: ["b.example"], commonName: "b" }).withChain(middle);
    cases.push({
      name: `an intermediate with ${JSON.stringify(named)}`,
      trusted: root.cert,
      presented,
    });
  }
  return cases;
}

async function brokerAccepts({ presented, trusted, list, host }) {
  const chain = certificatesIn(presented.cert).map(({ der }) => der);
  const [authorities, nowMs] = [certificatesIn(trusted), Date.now()];
  if (host !== undefined) {
    return !(await verifyChain(chain, { authorities, purpose: "server", host, nowMs })).fault;
  }
  const trust = new ClientTrust(authorities, list ? revokedBy(list) : NO_REVOCATIONS, !!list);
  const { proof } = await trust.verify(chain, nowMs);
  return proof !== undefined && !trust.withdrawn(proof) && !trust.withoutList(proof, nowMs);
}

async function opensslVerdict({ presented, trusted, list, host }, cwd) {
  for (const [name, pem] of Object.entries({ own: presented.cert, trusted, list: list ?? "" })) {
    Deno.writeTextFileSync(`${cwd}/${name}`, pem);
  }
  const args = [
    ..."verify -trusted trusted -untrusted own -partial_chain -auth_level 2".split(" "),
    ...["-purpose", host ? "sslserver" : "sslclient"],
    ...host ? [/^\d/.test(host) ? "-verify_ip" : "-verify_hostname", host] : [],
    ...list ? ["-crl_check_all", "-CRLfile", "list"] : [],
    "own",
  ];
  const { success, stderr } = await new Deno.Command("openssl", { args, cwd }).output();
  const said = new TextDecoder().decode(stderr);
  assert.ok(success || /error \d+ at \d+ depth/.test(said), said);
  return { success, said };
}

Deno.test("verdicts on chains, revocation lists and name constraints are those of OpenSSL", async () => {
  const folder = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
  const clients = [...chainCases(1, "client"), ...chainCases(3, "client")];
  const cases = [
    ...serverCases().map((it) => ({ host: "localhost", ...it, name: `server: ${it.name}` })),
    ...clients.map((it) => ({ ...it, name: `client: ${it.name}` })),
    ...nameCases(),
    ...listCases(),
    ...constraintCases(),
  ];
  const unexplained = [];
  const unused = new Set(DIFFERENCES);
  for (const each of cases) {
    const { success, said } = await opensslVerdict(each, folder);
    if (await brokerAccepts(each) === success) continue;
    const does = success ? "refuses" : "accepts";
    const known = DIFFERENCES.find(([names, it]) => names.test(each.name) && it === does);
    if (known === undefined) unexplained.push(`only the broker ${does} ${each.name} ${said}`);
    unused.delete(known);
  }
  assert.deepEqual(unexplained, []);
  assert.deepEqual([...unused], [], "these differences no longer exist");
});
