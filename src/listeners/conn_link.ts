import type { ByteLink } from "./byte_link.ts";

/**
 * A connection yields to the event loop after reading this many bytes. A socket read does not yield
 * if bytes are already waiting, so without this limit a fast sender could starve all other
 * connections.
 */
const TURN_BYTES = 16 * 1024;

export class ConnLink implements ByteLink {
  #closed = false;
  #sinceTurn = 0;
  readonly #count = (count: number | null) => {
    this.#sinceTurn += count ?? 0;
    return count;
  };

  constructor(private readonly conn: Deno.Conn) {}

  // Not async, because a suspended function would cost half a kilobyte for each idle connection.
  read(buffer: Uint8Array): Promise<number | null> {
    if (this.#sinceTurn < TURN_BYTES) return this.conn.read(buffer).then(this.#count, ended);
    this.#sinceTurn = 0;
    return new Promise<void>((go) => void setImmediate(go)).then(() => this.read(buffer));
  }

  write(bytes: Uint8Array): Promise<void> {
    return this.conn.write(bytes).then((written) => {
      if (written < bytes.length) return this.write(bytes.subarray(written));
    });
  }

  writeSome(bytes: Uint8Array): Promise<number> {
    return this.conn.write(bytes);
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    try {
      this.conn.close();
    } catch (error) {
      if (!(error instanceof Deno.errors.BadResource)) throw error;
    }
  }
}

function ended(): null {
  return null;
}
