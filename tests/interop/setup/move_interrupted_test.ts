/** Interrupts the move from mosquitto on a real terminal, before each step that changes something. */
import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { interruptAt, type Interruption, onTerminal } from "../../packaging/setup/terminal.ts";
import { until } from "../../support/wait.ts";
import {
  brokers,
  FROM_MOSQUITTO,
  installDependent,
  installMosquitto,
  only,
  reboot,
} from "./mosquitto.ts";
import { eventually, passwordOf, setUp } from "./site.ts";

const FLAGS = [...FROM_MOSQUITTO, "--yes"];
/** The terminal only shows the output, so the script asks no questions. */
const COMMAND = `"${DOWNLOAD}/saguin-setup" ${FLAGS.join(" ")} </dev/null`;
const WAYS: Interruption[] = ["close", "ctrl-c", "SIGKILL"];
const METER = "-u meter -P secret";

async function machineWithMosquitto(): Promise<Machine> {
  const machine = await Machine.boot();
  await installMosquitto(machine, {
    "conf.d/site.conf": "listener 1883\npassword_file /etc/mosquitto/passwd\n",
  });
  await installDependent(machine);
  await machine.run(`mosquitto_pub ${METER} -q 1 -r -t last -m first`);
  // An RSA key takes long, and none of these tests is about TLS.
  machine.write("/usr/local/bin/openssl", "#!/bin/sh\nexit 1\n", 0o755);
  return machine;
}

/** Waits for the end of the move or its undoing. The broker must have the last value, and gets a new one. */
async function expectOneBroker(machine: Machine, values: string[], next: string) {
  await until("the move to end", async () => {
    const script =
      "sleep 0.1; test ! -d /var/lib/saguin-setup/move; flock /run/saguin-setup.lock true";
    return (await machine.attempt(script)).code === 0;
  }, 300_000);
  const { running, enabled } = await brokers(machine);
  assert.match(running, /^(mosquitto|saguin)$/, next);
  assert.equal(enabled, running, next);
  await machine.run("systemctl is-active zigbee2mqtt");
  await eventually(machine, `mosquitto_pub ${METER} -t a -n`);
  assert.equal(
    await machine.run(`mosquitto_sub ${METER} -t last -C 1 -W 60`),
    `${values.at(-1)}\n`,
  );
  await machine.run(`mosquitto_pub ${METER} -q 1 -r -t last -m "$1"`, next);
  values.push(next);
  return running;
}

async function expectFinished(machine: Machine, values: string[]) {
  const report = await setUp(machine, ...FLAGS);
  assert.match(report, /starts at every boot.*To go back/s);
  assert.equal(await expectOneBroker(machine, values, "finished"), "saguin");
  const login = `admin:${passwordOf("admin", report)}`;
  await machine.run(`curl -fsS -u "$1" http://127.0.0.1:9883/metrics`, login);
}

/** Puts the machine back before the move, but leaves the program installed. */
async function goBack(machine: Machine, values: string[]) {
  await machine.run(
    `systemctl disable --now saguin; systemctl enable --now mosquitto
    rm -rf /etc/saguin /var/lib/saguin /var/backups/saguin /etc/systemd/system/*.service.d
    mosquitto_pub ${METER} -q 1 -r -t last -m "$1"`,
    values.at(-1)!,
  );
}

Deno.test("a broker runs after an interruption at each step of the move, and the same command finishes it", async () => {
  await using machine = await machineWithMosquitto();
  const values = ["first"];
  // The first move also installs the program, so only later ones have the same steps each time.
  await interruptAt(machine, COMMAND, "close", "systemctl stop mosquitto.service #1");
  assert.equal(await expectOneBroker(machine, values, "installed"), "mosquitto");
  const { steps } = await onTerminal(machine, COMMAND);
  await goBack(machine, values);
  const changes = steps.filter((step) =>
    !/^systemctl (show|cat|(--quiet )?is-|daemon-reload|reset-failed)|saguin-check/.test(step)
  );
  const ends = new Set<string>();
  for (const [index, step] of changes.entries()) {
    const how = WAYS[index % WAYS.length];
    const said = await interruptAt(machine, COMMAND, how, step);
    const running = await expectOneBroker(machine, values, `${how} before ${step}`);
    ends.add(running);
    if (running === "mosquitto") continue;
    // A run that ignored the signal may have shown its report.
    if (!said.includes("To go back")) await expectFinished(machine, values);
    await goBack(machine, values);
  }
  assert.equal(ends.size, 2);
});

Deno.test("mosquitto runs after a power cut in the move, and its later data move", async () => {
  await using machine = await machineWithMosquitto();
  const values = ["first"];
  // The process that would finish the move dies in a power cut too.
  machine.write(
    "/usr/local/bin/setsid",
    '#!/bin/sh\n[ "$1" = sh ] || exec /usr/bin/setsid "$@"\n',
    0o755,
  );
  await interruptAt(machine, COMMAND, "SIGKILL", "systemctl --quiet enable saguin.service #1");
  await reboot(machine);
  assert.deepEqual(await brokers(machine), only("mosquitto"));
  await machine.run(`mosquitto_pub ${METER} -q 1 -r -t last -m later`);
  await expectFinished(machine, [...values, "later"]);
});
