// The two ways to declare a health check. "Add a health check" in CHECKLISTS.md describes the steps.

import type { Action } from '../steps/actions';
import type { Wording } from '../steps/advice';
import type { HealthView } from './health-view';
import type { Placement } from './parts';

export type CheckMessages = {
  /** `info` is advice or planned work. Use `warning` or `critical` only for something that has gone wrong. */
  readonly severity: 'info' | 'warning' | 'critical';
  readonly title: string;
  readonly impact: Wording;
  readonly evidence: Wording;
  readonly remedy: Wording;
  readonly subject?: string | null;
};

export type CheckDeclaration<Facts> = {
  /** The documentation page, as a path in docs/ with an optional anchor. */
  readonly guide: string;
  /** Where the problem can be fixed. The dashboard shows it as a button. */
  readonly action?: Action;
  /** Facts for the troubleshooting page and for tests. */
  readonly example: Facts;
  /** Returns the facts of each failure. It is absent if a module publishes the facts. */
  readonly find?: (view: HealthView) => readonly Facts[];
  readonly describe: (facts: Facts) => CheckMessages;
  /** Names the part that has the problem. Without it, or `aboutItem`, no other incident can explain the check. */
  readonly about?: (check: Pick<CheckMessages, 'severity' | 'subject'>) => Placement;
  /** Like `about`, for each item of a published list. */
  readonly aboutItem?: (item: ItemOf<Facts>, items: Facts) => Placement;
};

type ItemOf<Facts> = Facts extends readonly (infer Item)[] ? Item : never;

type Declarations = Readonly<Record<string, { readonly example: unknown }>>;
export type FactsOf<Checks extends Declarations> = { [Code in keyof Checks]: Checks[Code]['example'] };
export type PublishedFactsOf<Checks extends Declarations> = {
  [Code in keyof Checks as Checks[Code] extends { readonly find: unknown } ? never : Code]: Checks[Code]['example'];
};

/** Declares a check that finds its failures in the view. Each failure is reported separately. */
export const defineCheck = <Facts>(check: CheckDeclaration<Facts> & Required<Pick<CheckDeclaration<Facts>, 'find'>>) =>
  check;

/**
 * Declares a check whose facts a module publishes, as a list in a stable order. The check fails once for the whole
 * cluster while the list is not empty.
 */
export const definePublishedCheck = <Item>(check: Omit<CheckDeclaration<readonly Item[]>, 'find'>) => check;
