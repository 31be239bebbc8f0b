/**
 * Stores the latest cluster shutdown. The hosts module writes the record, and the VM service reads it to decide which
 * VMs may start. See ../../hosts/shutdown/DESIGN.md.
 */
import { ClusterShutdownSchema } from '@quorate/core/hosts/shutdown';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';

const KEYS = keysForKind('compute/shutdown');
const KEY = KEYS.getKey('latest');

// @stored etcd/compute/shutdown
export const ShutdownRecordSchema = ClusterShutdownSchema.extend({
  v: z.literal(1),
  generation: z.number().int(),
  /** The replica that last advanced the shutdown. */
  coordinator: z.string(),
  /** The time of the last write in Unix milliseconds. Its changes show other replicas that the coordinator is alive. */
  updatedAtMs: z.number(),
  /** The group that each project is stopping. It is ignored while `currentGroup`, the highest of them, is null. */
  projectGroups: z.array(ClusterShutdownSchema.shape.currentGroup.unwrap().extend({ project: z.string() })).optional(),
  /** The boots that the phase `stopping-replicas` may end. */
  replicaBoots: z.array(z.object({ name: z.string(), bootId: z.string() })),
});
export type ShutdownRecord = z.infer<typeof ShutdownRecordSchema>;
export const shutdownCodec = createCodec(ShutdownRecordSchema);

/** Creates the store of the shutdown record. */
export const createShutdownStore = ({ etcd, generation }: Pick<ServiceContext, 'etcd' | 'generation'>) => ({
  prefix: KEYS.prefix,
  /**
   * Returns the record, and the comparison that fails once it has changed. A record from before a restore or a recovery
   * is returned as null, and so is an unreadable record. Throws the errors of an etcd read.
   */
  read: async (signal: AbortSignal) => {
    const kv = await confirmedRead(etcd, () => etcd.get(KEY, { signal }));
    const decoded = kv && tryDecode(shutdownCodec, kv);
    const unchanged: Compare = { kind: 'mod-revision', key: KEY, equals: kv?.modRevision ?? 0n };
    return { shutdown: decoded?.generation === generation ? decoded : null, unchanged };
  },
  put: (record: ShutdownRecord): Op => ({ kind: 'put', key: KEY, value: shutdownCodec.encode(record) }),
});
export type ShutdownStore = ReturnType<typeof createShutdownStore>;
