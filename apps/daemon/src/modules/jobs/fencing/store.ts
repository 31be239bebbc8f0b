/** Stores the offset that is added to a claim's revision to form its fencing token. See DESIGN.md in this folder. */
import type { FenceLevel } from '@quorate/core/jobs/fence-offset';
import type { Compare, EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';

/** The number of earlier generations whose offsets are kept. */
const EARLIER_MAX = 100;

const Digits = z.string().regex(/^\d{1,19}$/);
// @stored etcd/jobs/fence-offset
export const codec = createCodec(
  z.object({
    v: z.literal(1),
    generation: z.number().int(),
    offset: Digits,
    floor: Digits,
    /** The last offset of each earlier generation, oldest first. */
    earlier: z.array(z.object({ generation: z.number().int(), offset: Digits })),
  }),
);

export type FenceOffset = {
  readonly offset: bigint;
  /** All tokens that are issued with this offset are higher. */
  readonly floor: bigint;
  /** The condition that keeps a claim from being written after the offset has changed. */
  readonly unchanged: Compare;
};

export type StoredFenceOffset = FenceOffset & {
  /** Null if there is no readable record. The offset is 0 then. */
  readonly level: FenceLevel | null;
  /** The last offset of each generation that this data has been through, including the newest. */
  readonly byGeneration: ReadonlyMap<number, bigint>;
  /** The etcd revision at which the record was read. */
  readonly revision: bigint;
};

const unchangedSince = (modRevision: bigint): Compare => ({
  kind: 'mod-revision',
  key: keys.jobs.fenceOffset,
  equals: modRevision,
});

/** The offset of a cluster that has never stored one. */
export const NO_FENCE_OFFSET: FenceOffset = { offset: 0n, floor: 0n, unchanged: unchangedSince(0n) };

export const createFenceOffsetStore = (etcd: RecordsEtcd) => ({
  /** Reads the offset with a linearizable read. Throws `NO_QUORUM` if the cluster has no quorum. */
  read: async (signal: AbortSignal): Promise<StoredFenceOffset> => {
    const { kvs, revision } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.jobs.fenceOffset }, { signal }),
    );
    const [kv] = kvs;
    const record = kv === undefined ? null : tryDecode(codec, kv);
    const generations = record === null ? [] : [...record.earlier, record];
    return {
      offset: BigInt(record?.offset ?? 0),
      floor: BigInt(record?.floor ?? 0),
      unchanged: unchangedSince(kv?.modRevision ?? 0n),
      level: record && { generation: record.generation, offset: BigInt(record.offset), floor: BigInt(record.floor) },
      byGeneration: new Map(generations.map(({ generation, offset }) => [generation, BigInt(offset)])),
      revision,
    };
  },

  /** Stores the level unless the record changed after `before` was read. Read again to learn what is stored. */
  replace: async (before: StoredFenceOffset, level: FenceLevel, signal: AbortSignal): Promise<void> => {
    const earlier = [...before.byGeneration]
      .filter(([generation]) => generation !== level.generation)
      .map(([generation, offset]) => ({ generation, offset: String(offset) }))
      .slice(-EARLIER_MAX);
    const value = codec.encode({
      v: 1,
      generation: level.generation,
      offset: String(level.offset),
      floor: String(level.floor),
      earlier,
    });
    await commit(
      { etcd },
      { compares: [before.unchanged], then: [{ kind: 'put', key: keys.jobs.fenceOffset, value }] },
      { signal },
    );
  },
});

/** Yields for each change after `revision`, until the signal aborts. Throws as `EtcdClient.watch` does. */
export const watchFenceOffset = (
  etcd: Pick<EtcdClient, 'watch'>,
  revision: bigint,
  signal: AbortSignal,
): AsyncIterable<unknown> => etcd.watch({ prefix: keys.jobs.fenceOffset, fromRevision: revision + 1n, signal });
