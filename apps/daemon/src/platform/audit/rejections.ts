/**
 * Rate-limits the audit entries for rejected requests, such as failed sign-ins and denied mutations.
 *
 * Anyone can cause rejections. So only the first few in each time window get their own entries, and the rest are
 * summarized in one entry when the window ends. This keeps an attack from quickly pushing older entries out of the log.
 */
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Clock } from '@quorate/kit/clock';
import type { AuditRecord } from './audit-log';
import { getAuditClass } from './classes';

/** A request that was rejected before it changed anything. */
export type Rejection = Pick<AuditEntry, 'actor' | 'from' | 'action' | 'target' | 'input' | 'requestId'> & {
  readonly code: ErrorCode;
};

/** Windows are per replica. Anonymous callers share one quota, and each authenticated caller has a separate quota. */
const WINDOW_MS = 10 * 60_000;
const MAX_INDIVIDUAL_ENTRIES = { anonymous: 10, known: 20 } as const;
/** The maximum number of addresses and names in a summary. */
const MAX_LISTED = 8;
/** The maximum number of callers that are tracked at once. Rejections of further callers are not recorded. */
const MAX_WINDOWS = 500;

type Window = {
  readonly endsAtMs: number;
  individualCount: number;
  suppressed: number;
  last: Rejection;
  readonly from: Set<string>;
  readonly names: Set<string>;
};

type RecorderDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly append: (record: AuditRecord) => Promise<unknown>;
};

/**
 * Creates the recorder. `note` writes or counts a rejection. `flush` writes the summaries of expired windows, or of all
 * windows if `all` is set. Both throw the errors of `append`.
 */
export const createRejectionRecorder = (deps: RecorderDeps) => {
  const windows = new Map<string, Window>();

  const close = async (key: string, window: Window): Promise<void> => {
    const { last, from, names, suppressed } = window;
    // Delete first, so that rejections during the write start a new window. If the write fails, the window is restored
    // for the next flush.
    windows.delete(key);
    if (suppressed === 0) return;
    const input = JSON.stringify({ suppressed, addresses: [...from], names: [...names] });
    try {
      await deps.append(toAuditRecord({ ...last, target: '', input }));
    } catch (error) {
      if (!windows.has(key)) windows.set(key, window);
      throw error;
    }
  };

  const flush = async ({ all = false }: { readonly all?: boolean } = {}): Promise<void> => {
    const nowMs = deps.clock.monotonic();
    for (const [key, window] of windows) if (all || window.endsAtMs <= nowMs) await close(key, window);
  };

  return {
    flush,
    /** The callers with the same `budgetOwner`, such as the tokens of one member, share a window. */
    note: async (rejection: Rejection, budgetOwner?: string): Promise<void> => {
      const { kind, id, name } = rejection.actor;
      const caller = kind === 'anonymous' ? 'anonymous' : (budgetOwner ?? JSON.stringify([kind, id ?? name]));
      // Denied requests for jobs and keys must not use up the entries for a caller's other denials.
      const key = `${getAuditClass(rejection)} ${caller}`;
      const existing = windows.get(key);
      const nowMs = deps.clock.monotonic();
      if (existing !== undefined && existing.endsAtMs <= nowMs) await close(key, existing);
      const window = windows.get(key) ?? {
        endsAtMs: nowMs + WINDOW_MS,
        individualCount: 0,
        suppressed: 0,
        last: rejection,
        from: new Set(),
        names: new Set(),
      };
      if (!windows.has(key) && windows.size >= MAX_WINDOWS) return;
      windows.set(key, window);
      window.last = rejection;
      if (
        window.individualCount <
        (kind === 'anonymous' ? MAX_INDIVIDUAL_ENTRIES.anonymous : MAX_INDIVIDUAL_ENTRIES.known)
      ) {
        window.individualCount += 1;
        await deps.append(toAuditRecord(rejection));
        return;
      }
      window.suppressed += 1;
      if (window.from.size < MAX_LISTED) window.from.add(rejection.from);
      if (window.names.size < MAX_LISTED) window.names.add(rejection.actor.name);
    },
  };
};

const toAuditRecord = (rejection: Rejection): AuditRecord => ({
  ...rejection,
  before: null,
  after: null,
  result: 'refused',
});
