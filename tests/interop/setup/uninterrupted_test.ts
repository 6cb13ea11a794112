// The script's function for sections that must reach their end, without a broker.

import assert from "node:assert/strict";
import { CLONE, Machine } from "../../packaging/setup/machine.ts";
import { interruptAt } from "../../packaging/setup/terminal.ts";

const SCRIPT = `set -eu
for file in "${CLONE}"/packaging/setup/*.sh; do [ "\${file##*/}" = main.sh ] || . "$file"; done
section() {
  touch /mnt/begun
  mv /mnt/begun /mnt/moved
  say out
  say error >&2
  seq 20000
  kept=yes
  "$@"
  touch /mnt/ended
}
begin_run
begin_changes
uninterrupted section "$@"
mv /mnt/ended /mnt/after-$kept
end_changes
`;

Deno.test("an uninterrupted section of the setup", async (t) => {
  await using machine = await Machine.boot();
  machine.write("/root/script", SCRIPT);
  const left = () => machine.run("ls /mnt; rm -f /mnt/*; test ! -e /run/saguin-setup");

  for (const shell of ["dash", "bash --posix"]) {
    const command = `${shell} /root/script`;

    await t.step(`outlasts a closed terminal, Ctrl-C and SIGTERM in ${shell}`, async () => {
      for (const how of ["close", "ctrl-c", "SIGTERM"]) {
        await interruptAt(machine, `${command} true`, how, "mv /mnt/begun /mnt/moved #1");
        assert.equal(await left(), "after-yes\nmoved\n", how);
        await interruptAt(machine, `${command} true`, how, "mv /mnt/ended /mnt/after-yes #1");
        assert.equal(await left(), "ended\nmoved\n", how);
      }
    });

    await t.step(`outlasts failed output in ${shell}`, async () => {
      for (const output of [">/dev/full 2>&1", "2>/dev/full >/dev/null", "2>&1 | true"]) {
        await machine.run(`${command} true ${output}`);
        assert.equal(await left(), "after-yes\nmoved\n", output);
      }
    });

    await t.step(`ends at a failure, and shows all output in ${shell}`, async () => {
      const { code, said } = await machine.attempt(`${command} die why`);
      assert.match(said, /^out\nerror\n1\n.*20000\nsaguin-setup: why\nThe setup is not finished/s);
      assert.equal(code, 1);
      assert.equal(await left(), "moved\n");
      const errors = await machine.attempt(`${command} false >/dev/null`);
      assert.match(errors.said, /^error\nThe setup is not finished/);
      assert.equal(errors.code, 1);
      assert.equal(await left(), "moved\n");
    });
  }
});
