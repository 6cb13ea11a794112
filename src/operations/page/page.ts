/**
 * Builds the response to `GET /`: one HTML page with its script and styles inline. The page loads
 * data only from this listener's routes.
 */
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import type { HttpResponse } from "../http/message.ts";
import html from "./index.html" with { type: "text" };
import dom from "./dom.js" with { type: "text" };
import figures from "./figures.js" with { type: "text" };
import state from "./state.js" with { type: "text" };
import dialogs from "./dialogs.js" with { type: "text" };
import table from "./table.js" with { type: "text" };
import plots from "./plots.js" with { type: "text" };
import memory from "./views/memory.js" with { type: "text" };
import overview from "./views/overview.js" with { type: "text" };
import clients from "./views/clients.js" with { type: "text" };
import channels from "./views/channels.js" with { type: "text" };
import queues from "./views/queues.js" with { type: "text" };
import topics from "./views/topics.js" with { type: "text" };
import app from "./app.js" with { type: "text" };
import lists from "./lists.css" with { type: "text" };
import history from "./plots.css" with { type: "text" };
import screen from "./style.css" with { type: "text" };
import phone from "./phone.css" with { type: "text" };

/**
 * The web page's JavaScript modules, joined into one script. Each module may use the exports of the
 * modules listed before it.
 */
const script = [
  dom,
  figures,
  state,
  dialogs,
  table,
  plots,
  memory,
  overview,
  clients,
  channels,
  queues,
  topics,
  app,
].map(withoutModule).join("\n");

const style = [screen, lists, history, phone].join("\n");

function withoutModule(text: string): string {
  return text.replace(/^import [^;]*;\n/gm, "").replace(/^export /gm, "");
}

/**
 * Builds the HTTP response with the broker's web page. The response can be reused for every
 * request, because the page loads its data separately.
 */
export function pageResponse(): HttpResponse {
  // The replacements are functions, because `replace` would interpret `$` patterns in a string.
  const text = html.replace("<style></style>", () => `<style>${style}</style>`)
    .replace('<script type="module"></script>', () => `<script type="module">${script}</script>`);
  const body = new TextEncoder().encode(text);
  return {
    status: 200,
    contentType: "text/html; charset=utf-8",
    body,
    gzipped: gzipSync(body),
    headers: [
      [
        "Content-Security-Policy",
        [
          "default-src 'none'",
          `script-src 'sha256-${digest(script)}'`,
          `style-src 'sha256-${digest(style)}'`,
          "connect-src 'self'",
          "img-src data:",
          "base-uri 'none'",
          "form-action 'none'",
          "frame-ancestors 'none'",
        ].join("; "),
      ],
      ["Referrer-Policy", "no-referrer"],
    ],
  };
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("base64");
}
