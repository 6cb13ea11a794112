/** The setup upgrades the sites that the last release's own commands have made. */
import assert from "node:assert/strict";
import { DOWNLOAD, type Machine } from "../../packaging/setup/machine.ts";
import { notesIn } from "../../server/upgrade_notes/site.ts";
import { hasHistory } from "../../support/releases.ts";
import { FROM_MOSQUITTO, installMosquitto } from "./mosquitto.ts";
import { awaitBroker, bootWithRelease, followNotes, OLD_DOWNLOAD } from "./released.ts";
import { CONFIG, edit, eventually, expectRefusal, passwordOf, setUp } from "./site.ts";

const test = (name, fn) => Deno.test({ name, fn, ignore: !hasHistory() });

const TLS = "-h 192.0.2.7 -p 8883 --cafile /etc/saguin/ca.pem";

const oldSetup = (machine: Machine, ...flags: string[]) =>
  machine.run(`${OLD_DOWNLOAD}/saguin-setup "$@"`, ...flags);

/** Makes a service of the files that the commands write to /etc/saguin, with a unit of its own. */
async function serveByHand(
  machine: Machine,
  commands: string,
  flags = "--data /var/lib/saguin",
): Promise<string> {
  machine.write(
    "/etc/systemd/system/saguin.service",
    `[Service]\nUser=saguin\nExecStart=/usr/local/bin/saguin --config ${CONFIG} ${flags}\n`,
  );
  const said = await machine.run(`install ${OLD_DOWNLOAD}/saguin /usr/local/bin
    useradd -rU saguin; install -d -g saguin -m 2755 /etc/saguin
    ${commands}
    chmod -R g+rX /etc/saguin; systemctl enable --now saguin`);
  await awaitBroker(machine, "released");
  return said;
}

/** Each client has a session, in which a message waits during the upgrade. No file changes. */
async function expectUpgrade(machine: Machine, clients: string[], operator?: string) {
  for (const [i, client] of clients.entries()) {
    await machine.run(`mosquitto_sub ${client} -i c${i} -c -q 1 -t home/${i} -E
      mosquitto_pub ${client} -q 1 -t home/${i} -m before`);
  }
  const files = () => machine.run("find /etc/saguin -type f -exec cksum {} + | sort");
  const before = await files();
  const said = await setUp(machine);
  assert.match(said, /The backup from before is .*Upgraded from/s);
  assert.deepEqual(notesIn(said), []);
  assert.equal(await files(), before);
  await awaitBroker(machine, "new");
  for (const [i, client] of clients.entries()) {
    const got = await machine.run(`mosquitto_pub ${client} -q 1 -t home/${i} -m after
      mosquitto_sub ${client} -i c${i} -c -q 1 -t home/${i} -C 2 -W 60`);
    assert.equal(got, "before\nafter\n", client);
  }
  if (operator === undefined) return;
  await machine.run(
    `curl -fsS -u "$1" 127.0.0.1:9883/metrics >/dev/null
    curl -fsS -u "$1" --json '{"client_id": "c0"}' 127.0.0.1:9883/v1/actions/forget-session`,
    `admin:${operator}`,
  );
}

test("a site of the last release's setup goes on without an edit", async () => {
  await using machine = await bootWithRelease();
  const report = await oldSetup(machine);
  const login = `-u device -P ${passwordOf("device", report)}`;
  await expectUpgrade(machine, [login, `${TLS} ${login}`], passwordOf("admin", report));
});

test("a site of the last release's --init goes on without an edit", async () => {
  await using machine = await bootWithRelease();
  const said = await serveByHand(
    machine,
    `saguin --init /etc/saguin; sed -i 's,saguin-edits,/var/lib/saguin/&,' ${CONFIG}`,
  );
  const device = `-h 192.0.2.7 -u device -P ${passwordOf("device", said)}`;
  await expectUpgrade(machine, [device], passwordOf("admin", said));
});

test("a site that the last release has moved from mosquitto goes on without an edit", async () => {
  await using machine = await bootWithRelease();
  await installMosquitto(machine, {
    "conf.d/site.conf": "listener 1883\nallow_anonymous true\n" +
      "password_file /etc/mosquitto/passwd\nacl_file /etc/mosquitto/acl\n",
    "acl": "topic readwrite home/0\nuser meter\ntopic readwrite home/#\n",
  });
  const report = await oldSetup(machine, ...FROM_MOSQUITTO, "--yes");
  const clients = ["-h 192.0.2.7", "-h 192.0.2.7 -u meter -P secret"];
  await expectUpgrade(machine, clients, passwordOf("admin", report));
});

test("a mosquitto without logins that the last release has converted goes on without an edit", async () => {
  await using machine = await bootWithRelease();
  machine.write("/root/mosquitto.conf", "listener 1883\nallow_anonymous true\npersistence true\n");
  await serveByHand(machine, "saguin --from-mosquitto /root/mosquitto.conf --output /etc/saguin");
  await expectUpgrade(machine, ["-h 192.0.2.7"]);
});

/** Says yes with its status alone, and a body that the broker does not know. */
const BACK_END = `from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"welcome")
HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
`;

test("a converted go-auth site is upgraded only after a yes, or with the line of the check", async () => {
  await using machine = await bootWithRelease();
  machine.write("/root/back_end.py", BACK_END);
  machine.write(
    "/etc/systemd/system/back-end.service",
    "[Service]\nType=notify\nExecStart=/usr/bin/python3 /root/back_end.py\n",
  );
  machine.write(
    "/root/mosquitto.conf",
    `listener 1883\npersistence true\nauth_plugin /usr/lib/go-auth.so\nauth_opt_backends http
auth_opt_http_host 127.0.0.1\nauth_opt_http_port 8000\nauth_opt_http_getuser_uri /user
auth_opt_http_aclcheck_uri /acl\n`,
  );
  await serveByHand(
    machine,
    "systemctl start back-end; saguin --from-mosquitto /root/mosquitto.conf --output /etc/saguin",
  );
  const said = await expectRefusal(machine, /response: status\n.*nothing was upgraded.*--yes/s);
  await followNotes(machine, said);
  await expectUpgrade(machine, ["-h 192.0.2.7 -u meter -P secret"]);
});

test("the setup asks about the notes of a site that stores nothing, and no yes passes a failed check", async () => {
  await using machine = await bootWithRelease();
  machine.write(
    "/root/saguin.yaml",
    `broker:
  mqtt: {listen: {tcp: {address: ":1883"}}, password_file: users.passwd}
  operations: {password_file: operators.passwd, actions: true}
  storage: {default: ram, providers: {ram: {type: memory, snapshot_dir: none}}}\n`,
  );
  await serveByHand(
    machine,
    `cd /etc/saguin; cp /root/saguin.yaml .
    for file in users operators; do saguin --passwd add $file.passwd ada secret; done`,
    "",
  );
  edit(machine, CONFIG, "users.passwd", "missing.passwd");
  await expectRefusal(machine, /missing.passwd.*upgrade: .*ada.*would not start/s, "--yes");
  edit(machine, CONFIG, "missing.passwd", "users.passwd");
  assert.match((await machine.setup("--check")).said, /: ok\n.*upgrade: .*ada/s);

  const answer = (text: string) =>
    machine.attempt(`cd "$1"; echo ${text} | script -qec ./saguin-setup /dev/null`, DOWNLOAD);
  assert.match((await answer("no")).said, /upgrade: .*ada.*rights away\?.*nothing was upgraded/s);
  await awaitBroker(machine, "released");
  assert.match((await answer("yes")).said, /Upgraded from/);
  await awaitBroker(machine, "new");
  await eventually(machine, "mosquitto_pub -u ada -P secret -q 1 -t a -m b");

  // The rights are gone now, so the next upgrade has nothing to ask.
  await machine.run(`echo >>"$1/saguin"`, DOWNLOAD);
  assert.doesNotMatch(await setUp(machine), /upgrade: /);
});
