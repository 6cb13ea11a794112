/**
 * The floor of bench/single_message.ts: the least that relaying costs on `Deno.listen`. It sends one
 * copy of a packet to all subscribers and ignores their PUBACKs. It knows only MQTT 3.1.1, packets
 * of under 128 bytes that arrive whole, and filters without wildcards.
 *
 *     deno run -N bench/support/relay.ts PORT
 */
const [CONNECT, PUBLISH, SUBSCRIBE] = [1, 3, 8];

const subscribers = new Map<string, Deno.Conn[]>();
const decoder = new TextDecoder();

function send(conn: Deno.Conn, packet: Uint8Array): void {
  // A failed write also ends the connection's read, which closes it.
  conn.write(packet).catch(() => {});
}

function textAt(bytes: Uint8Array, at: number): string {
  return decoder.decode(bytes.subarray(at + 2, at + 2 + bytes[at + 1]));
}

function handle(conn: Deno.Conn, bytes: Uint8Array, at: number): void {
  const type = bytes[at] >> 4;
  if (type === CONNECT) send(conn, Uint8Array.of(0x20, 2, 0, 0));
  else if (type === SUBSCRIBE) {
    const topic = textAt(bytes, at + 4);
    subscribers.set(topic, [...subscribers.get(topic) ?? [], conn]);
    send(conn, Uint8Array.of(0x90, 3, bytes[at + 2], bytes[at + 3], 1));
  } else if (type === PUBLISH) {
    const id = at + 4 + bytes[at + 3];
    if (bytes[at] & 6) send(conn, Uint8Array.of(0x40, 2, bytes[id], bytes[id + 1]));
    const packet = bytes.slice(at, at + 2 + bytes[at + 1]);
    for (const subscriber of subscribers.get(textAt(bytes, at + 2)) ?? []) send(subscriber, packet);
  }
}

const port = Number(Deno.args[0]);
for await (const conn of Deno.listen({ hostname: "127.0.0.1", port })) {
  conn.setNoDelay(true);
  const bytes = new Uint8Array(256);
  const close = () => conn.close();
  const onRead = (count: number | null) => {
    if (count === null) return close();
    for (let at = 0; at < count; at += 2 + bytes[at + 1]) handle(conn, bytes, at);
    conn.read(bytes).then(onRead, close);
  };
  onRead(0);
}
