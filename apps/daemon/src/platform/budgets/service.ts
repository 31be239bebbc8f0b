/** The budgets on requests, which the RPC middleware and the routes for consoles and uploads apply. See DESIGN.md. */

import { isAppError } from '@quorate/core/errors/app-error';
import type { BudgetedProject, BudgetName } from '@quorate/core/projects/budgets';
import type { Clock } from '@quorate/kit/clock';
import { createSharedLease } from '../store/records';
import { commit } from '../store/txn';
import { JOB_BYTES, putCharge } from './charges';
import { type BudgetCaller, createRequestLimiter, findLargest } from './request-limiter';
import {
  type Activity,
  createWriteBudgets,
  type Reservation,
  toProjectAccount,
  type WriteBudgetsDeps,
} from './write-budgets';

type BudgetsDeps = WriteBudgetsDeps & {
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly etcd: Parameters<typeof createSharedLease>[0] & Parameters<typeof commit>[0]['etcd'];
  /** Returns a project from memory, or with the default budgets if the project is unknown. */
  readonly getProject: (name: string) => BudgetedProject;
  /** Resolves when `getProject` and `listRecordWrites` include every acknowledged write. */
  readonly sync: (signal: AbortSignal) => Promise<unknown>;
};

/** A `release` stops or removes something, and a `connection` requests a console or a tunnel. */
export type ChangeKind = 'change' | 'release' | 'connection';
/** `project` is the project that pays for the change, or null if the user does. */
type Change = { readonly project: string | null; readonly kind: ChangeKind };
type Jobs = { readonly project: string; readonly activity: Activity; readonly count: number };

const HOUR_SECONDS = 3_600;
/**
 * A user's shares of `changeBytes`: for changes that concern no project, such as a new API token, and for stopping and
 * deleting when the budget is used up.
 */
const USER_SHARES = { user: 1 / 16, reserve: 1 / 8 };

/** Creates the service of one replica. The projects module supplies the limits. */
export const createBudgetsService = (deps: BudgetsDeps) => {
  const { clock, etcd, getProject, sync } = deps;
  const { countOpen, ...limiter } = createRequestLimiter(deps);
  const writes = createWriteBudgets(deps);
  const hourLease = createSharedLease(etcd, HOUR_SECONDS, clock);
  const admitForProject = (name: string, activity: Activity, signal: AbortSignal) =>
    writes.admit({ account: toProjectAccount(name, activity), project: getProject(name) }, signal);
  return {
    ...limiter,
    /**
     * Admits a recorded mutation. If a budget is used up, the caller's reserve pays for a release.
     *
     * @returns Null if no budget applies to the caller.
     * @throws AppError `RATE_LIMITED`, or an etcd error.
     */
    admitChange: async (
      caller: BudgetCaller & { readonly kind: string },
      { project, kind }: Change,
      signal: AbortSignal,
    ): Promise<Reservation | null> => {
      if (caller.budgetOwner === undefined) return null;
      await sync(signal);
      const admitForUser = (purpose: keyof typeof USER_SHARES) => {
        // Sessions and API tokens have separate accounts, so that a leaked token cannot prevent its own revocation.
        const account = `${purpose}/${caller.kind}/${caller.budgetOwner}`;
        const user = { name: caller.name, share: USER_SHARES[purpose] };
        return writes.admit({ account, user, project: findLargest(caller, 'changeBytes', getProject) }, signal);
      };
      try {
        if (project === null) return await admitForUser('user');
        const activity = kind === 'connection' ? 'connections' : 'changes';
        return await admitForProject(project, activity, signal);
      } catch (error) {
        if (kind !== 'release' || !isAppError(error, 'RATE_LIMITED')) throw error;
        return admitForUser('reserve');
      }
    },
    /** Charges a project for jobs that no request pays for. Throws like `admitChange`. */
    chargeJobs: async ({ project, activity, count }: Jobs, signal: AbortSignal): Promise<void> => {
      await sync(signal);
      const { account, release } = await admitForProject(project, activity, signal);
      try {
        const charge = { account, atMs: clock.now(), writtenBytes: count * JOB_BYTES, historyBytes: 0 };
        const put = putCharge(charge, await hourLease.now({ signal }));
        const compares = [{ kind: 'create-revision', key: put.key, equals: 0n }] as const;
        await commit({ etcd }, { compares, then: [put] }, { signal });
      } catch (error) {
        hourLease.invalidate();
        throw error;
      } finally {
        release();
      }
    },
    /** Returns a function that gives a project's writes in the cluster, and its open requests on this replica. */
    readUsage: async (signal: AbortSignal) => {
      const getWrites = await writes.readUsage(signal);
      return (project: string): Partial<Record<BudgetName, number>> => ({
        changeBytes: getWrites(project),
        openRequests: countOpen(project),
      });
    },
  };
};
export type BudgetsService = ReturnType<typeof createBudgetsService>;
