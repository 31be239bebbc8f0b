/**
 * Wrappers of the etcd client for the API's `local` read consistency: one serves reads from the local member, and the
 * other tracks how stale such reads can be.
 */
import type { Consistency } from '@quorate/core/api/consistency';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';

type EtcdReader = Pick<EtcdClient, 'get' | 'range'>;

/** For `local` consistency, returns a client whose reads are all serializable. Otherwise, returns `etcd` itself. */
export const withConsistency = <E extends EtcdReader>(etcd: E, consistency: Consistency): E =>
  consistency === 'local'
    ? {
        ...etcd,
        get: (key, call) => etcd.get(key, { ...call, serializable: true }),
        range: (options, call) => etcd.range({ ...options, serializable: true }, call),
      }
    : etcd;

/**
 * Wraps a client to record when the latest successful linearizable read started. The local member has every write that
 * was acknowledged before that time. `maxAgeMs` returns the time since then, or null before the first such read.
 */
export const trackConfirmedReads = <E extends EtcdReader>(
  etcd: E,
  clock: Pick<Clock, 'monotonic'>,
): { readonly etcd: E; readonly maxAgeMs: () => number | null } => {
  let confirmedAtMs: number | null = null;
  const track = async <T>(read: () => Promise<T>): Promise<T> => {
    const startedAtMs = clock.monotonic();
    const result = await read();
    confirmedAtMs = Math.max(confirmedAtMs ?? startedAtMs, startedAtMs);
    return result;
  };
  return {
    etcd: {
      ...etcd,
      get: (key, call) => (call?.serializable ? etcd.get(key, call) : track(() => etcd.get(key, call))),
      range: (options, call) =>
        options.serializable ? etcd.range(options, call) : track(() => etcd.range(options, call)),
    },
    maxAgeMs: () => (confirmedAtMs === null ? null : Math.ceil(clock.monotonic() - confirmedAtMs)),
  };
};
