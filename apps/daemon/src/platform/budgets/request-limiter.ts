/**
 * Limits the request rate and the open requests of project members on one replica. Each request counts for its user and
 * for one project. A user may use half of the largest budget among their projects. See DESIGN.md.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { type BudgetedProject, type BudgetName, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { MINUTE_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';

/** The fields of an actor that budgets depend on. A caller without `budgetOwner` is not limited. */
export type BudgetCaller = {
  readonly name: string;
  readonly budgetOwner?: string | undefined;
  readonly projectRoles: Readonly<Record<string, unknown>>;
};

/**
 * For each kind of open request, the most that all members together may have on one replica. The totals leave
 * connections, consoles and tunnels for operators and administrators.
 */
const SLOTS = { calls: 512, watches: 512, consoles: 192, tunnels: 384, transfers: 64 } as const;
export type Slot = keyof typeof SLOTS;

/** A project can always have this many open requests of each kind, so that other projects cannot lock it out. */
const GUARANTEED_SLOTS = 2;
const SLOT_RETRY_MS = 2_000;
/** The share of a minute's requests that may arrive together. */
export const BURST_SHARE = 0.5;
export const USER_SHARE = 0.5;
/** The listener admits more than the procedures do, so that clients normally get their error from a procedure. */
const LISTENER_SHARE = 2 * USER_SHARE;

/** `level` is a leaky bucket: it rises by the cost of each request, and falls at the allowed rate. */
type Account = { level: number; atMs: number; readonly open: Map<Slot, number> };
/** An account with the means to find its limits. `share` is its part of the project's budgets. */
type Scope = {
  readonly account: Account;
  readonly share: number;
  readonly getProject: (budget: BudgetName) => BudgetedProject;
  readonly user?: string;
};

/** One admitted request. */
export type Admission = {
  /** Counts the request for a project too. Throws `RATE_LIMITED`, after which the caller must still call `leave`. */
  readonly enterProject: (name: string) => void;
  /** Frees the request's slots. Further calls have no effect. */
  readonly leave: () => void;
};

type LimiterDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Must not need a quorum. Returns the default budgets for an unknown project. */
  readonly getProject: (name: string) => BudgetedProject;
};

/** Returns the caller's project with the largest value of a budget, or `default` for a caller without projects. */
export const findLargest = (
  { projectRoles }: Pick<BudgetCaller, 'projectRoles'>,
  budget: BudgetName,
  getProject: LimiterDeps['getProject'],
): BudgetedProject => {
  const [first = DEFAULT_PROJECT, ...others] = Object.keys(projectRoles);
  const pickLarger = (a: BudgetedProject, b: BudgetedProject) => (getBudget(b, budget) > getBudget(a, budget) ? b : a);
  return others.map(getProject).reduce(pickLarger, getProject(first));
};

/** Creates the limiter of one replica. It keeps one small entry for each user and project that has sent a request. */
export const createRequestLimiter = ({ clock, getProject }: LimiterDeps) => {
  const accounts = new Map<string, Account>();
  const getAccount = (key: string): Account => {
    const account = accounts.get(key) ?? { level: 0, atMs: clock.monotonic(), open: new Map() };
    accounts.set(key, account);
    return account;
  };
  const toUserScope = (caller: BudgetCaller, key: string, share: number): Scope => ({
    account: getAccount(key),
    share,
    getProject: (budget) => findLargest(caller, budget, getProject),
    user: caller.name,
  });
  const toProjectScope = (name: string): Scope => ({
    account: getAccount(`project/${name}`),
    share: 1,
    getProject: () => getProject(name),
  });
  const allMembers = getAccount('all');

  return {
    /** Counts an HTTP request before its body is read, even if it reaches no procedure. Throws `RATE_LIMITED`. */
    admitHttpRequest: (caller: BudgetCaller): void => {
      if (caller.budgetOwner === undefined) return;
      countRequest(toUserScope(caller, `listener/${caller.budgetOwner}`, LISTENER_SHARE), clock.monotonic());
    },
    /**
     * Admits a request for its user.
     *
     * @param caller - Null for the holder of a ticket, whose request counts only for the project.
     * @param slot - What the request occupies until it leaves, or null for a call within another request.
     * @returns Null if no budget applies to the caller.
     * @throws AppError `RATE_LIMITED`.
     */
    enter: (caller: BudgetCaller | null, slot: Slot | null): Admission | null => {
      if (caller !== null && caller.budgetOwner === undefined) return null;
      const occupied: Account[] = [];
      const occupy = (account: Account): void => {
        if (slot !== null) account.open.set(slot, countOpen(account, slot) + 1);
        occupied.push(account);
      };
      const enterScope = (scope: Scope): void => {
        if (slot !== null) requireFreeSlot(scope);
        countRequest(scope, clock.monotonic());
        occupy(scope.account);
      };
      if (caller !== null) enterScope(toUserScope(caller, `user/${caller.budgetOwner}`, USER_SHARE));
      return {
        enterProject: (name) => {
          const scope = toProjectScope(name);
          if (slot !== null) requireSharedSlot(allMembers, scope.account, slot);
          enterScope(scope);
          occupy(allMembers);
        },
        leave: () => {
          for (const account of occupied.splice(0))
            if (slot !== null) account.open.set(slot, countOpen(account, slot) - 1);
        },
      };
    },
    /** Returns the open requests of a project on this replica. */
    countOpen: (project: string): number => countAllOpen(getAccount(`project/${project}`)),
  };
};

const countOpen = ({ open }: Account, slot: Slot): number => open.get(slot) ?? 0;

const getLimit = ({ getProject, share }: Scope, budget: BudgetName): number =>
  Math.ceil(getBudget(getProject(budget), budget) * share);

const toError = (scope: Scope, budget: BudgetName, retryAfterMs: number): AppError => {
  const user = scope.user === undefined ? undefined : { name: scope.user, limit: getLimit(scope, budget) };
  return createBudgetError(scope.getProject(budget), budget, { retryAfterMs, user });
};

const countRequest = (scope: Scope, nowMs: number): void => {
  const { account } = scope;
  const perMinute = getLimit(scope, 'requestsPerMinute');
  if (perMinute === 0) throw toError(scope, 'requestsPerMinute', MINUTE_MS);
  account.level = Math.max(0, account.level - ((nowMs - account.atMs) * perMinute) / MINUTE_MS);
  account.atMs = nowMs;
  const excess = account.level + 1 - Math.ceil(perMinute * BURST_SHARE);
  if (excess > 0) throw toError(scope, 'requestsPerMinute', (excess * MINUTE_MS) / perMinute);
  account.level += 1;
};

const countAllOpen = ({ open }: Account): number => [...open.values()].reduce((sum, count) => sum + count, 0);

const requireFreeSlot = (scope: Scope): void => {
  if (countAllOpen(scope.account) >= getLimit(scope, 'openRequests'))
    throw toError(scope, 'openRequests', SLOT_RETRY_MS);
};

/** As with job slots, a project never holds more slots than all projects leave free. */
const requireSharedSlot = (allMembers: Account, project: Account, slot: Slot): void => {
  if (countOpen(project, slot) < Math.max(GUARANTEED_SLOTS, SLOTS[slot] - countOpen(allMembers, slot))) return;
  throw new AppError('RATE_LIMITED', {
    message: `the project has used its share of the ${SLOTS[slot]} open ${slot} that this replica allows for all projects`,
    hint: 'Retry later, or connect through another replica. This limit cannot be raised, but an administrator can add replicas.',
    data: { budget: 'openRequests', limit: SLOTS[slot], retryAfterSeconds: SLOT_RETRY_MS / 1_000 },
  });
};
