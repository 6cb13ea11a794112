/**
 * Builds the response to `GET /`: one HTML page with its script and styles inline. `make page`
 * builds the HTML from the folder `page/`.
 */
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import type { HttpResponse } from "../../listeners/http/message.ts";
import { HTML } from "./html.ts";

/** The response can be reused for every request, because the page loads its data separately. */
export function pageResponse(): HttpResponse {
  const body = new TextEncoder().encode(HTML);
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
          `script-src 'sha256-${digestOf("script")}'`,
          `style-src 'sha256-${digestOf("style")}'`,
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

function digestOf(tag: string): string {
  const start = HTML.indexOf(">", HTML.indexOf(`<${tag}`)) + 1;
  const text = HTML.slice(start, HTML.indexOf(`</${tag}>`));
  return createHash("sha256").update(text).digest("base64");
}
