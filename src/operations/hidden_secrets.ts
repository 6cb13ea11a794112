/** Keeps the values of secret variables out of the answers that repeat the configuration. */
import type { SecretValues } from "../platform/text/secret_values.ts";
import type { HttpRoute } from "./router.ts";

/** The other routes show what clients have sent, which is data. The metrics hide for themselves. */
const OF_CONFIGURATION =
  /^\/v1\/operations\/(acl|alerts|bridges|config|consumers(\/list)?|ingest|me|overview.*|position-lost|users)$/;

export function hidingSecrets(
  [path, route]: readonly [string, HttpRoute],
  secrets: SecretValues,
): [string, HttpRoute] {
  if (!OF_CONFIGURATION.test(path)) return [path, route];
  const answer: HttpRoute["answer"] = async (call) => {
    const response = await route.answer(call);
    if (secrets.isEmpty || !(response.body instanceof Uint8Array)) return response;
    const text = secrets.hideInQuotes(new TextDecoder().decode(response.body));
    return { ...response, body: new TextEncoder().encode(text) };
  };
  return [path, { ...route, answer }];
}
