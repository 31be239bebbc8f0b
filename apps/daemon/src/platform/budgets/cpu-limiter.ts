/** Charges callers for the time that they use on one replica, and delays or rejects them. See "CPU time" in DESIGN.md. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { BUDGETS, type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { MINUTE_MS } from '@quorate/core/units';
import { toClientNetworkKey } from '@quorate/kit/client-network';
import type { Clock } from '@quorate/kit/clock';
import { createMutex } from '@quorate/kit/mutex';
import { BURST_SHARE, findLargest, USER_SHARE } from './request-limiter';
import { createThreadMeter, type Measurement, type Step } from './thread-meter';

/** The fields of an `Actor` that determine its account. A caller without a role counts as an administrator. */
export type CpuCaller = {
  readonly name: string;
  readonly id?: string | null;
  readonly cpuOwner?: string | undefined;
  readonly role?: string;
  readonly scopes?: readonly string[] | null;
  readonly projectRoles?: Readonly<Record<string, string>>;
};

/** `isConcurrent` starts the call without waiting for the caller's earlier calls. */
type Call = { readonly isConcurrent: boolean; readonly signal: AbortSignal };

/** The use of a caller's account by one request or call. */
export type CpuAccount = {
  /** Runs and measures `work` when it is the caller's turn. Rejects with `RATE_LIMITED` if the budget is used up. */
  readonly call: <T>(call: Call, work: () => Promise<T>) => Promise<T>;
  /** Charges all further time to a project too. Call `admit` afterward, unless the work was already admitted. */
  readonly addProject: (name: string) => void;
  /** Throws `RATE_LIMITED` unless new work may start. */
  readonly admit: () => void;
  /** Lets admitted work wait while the caller holds the thread too much. Rejects with `RATE_LIMITED` at the overdraft. */
  readonly pause: (signal: AbortSignal) => Promise<void>;
  readonly measure: () => Measurement;
  /** Charges the time of another process, in milliseconds. */
  readonly charge: (cpuMs: number) => void;
};

export type CpuLimiter = {
  /** Returns the account of a caller or of an anonymous client's IP address, or null for an exempt administrator. */
  readonly find: (caller: CpuCaller | string) => CpuAccount | null;
};

type LimiterDeps = {
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  /** Must not need a quorum. Returns the default budgets for an unknown project. */
  readonly getProject: (name: string) => BudgetedProject;
};
/** The monotonic times at which the CPU time is paid off, and at which the thread has been left to others long enough. */
type Usage = { paidAtMs: number; restedAtMs: number; readonly inTurn: ReturnType<typeof createMutex> };
type Budget = { readonly key: string; readonly seconds: number; readonly toError: (retryAfterMs: number) => AppError };

const BUDGET = 'cpuSecondsPerMinute';
/** Admitted work may use two minutes' budget. Otherwise, every retry of a large manifest could fail halfway. */
const OVERDRAFT_MS = 2 * MINUTE_MS;
/** The share of the elapsed time for which one caller may hold the thread. */
const MAX_THREAD_SHARE = 0.75;
/** Shorter rests add up first. The maximum bounds the effect of a host that was frozen during a step. */
const REST_MS = { min: 20, max: 5_000 };
/** A call that waits for longer than this, such as a long poll, lets the caller's next call start. */
const TURN_MS = 25;

/** Creates the limiter of one replica. */
export const createCpuLimiter = ({ clock, getProject }: LimiterDeps): CpuLimiter => {
  const meter = createThreadMeter();
  const getUsage = createUsages(clock);
  const open = (key: string, own: Omit<Budget, 'key'> | null): CpuAccount => {
    const budgets: Budget[] = own === null ? [] : [{ ...own, key }];
    const charge = (cpuMs: number): void => {
      for (const budget of budgets) {
        const usage = getUsage(budget.key);
        if (budget.seconds > 0)
          usage.paidAtMs = Math.max(usage.paidAtMs, clock.monotonic()) + (cpuMs * 60) / budget.seconds;
      }
    };
    const onStep = ({ elapsedMs, cpuMs }: Step): void => {
      const usage = getUsage(key);
      const nowMs = clock.monotonic();
      const restedAtMs = Math.max(usage.restedAtMs, nowMs - elapsedMs) + elapsedMs / MAX_THREAD_SHARE;
      usage.restedAtMs = Math.min(restedAtMs, nowMs + REST_MS.max);
      charge(cpuMs);
    };
    const requirePaidWithin = (limitMs: number): void => {
      for (const budget of budgets) {
        if (budget.seconds === 0) throw budget.toError(MINUTE_MS);
        const debtMs = getUsage(budget.key).paidAtMs - clock.monotonic();
        if (debtMs > limitMs) throw budget.toError(debtMs - BURST_SHARE * MINUTE_MS);
      }
    };
    const admit = (): void => requirePaidWithin(BURST_SHARE * MINUTE_MS);
    const pause = async (signal: AbortSignal): Promise<void> => {
      for (;;) {
        requirePaidWithin(OVERDRAFT_MS);
        const restMs = getUsage(key).restedAtMs - clock.monotonic();
        if (restMs < REST_MS.min) return;
        await clock.sleep(restMs, signal);
      }
    };
    const call: CpuAccount['call'] = async ({ isConcurrent, signal }, work) => {
      const endTurn = isConcurrent ? undefined : await takeTurn(getUsage(key), signal);
      const { run, close } = meter(onStep);
      let timer: NodeJS.Timeout | undefined;
      try {
        // Without this, all calls of a batch would be admitted before the first of them is charged.
        await nextTurn();
        await pause(signal);
        admit();
        timer = endTurn && setTimeout(endTurn, TURN_MS);
        return await run(work);
      } finally {
        close();
        clearTimeout(timer);
        endTurn?.();
      }
    };
    const addProject = (name: string): void =>
      void budgets.push({ key: `project/${name}`, ...toBudget(getProject(name)) });
    return { call, addProject, admit, pause, charge, measure: () => meter(onStep) };
  };
  return {
    find: (caller) => {
      if (typeof caller === 'string') return open(`address/${toClientNetworkKey(caller)}`, ANONYMOUS_BUDGET);
      const { name, role = 'admin', scopes = null, projectRoles = {} } = caller;
      if (role === 'admin' && scopes === null) return null;
      const key = `user/${caller.cpuOwner ?? caller.id ?? name}`;
      if (role === 'admin' || role === 'operator') return open(key, null);
      return open(key, toBudget(findLargest({ projectRoles }, BUDGET, getProject), name));
    },
  };
};

/** No setting applies to anonymous clients, so that a low budget cannot prevent an administrator's sign-in. */
const ANONYMOUS_BUDGET: Omit<Budget, 'key'> = {
  seconds: USER_SHARE * BUDGETS[BUDGET].default,
  toError: (retryAfterMs) =>
    new AppError('RATE_LIMITED', {
      message: 'unauthenticated requests from this IP address have used too much CPU time',
      data: { retryAfterSeconds: Math.ceil(retryAfterMs / 1_000) },
    }),
};

/** Returns a project's budget, or one user's share of it. */
const toBudget = (project: BudgetedProject, userName?: string): Omit<Budget, 'key'> => {
  const seconds = getBudget(project, BUDGET) * (userName === undefined ? 1 : USER_SHARE);
  const user = userName === undefined ? undefined : { name: userName, limit: seconds };
  return { seconds, toError: (retryAfterMs) => createBudgetError(project, BUDGET, { retryAfterMs, user }) };
};

/** Waits for the turns of the caller's earlier calls, and returns the function that ends this turn. */
const takeTurn = ({ inTurn }: Usage, signal: AbortSignal): Promise<() => void> =>
  new Promise((resolve, reject) => {
    inTurn(() => new Promise<void>((endTurn) => resolve(endTurn)), signal).catch(reject);
  });

/** Returns the function that finds an entry. Idle entries are dropped, because any client can add one. */
const createUsages = (clock: Pick<Clock, 'monotonic'>) => {
  const usages = new Map<string, Usage>();
  let prunedAtMs = clock.monotonic();
  return (key: string): Usage => {
    const known = usages.get(key);
    if (known !== undefined) return known;
    const nowMs = clock.monotonic();
    if (nowMs - prunedAtMs > MINUTE_MS) {
      for (const [other, { paidAtMs, restedAtMs }] of usages)
        if (Math.max(paidAtMs, restedAtMs) < prunedAtMs) usages.delete(other);
      prunedAtMs = nowMs;
    }
    const usage = { paidAtMs: nowMs, restedAtMs: nowMs, inTurn: createMutex() };
    usages.set(key, usage);
    return usage;
  };
};
