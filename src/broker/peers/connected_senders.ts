import type { ClientLink } from "../session/link.ts";
import type { OpenStream } from "./progress.ts";
import type { SenderLink } from "./resends.ts";

/** Each part names its own link, because a takeover replaces them at different times. */
interface ConnectedSender {
  /** It is set at the CONNECT. */
  fingerprints?: SenderLink | undefined;
  /** It is set at each claim. A stream that only asks where to resume is not open. */
  claimed?: { readonly link: ClientLink; readonly streams: (OpenStream | undefined)[] } | undefined;
}

/** What this broker keeps of another saguin's bridge until its connection ends. */
export class ConnectedSenders {
  readonly #byClientId = new Map<string, ConnectedSender>();

  get(clientId: string): ConnectedSender | undefined {
    return this.#byClientId.get(clientId);
  }

  getOrAdd(clientId: string): ConnectedSender {
    return this.#byClientId.getOrInsert(clientId, {});
  }

  close(clientId: string, link: ClientLink): void {
    const sender = this.get(clientId);
    if (sender === undefined) return;
    if (sender.fingerprints?.link === link) {
      sender.fingerprints.close();
      sender.fingerprints = undefined;
    }
    if (sender.claimed?.link === link) sender.claimed = undefined;
    if (!sender.fingerprints && !sender.claimed) this.#byClientId.delete(clientId);
  }
}
