/** The kinds of problem that can be critical. A test causes each, and sees its alert arrive. */
export const CRITICAL_KINDS = [
  "storage",
  "disk",
  "memory",
  "bridge",
  "certificate",
  "reader_passed",
  "login_back_end",
  "tokens",
  "alerts",
  "reload",
  "edits_file",
] as const;

export type CriticalKind = typeof CRITICAL_KINDS[number];

interface ProblemName {
  readonly kind: string;
  /** Empty if the problem affects no named object, or several. */
  readonly subject: string;
}

interface ProblemBase extends ProblemName {
  /** It must name no topic and no client id, and quote nobody who could have named one. */
  readonly text: string;
  /** Replaces `text` in published alerts, and for operators who may see topics and client ids. */
  readonly namingText?: string;
  /** Replaces `text` for operators who may read the roles and rules of the ACL file. */
  readonly aclText?: string;
  /** Makes a warning an alert too, and says where the alert's name differs from the problem's. */
  readonly alert?: Partial<ProblemName> & {
    readonly atOnce?: boolean;
    readonly isOutage?: boolean;
    /** A part of the text. An alert that has fired without it is announced again. */
    readonly news?: string;
    /** With `atOnce`, each new text is a message. This replaces both texts if they change too often. */
    readonly text?: string;
    /** Is to that `text` what the problem's `namingText` is to its own. */
    readonly namingText?: string;
  };
  /** True for a delayed deletion of an import into a table that is new to the broker. The page folds these. */
  readonly isFirstLimit?: true;
  /** A more exact kind for a gateway's report, from which the centre takes its words. */
  readonly reportedAs?: string;
}

export type ProblemWarning = ProblemBase & { readonly severity: "warning" };

/** An entry of "Needs attention". Every critical one is also an alert. */
export type Problem =
  | ProblemWarning
  | ProblemBase & { readonly severity: "critical"; readonly kind: CriticalKind };

/**
 * Something that is not known to be well. It is not shown, but a firing alert stays. With a `text`,
 * it also counts towards the minute after which an alert fires.
 */
export interface Doubt extends ProblemName {
  readonly severity: "unknown";
  readonly text?: string;
  readonly namingText?: undefined;
  readonly alert?: { readonly isOutage: boolean };
}

export function critical(kind: CriticalKind, subject: string, text: string): Problem {
  return { kind, severity: "critical", subject, text };
}

export function warning(kind: string, subject: string, text: string): ProblemWarning {
  return { kind, severity: "warning", subject, text };
}

export function doubt(kind: string, subject: string, text?: string): Doubt {
  return { kind, severity: "unknown", subject, text };
}

export function becomesAlert({ severity, alert }: Problem | Doubt): boolean {
  return severity !== "warning" || alert !== undefined;
}

export function alertNameOf(problem: Problem | Doubt): ProblemName {
  const { kind, subject } = { ...problem, ...problem.alert };
  return { kind, subject: subject || "process" };
}
