// Enforces the retention limits of the audit log. The audit service calls `trimAudit` from its maintenance loop.

import { randomInt } from 'node:crypto';
import type { Clock } from '@quorate/kit/clock';
import type { AuditStore } from './store';

/** The retention limits. An entry is deleted when it exceeds any limit. `maxBytes` is approximate. */
export type AuditRetention = { readonly maxEntries: number; readonly maxAgeMs: number; readonly maxBytes?: number };
export const AUDIT_RETENTION: AuditRetention = {
  maxEntries: 200_000,
  maxAgeMs: 400 * 24 * 3_600_000,
  maxBytes: 256 * 2 ** 20,
};

/** An upper bound for the size of an entry, whose input and records are truncated. */
const MAX_ENTRY_BYTES = 40_000;
/** The number of entries from which the size of the log is estimated. */
const SAMPLE_SIZE = 200;

/** The number of entries deleted per transaction. etcd allows 128 operations, and the anchor update is one of them. */
const BATCH_SIZE = 100;
/** The maximum number of batches per call. Remaining entries are deleted by the next call. */
const MAX_BATCHES = 20;

type TrimDeps = {
  readonly store: AuditStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly replica: string;
  readonly retention?: AuditRetention;
};

/** Returns how many entries fit in `maxBytes`. The sample is random, so that large entries cannot evade it. */
const estimateFittingEntries = async (
  store: AuditStore,
  { maxBytes = Number.POSITIVE_INFINITY }: AuditRetention,
  signal: AbortSignal,
): Promise<number> => {
  const { firstSeq } = (await store.anchor({ signal })).start;
  const count = ((await store.head({ signal }))?.seq ?? 0) - firstSeq + 1;
  if (count * MAX_ENTRY_BYTES <= maxBytes) return Number.POSITIVE_INFINITY;
  let sampledBytes = 0;
  for (let index = 0; index < SAMPLE_SIZE; index += 1) {
    const { entries } = await store.range(firstSeq + randomInt(count), 1, { signal });
    sampledBytes += Buffer.byteLength(JSON.stringify(entries));
  }
  return Math.floor((maxBytes * SAMPLE_SIZE) / sampledBytes);
};

/**
 * Deletes the oldest entries that exceed the retention limits, and resolves to their number. Any replica may call this.
 * The transaction compares the anchor, so only one concurrent trim succeeds.
 */
export const trimAudit = async (deps: TrimDeps, signal: AbortSignal): Promise<number> => {
  const retention = deps.retention ?? AUDIT_RETENTION;
  const { maxAgeMs } = retention;
  const maxEntries = Math.min(retention.maxEntries, await estimateFittingEntries(deps.store, retention, signal));
  let deletedCount = 0;
  for (let batch = 0; batch < MAX_BATCHES; batch += 1) {
    const anchor = await deps.store.anchor({ signal });
    const head = await deps.store.head({ signal });
    if (head === null) return deletedCount;
    const { entries } = await deps.store.range(anchor.start.firstSeq, BATCH_SIZE, { signal });
    const nowMs = deps.clock.now();
    const lastExcessSeq = head.seq - maxEntries;
    // Delete only from the front, so that the rest stays one chain. Keep the newest entry, which the next one links to.
    const firstRetained = entries.findIndex(
      ({ seq, at }) => seq === head.seq || (seq > lastExcessSeq && nowMs - Date.parse(at) <= maxAgeMs),
    );
    const last = (firstRetained === -1 ? entries : entries.slice(0, firstRetained)).at(-1);
    if (last === undefined) return deletedCount;
    if (!(await deps.store.trim(anchor, { seq: last.seq, hash: last.hash, nowMs, by: deps.replica }, { signal })))
      return deletedCount;
    deletedCount += last.seq - anchor.start.firstSeq + 1;
  }
  return deletedCount;
};
