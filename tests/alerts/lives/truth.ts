/** What has really happened to a device, and so what a broker owes to say of it. */
import type { Device } from "./device.ts";
import { SparkplugNode } from "./node.ts";
import { LIMIT } from "./site.ts";
import { StatusDevice } from "./status_device.ts";
import { keyOf } from "./views.ts";

export interface Truth {
  readonly device: Device;
  /** What it is about: the device or node itself, or the node's PLC. */
  readonly of: "device" | "PLC";
  readonly claim: "dead" | "hot";
  readonly holds: boolean;
  /** Its name in the broker's answers. */
  readonly key: string;
}

/** Returns nothing while no broker can know yet, or can know any more. */
export function truthsOf(device: Device): Truth[] {
  const { isConnected, reading, connections } = device;
  const last = connections.at(-1);
  if (last === undefined || device.isRemoved) return [];
  if (!isConnected && last.ended === undefined && device.hasKeepAlive) return [];
  const truths: Truth[] = [];
  const add = (of: Truth["of"], claim: Truth["claim"], key: string, holds: boolean) =>
    truths.push({ device, of, claim, key, holds });
  const isHot = reading !== undefined && reading.value > LIMIT;
  if (device instanceof StatusDevice) {
    add("device", "dead", keyOf(device.topic, device.id), !isConnected);
    if (isConnected) add("device", "hot", device.readingsTopic, isHot);
  } else if (device instanceof SparkplugNode) {
    add("device", "dead", device.topicOf("NDATA"), !isConnected);
    if (isConnected) add("PLC", "dead", device.topicOf("DDATA"), !device.hasPlc);
    if (isConnected && device.hasPlc) add("PLC", "hot", device.topicOf("DDATA"), isHot);
  }
  return truths;
}
