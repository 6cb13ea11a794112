/** Asks a Sparkplug node for a rebirth when a table lacks its aliases. It sends no other command. */
import protobuf from "protobufjs";
import type { Context } from "../broker/context.ts";
import type { Copies, Copying } from "../broker/publishing/copies.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { Refusal } from "../broker/refusals/reason.ts";
import { SPARKPLUG_SENDER } from "../broker/sparkplug_sender.ts";
import { readSparkplugTopic } from "../ingest/payloads/sparkplug_topic.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import { type BorrowedMessage, NO_PROPERTIES } from "../storage/record.ts";
import { RebirthSchedule } from "./rebirth_schedule.ts";

/** The fields of a Sparkplug B payload that a request has. A command has no `seq`. */
const COMMAND = protobuf.parse(`
  syntax = "proto2";
  message Payload { optional uint64 timestamp = 1; repeated Metric metrics = 2; }
  message Metric {
    optional string name = 1; optional uint64 timestamp = 3; optional uint32 datatype = 4;
    optional bool flag = 14;
  }
`).root.lookupType("Payload");

const BOOLEAN = 11;

export class Rebirths implements Copying {
  readonly schedule: RebirthSchedule;

  constructor(private readonly publisher: Publisher, private readonly context: Context) {
    const ask = (node: string, waitMs: number) => this.#ask(node, waitMs);
    this.schedule = new RebirthSchedule(context.clock, context.timers, ask);
  }

  readonly missed = (topic: string): void => {
    const { kind, node, sender } = readSparkplugTopic(topic);
    if (kind === "DATA") this.schedule.missed(node, sender);
  };

  /** Births and deaths count when they are accepted, so they keep their order with the misses. */
  copies({ topic, payload }: BorrowedMessage): Copies | undefined {
    if (!/(BIRTH|DEATH)\//.test(topic) || payload.length === 0) return undefined;
    const { kind, node, sender } = readSparkplugTopic(topic);
    if (kind !== "BIRTH" && kind !== "DEATH") return undefined;
    return {
      provider: this.publisher.homeOf(this.publisher.destinations.retained),
      rows: [],
      bytes: 0,
      accepted: () => this.schedule[kind === "BIRTH" ? "born" : "died"](node, sender),
      refused() {},
    };
  }

  #ask(node: string, waitMs: number): void {
    const { clock, log } = this.context;
    const topic = node.replace(/\/[^/]*$/, "/NCMD$&");
    const timestamp = Math.floor(toMilliseconds(clock.wall()));
    const metric = { name: "Node Control/Rebirth", timestamp, datatype: BOOLEAN, flag: true };
    const payload = new Uint8Array(COMMAND.encode({ timestamp, metrics: [metric] }).finish());
    const answered = (_token: number, refusal: Refusal | undefined) => {
      const fields = { topic, next_in_s: waitMs / 1_000 };
      if (refusal === undefined || refusal.passedOn) {
        log.info("asked a Sparkplug node for a rebirth", fields);
      } else {
        const { reason } = refusal;
        log.warn("cannot ask a Sparkplug node for a rebirth", { ...fields, reason });
      }
    };
    const request = { topic, payload, qos: 0, retain: false, properties: NO_PROPERTIES } as const;
    this.publisher.publish(request, SPARKPLUG_SENDER, { answered }, 0);
  }
}
