/**
 * The budgets of a project, which bound its share of everything that projects have in common. Unlike a quota, a budget
 * has a default. The project's spec and status, the CLI, the dashboard and the metrics derive from this table, and
 * `docs/guides/projects.md` must list every entry.
 */

import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { DEFAULT_PROJECT } from '../resources/metadata';
import { sizeSchema, toBytes } from '../resources/size';
import { advice, step, type Wording } from '../steps/advice';
import { formatBytes, formatElapsed } from '../text/format';

type BudgetDefinition = {
  /** What is counted, as a plural noun that completes "its budget for …". */
  readonly label: string;
  readonly unit: 'count' | 'bytes';
  /** The limit of a project that does not override the budget. Null means unlimited. */
  readonly default: number | null;
  /** The same for the project `default`, which contains everything in a cluster without other projects. */
  readonly inDefaultProject: number | null;
};

export const BUDGETS = {
  vms: { label: 'VMs', unit: 'count', default: 250, inDefaultProject: null },
  resourcesPerKind: { label: 'resources of each kind', unit: 'count', default: 25, inDefaultProject: null },
  recordBytes: { label: 'stored records', unit: 'bytes', default: 8 * 2 ** 20, inDefaultProject: null },
  networkEntries: { label: 'network entries', unit: 'count', default: 5_000, inDefaultProject: null },
  waitingJobs: { label: 'waiting jobs', unit: 'count', default: 2_000, inDefaultProject: null },
  requestsPerMinute: { label: 'requests per minute', unit: 'count', default: 2_400, inDefaultProject: 2_400 },
  openRequests: { label: 'open requests', unit: 'count', default: 128, inDefaultProject: 128 },
  cpuSecondsPerMinute: { label: 'CPU seconds per minute', unit: 'count', default: 30, inDefaultProject: 30 },
  changeBytes: { label: 'recent changes', unit: 'bytes', default: 24 * 2 ** 20, inDefaultProject: 24 * 2 ** 20 },
  poolPercent: { label: 'percent of a storage pool', unit: 'count', default: 50, inDefaultProject: null },
  // The pool `local` can be overcommitted, because a node pauses only the project that is about to fill it.
  localPoolPercent: { label: 'percent of the pool local', unit: 'count', default: 2_000, inDefaultProject: null },
} as const satisfies Record<string, BudgetDefinition>;

export type BudgetName = keyof typeof BUDGETS;
export const BUDGET_NAMES = Object.keys(BUDGETS) as BudgetName[];

/** The budgets that an administrator has set for a project. A number of bytes is a size, such as `64MiB`. */
export type BudgetOverrides = {
  [Name in BudgetName]?: ((typeof BUDGETS)[Name]['unit'] extends 'bytes' ? string : number) | undefined;
};

/** What a budget check needs to know about a project. */
export type BudgetedProject = {
  readonly name: string;
  readonly spec: {
    readonly budgets: BudgetOverrides;
    readonly quota?: { readonly vms: number | null };
  };
};

/** Returns true if `resourcesPerKind` limits a kind. VMs are checked with the quota. */
export const isCountedKind = ({ kind, scope }: { readonly kind: string; readonly scope: string }): boolean =>
  scope === 'project' && kind !== 'VM';

const toOverrideSchema = ({ label, unit, default: limit }: BudgetDefinition) => {
  const amount = z.number().int().min(0);
  const text = limit === null ? 'unlimited' : unit === 'bytes' ? formatBytes(limit) : limit;
  return (unit === 'bytes' ? sizeSchema(amount) : amount).optional().describe(`Budget for ${label}. Default: ${text}.`);
};

/** The manifests of 0.5.0 can have these budgets, which are ignored. A migration removes them from records. */
export const RETIRED_BUDGETS: readonly string[] = `images networks securityGroups loadBalancers backupPolicies vmBackups
  uploads uploadBytes deletedUploads apiTokens events finishedJobs concurrentRequests watches consoles tunnels transfers
  fileRestores writeBytesPerHour historyBytesPerDay nics portForwards allowedAddresses securityRules selectors
  selectorMatches runningJobs runningLongJobs parsingSecondsPerRequest parsingSecondsPerMinute diskBytes`.split(/\s+/);

/** Ignores unknown budgets, as a reader of records and responses must. */
export const StoredBudgetsSchema = z.object(
  Object.fromEntries(BUDGET_NAMES.map((name) => [name, toOverrideSchema(BUDGETS[name])])) as unknown as {
    [Name in BudgetName]: z.ZodOptional<
      z.ZodType<NonNullable<BudgetOverrides[Name]>, NonNullable<BudgetOverrides[Name]>>
    >;
  },
);

export const BudgetOverridesSchema = z.preprocess(
  (input: BudgetOverrides) =>
    typeof input === 'object' && input !== null && !Array.isArray(input)
      ? Object.fromEntries(Object.entries(input).filter(([name]) => !RETIRED_BUDGETS.includes(name)))
      : input,
  StoredBudgetsSchema.strict(),
);

/** Returns the limit that applies to a project, as a count or in bytes. It is infinite if the budget is unlimited. */
export const getBudget = ({ name, spec }: BudgetedProject, budget: BudgetName): number => {
  const override: string | number | undefined = spec.budgets[budget];
  if (override !== undefined) return typeof override === 'string' ? toBytes(override) : override;
  const definition: BudgetDefinition = BUDGETS[budget];
  const limit =
    (name === DEFAULT_PROJECT ? definition.inDefaultProject : definition.default) ?? Number.POSITIVE_INFINITY;
  // An administrator who grants more with the quota does not have to raise the budget too.
  return budget === 'vms' ? Math.max(limit, spec.quota?.vms ?? 0) : limit;
};

export const BudgetStatusSchema = z
  .record(
    z.string(),
    z.object({
      used: z.number().nullable().describe('The current use, as a count or in bytes. Null if it is not measured.'),
      limit: z.number().nullable().describe('The limit that applies. Null means unlimited.'),
    }),
  )
  .describe('The use and the limit of each budget.');

/** Builds the field `budgets` of a project's status. */
export const toBudgetStatus = (
  project: BudgetedProject,
  used: Partial<Record<BudgetName, number>>,
): z.infer<typeof BudgetStatusSchema> =>
  Object.fromEntries(
    BUDGET_NAMES.map((budget) => {
      const limit = getBudget(project, budget);
      return [budget, { used: used[budget] ?? null, limit: Number.isFinite(limit) ? limit : null }];
    }),
  );

/** Formats an amount of a budget as a count or as a size. */
export const formatBudgetAmount = (budget: BudgetName, amount: number): string => {
  const definition: BudgetDefinition = BUDGETS[budget];
  return definition.unit === 'bytes' ? formatBytes(amount) : String(amount);
};

/** Formats an entry of a project's status, such as "3 of 50", "3 (no limit)" or "at most 50". */
export const describeBudgetUse = (
  budget: BudgetName,
  { used = null, limit = null }: Partial<z.infer<typeof BudgetStatusSchema>[string]> = {},
): string => {
  const format = (amount: number): string => formatBudgetAmount(budget, amount);
  if (limit === null) return used === null ? 'no limit' : `${format(used)} (no limit)`;
  return used === null ? `at most ${format(limit)}` : `${format(used)} of ${format(limit)}`;
};

type Excess = {
  /** The project's total if the request were accepted. */
  readonly required?: number;
  /** What the member can do, as a sentence. The default is to delete something, or to wait if `retryAfterMs` is set. */
  readonly remedy?: Wording;
  /** Set this if the budget becomes available again without any action. Clients then wait and retry. */
  readonly retryAfterMs?: number;
  /** Set if one user has exceeded their share of the budget. `limit` is that share. */
  readonly user?: { readonly name: string; readonly limit: number } | undefined;
};

/**
 * Builds the error for a request that exceeds a budget. It names the budget and the command that raises it.
 *
 * @returns `RATE_LIMITED` if `retryAfterMs` is set, or else `QUOTA_EXCEEDED`. `data.budget` is the budget's name.
 */
export const createBudgetError = (project: BudgetedProject, budget: BudgetName, excess: Excess = {}): AppError => {
  const { required, retryAfterMs, user } = excess;
  const isTemporary = retryAfterMs !== undefined;
  const limit = user?.limit ?? getBudget(project, budget);
  const subject =
    user === undefined
      ? `project ${project.name} would exceed its budget`
      : `${user.name} would exceed one user's share of the budget of project ${project.name}`;
  const total = required === undefined ? '' : `${formatBudgetAmount(budget, required)} required in total, `;
  const remedy =
    excess.remedy ??
    (isTemporary
      ? `Retry in ${formatElapsed(Math.max(1_000, retryAfterMs))}.`
      : 'Delete what the project no longer needs.');
  return new AppError(isTemporary ? 'RATE_LIMITED' : 'QUOTA_EXCEEDED', {
    message: `${subject} for ${BUDGETS[budget].label} (${budget}): ${total}${formatBudgetAmount(budget, limit)} allowed`,
    hint: advice`${remedy} An administrator can raise the budget with ${step('edit-project', project.name, `--budget ${budget}=LIMIT`)}.`,
    data: {
      project: project.name,
      budget,
      limit,
      ...(isTemporary ? { retryAfterSeconds: Math.ceil(retryAfterMs / 1_000) } : {}),
    },
  });
};
