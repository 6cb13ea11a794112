import type { AppendChannel } from "./append.ts";
import type { LatestChannel } from "./latest.ts";
import type { QueueChannel } from "./queue.ts";

export type Channel = AppendChannel | LatestChannel | QueueChannel;
