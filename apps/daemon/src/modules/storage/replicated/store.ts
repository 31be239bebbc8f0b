/** The record of the replicated storage, and how other features read Ceph's state. See DESIGN.md. */
import type { CephState } from '@quorate/core/storage/ceph';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

export const SelectedDiskSchema = z.object({ host: z.string(), id: z.string(), fingerprint: z.string() });
export type SelectedDisk = z.infer<typeof SelectedDiskSchema>;

// @stored etcd/hosts/storage
export const StorageRecordSchema = z.object({
  v: z.literal(1),
  fsid: z.uuid(),
  /** The name with which the storage pool is created. */
  pool: z.string(),
  network: z.string().nullable(),
  /** The hosts that may be asked about Ceph. It is empty until the set-up has installed the packages. */
  hosts: z.array(z.string()),
  /**
   * Null once the set-up has finished. `disks` may be erased only in the generation in which they were selected.
   * `lostFsid` names the previous Ceph cluster, whose files all hosts have lost. `lostNetwork` was its network.
   */
  setUp: z
    .object({
      generation: z.number(),
      disks: z.array(SelectedDiskSchema),
      lostFsid: z.uuid().optional(),
      lostNetwork: z.string().optional(),
    })
    .nullable(),
  /** The latest operation `storage.add-disks`. */
  taskId: z.string().optional(),
  /** The version of Ceph whose end of support an administrator has acknowledged. */
  acknowledgedVersion: z.string().nullable(),
  /** The current and former addresses of the nodes. See `trackAdmissions`. */
  admitted: z.array(z.object({ node: z.string(), address: z.string() })).optional(),
});
export type StorageRecord = z.infer<typeof StorageRecordSchema>;

/** Creates the store of the only record, whose ID is the empty string. */
export const createStorageStore = (etcd: RecordsEtcd) =>
  createRecords(etcd, { schema: StorageRecordSchema, prefix: keys.hostStorage, getKey: () => keys.hostStorage });

/** The functions throw the errors of etcd reads. */
export type StorageReader = {
  /** Asks Ceph for its current state. Returns null if no Ceph was set up. `state` is null if Ceph does not respond. */
  readonly read: (
    signal: AbortSignal,
  ) => Promise<{ readonly record: StorageRecord; readonly state: CephState | null } | null>;
  /** Returns true if all data stays available without a host's disks, and false if Ceph does not respond. */
  readonly checkStop: (host: string, signal: AbortSignal) => Promise<boolean>;
  /** Returns true if the Ceph cluster in a host's report responds. It needs no record, and returns none of Ceph's state. */
  readonly probeDetached: (host: string, signal: AbortSignal) => Promise<boolean>;
};
