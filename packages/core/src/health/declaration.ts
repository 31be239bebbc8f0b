// The two ways to declare a health check. "Add a health check" in CHECKLISTS.md describes the steps.
import type { HealthView } from './health-view';

export type CheckMessages = {
  /** `info` is advice or planned work. Use `warning` or `critical` only for something that has gone wrong. */
  readonly severity: 'info' | 'warning' | 'critical';
  readonly title: string;
  readonly impact: string;
  readonly evidence: string;
  readonly remedy: string;
  readonly subject?: string | null;
};

export type CheckDeclaration<Facts> = {
  /** The documentation page, as a path in docs/ with an optional anchor. */
  readonly guide: string;
  /** Leads to the page of the dashboard on which the problem can be fixed. */
  readonly button?: { readonly label: string; readonly href: string };
  /** Facts for the troubleshooting page and for tests. */
  readonly example: Facts;
  /** Returns the facts of each failure. It is absent if a module publishes the facts. */
  readonly find?: (view: HealthView) => readonly Facts[];
  readonly describe: (facts: Facts) => CheckMessages;
};

type Declarations = Readonly<Record<string, { readonly example: unknown }>>;
export type FactsOf<Checks extends Declarations> = { [Code in keyof Checks]: Checks[Code]['example'] };
export type PublishedFactsOf<Checks extends Declarations> = {
  [Code in keyof Checks as Checks[Code] extends { readonly find: unknown } ? never : Code]: Checks[Code]['example'];
};

export const BUTTONS = {
  replicas: { label: 'View control plane', href: '/control-plane' },
  hosts: { label: 'View hosts', href: '/hosts' },
  vms: { label: 'View VMs', href: '/vms' },
  networks: { label: 'View networks', href: '/networks' },
  storage: { label: 'View storage', href: '/storage' },
  clusterBackups: { label: 'View cluster backups', href: '/backups' },
  vmBackups: { label: 'View VM backups', href: '/backups' },
} as const;

/** Declares a check that finds its failures in the view. Each failure is reported separately. */
export const defineCheck = <Facts>(check: CheckDeclaration<Facts> & Required<Pick<CheckDeclaration<Facts>, 'find'>>) =>
  check;

/**
 * Declares a check whose facts a module publishes, as a list in a stable order. The check fails once for the whole
 * cluster while the list is not empty.
 */
export const definePublishedCheck = <Item>(check: Omit<CheckDeclaration<readonly Item[]>, 'find'>) => check;
