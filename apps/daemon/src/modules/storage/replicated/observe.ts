/** Reads Ceph's state through the hosts that the record names. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { CephChange, CephState } from '@quorate/core/storage/ceph';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { listNodes, notEnabledError, readRecord, type StorageDeps } from './deps';
import type { StorageRecord } from './store';

type Cluster = Pick<StorageRecord, 'fsid' | 'hosts'> & {
  /** When each host last failed to deliver the whole state in time, on the monotonic clock. `readCeph` updates it. */
  readonly failedAtMs?: Map<string, number>;
};
/** Ceph's state, and the host that has reported it. Later calls go to that host. */
export type Ceph = { readonly fsid: string; readonly source: string; readonly state: CephState };
type Reading = {
  /** Null if Ceph does not respond. */
  readonly ceph: Ceph | null;
  /** True if each recorded host has left the cluster, or has confirmed that it is not in this Ceph cluster. */
  readonly isAbsent: boolean;
  /** True for an earlier result that stands in for a slow read. */
  readonly isStale?: boolean;
};
export type Observation = Reading & { readonly record: StorageRecord };

/** The next host is asked after this time, because a host that has just failed responds only with a timeout. */
const NEXT_HOST_MS = 3_000;
const READ_TIMEOUT_MS = 30_000;
const SHARE_MS = 2_000;
const KEEP_MS = 90_000;

/**
 * Asks the recorded hosts, starting with this replica's own. A host that has failed, or has not reached Ceph's manager,
 * goes to the end of the order. Throws only the errors of etcd reads.
 */
export const readCeph = async (deps: StorageDeps, cluster: Cluster, signal: AbortSignal): Promise<Reading> => {
  const { fsid, hosts, failedAtMs = new Map<string, number>() } = cluster;
  const self = deps.self().name;
  const sources = (await listNodes(deps, signal))
    .filter(({ name }) => hosts.includes(name))
    .toSorted(
      (a, b) =>
        Number(b.isOnline || b.name === self) - Number(a.isOnline || a.name === self) ||
        (failedAtMs.get(a.name) ?? 0) - (failedAtMs.get(b.name) ?? 0) ||
        Number(b.name === self) - Number(a.name === self),
    );
  const done = new AbortController();
  const attemptSignal = AbortSignal.any([withTimeout(signal, READ_TIMEOUT_MS), done.signal]);
  const attempts: Promise<Ceph>[] = [];
  let absentCount = 0;
  const ask = async (source: string): Promise<Ceph> => {
    try {
      const state = await deps.calls(source).call('readCeph', { fsid }, attemptSignal);
      done.abort();
      return { fsid, source, state };
    } catch (error) {
      if (isAppError(error, 'NOT_FOUND') || isAppError(error, 'CONFLICT')) absentCount += 1;
      throw error;
    }
  };
  for (const { name } of sources) {
    if (attemptSignal.aborted) break;
    const attempt = ask(name);
    attempts.push(attempt);
    await Promise.race([attempt, deps.clock.sleep(NEXT_HOST_MS, attemptSignal)]).catch(() => undefined);
  }
  const ceph = await Promise.any(attempts).catch(() => null);
  done.abort();
  signal.throwIfAborted();
  for (const { name } of sources.slice(0, attempts.length))
    if (name !== ceph?.source || ceph.state.data === null) failedAtMs.set(name, deps.clock.monotonic());
  return { ceph, isAbsent: absentCount === sources.length };
};

/** Like `readCeph`, but throws `STORAGE_UNAVAILABLE` if Ceph does not respond. */
export const requireCeph = async (deps: StorageDeps, cluster: Cluster, signal: AbortSignal): Promise<Ceph> =>
  (await readCeph(deps, cluster, signal)).ceph ?? Promise.reject(unavailableError());

export const unavailableError = (): AppError =>
  new AppError('STORAGE_UNAVAILABLE', { message: 'Ceph does not respond on any storage host' });

/** Returns false if Ceph has declined the change for now. */
export const changeCeph = async (
  { calls }: StorageDeps,
  { ceph: { fsid, source }, change }: { readonly ceph: Ceph; readonly change: CephChange },
  signal: AbortSignal,
): Promise<boolean> => (await calls(source).call('changeCeph', { fsid, change }, signal)).isApplied;

/** Creates the functions that read the record together with Ceph. An observation is null if there is no record. */
export const createObserver = (deps: StorageDeps) => {
  const { clock } = deps;
  let last: { readonly reading: Reading; readonly fsid: string; readonly atMs: number } | null = null;
  let shared: { readonly reading: Promise<Reading>; readonly cluster: string; untilMs: number } | null = null;
  const failedAtMs = new Map<string, number>();
  const read = ({ fsid, hosts }: StorageRecord, signal: AbortSignal) =>
    readCeph(deps, { fsid, hosts, failedAtMs }, signal);
  const share = (record: StorageRecord): Promise<Reading> => {
    // Behind a closed gate, every call fails. That result must not outlive the suspension.
    if (!deps.gate.isOpen()) return read(record, deps.signal);
    const cluster = [record.fsid, ...record.hosts].join(' ');
    if (shared?.cluster === cluster && clock.monotonic() < shared.untilMs) return shared.reading;
    const current = { cluster, reading: read(record, deps.signal), untilMs: Number.POSITIVE_INFINITY };
    shared = current;
    current.reading.then(
      (reading) => {
        current.untilMs = clock.monotonic() + SHARE_MS;
        if (shared === current) last = { reading, fsid: record.fsid, atMs: clock.monotonic() };
      },
      () => {
        current.untilMs = 0;
      },
    );
    return current.reading;
  };
  const getLast = () => (last !== null && clock.monotonic() - last.atMs < KEEP_MS ? last : null);
  const observeWith =
    (getReading: (record: StorageRecord, signal: AbortSignal) => Promise<Reading>) =>
    async (signal: AbortSignal): Promise<Observation | null> => {
      const record = (await readRecord(deps, signal))?.value;
      return record === undefined ? null : { record, ...(await getReading(record, signal)) };
    };
  const readFresh = observeWith(read);
  return {
    readFresh,
    /** Shares a read that is in progress or at most two seconds old. */
    readRecent: observeWith((record, signal) => raceAbort(share(record), signal)),
    /** Like `readRecent`, but returns the previous result after `waitMs`, because Ceph is slow to report a lost quorum. */
    readWithin: (waitMs: number, signal: AbortSignal) =>
      observeWith((record) => {
        const deadline = withTimeout(signal, waitMs);
        return raceAbort(share(record), deadline).catch((error: unknown) => {
          if (signal.aborted || !deadline.aborted) throw error;
          const previous = getLast();
          return previous?.fsid === record.fsid
            ? { ...previous.reading, isStale: true }
            : { ceph: null, isAbsent: false };
        });
      })(signal),
    /** Returns the latest result without a call, or null if there is no recent one. */
    getLast: (): Reading | null => getLast()?.reading ?? null,
    /** Makes the next read ask Ceph again. Call this after a change. */
    invalidate: (): void => {
      shared = null;
    },
    /** Reads for a request that changes Ceph. Throws `CLONE_SUSPENDED`, `STORAGE_NOT_ENABLED` or `STORAGE_UNAVAILABLE`. */
    require: async (signal: AbortSignal): Promise<Ceph> => {
      const observation = await readFresh(deps.gate.pass(signal));
      if (observation === null || observation.isAbsent) throw notEnabledError();
      return observation.ceph ?? Promise.reject(unavailableError());
    },
  };
};
export type CephObserver = ReturnType<typeof createObserver>;
