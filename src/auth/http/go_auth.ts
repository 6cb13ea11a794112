/** The requests and answers of the HTTP back end of mosquitto-go-auth. */
import type { LoginBackEndConfiguration } from "../../config/resolve/login_back_end.ts";
import type { HttpAnswer } from "../../platform/http/client.ts";
import type { LoginVerdict } from "./emqx.ts";
import type { BackEndRequest } from "./endpoint.ts";
import { bodyText, isSuccess, jsonObject, requestOf } from "./requests.ts";

/** The values of the field `acc`, which are mosquitto's `MOSQ_ACL_*` constants. */
export const ACC = { read: 1, write: 2, subscribe: 4 } as const;

export function goAuthRequest(
  configuration: LoginBackEndConfiguration,
  fields: Readonly<Record<string, string | number>>,
): BackEndRequest {
  return requestOf(configuration, configuration.headers, Object.entries(fields));
}

/** @throws Error if the answer is neither yes nor no */
export function goAuthVerdict(
  { response }: LoginBackEndConfiguration,
  answer: HttpAnswer,
): LoginVerdict {
  if (!isSuccess(answer)) return { allowed: false, status: answer.status };
  if (response === "status") return { allowed: true };
  if (response === "text") return { allowed: bodyText(answer) === "ok" };
  if (response === "json") return { allowed: okIn(answer) ?? false };
  return verdictOfAnyMode(answer);
}

/** Without a written `response`, a yes must be one that no mode's back end could mean as a no. */
function verdictOfAnyMode(answer: HttpAnswer): LoginVerdict {
  const body = bodyText(answer).trim();
  if (body === "" || body === "ok") return { allowed: true };
  // A proxy's page says nothing about the client, and a no would cost a subscriber its messages.
  if (body.startsWith("<")) throw new Error("its body is a web page; check url and response");
  const allowed = body.startsWith("{") ? okIn(answer) : undefined;
  return allowed === undefined ? { allowed: false, unclear: true } : { allowed };
}

function okIn(answer: HttpAnswer): boolean | undefined {
  // Go matches the names of JSON fields in any case, and go-auth's manual writes `Ok`.
  const said = Object.entries(jsonObject(answer)).findLast(([name]) => name.toLowerCase() === "ok");
  const ok = said?.[1] ?? undefined;
  if (ok === undefined || typeof ok === "boolean") return ok;
  throw new Error("its field ok is neither true nor false");
}
