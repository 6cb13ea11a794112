/**
 * Names the hard situations that the histories must contain outside the exempt kinds. They decide
 * no verdict, and only keep the model from passing for want of trouble.
 */
import type { Device } from "./device.ts";
import { hasOutage, isFull } from "./history.ts";
import { SparkplugNode } from "./node.ts";
import { StatusDevice } from "./status_device.ts";
import type { Truth } from "./truth.ts";

const SITUATIONS: Readonly<Record<string, (truth: Truth) => boolean>> = {
  "a live device whose former Will came after its online": ofStatus(false, (device) => {
    const ended = device.connections.at(-2)?.ended;
    return ended?.by === "loss" && ended.order > device.announced.at(-1)!.order;
  }),
  "a live device that came back with another Will while its former one waited": ofStatus(
    false,
    ({ connections, life }) => {
      const ended = connections.at(-2)?.ended;
      return life.dates === "everything" && life.clientIds === "random" && !life.retains &&
        ended !== undefined && isFull(ended.trouble) &&
        ended.order < connections.at(-1)!.opened.order &&
        ended.round === connections.at(-1)!.opened.round;
    },
  ),
  "a device that died while storage was full": ofStatus(true, (it) => isFull(endOf(it).trouble)),
  "a device that did not return after a restart": ofStatus(
    true,
    (it) => endOf(it).by === "restart",
  ),
  "a dead device with a live sibling of the same user": ofStatus(
    true,
    ({ life, sibling }) => life.sibling === "of the same user" && sibling!.isConnected,
  ),
  "a dead device on whose topic another program has published": ofStatus(
    true,
    (device) => (device.writtenAbout?.order ?? 0) > device.announced.at(-1)!.order,
  ),
  "a node that died after a lost birth": ofNode(true, (node) => {
    const births = node.sent.filter(({ type }) => type === "NBIRTH");
    return node.life.bdSeq === "counts" && births.length > 1 && isFull(births.at(-1)!.trouble);
  }),
  "a dead node that always sends bdSeq 0": ofNode(true, ({ life }) => life.bdSeq === "always 0"),
  "a dead node whose Will and birth differ": ofNode(true, ({ life }) => /one/.test(life.bdSeq)),
  "a live node whose former NDEATH came after its birth": ofNode(false, ({ connections }) => {
    const ended = connections.at(-2)?.ended;
    return ended?.by === "loss" && ended.order > connections.at(-1)!.opened.order;
  }),
  "a DDEATH at the end of a backlog": ({ device, of, claim, holds }) =>
    device instanceof SparkplugNode && device.life.buffer === "kept" && of === "PLC" &&
    claim === "dead" && holds &&
    device.sent.slice(-30, -1).every(({ type, trouble }) => type === "DDATA" && hasOutage(trouble)),
  "heat, and then a value with Ignition's bad Quality": ({ device, claim, holds }) =>
    device instanceof SparkplugNode && device.life.badQuality < 0 && claim === "hot" && holds &&
    device.sent.findLast(({ type }) => type === "DDATA" || type === "DBIRTH")!.order >
      device.reading!.sent.order,
  "heat, and then a backlog from the year 2000": ({ device, claim, holds }) =>
    device instanceof StatusDevice && claim === "hot" && holds && device.uploaded !== undefined,
  "a live node with the late NDEATH of a connection without a birth": ofNode(
    false,
    ({ connections }) => connections.some(({ opened, heard, ended }) => ended && heard === opened),
  ),
  "heat by a clock in 1970": byClock(1970),
  "heat by a clock in 2000": byClock(2000),
};

const REMOVAL = "a user who was removed while its Will waited";

export const SITUATION_NAMES = [...Object.keys(SITUATIONS), REMOVAL];

export function situationsOfRemoved({ connections }: StatusDevice): string[] {
  const ended = connections.at(-1)?.ended;
  const waits = ended?.by === "loss" && ended.trouble === "removals at full storage";
  return waits ? [REMOVAL] : [];
}

export function situationsOf(truth: Truth): string[] {
  return Object.keys(SITUATIONS).filter((name) => SITUATIONS[name](truth));
}

function ofStatus(isDead: boolean, applies: (device: StatusDevice) => boolean) {
  return ({ device, claim, holds }: Truth) =>
    device instanceof StatusDevice && claim === "dead" && holds === isDead && applies(device);
}

function ofNode(isDead: boolean, applies: (node: SparkplugNode) => boolean) {
  return ({ device, of, holds }: Truth) =>
    device instanceof SparkplugNode && of === "device" && holds === isDead && applies(device);
}

function byClock(year: number) {
  return ({ device: { life, reading }, claim, holds }: Truth) =>
    claim === "hot" && holds && life.clock === year && reading!.sent.isClockUnset;
}

function endOf({ connections }: Device) {
  return connections.at(-1)!.ended!;
}
