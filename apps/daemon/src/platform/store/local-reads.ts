/** Reads from this member alone, and how old they may be. */
import type { Consistency } from '@quorate/core/api/consistency';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';

type Reading = Pick<EtcdClient, 'get' | 'range'>;

/** The same client; for `local` it asks nobody else, whatever its caller says. */
export const readingAs = <E extends Reading>(etcd: E, consistency: Consistency): E =>
  consistency === 'local'
    ? {
        ...etcd,
        get: (key, call) => etcd.get(key, { ...call, serializable: true }),
        range: (options, call) => etcd.range({ ...options, serializable: true }, call),
      }
    : etcd;

/**
 * The same client, which notes when the newest read began that the cluster confirmed: this member has everything that was acknowledged before that. `maxAgeMs` is
 * null before the first.
 */
export const noteConfirmed = <E extends Reading>(
  etcd: E,
  clock: Pick<Clock, 'monotonic'>,
): { readonly etcd: E; readonly maxAgeMs: () => number | null } => {
  let confirmedAtMs: number | null = null;
  const noting = async <T>(read: () => Promise<T>): Promise<T> => {
    const startedAtMs = clock.monotonic();
    const answer = await read();
    confirmedAtMs = Math.max(confirmedAtMs ?? startedAtMs, startedAtMs);
    return answer;
  };
  return {
    etcd: {
      ...etcd,
      get: (key, call) => (call?.serializable ? etcd.get(key, call) : noting(() => etcd.get(key, call))),
      range: (options, call) =>
        options.serializable ? etcd.range(options, call) : noting(() => etcd.range(options, call)),
    },
    maxAgeMs: () => (confirmedAtMs === null ? null : Math.ceil(clock.monotonic() - confirmedAtMs)),
  };
};
