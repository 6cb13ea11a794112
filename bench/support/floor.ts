/**
 * The least that a durable broker on this runtime can do. One thread inserts each publish into
 * SQLite, acknowledges it and forwards it. The log is synced every 150 ms. The server expects small
 * MQTT 3.1.1 packets that arrive whole.
 *
 *     floor.ts PORT DATABASE
 */
import { DatabaseSync } from "node:sqlite";

const [port, file] = Deno.args;
const database = new DatabaseSync(file);
database.exec(
  "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; CREATE TABLE messages (packet BLOB)",
);
const insert = database.prepare("INSERT INTO messages VALUES (?)");
const log = Deno.openSync(`${file}-wal`, { write: true });
let unsynced = false;
setInterval(() => {
  if (unsynced) log.syncDataSync();
  unsynced = false;
}, 150);

let subscriber: Deno.Conn | undefined;

async function serve(socket: Deno.TcpConn): Promise<void> {
  socket.setNoDelay(true);
  const bytes = new Uint8Array(4096);
  for (let count; (count = await socket.read(bytes)) !== null;) {
    for (let at = 0; at < count; at += 2 + bytes[at + 1]) {
      const packet = bytes.subarray(at, at + 2 + bytes[at + 1]);
      if (packet[0] === 0x10) await socket.write(Uint8Array.of(0x20, 2, 0, 0));
      if (packet[0] === 0x82) await (subscriber = socket).write(Uint8Array.of(0x90, 3, 0, 1, 1));
      if (packet[0] !== 0x32) continue;
      insert.run(packet);
      unsynced = true;
      const id = 4 + packet[3];
      await socket.write(Uint8Array.of(0x40, 2, packet[id], packet[id + 1]));
      await subscriber?.write(packet);
    }
  }
}

for await (const socket of Deno.listen({ hostname: "127.0.0.1", port: Number(port) })) {
  serve(socket).catch((error) => {
    if (!(error instanceof Deno.errors.ConnectionReset)) throw error;
  });
}
