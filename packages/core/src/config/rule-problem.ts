/** A violation of a configuration rule, as returned by `checkRules` in `rules.ts`. */
export type RuleProblem = {
  /** The dotted configuration key that the user must change. */
  readonly key: string;
  /** The key's current value, or undefined if it is not set. */
  readonly value: unknown;
  /** The requirement and its reason. The text is printed after `key = value: `. */
  readonly rule: string;
  /** The other keys that the rule depends on. */
  readonly related: readonly string[];
};
