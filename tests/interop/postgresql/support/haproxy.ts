import assert from "node:assert/strict";
import { freePort } from "../../../support/ports.ts";
import { Program } from "../../recipes/program.ts";
import type { Member } from "./plant.ts";

const EXAMPLE = new URL("../../../../fixtures/haproxy-standby.cfg", import.meta.url);

/** Starts HAProxy with the manual's example in front of a pair, in which `one` is active. */
export async function haproxy(one: Member, two: Member) {
  const front = { port: freePort(), amqp: freePort() };
  const pair = [one, two];
  const text = Deno.readTextFileSync(EXAMPLE)
    .replace(
      /192\.0\.2\.(\d):1883 check port 9883/g,
      (_, n) => `127.0.0.1:${pair[n - 1].port} check port ${pair[n - 1].operations}`,
    )
    .replace(/192\.0\.2\.(\d):5672/g, (_, n) => `127.0.0.1:${pair[n - 1].amqp}`)
    .replace("bind :1883", `bind 127.0.0.1:${front.port}`)
    .replace("bind :5672", `bind 127.0.0.1:${front.amqp}`);
  assert.doesNotMatch(text, /192\.0\.2/);
  Deno.writeTextFileSync(`${one.directory}/haproxy.cfg`, text);
  const proxy = new Program("/usr/sbin/haproxy", "-db", "-f", `${one.directory}/haproxy.cfg`);
  // HAProxy takes a server to be up until its first check.
  const isUp = (server: string) =>
    proxy.output.lastIndexOf(` ${server} is UP`) >= proxy.output.lastIndexOf(` ${server} is DOWN`);
  /** Waits until HAProxy sends new clients to the named broker, or to none. */
  const leadsTo = (active: "one" | "two" | "none") =>
    proxy.until(
      `HAProxy to choose ${active}`,
      () =>
        ["mqtt", "mqtt_two"].every((section) =>
          ["one", "two"].every((name) => isUp(`${section}/${name}`) === (name === active))
        ),
    );
  await leadsTo("one");
  return Object.assign(proxy, { front, leadsTo });
}
