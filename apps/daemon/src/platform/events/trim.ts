// Keeps the event log within its budget. Events also expire with their lease (`store.ts`).

import { isUserJobEvent } from '@quorate/core/jobs/settled-job';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../context';
import type { EventsStore } from './store';

/** The part of the budget for the failures of users' jobs. They cannot use the rest, and so push no other event out. */
const USER_JOB_SHARE = 1 / 4;
/** The part of the budget that a trim leaves free for new events. */
const FREE_SHARE = 1 / 8;
/** A generous size of an event, from which the growth since the last trim is estimated. */
const ESTIMATED_EVENT_BYTES = 1_024;
const KEY_BYTES = 48;
const PAGE_SIZE = 1_000;
const CHECK_EVERY_MS = 10_000;
/** The number of events does not show everything, because new events can be larger than the expired ones. */
const TRIM_EVERY_MS = 3_600_000;

/** Reads the whole log, and deletes the oldest events that do not fit. Resolves to the number of remaining events. */
export const trimEvents = async (
  store: Pick<EventsStore, 'page' | 'remove'>,
  budgetBytes: number,
  signal: AbortSignal,
): Promise<number> => {
  const usableBytes = (1 - FREE_SHARE) * budgetBytes;
  const freeBytes = { userJobs: USER_JOB_SHARE * usableBytes, other: (1 - USER_JOB_SHARE) * usableBytes };
  let remaining = 0;
  for (let before: string | undefined; ;) {
    const page = await store.page({ limit: PAGE_SIZE, before }, signal);
    const excess = page.events.filter((event) => {
      const share = isUserJobEvent(event) ? 'userJobs' : 'other';
      freeBytes[share] -= KEY_BYTES + Buffer.byteLength(JSON.stringify(event));
      return freeBytes[share] < 0;
    });
    const ids = excess.map(({ id }) => id);
    await store.remove(ids, signal);
    remaining += page.events.length - ids.length;
    if (!page.more || page.lastId === undefined) return remaining;
    before = page.lastId;
  }
};

/** Starts the loop that trims the log when its free space may be used up. Only the etcd leader's replica does this. */
export const startEventTrimming = (
  {
    logger,
    observer,
    signal,
    space,
    stores,
  }: Pick<ServiceContext, 'logger' | 'observer' | 'signal' | 'space' | 'stores'>,
  mayWrite: () => boolean,
): void => {
  let lowestCount = 0;
  let trimAtMs = 0;
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (!mayWrite() || !observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    const count = await stores.events.count(runSignal);
    lowestCount = Math.min(lowestCount, count);
    const mayBeFull = (count - lowestCount) * ESTIMATED_EVENT_BYTES > FREE_SHARE * space.budgets.events;
    if (!mayBeFull && systemClock.monotonic() < trimAtMs) return;
    lowestCount = await trimEvents(stores.events, space.budgets.events, runSignal);
    trimAtMs = systemClock.monotonic() + TRIM_EVERY_MS;
  };
  runLoop({ name: 'event-trim', everyMs: CHECK_EVERY_MS, pause: { until: observer.changes }, signal, logger, run });
};
