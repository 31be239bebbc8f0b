/**
 * Pauses the schedules of a revoked API token, so that a stolen token leaves nothing running. A token that only expires
 * pauses nothing, and neither does the end of a session.
 */
import { randomBytes } from 'node:crypto';
import { VM_BACKUP_KIND } from '@quorate/core/api/vm-backups';
import { canReadKind, type JobCaller } from '@quorate/core/jobs/job-access';
import type { Clock } from '@quorate/kit/clock';
import type { Actor } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { ScheduleRecord, SchedulesStore } from './store';

export type TokenCaller = Partial<Pick<Actor, 'kind' | 'id' | 'ancestorIds'>>;
type Deps = { readonly store: Pick<SchedulesStore, 'all' | 'find' | 'put'>; readonly clock: Pick<Clock, 'now'> };

/** A revocation must not end backups, and cannot wait for a confirmation. */
const BACKUP_KINDS: readonly string[] = [VM_BACKUP_KIND, 'backup.snapshot'];

/** Returns the value of `ScheduleRecord.tokenIds` for a change by this caller. */
export const listTokenIds = ({ kind, id, ancestorIds = [] }: TokenCaller): string[] =>
  kind === 'api-token' && id ? [id, ...ancestorIds] : [];

/** Returns the names of the token's schedules, all of which are paused afterward. It is safe to call again. */
export const pauseByToken = async (
  { store, clock }: Deps,
  token: { readonly id: string; readonly name: string },
  signal: AbortSignal,
): Promise<string[]> => {
  const belongsToToken = (record: ScheduleRecord | undefined): boolean =>
    record?.tokenIds?.includes(token.id) === true && !BACKUP_KINDS.includes(record.job.kind);
  const message = `the API token ${token.name} (${token.id}), which saved this schedule, was revoked`;
  const pause = (name: string): Promise<boolean> =>
    retryOnConflict({ signal }, async () => {
      const stored = (await store.find(name, signal))?.stored;
      if (!stored || !belongsToToken(stored.value)) return false;
      if (stored.value.isPaused) return true;
      const problem = { code: 'UNAUTHENTICATED', message, atMs: clock.now() };
      const record = { ...stored.value, isPaused: true, problem, edit: randomBytes(8).readBigUInt64BE().toString() };
      return (await store.put(record, stored.modRevision, { signal })) === 'conflict' ? RETRY : true;
    });
  const names: string[] = [];
  for (const cached of await store.all(signal)) {
    // Only the name of a large schedule is cached.
    if (typeof cached !== 'string' && !belongsToToken(cached.stored?.value)) continue;
    const name = typeof cached === 'string' ? cached : cached.name;
    if (await pause(name)) names.push(name);
  }
  return names;
};

/**
 * Returns the running schedules that do not record who saved them last, as far as the caller may see them. No revocation
 * pauses them. `createdBy` is no substitute, because it is not unique and ignores later changes.
 */
export const listUnattributed = async ({ store }: Deps, caller: JobCaller, signal: AbortSignal): Promise<string[]> => {
  if (caller.role === 'member') return [];
  const names: string[] = [];
  for (const cached of await store.all(signal)) {
    const record = (typeof cached === 'string' ? await store.find(cached, signal) : cached)?.stored?.value;
    if (record === undefined || record.tokenIds !== undefined || record.isPaused) continue;
    if (!BACKUP_KINDS.includes(record.job.kind) && canReadKind(caller, record.job.kind)) names.push(record.name);
  }
  return names;
};
