import type { Clock } from '@quorate/kit/clock';
import type { AuditStore } from './store';

/** How much of the log is kept: whichever is reached first. */
export type AuditRetention = { readonly maxEntries: number; readonly maxAgeMs: number };
export const AUDIT_RETENTION: AuditRetention = { maxEntries: 200_000, maxAgeMs: 400 * 24 * 3_600_000 };

/** etcd takes 128 operations a transaction; the anchor is one of them. */
const BATCH = 100;
/** What one turn forgets at most: what is more waits for the next. */
const BATCHES_A_TURN = 20;

type TrimDeps = {
  readonly store: AuditStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly replica: string;
  readonly retention?: AuditRetention;
};

/** Forgets the oldest entries beyond what is kept. Any replica may do it; the anchor is compared, so that one succeeds. Resolves to how many. */
export const trimAudit = async (deps: TrimDeps, signal: AbortSignal): Promise<number> => {
  const { maxEntries, maxAgeMs } = deps.retention ?? AUDIT_RETENTION;
  let forgotten = 0;
  for (let batch = 0; batch < BATCHES_A_TURN; batch += 1) {
    const anchor = await deps.store.anchor({ signal });
    const head = await deps.store.head({ signal });
    if (head === null) return forgotten;
    const { entries } = await deps.store.range(anchor.start.firstSeq, BATCH, { signal });
    const nowMs = deps.clock.now();
    const tooMany = head.seq - maxEntries;
    // A prefix, so that the rest stays one chain; never the newest, which the next entry follows.
    const kept = entries.findIndex(
      ({ seq, at }) => seq === head.seq || (seq > tooMany && nowMs - Date.parse(at) <= maxAgeMs),
    );
    const last = (kept === -1 ? entries : entries.slice(0, kept)).at(-1);
    if (last === undefined) return forgotten;
    if (!(await deps.store.trim(anchor, { seq: last.seq, hash: last.hash, nowMs, by: deps.replica }, { signal })))
      return forgotten;
    forgotten += last.seq - anchor.start.firstSeq + 1;
  }
  return forgotten;
};
