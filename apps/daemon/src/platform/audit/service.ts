// The audit service. It combines the audit log with its background work: chaining pending entries, summarizing
// rejections, recording abandoned mutations and trimming old entries.

import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../context';
import type { AuditLog } from './audit-log';
import { toAuditJson } from './redact-input';
import { createRejectionRecorder } from './rejections';
import { trimAudit } from './trim';

const LOOP_INTERVAL_MS = 15_000;
/** Pending entries accumulate for this long before they are added to the chain in one batch. */
const CHAIN_DELAY_MS = 500;
/** The time limit for recording a rejection. It is short, so that the error response does not wait for an election. */
const REJECTION_TIMEOUT_MS = 500;
/** Trimming reads entries, so it runs only once an hour. */
const TRIM_EVERY_MS = 3_600_000;

type AuditOptions = {
  readonly log: AuditLog;
  readonly mayWrite: () => boolean;
  /** The input fields that the schema marks as secret, by procedure. */
  readonly secrets: ReadonlyMap<string, ReadonlySet<string>>;
};

/**
 * Creates the service and starts the loop that chains pending entries. `startMaintenance` starts the second loop. Both
 * loops stop when the context's signal aborts.
 */
export const createAuditService = (
  context: Pick<ServiceContext, 'clock' | 'logger' | 'self' | 'signal' | 'stores'>,
  { log, mayWrite, secrets }: AuditOptions,
) => {
  const { clock, signal } = context;
  const store = context.stores.audit;
  const logger = context.logger.child({ component: 'audit' });
  const chainPending = async (runSignal: AbortSignal): Promise<void> => {
    if (mayWrite()) await store.chainPending({ signal: runSignal });
  };
  const chainLoop = runLoop({ name: 'audit-pending', everyMs: LOOP_INTERVAL_MS, signal, logger, run: chainPending });
  const chainSoon = coalesce(() => chainLoop.wake(), { everyMs: CHAIN_DELAY_MS, signal, isLazy: true });
  const rejections = createRejectionRecorder({
    clock,
    append: (record) => log.append(record, undefined, { signal, totalMs: REJECTION_TIMEOUT_MS }),
  });
  let nextTrimAtMs = 0;
  const trim = async (runSignal: AbortSignal): Promise<void> => {
    if (systemClock.monotonic() < nextTrimAtMs) return;
    await clock.settled(runSignal);
    const deletedCount = await trimAudit({ store, clock, replica: context.self().name }, runSignal);
    if (deletedCount > 0) logger.info({ deleted: deletedCount }, 'deleted the oldest audit log entries');
    nextTrimAtMs = systemClock.monotonic() + (deletedCount > 0 ? 0 : TRIM_EVERY_MS);
  };
  return {
    ...log,
    /** Call this after a pending entry was committed. It schedules the entry to be added to the chain. */
    onPendingWritten: (): void => {
      store.markPending();
      chainSoon();
    },
    /** Records a rejected request, subject to rate limits. Throws if etcd rejects the write. */
    recordRejection: rejections.note,
    /** Serializes a value for the log without the secrets of `procedure`. Returns null for undefined. */
    auditText: (procedure: string, value: unknown): string | null => toAuditJson(value, secrets.get(procedure)),
    /** Starts the maintenance loop. `sweep` records mutations with an unknown outcome and resolves to their number. */
    startMaintenance: (sweep: (signal: AbortSignal) => Promise<number>): void => {
      const run = async (runSignal: AbortSignal): Promise<void> => {
        if (!mayWrite()) return;
        await rejections.flush();
        const recorded = await sweep(runSignal);
        if (recorded > 0) logger.warn({ recorded }, 'recorded audit log entries for changes whose outcome is unknown');
        await trim(runSignal);
      };
      runLoop({ name: 'audit', everyMs: LOOP_INTERVAL_MS, signal, logger, run });
    },
  };
};
export type AuditService = ReturnType<typeof createAuditService>;
