/** The steps of by-hand.md, taken in order, end in a service that runs as its own user. */
import assert from "node:assert/strict";
import { mergedText } from "../../manual/merging.ts";
import { DOWNLOAD } from "../../packaging/setup/machine.ts";
import { blocks, eventually, readersMachine } from "./reader.ts";

const FOLDER = "/home/pi/broker";
const steps = (heading: string) => blocks("reference/by-hand.md", heading);

Deno.test("a site made by hand keeps its data, TLS and backups as a service, with either unit", async () => {
  await using machine = await readersMachine();
  await machine.run(`install -D -t ${FOLDER} "${DOWNLOAD}/saguin"`);
  const type = (commands: string) => machine.run(`cd ${FOLDER}\n${commands}`);
  const merge = (block: string) =>
    machine.write(
      `${FOLDER}/saguin.yaml`,
      mergedText(machine.read(`${FOLDER}/saguin.yaml`), block),
    );
  const [init, start] = steps("Let other machines in");
  const password = /device +password (\S+)/.exec(await type(init))![1];
  const client =
    `-h localhost -p 8883 --cafile ${FOLDER}/ca.pem -u device -P ${password} -q 1 -t a`;
  const [certificate, listener] = steps("Turn on TLS");
  await type(certificate);
  merge(listener);
  merge(steps("Daily backups")[0].replace("1d", "2s"));
  await type(`${start.trim()} &
    until mosquitto_pub ${client} -r -m kept; do kill -0 $!; sleep 0.3; done; kill $!; wait`);

  const [move, ownUnit] = steps("Run the executable as a systemd service");
  await type(move);
  const packaged = machine.read(`${DOWNLOAD}/saguin.service`).replace("/usr/bin", "/usr/local/bin");
  for (const unit of [ownUnit, packaged]) {
    machine.write("/etc/systemd/system/saguin.service", unit);
    await type("systemctl start saguin");
    assert.equal(await eventually(machine, `mosquitto_sub ${client} -C 1 -W 1`), "kept\n");
    await eventually(machine, "ls /var/lib/saguin/backups/*.files/manifest.json");
    await type("systemctl stop saguin; rm -r /var/lib/saguin/backups");
  }
});
