import type { LoginBackEndConfiguration } from "../../config/resolve/login_back_end.ts";
import type { PairValue } from "../../config/values/pairs.ts";
import type { HttpAnswer } from "../../platform/http/client.ts";
import { isObject } from "../../platform/json_object.ts";
import { jsonValue } from "../../platform/text/decoding.ts";
import type { BackEndRequest } from "./endpoint.ts";

export const FORM_TYPE = "application/x-www-form-urlencoded";

type RequestFields = readonly (readonly [name: string, value: PairValue])[];

/** A form cannot nest, so a value that is no text is written as JSON. */
export function formOf(fields: RequestFields): string {
  const asText = (value: PairValue) => typeof value === "string" ? value : JSON.stringify(value);
  return new URLSearchParams(fields.map(([name, value]) => [name, asText(value)])).toString();
}

/**
 * `fields` become the body, as JSON or as a form.
 * @param written the headers of the configuration, with their placeholders filled in
 */
export function requestOf(
  { method, format, userAgent }: LoginBackEndConfiguration,
  written: readonly { readonly name: string; readonly value: string }[],
  fields: RequestFields | undefined,
  path?: string,
): BackEndRequest {
  const headers: Record<string, string> = {
    "user-agent": userAgent,
    ...fields && { "content-type": format === "form" ? FORM_TYPE : "application/json" },
    ...Object.fromEntries(written.map(({ name, value }) => [name.toLowerCase(), value])),
  };
  // EMQX has no key for the format, and takes it from this header.
  const body = fields &&
    (headers["content-type"].startsWith(FORM_TYPE)
      ? formOf(fields)
      : JSON.stringify(Object.fromEntries(fields)));
  return { method, path, headers, body };
}

/**
 * Returns true for a 2xx status, and false for a 4xx status that is about the client.
 * @throws Error for a status that says nothing about the client, such as a redirect or a 503
 */
export function isSuccess({ status }: HttpAnswer): boolean {
  if (status >= 200 && status < 300) return true;
  if (status >= 400 && status < 500 && status !== 408 && status !== 429) return false;
  const redirect = status >= 300 && status < 400 ? ", and redirects are not followed" : "";
  throw new Error(`its status is ${status}${redirect}`);
}

export function bodyText({ body }: HttpAnswer): string {
  return new TextDecoder().decode(body);
}

/** @throws Error, which does not quote the body, if that is not a JSON object */
export function jsonObject(answer: HttpAnswer): Record<string, unknown> {
  const value = jsonValue(bodyText(answer));
  if (isObject(value)) return value;
  // The parser's message would quote the body, in which a back end may repeat the password.
  throw new Error("its body is not a JSON object; check dialect and response");
}
