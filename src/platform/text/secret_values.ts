/** Replaces the values of secret variables in the log, the output of commands and printed settings. */

/** A shorter text occurs inside others by chance, so it is replaced only where it stands alone. */
export const TELLING_LENGTH = 8;

const escaped = (text: string) => JSON.stringify(text).slice(1, -1);

export class SecretValues {
  /** What is shown, by the hidden text in lower case, as the host of a URL would have it. */
  readonly #shown = new Map<string, string>();
  /** The hidden texts, by what is shown. */
  readonly #hidden = new Map<string, string>();
  #pattern: RegExp | undefined;

  addAll(other: SecretValues): void {
    for (const [shown, text] of other.#hidden) this.add(text, shown);
  }

  add(text: string, shown: string): void {
    this.#hidden.set(shown, text);
    // What is already shown stays, even if a part of it equals a secret.
    for (const form of [text, escaped(text), encodeURI(text.toWellFormed()), shown]) {
      this.#shown.set(form.toLowerCase(), shown);
    }
    const forms = [...this.#shown.keys()].sort((a, b) => b.length - a.length).map((form) =>
      form.length < TELLING_LENGTH ? `^${RegExp.escape(form)}$` : RegExp.escape(form)
    );
    this.#pattern = new RegExp(forms.join("|"), "gi");
  }

  hide(text: string): string {
    if (this.#pattern === undefined) return text;
    return text.replace(
      this.#pattern,
      (found) => this.#shown.get(found.toLowerCase()) ?? "***",
    );
  }
}

type Streams = Readonly<Record<"stdout" | "stderr", (text: string) => void>>;

export function hidingOutput<On extends Streams>(on: On, secrets: SecretValues): On {
  return {
    ...on,
    stdout: (text) => on.stdout(secrets.hide(text)),
    stderr: (text) => on.stderr(secrets.hide(text)),
  };
}
