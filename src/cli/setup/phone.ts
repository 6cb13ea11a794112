/** Turns the value of `--phone` into the URL of a webhook. No message repeats it, as it is a secret. */
import { isWebhookUrl, webhookUrlFault } from "../../config/resolve/webhooks.ts";
import { newPassword } from "../init.ts";

/** The names of ntfy's parameters for a template and for the message. */
const CHOOSES_THE_TEXT = /^(tpl|m|(x-)?(template|message))$/i;

export function ntfyTopicOf(url: string): string | undefined {
  return /^https:\/\/ntfy\.sh\/([\w-]+)/.exec(url)?.[1];
}

/** @param present the URL that the site has, or empty; its topic of ntfy stays */
export function phoneUrl(answer: string, present: string): string {
  if (answer === "") return "";
  // Whoever knows a topic of ntfy can read it.
  if (answer === "ntfy") {
    return withTemplate(ntfyTopicOf(present) ? present : `https://ntfy.sh/saguin-${newPassword()}`);
  }
  const fault = isWebhookUrl(answer) ? webhookUrlFault(answer) : "is neither ntfy nor an HTTP URL";
  if (fault !== undefined) throw new Error(`the phone's address ${fault}`);
  return withTemplate(answer);
}

/** Without a template, ntfy shows an alert's JSON. One's own server is known by its name. */
function withTemplate(url: string): string {
  const parts = URL.parse(url);
  if (parts === null || !/\bntfy\b/.test(parts.hostname) || parts.pathname === "/") return url;
  if (parts.searchParams.keys().some((name) => CHOOSES_THE_TEXT.test(name))) return url;
  return `${url.replace(/[?&]$/, "")}${parts.search === "" ? "?" : "&"}tpl=1&m={{.text}}`;
}
