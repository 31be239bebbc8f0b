/**
 * Keeps the claims that this replica has recently written for external workers, with their loaded jobs, so that their
 * outcomes can be written without reading them again. A claim only ever loses jobs, and the write of an outcome
 * compares the claim. An outdated entry therefore only causes a rejected write.
 */
import type { Clock } from '@quorate/kit/clock';
import { type FoundClaim, getFencingToken } from '../store/worker-store';
import type { LoadedClaim } from './claim';

export type ClaimCache = {
  /** Stores a claim with all its jobs. The oldest claims are dropped if the cache is full. */
  readonly set: (loaded: LoadedClaim) => void;
  readonly get: (worker: string, fence: string) => LoadedClaim | undefined;
  readonly delete: (claim: FoundClaim) => void;
};

const MAX_BYTES = 32 * 1024 * 1024;
/** The approximate memory of a loaded job, without its payload. */
const JOB_OVERHEAD_BYTES = 500;
/** A read costs little compared with a job that runs for longer than this. */
const MAX_AGE_MS = 10_000;

export const createClaimCache = (clock: Pick<Clock, 'monotonic'>): ClaimCache => {
  /** The entries, oldest first. */
  const entries = new Map<string, { readonly loaded: LoadedClaim; readonly bytes: number; readonly untilMs: number }>();
  let totalBytes = 0;
  const toKey = (claim: FoundClaim): string => `${claim.worker} ${getFencingToken(claim)}`;
  const remove = (key: string): void => {
    totalBytes -= entries.get(key)?.bytes ?? 0;
    entries.delete(key);
  };
  const evict = (): void => {
    for (const [key, { untilMs }] of entries) {
      if (totalBytes <= MAX_BYTES && untilMs > clock.monotonic()) return;
      remove(key);
    }
  };
  return {
    set: (loaded) => {
      const key = toKey(loaded.claim);
      const bytes = loaded.jobs.reduce((sum, { sizeBytes }) => sum + JOB_OVERHEAD_BYTES + sizeBytes, 0);
      remove(key);
      entries.set(key, { loaded, bytes, untilMs: clock.monotonic() + MAX_AGE_MS });
      totalBytes += bytes;
      evict();
    },
    get: (worker, fence) => {
      evict();
      return entries.get(`${worker} ${fence}`)?.loaded;
    },
    delete: (claim) => remove(toKey(claim)),
  };
};
