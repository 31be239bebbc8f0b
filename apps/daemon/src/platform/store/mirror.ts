/**
 * All records below one prefix, in memory, for what is asked for whole again and again: only what has changed since the last time is sent and decoded. While
 * nothing has, the answer is the very same array, so that what is made of it can be kept as well. Nobody may change what it hands out.
 */
import type { EtcdClient, KeyValue, RangeOptions } from '@quorate/etcd/api';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { confirmedRead } from './confirmed-read';
import { readAllAt } from './records';

type MirrorEtcd = Pick<EtcdClient, 'range' | 'status'>;
type Mirrored<T> = {
  readonly prefix: string;
  /** Records that are read at once. */
  readonly pageSize: number;
  /** What is kept of a record. Never throws. */
  readonly keep: (kv: KeyValue) => T;
};

/** Up to so many records etcd goes through as quickly as it counts them. */
const FEW = 200;
/** … and up to so many in less time than a read takes that asks first whether anything was written at all. */
const SOME = 2_000;

export const createMirror = <T>(etcd: MirrorEtcd, { prefix, pageSize, keep }: Mirrored<T>) => {
  const rows = new Map<string, T>();
  const inTurn = createOneAtATime();
  /** Up to which `rows` is complete; 0: nothing was read yet. */
  let revision = 0n;
  let ownWrite = 0n;
  let followers = 0;
  let inOrder: readonly T[] | null = null;

  const range = (options: Partial<RangeOptions>, signal: AbortSignal) =>
    confirmedRead(etcd, () => etcd.range({ prefix, ...options }, { signal }));
  const count = (signal: AbortSignal) => range({ limit: 1, keysOnly: true }, signal);
  const all = (): readonly T[] => {
    inOrder ??= [...rows.keys()].sort().map((key) => rows.get(key) as T);
    return inOrder;
  };
  /** What was written up to a revision, and the keys that there are then. Whoever was faster knows better. */
  const learn = (at: bigint, written: readonly KeyValue[], present: readonly KeyValue[] | null): void => {
    if (at <= revision) return;
    const keys = present && new Set(present.map(({ key }) => key));
    for (const kv of written) if (kv.modRevision > revision) change(kv.key, kv);
    if (keys !== null) for (const key of rows.keys()) if (!keys.has(key)) change(key, null);
    revision = at;
  };
  const change = (key: string, kv: KeyValue | null): void => {
    if (kv === null) rows.delete(key);
    else rows.set(key, keep(kv));
    inOrder = null;
  };
  const readWhole = async (signal: AbortSignal): Promise<void> => {
    const whole = await readAllAt(etcd, { prefix, pageSize, signal });
    learn(whole.revision, whole.kvs, whole.kvs);
  };
  const readChanges = async (signal: AbortSignal): Promise<void> => {
    const { kvs, more, ...now } = await range({ changedAfter: revision, limit: pageSize }, signal);
    if (more) return readWhole(signal);
    // What is here and what is new are all that there can be: when they are as many as there are, none is gone.
    const isAnyGone = rows.size + kvs.filter(({ key }) => !rows.has(key)).length !== Number(now.count);
    learn(now.revision, kvs, isAnyGone ? (await range({ keysOnly: true, revision: now.revision }, signal)).kvs : null);
  };
  const read = async (signal: AbortSignal): Promise<readonly T[]> => {
    // All who ask at a start share one reading; what has changed since it began they ask for themselves.
    if (revision === 0n) await inTurn(async () => (revision === 0n ? readWhole(signal) : undefined), signal);
    if (rows.size <= SOME || (await count(signal)).revision > revision) await readChanges(signal);
    return all();
  };

  return {
    /** In the order of their keys, with all that was acknowledged before the call. Throws as `confirmedRead` does. */
    read,
    /**
     * The same for what is only shown or planned. While many are followed, etcd merely counts them: a record that another replica has just changed may be
     * as it was, for as long as a watch takes.
     */
    known: async (signal: AbortSignal): Promise<readonly T[]> => {
      const mayTrust = followers > 0 && rows.size > FEW && revision >= ownWrite;
      return mayTrust && Number((await count(signal)).count) === rows.size ? all() : read(signal);
    },
    /** This replica has written one of them at that revision: `known` is never behind it. */
    wrote: (at: bigint): void => {
      if (at > ownWrite) ownWrite = at;
    },
    /** Until the signal aborts. Throws as `watch` does. */
    follow: async (watch: EtcdClient['watch'], signal: AbortSignal): Promise<void> => {
      await read(signal);
      followers += 1;
      try {
        for await (const { events } of watch({ prefix, fromRevision: revision + 1n, signal })) {
          const news = events.filter(({ kv }) => kv.modRevision > revision);
          for (const { kind, kv } of news) change(kv.key, kind === 'put' ? kv : null);
          revision = news.at(-1)?.kv.modRevision ?? revision;
        }
      } finally {
        followers -= 1;
      }
    },
  };
};
