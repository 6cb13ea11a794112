/**
 * A site moves from a real mosquitto to saguin, and goes back. The same clients are asked before, between
 * and after. CI plays this in a chroot, and the night under the real systemd.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

export interface StoryMachine {
  /** Its address in the network. */
  readonly address: string;
  /** The mock behind it appends each body to /var/log/phone. */
  readonly phoneUrl: string;
  /** Runs shell commands as root, which must succeed, and returns what they said. */
  run(script: string): Promise<string>;
  /** Repeats them until they succeed. */
  until(script: string): Promise<unknown>;
  /** Brings the archive or the package onto the machine. */
  install(): Promise<unknown>;
  /** Returns the report, and rejects with it if the setup fails. */
  setup(flags: string): Promise<string>;
  reboot(): Promise<unknown>;
}

const METER = "-u meter -P m-secret";
const PANEL = "-u panel -P p-secret";
const CENTRE = "-p 1884";
/** It only ends a test that hangs. */
const ONE_MESSAGE = "-C 1 -W 600";

const FILES = {
  "/etc/mosquitto/mosquitto.conf": `pid_file /run/mosquitto/mosquitto.pid
persistence true
persistence_location /var/lib/mosquitto/
log_dest file /var/log/mosquitto/mosquitto.log
include_dir /etc/mosquitto/conf.d`,
  "/etc/mosquitto/conf.d/site.conf": `password_file /etc/mosquitto/passwd
acl_file /etc/mosquitto/acl

listener 1883

listener 8883
certfile /etc/mosquitto/certs/site.pem
keyfile /etc/mosquitto/certs/site.key

listener 9001
protocol websockets

connection centre
address 127.0.0.1:1884
remote_clientid site
restart_timeout 1
topic plant/# out 1
topic orders/# in 1`,
  "/etc/mosquitto/acl": `user meter
topic write plant/#
topic read orders/#

user panel
topic read plant/#
topic readwrite cold/#
topic readwrite private/#`,
  "/etc/centre.conf": `listener 1884 127.0.0.1
allow_anonymous true
persistence true
persistence_location /var/lib/centre/`,
  "/etc/systemd/system/centre.service": `[Service]
Type=notify
ExecStart=/usr/sbin/mosquitto -c /etc/centre.conf
[Install]
WantedBy=multi-user.target`,
  "/etc/systemd/system/zigbee2mqtt.service": `[Unit]
Requires=mosquitto.service
After=mosquitto.service
[Service]
ExecStart=/bin/sleep infinity
[Install]
WantedBy=multi-user.target`,
};

const hereDocument = (text: string) => `<<'END'\n${text}\nEND\n`;

async function startMosquitto(machine: StoryMachine) {
  await machine.run(
    `umask 022; getent passwd mosquitto || useradd --system --user-group mosquitto
    install -d -o mosquitto /var/lib/mosquitto /var/lib/centre /var/log/mosquitto /run/mosquitto
    mkdir -p /etc/mosquitto/conf.d /etc/mosquitto/certs; cd /etc/mosquitto
    ${Object.entries(FILES).map(([path, text]) => `cat >${path} ${hereDocument(text)}`).join("")}
    mosquitto_passwd -c -b passwd meter m-secret; mosquitto_passwd -b passwd panel p-secret
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=gateway \
      -addext subjectAltName=DNS:gateway -keyout certs/site.key -out certs/site.pem
    cp certs/site.pem /root/trusted.pem
    chown mosquitto passwd acl certs/site.key; chmod 600 passwd acl certs/site.key
    systemctl daemon-reload
    for unit in centre mosquitto zigbee2mqtt; do systemctl enable --now $unit; done`,
  );
  // From then on, the centre keeps the bridge's session, so it need not be connected at each publish.
  await machine.until(
    `mosquitto_sub ${METER} -c -i first -q 1 -t orders/first -E
    mosquitto_pub ${CENTRE} -q 1 -t orders/first -m up
    mosquitto_sub ${METER} -c -i first -q 1 -t orders/first -C 1 -W 2`,
  );
}

/** Debian 12's mosquitto_sub has no WebSocket. This prints the retained reading, or "refused". */
function overWebSocket(address: string, user: string, password: string): string {
  const text = (value: string) => [0, value.length, ...Buffer.from(value)];
  const frame = (type: number, ...body: number[]) =>
    [0x82, 0x80 | body.length + 2, 0, 0, 0, 0, type, body.length, ...body]
      .map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  const login = [...text("browser"), ...text(user), ...text(password)];
  return "LC_ALL=C bash -e " + hereDocument(`exec 3<>/dev/tcp/${address}/9001
    printf '%s\\r\\n' 'GET /mqtt HTTP/1.1' 'Host: gateway:9001' 'Upgrade: websocket' 'Connection: Upgrade' \
      'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==' 'Sec-WebSocket-Version: 13' 'Sec-WebSocket-Protocol: mqtt' '' >&3
    read -r _ status _ <&3; [ "$status" = 101 ]
    while read -r line <&3 && [ \${#line} -gt 1 ]; do :; done
    printf '${frame(0x10, ...text("MQTT"), 4, 0xc2, 0, 0, ...login)}' >&3
    [ "$(head -c 6 <&3 | od -An -tx1)" = ' 82 04 20 02 00 00' ] || exec echo refused
    printf '${frame(0x82, 0, 1, ...text("plant/total"), 0)}' >&3
    read -r -t 600 -d '}' got <&3; echo "{\${got##*\\{}}"`);
}

/** @param round keeps its topics and sessions apart from those of other rounds */
async function expectClients(machine: StoryMachine, round: string) {
  const { address } = machine;
  const [plain, tls] = [`-h ${address}`, "-h gateway -p 8883 --cafile /root/trusted.pem"];
  const say = async (script: string) => (await machine.run(script)).trim();
  const refusal = async (flags: string) => {
    const said = await say(`mosquitto_pub ${flags} -q 1 -t plant/forged -m x || :`);
    return /not authori[sz]ed|bad user name/i.test(said) ? "refused" : said;
  };
  const readers = {
    panel: `mosquitto_sub ${tls} ${PANEL} -t plant/${round}`,
    centre: `mosquitto_sub ${CENTRE} -t plant/${round}`,
    meter: `mosquitto_sub ${plain} ${METER} -t private/${round} -t orders/${round}`,
  };
  const session = (name: string) => `${readers[name]} -c -i ${name}-${round} -q 1`;
  // The meter would get the private message first, if it could read that.
  await machine.run(`${Object.keys(readers).map((name) => `${session(name)} -E`).join("\n")}
    mosquitto_pub ${plain} ${METER} -q 1 -t plant/${round} -m reading
    mosquitto_pub ${plain} ${PANEL} -q 1 -t private/${round} -m private
    mosquitto_pub ${CENTRE} -q 1 -t orders/${round} -m order`);
  const retained = (place: string) =>
    say(`mosquitto_sub ${place} ${PANEL} -t plant/total --retained-only ${ONE_MESSAGE}`);
  assert.deepEqual({
    panel: await say(`${session("panel")} ${ONE_MESSAGE}`),
    centre: await say(`${session("centre")} ${ONE_MESSAGE}`),
    meter: await say(`${session("meter")} ${ONE_MESSAGE}`),
    retained: [
      await retained(plain),
      await retained(tls),
      await say(overWebSocket(address, "panel", "p-secret")),
    ],
    anonymous: [await refusal(plain), await refusal(tls), await refusal("-h 127.0.0.1")],
    wrongPassword: [
      await refusal(`${plain} -u meter -P wrong`),
      await refusal(`${tls} -u meter -P wrong`),
      await say(overWebSocket(address, "panel", "wrong")),
    ],
    withoutTheRight: await refusal(`${plain} ${PANEL} -V 5`),
    dependent: await say("systemctl --quiet is-active zigbee2mqtt && echo runs || echo stopped"),
  }, {
    panel: "reading",
    centre: "reading",
    meter: "order",
    retained: Array(3).fill('{"kwh": 4711}'),
    anonymous: Array(3).fill("refused"),
    wrongPassword: Array(3).fill("refused"),
    withoutTheRight: "refused",
    dependent: "runs",
  });
}

export async function playMove(context: Deno.TestContext, machine: StoryMachine) {
  const step = async (name, body) => assert.ok(await context.step(name, body), name);
  const pidOf = async (unit) =>
    Number(await machine.run(`systemctl show -p MainPID --value ${unit}`));
  const filesIn = (folder) => machine.run(`find ${folder} -type f -exec cksum {} + | sort`);
  const absent = `mosquitto_sub -h ${machine.address} ${PANEL} -c -i absent -q 1 -t plant/log`;
  const expectQueue = async () =>
    assert.equal((await machine.run(`${absent} -C 2 -W 600`)).trim(), "one\ntwo");
  let report, configuration, data;

  await step("mosquitto serves the site", async () => {
    await startMosquitto(machine);
    await machine.run(`mosquitto_pub ${METER} -q 1 -r -t plant/total -m '{"kwh": 4711}'
      ${absent} -E
      for text in one two; do mosquitto_pub ${METER} -q 1 -t plant/log -m $text; done`);
    await expectClients(machine, "before");
    configuration = await filesIn("/etc/mosquitto");
    await machine.install();
  });

  await step("without a yes, the setup names the dependent unit and stops nothing", async () => {
    const pid = await pidOf("mosquitto");
    await assert.rejects(machine.setup("--from /etc/mosquitto"), /zigbee2mqtt\.service.*--yes/s);
    assert.equal(await pidOf("mosquitto"), pid);
  });

  await step("one command moves it, and the page can save an alert", async () => {
    report = await machine.setup(`--from /etc/mosquitto --yes --phone ${machine.phoneUrl}`);
    data = await filesIn("/var/lib/mosquitto");
    await expectClients(machine, "moved");
    const [, password] = /admin +password (\w+)/.exec(report);
    const route = { filter: "cold/+", table: "cold", columns: { degrees: "REAL" } };
    const rule = { table: "cold", value: "degrees", above: 5 };
    for (
      const edit of [{ change: "add-route", route }, { change: "add-rule", name: "warm", rule }]
    ) {
      await machine.run(
        `curl -sS --fail-with-body -u admin:${password} -H 'Content-Type: application/json' \
        -d '${JSON.stringify(edit)}' http://127.0.0.1:9883/v1/operations/edits`,
      );
    }
  });

  await step(
    "after a reboot, each client gets what it got, and the alert reaches the phone",
    async () => {
      await machine.reboot();
      await machine.until("curl -fsS http://127.0.0.1:9883/health");
      assert.equal(await pidOf("mosquitto"), 0);
      await expectQueue();
      await expectClients(machine, "rebooted");
      await machine.run(`mosquitto_pub ${PANEL} -q 1 -t cold/fridge -m '{"degrees": 9}'`);
      await machine.until("grep cold/fridge /var/log/phone");
      assert.match(report, /Backups +\/var\/backups\/saguin/);
      assert.equal(await filesIn("/etc/mosquitto"), configuration);
      assert.equal(await filesIn("/var/lib/mosquitto"), data);
    },
  );

  await step("the printed commands go back, and that outlasts a reboot", async () => {
    const [, commands] = /To go back.*\n((?: +sudo .*\n?)+)/.exec(report);
    await machine.run(commands.replaceAll("sudo ", ""));
    await expectQueue();
    await expectClients(machine, "back");
    await machine.reboot();
    await machine.until("systemctl is-active zigbee2mqtt && systemctl is-active centre");
    assert.equal(await pidOf("saguin"), 0);
    await expectClients(machine, "back-rebooted");
  });
}
