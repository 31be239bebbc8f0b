// The audit service. It combines the audit log with its background work: chaining pending entries, summarizing
// rejections, recording abandoned mutations and trimming old entries.

import { AUDIT_CLASSES } from '@quorate/core/audit/entry';
import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../context';
import type { AuditLog } from './audit-log';
import { getAuditBudgets } from './classes';
import { MAX_PENDING_BATCH_SIZE } from './pending';
import { toAuditJson } from './redact-input';
import { createRejectionRecorder } from './rejections';
import { AUDIT_MAX_AGE_MS, trimAudit } from './trim';

const LOOP_INTERVAL_MS = 15_000;
/** The entries that other replicas left pending are chained at most this often. It is less than one tick. */
const CHAIN_ALL_EVERY_MS = 10_000;
/** Pending entries accumulate for this long before they are added to the chain in one batch. */
const CHAIN_DELAY_MS = 500;
/** The time limit for recording a rejection. It is short, so that the error response does not wait for an election. */
const REJECTION_TIMEOUT_MS = 500;
/** A class is checked for expired entries this often. It is trimmed earlier if it exceeds its budget. */
const TRIM_EVERY_MS = 3_600_000;
/** The minimum time between two trims of a class that keeps exceeding its budget. */
const TRIM_DELAY_MS = 250;
/** The maximum number of pending entries that this replica has written and not chained yet. */
const MAX_BACKLOG = 4_000;

type AuditContext = Pick<ServiceContext, 'clock' | 'logger' | 'observer' | 'self' | 'signal' | 'space' | 'stores'>;
type AuditOptions = {
  readonly log: AuditLog;
  readonly mayWrite: () => boolean;
  /** The input fields that the schema marks as secret, by procedure. */
  readonly secrets: ReadonlyMap<string, ReadonlySet<string>>;
};

/**
 * Creates the service and starts the loops that chain and trim entries. `startMaintenance` starts the third loop. All
 * loops stop when the context's signal aborts.
 */
export const createAuditService = (context: AuditContext, { log, mayWrite, secrets }: AuditOptions) => {
  const { clock, signal } = context;
  const stores = Object.values(context.stores.audit);
  const logger = context.logger.child({ component: 'audit' });
  const trimIfFull = startTrimming(context, mayWrite);
  let backlog = 0;
  let chainAllAtMs = 0;
  const chainNow = async (): Promise<void> => {
    if (!mayWrite()) return;
    const written = backlog;
    const isAll = systemClock.monotonic() >= chainAllAtMs;
    // If this run fails, the next run looks for all pending entries.
    const nextAllAtMs = isAll ? systemClock.monotonic() + CHAIN_ALL_EVERY_MS : chainAllAtMs;
    chainAllAtMs = 0;
    for (const store of stores) await (isAll ? store.chainPending : store.chainRecent)({ signal });
    chainAllAtMs = nextAllAtMs;
    backlog -= written;
    trimIfFull();
  };
  let chaining: Promise<void> | null = null;
  const chainPending = (): Promise<void> => {
    chaining ??= chainNow().finally(() => {
      chaining = null;
    });
    return chaining;
  };
  const pause = { until: context.observer.changes };
  const chainLoop = runLoop({
    name: 'audit-pending',
    everyMs: LOOP_INTERVAL_MS,
    pause,
    signal,
    logger,
    run: chainPending,
  });
  const chainSoon = coalesce(() => chainLoop.wake(), { everyMs: CHAIN_DELAY_MS, signal, isLazy: true });
  const append: AuditLog['append'] = (record, other, write) => log.append(record, other, write).finally(trimIfFull);
  const rejections = createRejectionRecorder({
    clock,
    append: (record) => append(record, undefined, { signal, totalMs: REJECTION_TIMEOUT_MS }),
  });
  return {
    ...log,
    append,
    /** Call this after a pending entry was committed. It schedules the entry to be added to the chain. */
    onPendingWritten: (): void => {
      for (const store of stores) store.markPending();
      backlog += 1;
      if (backlog === MAX_PENDING_BATCH_SIZE) chainLoop.wake();
      chainSoon();
    },
    /** Resolves when this replica may write another pending entry. Throws etcd's error if chaining fails. */
    waitForBacklog: async (): Promise<void> => {
      while (backlog >= MAX_BACKLOG && mayWrite()) await chainPending();
    },
    /** Records a rejected request, subject to rate limits. A failed write is logged, and never thrown. */
    recordRejection: (...args: Parameters<typeof rejections.note>): Promise<void> =>
      rejections.note(...args).catch(warnAndContinue(logger, 'failed to record a rejected request', { signal })),
    /** Serializes a value for the log without the secrets of `procedure`. Returns null for undefined. */
    auditText: (procedure: string, value: unknown): string | null => toAuditJson(value, secrets.get(procedure)),
    /** Starts the maintenance loop. `sweep` records mutations with an unknown outcome and resolves to their number. */
    startMaintenance: (sweep: (signal: AbortSignal) => Promise<number>): void => {
      const run = async (runSignal: AbortSignal): Promise<void> => {
        if (!mayWrite()) return;
        await rejections.flush();
        const recorded = await sweep(runSignal);
        if (recorded > 0) logger.warn({ recorded }, 'recorded audit log entries for changes whose outcome is unknown');
      };
      runLoop({ name: 'audit', everyMs: LOOP_INTERVAL_MS, signal, logger, run });
    },
  };
};
export type AuditService = ReturnType<typeof createAuditService>;

/** Starts the loop that trims. Call the result after a write. It wakes the loop if a class is too large. */
const startTrimming = (context: AuditContext, mayWrite: () => boolean): (() => void) => {
  const { clock, signal } = context;
  const logger = context.logger.child({ component: 'audit' });
  const stores = context.stores.audit;
  const budgets = getAuditBudgets(context.space.budgets);
  const listFull = () => AUDIT_CLASSES.filter((name) => stores[name].knownBytes() > budgets[name]);
  let trimAllAtMs = 0;
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (!mayWrite()) return;
    const isAll = systemClock.monotonic() >= trimAllAtMs;
    if (isAll) await clock.settled(runSignal);
    for (const name of isAll ? AUDIT_CLASSES : listFull()) {
      // Ages count only in a run that has waited for the clock to settle.
      const retention = { maxBytes: budgets[name], maxAgeMs: isAll ? AUDIT_MAX_AGE_MS : Number.POSITIVE_INFINITY };
      const replica = context.self().name;
      const deleted = await trimAudit({ store: stores[name], clock, replica, retention }, runSignal);
      if (deleted > 0 && name === 'security') logger.info({ deleted }, 'deleted the oldest audit log entries');
    }
    if (isAll) trimAllAtMs = systemClock.monotonic() + TRIM_EVERY_MS;
  };
  const pause = { until: context.observer.changes };
  const loop = runLoop({ name: 'audit-trim', everyMs: LOOP_INTERVAL_MS, pause, signal, logger, run });
  const trimSoon = coalesce(() => loop.wake(), { everyMs: TRIM_DELAY_MS, signal });
  return () => {
    if (listFull().length > 0) trimSoon();
  };
};
