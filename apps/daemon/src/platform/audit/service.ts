import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../context';
import type { AuditLog } from './audit-log';
import { auditText as redacted } from './redact-input';
import { createRefusals } from './refusals';
import { trimAudit } from './trim';

const TURN_EVERY_MS = 15_000;
/** Entries of changes in one write gather for this long before they get their numbers. */
const OWED_EVERY_MS = 500;
/** A refusal is told although nothing can be written: it does not wait for an election. */
const REFUSAL_MS = 500;
/** Trimming reads entries: once an hour is often enough. */
const TRIM_EVERY_MS = 3_600_000;

type Given = {
  readonly log: AuditLog;
  readonly mayWrite: () => boolean;
  /** Fields of an input that its schema marks as secret, by procedure. */
  readonly secrets: ReadonlyMap<string, ReadonlySet<string>>;
};

/** Opens the room. `keep` starts the loop that keeps the log in order; both loops end with this run. */
export const openAuditRoom = (
  here: Pick<Here, 'clock' | 'logger' | 'self' | 'signal' | 'stores'>,
  { log, mayWrite, secrets }: Given,
) => {
  const { clock, signal } = here;
  const store = here.stores.audit;
  const logger = here.logger.child({ component: 'audit' });
  const settleOwed = async (at: AbortSignal): Promise<void> => {
    if (mayWrite()) await store.settleOwed({ signal: at });
  };
  const owed = runLoop({ name: 'audit-owed', everyMs: TURN_EVERY_MS, signal, logger, run: settleOwed });
  const settleSoon = coalesce(() => owed.wake(), { everyMs: OWED_EVERY_MS, signal, isLazy: true });
  const refusals = createRefusals({
    clock,
    append: (record) => log.append(record, undefined, { signal, totalMs: REFUSAL_MS }),
  });
  let trimAtMs = 0;
  const trim = async (at: AbortSignal): Promise<void> => {
    if (systemClock.monotonic() < trimAtMs) return;
    await clock.settled(at);
    const forgotten = await trimAudit({ store, clock, replica: here.self().name }, at);
    if (forgotten > 0) logger.info({ deleted: forgotten }, 'deleted the oldest audit log entries');
    trimAtMs = systemClock.monotonic() + (forgotten > 0 ? 0 : TRIM_EVERY_MS);
  };
  return {
    ...log,
    /** An entry was written with its change, and waits for its number. */
    onOwed: (): void => {
      store.noteOwed();
      settleSoon();
    },
    /** Writes down what was refused before it ran, within bounds. Throws what etcd refuses with. */
    refused: refusals.note,
    /** A value as JSON text for the log, without the secrets of this procedure; null for undefined. */
    auditText: (procedure: string, value: unknown): string | null => redacted(value, secrets.get(procedure)),
    /** `sweep` writes down the changes that nobody knows the end of, and resolves to how many there were. */
    keep: (sweep: (signal: AbortSignal) => Promise<number>): void => {
      const run = async (at: AbortSignal): Promise<void> => {
        if (!mayWrite()) return;
        await refusals.flush();
        const recorded = await sweep(at);
        if (recorded > 0) logger.warn({ recorded }, 'recorded audit log entries for changes whose outcome is unknown');
        await trim(at);
      };
      runLoop({ name: 'audit', everyMs: TURN_EVERY_MS, signal, logger, run });
    },
  };
};
export type AuditRoom = ReturnType<typeof openAuditRoom>;
