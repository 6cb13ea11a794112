/** Replaces what secret variables have put into the configuration, wherever the broker shows it. */

/** A shorter text occurs inside others by chance, so it is replaced only where it stands alone. */
export const TELLING_LENGTH = 8;

/** A value in JSON, or of a metric's label. The name of a field, which a colon follows, is group 2. */
const QUOTED = /"((?:[^"\\\n]|\\.)*)"(:?)/g;

const escaped = (text: string) => JSON.stringify(text).slice(1, -1);

export class SecretValues {
  /** What is shown, by the hidden text in lower case, as the host of a URL would have it. */
  readonly #shown = new Map<string, string>();
  /** The hidden texts, by what is shown. */
  readonly #hidden = new Map<string, string>();
  #pattern: RegExp | undefined;

  get isEmpty(): boolean {
    return this.#pattern === undefined;
  }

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

  hide(text: string, write = (shown: string) => shown): string {
    if (this.#pattern === undefined) return text;
    return text.replace(
      this.#pattern,
      (found) => write(this.#shown.get(found.toLowerCase()) ?? "***"),
    );
  }

  /** Undoes `hide`, for a topic that an operator sends back. The result must not be shown. */
  reveal(text: string): string {
    for (const [shown, hidden] of this.#hidden) text = text.replaceAll(shown, () => hidden);
    return text;
  }

  /** Hides only within the quoted values of JSON or of metrics, so that the text keeps its form. */
  hideInQuotes(text: string): string {
    if (this.isEmpty) return text;
    return text.replace(
      QUOTED,
      (all, value, colon) => colon ? all : `"${this.hide(value, escaped)}"`,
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
