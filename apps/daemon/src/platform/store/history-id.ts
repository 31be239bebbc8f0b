import { createHash } from 'node:crypto';
import type { EtcdClient } from '@quorate/etcd/api';

/** Resolves to a number from 1 to 999,999 that is the same on all replicas. Throws if the local etcd is unavailable. */
export type HistoryId = (signal: AbortSignal) => Promise<number>;

/**
 * Identifies the history that etcd's revisions belong to. A position in a stream is only valid within one history.
 *
 * The generation is not enough, because two restores of the same snapshot on new hosts get the same generation and the
 * same revisions. Each restore and each recovery creates a new etcd cluster ID, so the ID is derived from both. The
 * first generation exists only once and has the ID 1.
 */
export const createHistoryId = ({
  etcd,
  generation,
}: {
  readonly etcd: Pick<EtcdClient, 'status'>;
  readonly generation: number;
}): HistoryId => {
  let cachedId = generation === 1 ? 1 : null;
  return async (signal) => {
    if (cachedId !== null) return cachedId;
    const { clusterId } = await etcd.status({ signal });
    cachedId = 2 + (createHash('sha256').update(`${generation}/${clusterId}`).digest().readUInt32BE() % 999_998);
    return cachedId;
  };
};
