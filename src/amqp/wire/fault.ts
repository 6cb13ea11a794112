import type { ReplyCode } from "../reply.ts";

/**
 * The error for received bytes that violate the AMQP encoding. The decoders in this folder and
 * their callers throw it.
 */
export class WireFault extends Error {
  constructor(readonly code: ReplyCode, readonly detail: string) {
    super(detail);
    this.name = "WireFault";
  }
}
