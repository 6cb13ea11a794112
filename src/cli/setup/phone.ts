/** Turns the value of `--phone` into the URL of a webhook. No message repeats it, as it is a secret. */
import { isWebhookUrl, webhookUrlFault } from "../../config/resolve/webhooks.ts";
import { newPassword } from "../init.ts";

export function ntfyTopicOf(url: string): string | undefined {
  return /^https:\/\/ntfy\.sh\/([\w-]+)/.exec(url)?.[1];
}

/** @param present the URL that the site has, or empty; its topic of ntfy stays */
export function phoneUrl(answer: string, present: string): string {
  if (answer === "" || (answer === "ntfy" && ntfyTopicOf(present))) return present;
  // Whoever knows a topic of ntfy can read it.
  if (answer === "ntfy") return `https://ntfy.sh/saguin-${newPassword()}?tpl=1&m={{.text}}`;
  const fault = isWebhookUrl(answer) ? webhookUrlFault(answer) : "is neither ntfy nor an HTTP URL";
  if (fault !== undefined) throw new Error(`the phone's address ${fault}`);
  return answer;
}
