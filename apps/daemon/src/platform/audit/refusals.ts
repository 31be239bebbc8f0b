/**
 * Refusals before anything ran: wrong sign-ins, callers whose role does not allow a change. Strangers can cause these at will, so they are
 * written down within bounds: the first few of a window one by one, the rest counted and told in one entry when the window ends. A log of
 * 200,000 entries then holds months of an attack, and what happened before it.
 */
import type { AuditEntry } from '@quorate/core/api/audit';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Clock } from '@quorate/kit/clock';
import type { AuditRecord } from './audit-log';

export type Refusal = Pick<AuditEntry, 'actor' | 'from' | 'action' | 'target' | 'input' | 'requestId'> & {
  readonly code: ErrorCode;
};

/** Per replica: strangers share one allowance, each known caller has one of its own. */
const WINDOW_MS = 10 * 60_000;
const SINGLE = { anonymous: 10, known: 20 } as const;
/** How many addresses and names a summary lists. */
const LISTED = 8;
/** Callers that are counted at once; there are no more users and tokens than that at a time who are all refused. */
const MAX_WINDOWS = 500;

type Window = {
  readonly endsAtMs: number;
  singles: number;
  suppressed: number;
  last: Refusal;
  readonly from: Set<string>;
  readonly names: Set<string>;
};

type RefusalsDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly append: (record: AuditRecord) => Promise<unknown>;
};

/** `note` writes a refusal or counts it; `flush` writes summaries of windows that ended (all of them when stopping). Both throw what etcd refuses with. */
export const createRefusals = (deps: RefusalsDeps) => {
  const windows = new Map<string, Window>();

  const close = async (key: string, window: Window): Promise<void> => {
    const { last, from, names, suppressed } = window;
    // Before the entry is written: what comes meanwhile begins a new window. When it cannot be written the count waits for the next turn.
    windows.delete(key);
    if (suppressed === 0) return;
    const input = JSON.stringify({ suppressed, addresses: [...from], names: [...names] });
    try {
      await deps.append(recordOf({ ...last, target: '', input }));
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
    note: async (refusal: Refusal): Promise<void> => {
      const { kind, id, name } = refusal.actor;
      const key = kind === 'anonymous' ? 'strangers' : JSON.stringify([kind, id ?? name]);
      const open = windows.get(key);
      const nowMs = deps.clock.monotonic();
      if (open !== undefined && open.endsAtMs <= nowMs) await close(key, open);
      const window = windows.get(key) ?? {
        endsAtMs: nowMs + WINDOW_MS,
        singles: 0,
        suppressed: 0,
        last: refusal,
        from: new Set(),
        names: new Set(),
      };
      if (!windows.has(key) && windows.size >= MAX_WINDOWS) return;
      windows.set(key, window);
      window.last = refusal;
      if (window.singles < (kind === 'anonymous' ? SINGLE.anonymous : SINGLE.known)) {
        window.singles += 1;
        await deps.append(recordOf(refusal));
        return;
      }
      window.suppressed += 1;
      if (window.from.size < LISTED) window.from.add(refusal.from);
      if (window.names.size < LISTED) window.names.add(refusal.actor.name);
    },
  };
};

const recordOf = (refusal: Refusal): AuditRecord => ({ ...refusal, before: null, after: null, result: 'refused' });
