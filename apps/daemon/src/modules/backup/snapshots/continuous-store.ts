/** For the continuous copy: whose turn it is, how far it is, the history of all keys revision by revision, and how that is put onto the data of a snapshot. */
import { type ContinuousRow, ContinuousRowSchema } from '@quorate/core/backup/continuous';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { type Held, holdKey } from '../../../platform/store/held-key';
import { keys } from '../../../platform/store/keys';
import { createCodec, readable } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';

/** `value` null: it was deleted. `lease` 0n: none. */
export type KeyChange = { readonly key: string; readonly value: Uint8Array | null; readonly lease: bigint };
export type Revision = { readonly revision: bigint; readonly changes: readonly KeyChange[] };

const codec = createCodec(ContinuousRowSchema);
/** Another replica goes on so long after this one died. */
const TURN_SECONDS = 2;
const ASK_MS = 1_000;

export const createContinuousStore = (etcd: EtcdClient) => {
  const get = (signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(keys.continuous, { signal }));
  return {
    /** Null: there is none, or none that can be read. */
    find: async (signal: AbortSignal): Promise<ContinuousRow | null> => {
      const kv = await get(signal);
      return kv && readable(codec, kv);
    },
    /** Over whatever stands there: what an earlier turn tells late is true all the same. */
    tell: async (row: ContinuousRow, signal: AbortSignal): Promise<void> => {
      const compares = [
        { kind: 'mod-revision' as const, key: keys.continuous, equals: (await get(signal))?.modRevision ?? 0n },
      ];
      await commit(
        { etcd },
        { compares, then: [{ kind: 'put', key: keys.continuous, value: codec.encode(row) }] },
        { signal },
      );
    },
    /** Waits until it is this replica's. Throws the signal's reason, and as `commit` does. */
    turn: async (by: string, signal: AbortSignal): Promise<Held> => {
      for (;;) {
        const { kvs, revision } = await confirmedRead(etcd, () =>
          etcd.range({ prefix: keys.continuousTurn, limit: 1 }, { signal }),
        );
        if (kvs.length > 0)
          for await (const _ of etcd.watch({ prefix: keys.continuousTurn, fromRevision: revision + 1n, signal })) break;
        signal.throwIfAborted();
        const held = await holdKey(etcd, { key: keys.continuousTurn, ttlSeconds: TURN_SECONDS, by }, signal);
        if (held !== null) return held;
      }
    },
    /** Ends the turn of whoever has it. Throws as a write does. */
    endTurn: async (signal: AbortSignal): Promise<void> => {
      const kv = await etcd.get(keys.continuousTurn, { signal });
      if (kv !== null) await etcd.leaseRevoke(kv.lease, { signal });
    },
    /** The newest revision; without a quorum the newest that this member has, which may not be all. */
    newest: async (signal: AbortSignal): Promise<{ readonly revision: bigint; readonly isConfirmed: boolean }> => {
      const read = (serializable: boolean) =>
        etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true, serializable }, { signal, timeoutMs: ASK_MS });
      const confirmed = await read(false).catch(() => null);
      return { revision: (confirmed ?? (await read(true))).revision, isConfirmed: confirmed !== null };
    },
    /** Whole revisions behind that one, as many at a time as etcd sends. Throws as `watch` does. */
    history: async function* (after: bigint, signal: AbortSignal): AsyncGenerator<readonly Revision[]> {
      for await (const { events } of etcd.watch({ prefix: '', fromRevision: after + 1n, signal })) {
        const revisions: { revision: bigint; changes: KeyChange[] }[] = [];
        for (const { kind, kv } of events) {
          if (revisions.at(-1)?.revision !== kv.modRevision) revisions.push({ revision: kv.modRevision, changes: [] });
          revisions.at(-1)?.changes.push({ key: kv.key, value: kind === 'put' ? kv.value : null, lease: kv.lease });
        }
        yield revisions;
      }
    },
    /** Seconds; 0: it has ended. */
    leaseLeft: async (lease: bigint, signal: AbortSignal): Promise<number> =>
      (await etcd.leaseLeft(lease, { signal, timeoutMs: ASK_MS })) ?? 0,
  };
};
export type ContinuousStore = ReturnType<typeof createContinuousStore>;

/** What the copy writes of itself is no reason to bring more of it. */
export const isOfCopyItself = ({ key }: KeyChange): boolean => key === keys.continuous;

/** Of one transaction of an etcd with its default limits. */
const BATCH = { ops: 128, bytes: 512 * 1024 };
/** A lease must outlive the write that names it. */
const LEASE_MIN_SECONDS = 60;
const WRITE_MS = 60_000;

/**
 * Puts changes onto data that one etcd serves and nobody else uses yet. A lease keeps its id, which records name; one that these data do not have is granted
 * for what it had left. Throws as a write does.
 */
export const applyChanges = async (
  etcd: Pick<EtcdClient, 'txn' | 'leaseGrant' | 'leaseLeft' | 'leaseKeepAliveOnce'>,
  { changes, secondsLeft }: { readonly changes: readonly KeyChange[]; readonly secondsLeft: (lease: bigint) => number },
  signal: AbortSignal,
): Promise<void> => {
  const call = { signal, timeoutMs: WRITE_MS };
  // A restore of the whole cluster that was decided then must not be carried out by the cluster that begins now.
  const newest = new Map(changes.flatMap((change) => (change.key === keys.restored ? [] : [[change.key, change]])));
  const write = async (batch: readonly KeyChange[]): Promise<void> => {
    for (const lease of new Set(batch.flatMap((one) => (one.value === null || one.lease === 0n ? [] : [one.lease])))) {
      const left = await etcd.leaseLeft(lease, call);
      if (left === null) await etcd.leaseGrant(Math.max(LEASE_MIN_SECONDS, secondsLeft(lease)), { ...call, id: lease });
      else if (left < LEASE_MIN_SECONDS) await etcd.leaseKeepAliveOnce(lease, call);
    }
    const then = batch.map(
      ({ key, value, lease }): Op => (value === null ? { kind: 'delete', key } : { kind: 'put', key, value, lease }),
    );
    if (then.length > 0) await etcd.txn({ compares: [], then }, call);
  };
  let batch: KeyChange[] = [];
  let bytes: number = 0;
  // A short lease of the snapshot may end between the look at it and the write.
  const flush = () => write(batch).catch(() => systemClock.sleep(ASK_MS, signal).then(() => write(batch)));
  for (const change of newest.values()) {
    const size = change.key.length + (change.value?.length ?? 0);
    if (batch.length === BATCH.ops || bytes + size > BATCH.bytes) {
      await flush();
      batch = [];
      bytes = 0;
    }
    batch.push(change);
    bytes += size;
  }
  await flush();
};
