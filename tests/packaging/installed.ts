/** What is asked of a broker however it was installed. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

/** A folder that every account can reach and write, which those below a clone may not be. */
export class PublicFolder implements Disposable {
  readonly path = Deno.makeTempDirSync({ dir: "/tmp", prefix: "saguin-" });

  constructor() {
    Deno.chmodSync(this.path, 0o1777);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.path, { recursive: true });
  }
}

/** A command without a home or an environment and, where root can do that, as another account. */
export function asNobody(...command: string[]): string[] {
  const other = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
  const bare = ["env", "-i", "-C", "/", "HOME=/nonexistent", "PATH=/usr/bin:/bin"];
  return [...Deno.uid() === 0 ? other : [], ...bare, ...command];
}

/** Starts `command` as a broker, and has a message outlive a kill. */
export async function passesAMessage(command: readonly string[]): Promise<void> {
  const { path: directory } = new PublicFolder();
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { channels: "log: {type: append}" }),
    { directory, port: freePort(), database: `${directory}/broker.db` },
    () => command,
  );
  using writer = await WireClient.connected(broker.port);
  await published(writer, "log/a", "kept");
  await broker.kill();
  await broker.startAgain();
  using reader = await WireClient.connected(broker.port);
  await subscribed(reader, "log/#");
  await taken(reader, "log/a", "kept");
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
}
