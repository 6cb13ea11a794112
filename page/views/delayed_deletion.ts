import { actionButton } from "../dialogs.ts";
import type { Content } from "../dom.ts";
import type { Problem } from "../plots.ts";

/** Ends the wait of a deletion. The problem's first sentence names that. */
export function deleteNowButton({ subject, text }: Problem): Content {
  return actionButton({
    name: "delete-now",
    label: "Delete now",
    danger: true,
    body: { subject },
    question: "Delete this data now?",
    consequence: `${text.split(". ")[0]}. This cannot be undone.`,
    done: () => "The data is being deleted.",
  });
}
