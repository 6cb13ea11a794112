// Tells the owner of a new site how a device connects.
import { closedNote, code, forShell } from "../closed.ts";
import { factList, snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { type ClientListener, state } from "../state.ts";

const SCHEMES = { mqtt: ["mqtt", "mqtts"], ws: ["ws", "wss"], amqp: ["amqp", "amqps"] };
const NAMES = { mqtt: "MQTT", ws: "MQTT for browsers", amqp: "AMQP" };

const pageHost = () => location.hostname.replace(/^\[|\]$/g, "");

function hostOf({ host }: ClientListener): string {
  return host ?? pageHost();
}

function addressOf(listener: ClientListener): Content {
  const { protocol, port, tls, local, needs } = listener;
  const host = hostOf(listener).replace(/.*:.*/, "[$&]");
  const facts = [
    tls && "TLS",
    needs.map((each) => `needs a ${each}`).join(", ") || "no login",
    local && "only from the broker's machine",
  ];
  return [
    code(`${SCHEMES[protocol][Number(tls)]}://${host}:${port}`),
    h("span.quiet", null, " ", facts.filter(Boolean).join(", ")),
  ];
}

/** The command asks for the login, so that it runs as it is and leaves no password in the history. */
function publishCommand(listener: ClientListener): string {
  const { port, tls, needs, version, client_id_prefix: prefix } = listener;
  const hasLogin = needs.includes("login");
  return [
    hasLogin && "read -rp 'User: ' user && read -rsp 'Password: ' password &&\n",
    `mosquitto_pub -h ${forShell(hostOf(listener))} -p ${port}`,
    version && ` -V ${version}`,
    prefix !== undefined && ` -i ${forShell(`${prefix}test`)}`,
    tls && " --cafile ca.pem",
    needs.includes("certificate") && " --cert client.pem --key client.key",
    hasLogin && ' -u "$user" -P "$password"',
    ` -t test/hello -m '{"temperature": 21.5}'`,
  ].filter(Boolean).join("");
}

function trial(listeners: readonly ClientListener[]): Content {
  const effort = ({ tls, local, needs }: ClientListener) =>
    4 * Number(tls) + 2 * needs.length + Number(local);
  const [easiest] = listeners.filter(({ protocol }) => protocol === "mqtt")
    .sort((a, b) => effort(a) - effort(b));
  return easiest && [
    h(
      "p",
      null,
      `To try it, run this${easiest.needs.includes("login") ? " in bash" : ""}`,
      easiest.local && " on the broker's machine",
      [". It needs the package ", code("mosquitto-clients")],
      easiest.tls && [", and the authority of the broker's certificate in ", code("ca.pem")],
      ".",
      easiest.needs.includes("login") &&
        " It asks for the login of a device, not that of this page.",
    ),
    snippet(publishCommand(easiest)),
  ];
}

function instructions(listeners: readonly ClientListener[]): Content {
  const isTunnel = /^(localhost|127\.[\d.]+|::1)$/.test(pageHost());
  const hint = listeners.length > 0 && listeners.every(({ local }) => local)
    ? [
      ["To let other machines in, set ", code("broker.mqtt.listen.tcp.address")],
      listeners.some(({ needs }) => needs.length === 0) ? " and a login." : ".",
    ]
    : isTunnel && listeners.some(({ host }) => host === null) &&
      `On other machines, write the name of the broker's machine in place of ${pageHost()}.`;
  return [
    factList(listeners.map((each) => [NAMES[each.protocol], addressOf(each)])),
    hint && h("p.quiet", null, hint),
    trial(listeners),
  ];
}

export function howToConnect(): Content {
  const { listeners } = state.me;
  const need = { scope: "/v1/operations/config", actions: false };
  return h(
    "section.panel.advice",
    { key: "connect", id: "connect" },
    h("h2", null, "Connect a device"),
    h("p", null, "Each device appears here with its first message."),
    listeners
      ? instructions(listeners)
      : h("p.about", null, closedNote("The broker's addresses are hidden", need)),
  );
}
