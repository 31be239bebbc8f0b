/** Limits what the recent changes of project members occupy in etcd, in the whole cluster. See DESIGN.md. */

import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { DAY_MS, HOUR_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';
import type { Resources } from '../resources/resource-store';
import { type Charge, readCharges } from './charges';

/** Bytes that were written at a time in Unix milliseconds. */
export type WrittenBytes = { readonly atMs: number; readonly bytes: number };
type Occupied = { readonly untilMs: number; readonly bytes: number };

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

/** Who pays for a change. `user` is set if the account is that of a user, who gets a share of the project's budget. */
type Payer = {
  readonly account: string;
  readonly project: BudgetedProject;
  readonly user?: { readonly name: string; readonly share: number };
};

/** An admitted change. Its charge must name `account`. Call `release` when the change has finished. */
export type Reservation = { readonly account: string; readonly release: () => void };

export const toProjectAccount = (project: string, activity: Activity): string => `project/${project}/${activity}`;

/** Creates the checks of one replica. */
export const createWriteBudgets = ({ clock, resources, listRecordWrites }: WriteBudgetsDeps) => {
  const runningChanges = new Map<string, number>();
  const addRunning = (account: string, count: number): void =>
    void runningChanges.set(account, (runningChanges.get(account) ?? 0) + count);
  const listOccupied = (charges: readonly Charge[], recordWrites: readonly WrittenBytes[]): Occupied[] => {
    const nowMs = clock.now();
    return [
      // Old versions of records are compacted after about an hour, and stored responses expire after a day.
      ...charges.map(({ atMs, historyBytes }) => ({ untilMs: atMs + DAY_MS, bytes: historyBytes })),
      ...charges.map((charge) => ({
        untilMs: charge.atMs + HOUR_MS,
        bytes: charge.writtenBytes - charge.historyBytes,
      })),
      ...recordWrites.map(({ atMs, bytes }) => ({ untilMs: atMs + HOUR_MS, bytes })),
    ].filter(({ untilMs }) => untilMs > nowMs);
  };
  return {
    /** Throws `RATE_LIMITED` and the errors of etcd. */
    admit: async ({ account, project, user }: Payer, signal: AbortSignal): Promise<Reservation> => {
      const charges = (await readCharges(resources, signal))(account);
      const paysForRecords = account === toProjectAccount(project.name, 'changes');
      const occupied = listOccupied(charges, paysForRecords ? listRecordWrites(project.name) : []);
      const limit = Math.ceil(getBudget(project, 'changeBytes') * (user?.share ?? 1));
      const usedBytes = sumBytes(occupied);
      if (usedBytes + RESERVED_BYTES * (runningChanges.get(account) ?? 0) >= limit) {
        const freedAtMs = findFreedAtMs(occupied, limit) ?? clock.now() + HOUR_MS;
        throw createBudgetError(project, 'changeBytes', {
          retryAfterMs: usedBytes < limit ? RESERVED_RETRY_MS : freedAtMs - clock.now(),
          user: user && { name: user.name, limit },
        });
      }
      addRunning(account, 1);
      return { account, release: () => addRunning(account, -1) };
    },
    /** Returns a function that gives a project's use, in bytes. */
    readUsage: async (signal: AbortSignal) => {
      const listCharges = await readCharges(resources, signal);
      return (project: string): number =>
        sumBytes(listOccupied(listCharges(toProjectAccount(project, 'changes')), listRecordWrites(project)));
    },
  };
};

const sumBytes = (occupied: readonly Occupied[]): number => occupied.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns the time at which the sum falls below the limit. */
const findFreedAtMs = (occupied: readonly Occupied[], limit: number): number | undefined => {
  let sum = 0;
  for (const { untilMs, bytes } of occupied.toSorted((a, b) => b.untilMs - a.untilMs)) {
    sum += bytes;
    if (sum >= limit) return untilMs;
  }
  return undefined;
};
