/** What the tests of the Sparkplug aware server share. */
import { Ear, lineOf, publish } from "../bridge/sites.ts";
import { until } from "../support/wait.ts";

export const AWARE = "sparkplug: {certificates: true}";
export const C = "$sparkplug/certificates/";
export const NBIRTH = "spBv1.0/dairy/NBIRTH/north";
export const DBIRTH = "spBv1.0/dairy/DBIRTH/north/vat";

/** Returns the retained certificates as sorted lines `birth=payload`. */
export async function certificatesAt(site: { readonly port: number }): Promise<string[]> {
  using ear = await Ear.at(site, "$sparkplug/#", 0);
  // A live message follows the retained ones.
  await publish(site, "$sparkplug/end=.");
  await ear.upTo(["$sparkplug/end=."]);
  return ear.heard.slice(0, -1).map((each) => lineOf(each).replace(C, "")).sort();
}

export function untilCertificates(site: { readonly port: number }, lines: readonly string[]) {
  return until(
    `the certificates ${lines}`,
    async () => `${await certificatesAt(site)}` === `${lines}`,
  );
}
