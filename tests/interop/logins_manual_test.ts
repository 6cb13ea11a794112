/** Types the examples of security.md, by-hand.md, users.md and coming-from.md, with real clients. */
import assert from "node:assert/strict";
import { examples, ROOT } from "../manual/pages.ts";
import { forTrial } from "../manual/trial.ts";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { ShellBroker } from "../support/shell_broker.ts";
import { patient } from "../support/wait.ts";
import { run } from "./quickstart.ts";

const PASSWORD = "'correct horse'";

const blocks = (page: string, heading: string) =>
  examples(`rfcs/manual/${page}`).filter((one) => one.heading === heading).map(({ text }) => text);

/** An empty folder in which `saguin` is a command, and free ports stand for the usual ones. */
class Folder implements Disposable {
  readonly cwd = temporaryPlace().directory;
  readonly port = freePort();
  readonly #pagePort = freePort();

  constructor() {
    Deno.mkdirSync(`${this.cwd}/bin`);
    Deno.symlinkSync(executable(), `${this.cwd}/bin/saguin`);
  }

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.cwd}/${name}`, text.replace(":8883", `127.0.0.1:${this.port}`));
  }

  async type(commands: string): Promise<string> {
    const script = commands.replace(" -p 8883", "").replace("9883", `${this.#pagePort}`);
    const options = { cwd: this.cwd, port: this.port, timeoutMs: patient(60_000) };
    const { code, stdout, stderr } = await run("bash", ["-ec", script], options);
    assert.equal(code, 0, script + stdout + stderr);
    return stdout + stderr;
  }

  start(command = "saguin --config saguin.yaml"): Promise<ShellBroker> {
    const env = { SAGUIN_MQTT_PORT: `${this.port}`, SAGUIN_HTTP_PORT: `${this.#pagePort}` };
    return ShellBroker.start(`bin/${command}`, { cwd: this.cwd, env }, /listening/i);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.cwd, { recursive: true });
  }
}

Deno.test("the password file and the ACL file of the manual confine a device", async () => {
  using folder = new Folder();
  await folder.type(`saguin --passwd add users.passwd press-7 ${PASSWORD}`);
  await folder.type(`saguin --passwd add users.passwd grafana ${PASSWORD}`);
  const page = "rfcs/manual/security.md";
  const [acl, configuration] = blocks("security.md", "Permissions");
  folder.write("saguin.yaml", configuration);
  folder.write("acl.yaml", acl);
  await folder.type("saguin --check-config saguin.yaml");

  const rules = Deno.readTextFileSync(ROOT + page).match(/(?<=`)\{channel: .*?\}/g)!;
  const [ofStaff, ofPress] = rules.map((rule) => `    - ${rule}\n`);
  folder.write(
    "saguin.yaml",
    configuration + "channels: {replay: {type: append, filter: events/#}}",
  );
  folder.write(
    "acl.yaml",
    acl.replace("  press:", `${ofStaff}  press:`).replace("  dashboard:", `${ofPress}  dashboard:`),
  );
  await using _ = await folder.start();
  const publish = `mosquitto_pub -V 5 -i press-7 -u press-7 -P ${PASSWORD} -q 1 -m on -t`;
  assert.equal(await folder.type(`${publish} plant/press-7/state`), "");
  assert.equal(await folder.type(`${publish} events/press-7/heat`), "");
  assert.match(await folder.type(`${publish} events/press-8/heat`), /Not authorized/);
  assert.match(await folder.type(`${publish} plant/press-8/state`), /Not authorized/);
  await folder.type(`${publish} plant/press-7/secrets/key -r; ${publish} plant/press-7/state -r`);
  const read = (user: string, filter: string) =>
    folder.type(`mosquitto_sub -i ${user} -u ${user} -P ${PASSWORD} -v -C 1 -W 20 -t '${filter}'`);
  assert.equal(await read("grafana", "plant/#"), "plant/press-7/state on\n");
  assert.equal(await read("press-7", "plant/press-7/secrets/#"), "plant/press-7/secrets/key on\n");
});

Deno.test("certificates are made, renewed and revoked as the manual says", async () => {
  using folder = new Folder();
  const steps = (heading: string) => blocks("client-certificates.md", heading);
  const [make, configuration] = blocks("reference/by-hand.md", "Turn on TLS");
  const withPassword = forTrial(blocks("security.md", "TLS")[0]);
  await folder.type(`${make}saguin --passwd add users.passwd press-7 ${PASSWORD}`);
  // Python verifies strictly since 3.13.
  await folder.type("openssl verify -x509_strict -CAfile ca.pem broker.pem");
  folder.write("saguin.yaml", configuration);
  await using first = await folder.start();
  await folder.type(withPassword);

  const served = () =>
    folder.type(`openssl s_client -connect 127.0.0.1:${folder.port} 2>&1 | openssl x509`);
  const old = await served();
  await folder.type(make.trim().split("\n").at(-1)!);
  first.signal("SIGHUP");
  await first.prints(/reloaded/);
  assert.notEqual(await served(), old);
  await folder.type(withPassword);
  await first.end();

  const [device, list, withCertificate] = steps("Client certificates (mutual TLS)");
  await folder.type(device + list);
  const keys = ["client_ca_file: ca.pem\n", "crl_file: crl.pem\n"];
  folder.write("saguin.yaml", [configuration, ...keys].join(" ".repeat(12)));
  await using second = await folder.start();
  await folder.type(withCertificate);
  await assert.rejects(folder.type(withPassword));

  await folder.type(steps("Revoke a certificate")[0]);
  second.signal("SIGHUP");
  await second.prints(/reloaded/);
  await assert.rejects(folder.type(withCertificate));
  await second.prints(/revoked/);
});

Deno.test("an operator adds a run-time user as the manual says", async () => {
  using folder = new Folder();
  const [operator, configuration, add] = blocks("users.md", "Users at run time");
  await folder.type(`echo secret | ${operator}`);
  folder.write("saguin.yaml", configuration);
  await using _ = await folder.start();
  assert.match(await folder.type(add.replace("-u ada", "-u ada:secret")), /"enabled"/);
  await folder.type(`mosquitto_pub -u press-7 -P ${PASSWORD} -q 1 -t a -m on`);
  await assert.rejects(folder.type("mosquitto_pub -q 1 -t a -m on"));
});

Deno.test("a user of mosquitto logs in after the move that the manual shows", async () => {
  using folder = new Folder();
  const [convert, start] = blocks("coming-from.md", "Without the setup")[0]
    .replaceAll(/\/etc\/mosquitto|\/var\/lib\/saguin/g, folder.cwd).split("\n");
  const conf = `listener ${folder.port} 127.0.0.1\npassword_file ${folder.cwd}/users\n`;
  folder.write("mosquitto.conf", conf);
  await folder.type(`mosquitto_passwd -c -b users press-7 ${PASSWORD}\n${convert}`);
  await using _ = await folder.start(start);
  await folder.type(`mosquitto_pub -u press-7 -P ${PASSWORD} -q 1 -t a -m on`);
});
