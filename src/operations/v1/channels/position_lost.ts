import type { PositionLoss, PositionLosses } from "../../../broker/diagnostics/losses.ts";
import { FirstFew } from "../../../platform/first_few.ts";
import { type HttpResponse, jsonResponse } from "../../../listeners/http/message.ts";
import { MOST_ROWS, timestamp } from "../rows.ts";

/**
 * Lists the readers whose unread records were deleted or lost. Those that missed the most come
 * first.
 */
export function positionLost(losses: PositionLosses): HttpResponse {
  const most = new FirstFew<PositionLoss>(MOST_ROWS, (a, b) => b.recordsMissed - a.recordsMissed);
  for (const loss of losses.values()) most.add(loss);
  const rows = most.values().map(lossRow);
  return jsonResponse(200, {
    readers: rows,
    returned: rows.length,
    tracked: losses.size,
    beyond: losses.untracked,
  });
}

export function lossRow(loss: PositionLoss) {
  return {
    reader: loss.reader,
    channel: loss.channel,
    kind: loss.kind,
    ...loss.cause === "damage" && { cause: loss.cause },
    reported: loss.reported,
    count: loss.count,
    records_missed: loss.recordsMissed,
    last_position: loss.lastPosition,
    last_floor: loss.lastFloor,
    last_seen: timestamp(loss.lastSeen),
  };
}
