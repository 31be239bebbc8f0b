// Enforces the retention limits of one class of the audit log. The audit service calls `trimAudit`.

import type { AuditEntry } from '@quorate/core/audit/entry';
import type { Clock } from '@quorate/kit/clock';
import type { AuditHead } from './records';
import type { AuditAnchor, AuditStore } from './store';

export const AUDIT_MAX_AGE_MS = 400 * 24 * 3_600_000;

/** A chain that exceeds its budget is trimmed to this fraction of it, so that not every new entry causes a trim. */
const TARGET_RATIO = 15 / 16;
/** The maximum number of entries that one transaction deletes. etcd applies nothing else in the meantime. */
const MAX_DELETED = 5_000;
/** The number of entries whose age is checked with one read. */
const AGE_BATCH_SIZE = 200;

type TrimDeps = {
  readonly store: AuditStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly replica: string;
  /** An entry is deleted when it exceeds either limit. */
  readonly retention: { readonly maxBytes: number; readonly maxAgeMs: number };
};
type Chain = { readonly anchor: AuditAnchor; readonly head: AuditHead; readonly signal: AbortSignal };

/**
 * Deletes the oldest entries that exceed the retention limits, and resolves to their number. The newest entry is kept.
 * Any replica may call this. The transaction compares the anchor, so only one concurrent trim succeeds.
 */
export const trimAudit = async (deps: TrimDeps, signal: AbortSignal): Promise<number> => {
  const { store, retention } = deps;
  const head = await store.head({ signal });
  if (head === null) return 0;
  let deletedCount = 0;
  for (;;) {
    const anchor = await store.anchor({ signal });
    const isTooLarge = head.totalBytes - anchor.totalBytes > retention.maxBytes;
    const chain = { anchor, head, signal };
    const last = isTooLarge ? await findLastExcess(deps, chain) : await findLastExpired(deps, chain);
    if (last === null) return deletedCount;
    const { seq, hash, totalBytes } = last;
    if (!(await store.trim(anchor, { seq, hash, totalBytes, nowMs: deps.clock.now(), by: deps.replica }, { signal })))
      return deletedCount;
    deletedCount += seq - anchor.start.firstSeq + 1;
  }
};

/** Finds the last entry to delete with a binary search over `totalBytes`, so that the deleted entries are not read. */
const findLastExcess = async (
  { store, retention }: TrimDeps,
  { anchor, head, signal }: Chain,
): Promise<AuditEntry | null> => {
  const deleteUpToBytes = head.totalBytes - TARGET_RATIO * retention.maxBytes;
  let found: AuditEntry | null = null;
  let low = anchor.start.firstSeq;
  let high = Math.min(head.seq - 1, low + MAX_DELETED - 1);
  while (low <= high) {
    const middle = Math.floor((low + high) / 2);
    const [entry] = await store.search(middle, 1, { searchTexts: [], signal });
    // A missing or unreadable entry cannot become the anchor, so the search continues after it.
    if (entry === undefined || entry.totalBytes < deleteUpToBytes) {
      // Prefer an entry that frees enough space.
      if (found === null || found.totalBytes < deleteUpToBytes) found = entry ?? found;
      low = middle + 1;
    } else {
      found = entry;
      high = middle - 1;
    }
  }
  return found;
};

/** Times are not strictly ordered, so this search is linear. It stops at the first entry that must be kept. */
const findLastExpired = async (
  { store, clock, retention }: TrimDeps,
  { anchor, head, signal }: Chain,
): Promise<AuditEntry | null> => {
  const isRetained = ({ seq, at }: AuditEntry) => seq >= head.seq || clock.now() - Date.parse(at) <= retention.maxAgeMs;
  if ((await store.range(anchor.start.firstSeq, 1, { signal })).entries.some(isRetained)) return null;
  const { entries } = await store.range(anchor.start.firstSeq, AGE_BATCH_SIZE, { signal });
  const firstRetained = entries.findIndex(isRetained);
  return (firstRetained === -1 ? entries : entries.slice(0, firstRetained)).at(-1) ?? null;
};
