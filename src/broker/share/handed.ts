import { type Offset, recordSize } from "../../storage/record.ts";
import type { HandingGroup } from "../broadcast/handing.ts";
import type { LogWindow } from "../broadcast/log_window.ts";

/** What a member's ending session had of a group and gives back, to be stored with the ending. */
export interface Returning {
  readonly group: HandingGroup;
  readonly offset: Offset;
  readonly bytes: number;
}

/** What a session had from groups in its log window, as its ending sorts it. */
export interface HandedAtEnd {
  /** QoS 1 unacknowledged, or queued for no connection: due again. */
  readonly returning: readonly Returning[];
  /** QoS 2 sent without a PUBREC: for no other member (MQTT-4.8.2-5). */
  readonly dropped: readonly Returning[];
  /** QoS 2 with a PUBREC: delivered. */
  readonly delivered: readonly Returning[];
}

export function handedAtEnd(window: LogWindow): HandedAtEnd {
  const returning: Returning[] = [];
  const dropped: Returning[] = [];
  const delivered: Returning[] = [];
  for (const { entry, group } of window.handed()) {
    const { state, qos, offset } = entry;
    const handed = { group, offset, bytes: recordSize(entry.delivery.message) };
    if (state === "storing" || (state === "sent" && qos === 1)) returning.push(handed);
    else if (state === "sent") dropped.push(handed);
    else delivered.push(handed);
  }
  return { returning, dropped, delivered };
}
