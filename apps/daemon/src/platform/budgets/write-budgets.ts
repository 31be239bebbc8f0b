/** Limits what project members write to etcd per hour and per day, in the whole cluster. See DESIGN.md. */
import { type BudgetedProject, type BudgetName, createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import type { Clock } from '@quorate/kit/clock';
import type { Resources } from '../resources/resource-store';
import { type Charge, readCharges } from './charges';
import type { BudgetCaller } from './request-limiter';

/** Bytes that were written at a time in Unix milliseconds. */
export type WrittenBytes = { readonly atMs: number; readonly bytes: number };

const WINDOWS_MS = { writeBytesPerHour: 3_600_000, historyBytesPerDay: 86_400_000 } as const;
type WriteBudget = keyof typeof WINDOWS_MS;
const WRITE_BUDGETS = Object.keys(WINDOWS_MS) as WriteBudget[];

/** A change that concerns no project, such as a new API token, counts for its user, who gets this share of a budget. */
const USER_SHARE = 1 / 8;
/** What each user can still write for stopping and deleting when a budget is used up. */
const RESERVE_SHARE = 1 / 4;
/** What a change counts as until its charge is written, so that concurrent changes cannot greatly exceed a budget. */
const RESERVED_BYTES = 64 * 1_024;
const RESERVED_RETRY_MS = 1_000;

export type WriteBudgetsDeps = {
  readonly clock: Pick<Clock, 'now'>;
  readonly resources: Resources;
  /** Returns the recent writes of a project's records, whether a request or a job has written them. */
  readonly listRecordWrites: (project: string) => readonly WrittenBytes[];
};

/** Each activity of a project has its own account with the whole budget, so that it cannot block the others. */
export type Activity = 'changes' | 'connections' | 'scheduled-backups' | 'manual-backups';
type Member = BudgetCaller & { readonly kind: string };

/** Who pays for a change. `user` is set if the account is that of a user. */
type Payer = {
  readonly account: string;
  readonly share: number;
  readonly getProject: (budget: BudgetName) => BudgetedProject;
  readonly recordWrites: () => readonly WrittenBytes[];
  readonly user?: string;
};

/** An admitted change. Its charge must name `account`. Call `release` when the change has finished. */
export type Reservation = { readonly account: string; readonly release: () => void };

/** Creates the checks of one replica. The functions that admit a change throw `RATE_LIMITED` and the errors of etcd. */
export const createWriteBudgets = ({ clock, resources, listRecordWrites }: WriteBudgetsDeps) => {
  const runningChanges = new Map<string, number>();
  const addRunning = (account: string, count: number): void =>
    void runningChanges.set(account, (runningChanges.get(account) ?? 0) + count);
  const listWrites = (payer: Pick<Payer, 'recordWrites'>, charges: readonly Charge[], budget: WriteBudget) => {
    const isHourly = budget === 'writeBytesPerHour';
    const charged = charges.map(({ atMs, writtenBytes, historyBytes }) => ({
      atMs,
      bytes: isHourly ? writtenBytes : historyBytes,
    }));
    const sinceMs = clock.now() - WINDOWS_MS[budget];
    return [...charged, ...(isHourly ? payer.recordWrites() : [])].filter(({ atMs }) => atMs > sinceMs);
  };
  const admit = async (payer: Payer, budgets: readonly WriteBudget[], signal: AbortSignal): Promise<Reservation> => {
    const { account } = payer;
    const charges = (await readCharges(resources, signal))(account);
    for (const budget of budgets) {
      const project = payer.getProject(budget);
      const limit = Math.ceil(getBudget(project, budget) * payer.share);
      const writes = listWrites(payer, charges, budget);
      const usedBytes = sumBytes(writes);
      if (usedBytes + RESERVED_BYTES * (runningChanges.get(account) ?? 0) < limit) continue;
      const freedAtMs = (findLastExcessWrite(writes, limit) ?? clock.now()) + WINDOWS_MS[budget];
      throw createBudgetError(project, budget, {
        retryAfterMs: usedBytes < limit ? RESERVED_RETRY_MS : freedAtMs - clock.now(),
        user: payer.user === undefined ? undefined : { name: payer.user, limit },
      });
    }
    addRunning(account, 1);
    return { account, release: () => addRunning(account, -1) };
  };
  const toProjectPayer = (project: BudgetedProject, activity: Activity): Payer => ({
    account: toProjectAccount(project.name, activity),
    share: 1,
    getProject: () => project,
    recordWrites: () => (activity === 'changes' ? listRecordWrites(project.name) : []),
  });

  return {
    admitProjectChange: (project: BudgetedProject, activity: Activity, signal: AbortSignal) =>
      admit(toProjectPayer(project, activity), WRITE_BUDGETS, signal),
    /** Admits work that writes no audit entry and no response, such as the run of a backup policy. */
    admitProjectWork: (project: BudgetedProject, activity: Activity, signal: AbortSignal) =>
      admit(toProjectPayer(project, activity), ['writeBytesPerHour'], signal),
    /** Sessions and API tokens have separate accounts, so that a leaked token cannot prevent its own revocation. */
    admitUserChange: (
      { budgetOwner, kind, name }: Member,
      { getProject, usesReserve }: Pick<Payer, 'getProject'> & { readonly usesReserve: boolean },
      signal: AbortSignal,
    ) => {
      const account = `${usesReserve ? 'reserve' : 'user'}/${kind}/${budgetOwner}`;
      const share = usesReserve ? RESERVE_SHARE : USER_SHARE;
      return admit({ account, share, getProject, recordWrites: () => [], user: name }, WRITE_BUDGETS, signal);
    },
    /** Returns a function that gives what a project has written, in bytes. */
    readUsage: async (signal: AbortSignal) => {
      const listCharges = await readCharges(resources, signal);
      return (project: string): Partial<Record<BudgetName, number>> => {
        const charges = listCharges(toProjectAccount(project, 'changes'));
        const payer = { recordWrites: () => listRecordWrites(project) };
        return Object.fromEntries(
          WRITE_BUDGETS.map((budget) => [budget, sumBytes(listWrites(payer, charges, budget))]),
        );
      };
    },
  };
};

const toProjectAccount = (project: string, activity: Activity): string => `project/${project}/${activity}`;

const sumBytes = (writes: readonly WrittenBytes[]): number => writes.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns the time of the newest write that must leave the window before the sum is below the limit again. */
const findLastExcessWrite = (writes: readonly WrittenBytes[], limit: number): number | undefined => {
  let sum = 0;
  for (const { atMs, bytes } of writes.toSorted((a, b) => b.atMs - a.atMs)) {
    sum += bytes;
    if (sum >= limit) return atMs;
  }
  return undefined;
};
