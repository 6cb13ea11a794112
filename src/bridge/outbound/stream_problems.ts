/** Tells an operator what the peer of a bridge has lost, and what to do. */
import { critical, type Problem, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import type { Offset } from "../../storage/record.ts";
import type { SentProgress } from "./sent_progress.ts";

/**
 * @param forgottenBelow set if the rule's note was garbled
 * @param resendLost as the rule has it written
 */
export function* streamProblems(
  names: { readonly bridge: string; readonly filter: string; readonly channel: string },
  progress: SentProgress,
  forgottenBelow: Offset | undefined,
  resendLost: boolean | undefined,
): Iterable<Problem> {
  const { bridge, channel } = names;
  const { state, notices: { deleted, unknownBelow, salvaged, skippedBelow } } = progress;
  const lost = (what: string, next: string) =>
    `The peer of bridge ${bridge} has lost ${what} of ${channel}. ${next}`;
  const seekTo = (offset: Offset) =>
    `the action seek-bridge with ${JSON.stringify({ ...names, to: String(offset) })}`;
  if (state.name === "waiting") {
    const remedy = state.loss.needsSeek
      ? "The bridge has been at another peer since, and does not send them by itself. Run"
      : resendLost === false
      ? "Remove resend_lost: false from the rule, or run"
      : "Set resend_lost on the rule, or run";
    const text = lost("acknowledged records", `${remedy} ${seekTo(progress.refillFrom)}`);
    yield critical("bridge", bridge, text);
  } else if (state.name === "resending" && !state.loss.isOnlyDoubt && !progress.isRefilled) {
    yield warning("bridge", bridge, lost("acknowledged records", "They are being sent again"));
  }
  if (unknownBelow !== undefined) {
    const remedy =
      `It may also lack some below offset ${unknownBelow}, which only seek-bridge sends`;
    yield critical("bridge", bridge, lost("records", remedy));
  }
  if (salvaged) {
    const text = `The peer of bridge ${bridge} has lost records in a salvage, and those of ` +
      `${channel} are not sent again. Restore the peer from a backup, which the bridge can then ` +
      `refill. To send the whole channel instead, which repeats what the peer has, run ${
        seekTo(0)
      }`;
    yield critical("bridge", bridge, text);
  }
  if (skippedBelow !== undefined && state.name !== "unplaced") {
    const text =
      `Bridge ${bridge} has lost its position in ${channel}, and has gone on at offset ` +
      `${skippedBelow}. Earlier records may be unsent. To send them all, which may repeat some, run ${
        seekTo(0)
      }`;
    yield critical("bridge", bridge, text);
  }
  if (forgottenBelow !== undefined) {
    const text = `Bridge ${bridge} has lost its note of what the peer has of ${channel}. If the ` +
      `peer has lost records below offset ${forgottenBelow}, only seek-bridge sends them`;
    yield { ...warning("bridge", bridge, text), alert: {} };
  }
  if (deleted === 0) return;
  const why = "They cannot be sent again, because retention has deleted them here";
  yield critical("bridge", bridge, lost(`up to ${some(deleted, "record")}`, why));
}
