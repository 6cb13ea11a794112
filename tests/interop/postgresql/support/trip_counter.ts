import { connect, createServer, type Socket } from "node:net";
import { freePort } from "../../../support/ports.ts";

/** The first byte of the messages that carry a password. */
const PASSWORD_MESSAGE = 0x70;
/** Each answer is delayed, so that requests that are sent together count once on any machine. */
const DELAY_MS = 5;
const TLS_REQUEST = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);
/** The broker asks for TLS again if the server declined it this long ago, as in a slow start. */
const DECLINED_FOR_MS = 1_000;

/**
 * A relay to a server that counts round trips. It leaves out the exchange of the password, a request
 * for TLS that only the passing of time has caused, and everything that the owner's connection sends
 * from its first heartbeat on.
 */
export class TripCounter implements Disposable {
  readonly port = freePort();
  #trips = 0;
  #askedForTlsAt = Infinity;
  readonly #sockets = new Set<Socket>();
  readonly #listener = createServer((near) => this.#join(near)).listen(this.port, "127.0.0.1");

  constructor(private readonly server: { readonly port: number }) {}

  /** Returns the number of round trips that begin while `work` runs. */
  async count(work: () => Promise<unknown>): Promise<number> {
    const before = this.#trips;
    this.#askedForTlsAt = Infinity;
    await work();
    return this.#trips - before;
  }

  #join(near: Socket): void {
    const far = connect(this.server.port, "127.0.0.1");
    let [asked, beats] = [false, false];
    for (const [one, other] of [[near, far], [far, near]]) {
      this.#sockets.add(one.setNoDelay(true));
      one.on("error", () => one.destroy()).on("close", () => other.destroy());
    }
    near.on("data", (bytes) => {
      beats ||= bytes.includes("UPDATE saguin_lease SET beat = beat + 1");
      if (bytes.equals(TLS_REQUEST)) {
        asked = performance.now() - this.#askedForTlsAt >= DECLINED_FOR_MS;
        this.#askedForTlsAt = performance.now();
      }
      if (!asked && !beats && bytes[0] !== PASSWORD_MESSAGE) this.#trips++;
      asked = true;
      far.write(bytes);
    });
    far.on("data", (bytes) =>
      setTimeout(() => {
        asked = false;
        near.write(bytes);
      }, DELAY_MS));
  }

  [Symbol.dispose](): void {
    this.#listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
