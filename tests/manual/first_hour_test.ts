/** Types the steps of by-hand.md and the guide's trial in an empty folder, and adds an operator. */
import assert from "node:assert/strict";
import { PublicFolder } from "../packaging/installed.ts";
import { executable } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { subscribed } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { linkExecutable, ShellBroker, typed } from "../support/shell_broker.ts";
import { WireClient } from "../support/wire.ts";
import { mergedText } from "./merging.ts";
import { example, examples, ROOT } from "./pages.ts";
import { forTrial } from "./trial.ts";

const NOBODY = 65_534;

const steps = (heading: string, page = "getting-started.md") =>
  examples(`rfcs/manual/${page}`).filter((example) => example.heading === heading)
    .map(({ text }) => forTrial(text));

const byHand = (heading: string) => steps(heading, "reference/by-hand.md");

const backupCommand = (heading: string) =>
  /^\$ (.\/saguin .*)/m.exec(steps(heading, "backups.md")[0])![1];

const SERVICE = "Run the executable as a systemd service";
const UNIT = example("rfcs/manual/reference/by-hand.md", SERVICE, "ini");

async function script(text: string, cwd: string): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command("sh", { args: ["-ec", text], cwd })
    .output();
  assert.ok(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout).trim();
}

/** Unpacks an archive like a release's as the page says. Root runs a built executable as nobody. */
async function install(folder: string) {
  const name = "saguin-1.0.0-linux-arm64";
  Deno.mkdirSync(`${folder}/${name}`);
  for (const file of ["saguin", "saguin.yaml"]) {
    Deno.writeTextFileSync(`${folder}/${name}/${file}`, "");
  }
  await script(`tar -czf ${name}.tar.gz ${name}; rm -r ${name}`, folder);
  const cwd = await script(`${byHand("Start")[0]}pwd`, folder);
  Deno.removeSync(`${cwd}/saguin`);
  const built = Deno.statSync(executable()).size > 1024 ** 2;
  if (!built || Deno.uid() !== 0) return linkExecutable(cwd), { cwd };
  Deno.copyFileSync(executable(), `${cwd}/saguin`);
  Deno.chownSync(cwd, NOBODY, NOBODY);
  return { cwd, uid: NOBODY, env: { SAGUIN_CACHE: `${cwd}/.cache` } };
}

Deno.test("start, add a user, keep history, turn on TLS, back up and restore, as the manual says", async () => {
  using folder = new PublicFolder();
  const [port, secure, page] = [freePort(), freePort(), freePort()];
  const user = await install(folder.path);
  const { cwd } = user;
  // The usual ports may be taken on this machine.
  const env = { ...user.env, SAGUIN_MQTT_PORT: `${port}`, SAGUIN_HTTP_PORT: `${page}` };
  const shell = { ...user, env };
  const type = async (command: string, input?: string) => {
    const { code, output } = await typed(command, shell, input);
    assert.equal(code, 0, output);
    return output;
  };
  const edit = (after: RegExp, added: string) => {
    const text = Deno.readTextFileSync(`${cwd}/saguin.yaml`).replace(after, (line) => line + added);
    const moved = text.replace('":1883"', `127.0.0.1:${port}`);
    Deno.writeTextFileSync(`${cwd}/saguin.yaml`, moved);
  };
  const merge = (block: string) => {
    const path = `${cwd}/saguin.yaml`;
    Deno.writeTextFileSync(path, mergedText(Deno.readTextFileSync(path), block));
  };
  const publish = async (login, topic: string, payload: string, retain = false) => {
    using client = await WireClient.connected(port, { ...login, clientId: "publisher" });
    await client.publish({ topic, payload, qos: 1, packetId: 1, retain });
    assert.ok((await client.expect("puback")).reasonCode < 0x80);
  };
  /** Does what a `mosquitto_pub` of the page does, because this test needs no installed clients. */
  const publishAs = (command: string, login = {}) => {
    const value = (flag: string) =>
      new RegExp(` -${flag} ('.*?'|\\S+)`).exec(command)?.[1].replaceAll("'", "");
    return publish(login, value("t")!, value("m")!, command.includes(" -r "));
  };
  const hall = async (authorization: string) => {
    const url = `http://127.0.0.1:${page}/v1/operations/messages/last?topic=zigbee2mqtt/hall`;
    const response = await fetch(url, { headers: { authorization } });
    return `${response.status} ${await response.text()}`;
  };

  await using bare = await ShellBroker.start(
    byHand("Start")[1],
    // The reader has a terminal, and the test has none.
    { ...shell, env: { ...shell.env, SAGUIN_BROKER__START_LINK: "true" } },
    /--init/,
  );
  await publishAs(steps("Open the page from your laptop")[0]);
  assert.match(await hall(`Bearer ${/#token=(\S+)/.exec(bare.output)![1]}`), /^200 .*21\.5/);
  assert.equal(await bare.end(), 0);

  const [init, start] = byHand("Let other machines in");
  assert.deepEqual(steps("A trial without root", "install.md"), [init + start]);
  const [[, userName, password], [, operator, secret]] = (await type(init)).matchAll(
    /(\w+) +password (\w{24})/g,
  );
  assert.equal((await typed(init, shell)).code, 1, "a second --init replaces nothing");
  edit(/^/, "");
  await using first = await ShellBroker.start(start, shell, /1 retained message/);
  await publish({ userName, password }, "hello", "world");
  await assert.rejects(publish({}, "hello", "anonymous"));
  const headers = { authorization: `Basic ${btoa(`${operator}:${secret}`)}` };
  assert.match(await (await fetch(`http://127.0.0.1:${page}/`, { headers })).text(), /<title>/);

  const [addUser, reload] = byHand("Add a user");
  const [table, reading] = steps("Keep a topic's history");
  await type(addUser, "her password\n");
  const addOperator = example("rfcs/manual/operators.md", "Why a login sees no topics", "sh");
  for (const line of addOperator.trim().split("\n")) {
    await type(line.replace("sudo ", "./").replace("/etc/saguin/", ""), "secret\n");
  }
  edit(/$/, table);
  edit(/$/, steps("Get an alert")[0]);
  merge(steps("Channels: what is kept, and for how long", "channels.md")[0]);
  const [check, guidesReload] = steps("Write a configuration")[0].split(" && ");
  assert.equal(guidesReload, reload);
  await type(check);
  await script(reload, cwd);
  await first.prints(/msg="log level"/);
  const anna = { userName: "anna", password: "her password" };
  await publish(anna, "events/hall", "before the backup");
  await publishAs(reading, anna);
  assert.match(await hall(`Basic ${btoa("ada:secret")}`), /^200 .*21\.7/);
  const hourly = `http://127.0.0.1:${page}/v1/operations/ingest/zigbee/series?every=1h&by=device`;
  assert.match(await (await fetch(hourly, { headers })).text(), /"hall".*"temperature_avg":21.7/);
  using watcher = await WireClient.connected(port, { ...anna, clientId: "watcher" });
  await subscribed(watcher, "$SYS/alerts/warm/#");
  await publishAs(reading.replace("21.7", "30"), anna);
  assert.equal((await watcher.expect("publish")).topic, "$SYS/alerts/warm/zigbee2mqtt/hall");
  assert.match(await type(backupCommand("Back up now")), / 1 channel,/);
  await publish(anna, "events/hall", "after the backup");
  assert.equal(await first.end(), 0);

  const authority = Certified.authority("first hour");
  const { cert, key } = authority.issue({ commonName: "localhost", dns: ["localhost"] });
  Deno.writeTextFileSync(`${cwd}/broker.pem`, cert);
  Deno.writeTextFileSync(`${cwd}/broker.key`, key);
  merge(byHand("Turn on TLS")[1].replace(":8883", `127.0.0.1:${secure}`));
  merge(byHand("Daily backups")[0]);
  await type(backupCommand("Restore"));

  // The service gets its folders below this one, and keeps this user.
  const below = (text: string) => text.replaceAll(/ (?=\/(usr|etc|var|run)\/)/g, ` ${cwd}`);
  const moveFiles = below(example("rfcs/manual/reference/by-hand.md", SERVICE, "sh"))
    .replaceAll(/^sudo (useradd|chown|-u).*|^sudo | -g saguin/gm, "");
  Deno.writeTextFileSync(
    `${cwd}/move.sh`,
    `mkdir -p usr/local/bin var/lib run/saguin\n${moveFiles}rm -r saguin-data *.passwd broker.*`,
  );
  await type("echo 'ingest: {routes: [moved/+:moved]}' >saguin-edits.yaml");
  await type("sh -e move.sh");
  await type("./saguin --check-config etc/saguin/saguin.yaml | grep 'into table moved'");
  const service = below(/^ExecStart=\S+(.*)/m.exec(UNIT)![1]);
  await using _ = await ShellBroker.start(`./saguin${service}`, shell, / 1 record in channels/);
  const socket = await Deno.connect({ hostname: "127.0.0.1", port: secure });
  using reader = WireClient.over(
    await Deno.startTls(socket, { hostname: "localhost", caCerts: [authority.cert] }),
  );
  await reader.connect({ ...anna, clientId: "reader" });
  await reader.expectConnack();
  await subscribed(reader, "events/#");
  await reader.expectPublish("events/hall", "before the backup");
});

Deno.test("the manual's unit is a part of the package's, and systemd understands it", async () => {
  const packaged = Deno.readTextFileSync(`${ROOT}packaging/systemd/saguin.service`).split("\n");
  const [start, ...others] = UNIT.split("\n").filter((line) => !packaged.includes(line));
  assert.deepEqual(others, []);
  assert.ok(packaged.includes(start.replace("/local", "").replace(" --data /var/lib/saguin", "")));

  using folder = new PublicFolder();
  const unit = UNIT.replace("/usr/local/bin/saguin", "/bin/true");
  Deno.writeTextFileSync(`${folder.path}/saguin.service`, unit);
  const verify = "command -v systemd-analyze >/dev/null || exit 0\n" +
    "systemd-analyze verify ./saguin.service 2>&1";
  assert.doesNotMatch(await script(verify, folder.path), /saguin\.service/);
});
