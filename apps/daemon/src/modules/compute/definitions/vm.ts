/**
 * Stores VM records in etcd, by name.
 *
 * Some invariants span several records: addresses are unique, the quota holds, and a pool, image, network or node is
 * deleted only while no VM uses it. Such a change is planned on an `inventory` of all VMs and written with its
 * `allocationGuard`. The guard is an optimistic lock: one key that every such change compares and updates.
 */

import { randomUUID } from 'node:crypto';
import { vmKind } from '@quorate/core/api/vms';
import { MigrationReportSchema } from '@quorate/core/compute/migration-report';
import { ChangeResultSchema, DesiredPowerSchema, type VmSpec, VmSpecSchema } from '@quorate/core/compute/vm';
import { ListedVmStatusSchema } from '@quorate/core/compute/vm-calls';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import {
  type Resource,
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, type Stored } from '../../../platform/store/records';
import type { Txn } from '../../../platform/store/txn';
import { SeedDigestsSchema } from '../cloud-init/digests';
import { createOperationsStore } from './vm-operation';

const DELETED = keysForKind('compute/deleted');
/** `createdAt` is that of the deleted VM. */
const TombstoneSchema = z.object({ createdAt: z.string() });
const ALLOCATION_GUARD_KEY = keysForKind('compute/allocation-guard').getKey('all');

/** A start, a stop or an edit, with its progress. See "Desired state" in DESIGN.md. */
const SpecChangeSchema = ChangeResultSchema.extend({
  /** The generation of the spec that first contained the change. */
  generation: z.number().int(),
  /** Null for an edit, which leaves the VM running or stopped as it is. */
  power: DesiredPowerSchema.nullable(),
  state: z.enum(['pending', ...ChangeResultSchema.shape.state.options]),
});
export type SpecChange = z.infer<typeof SpecChangeSchema>;

/** The progress of an operation belongs in `vm-operation.ts`. See "The VM record" in DESIGN.md. */
const VmRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  spec: VmSpecSchema,
  node: z.string(),
  /**
   * The desired state: what a user last requested, or what the guest did. It decides what is restarted after a node is
   * lost, and is not the actual state.
   */
  desired: z.enum(['running', 'stopped']),
  /** The latest start, stop or edit that needed no job. Its ID is derived from the request's idempotency key. */
  change: SpecChangeSchema.optional(),
  /**
   * The cluster generation in which the record was last known to be correct. A record of an earlier generation may be
   * outdated.
   */
  generation: z.number().int().optional(),
  /**
   * True if the VM's size was reported by its node, not requested by a user. The VM does not count toward the quota
   * until a user starts or changes it.
   */
  isAdopted: z.boolean().optional(),
  /**
   * Set when a recovery is undone. A node that holds a higher fencing token has changed the VM since this record was
   * correct.
   */
  validUpToFence: z
    .string()
    .regex(/^\d{1,20}$/)
    .optional(),
  /** The `since` time of the last status that the node reported on its own. It prevents duplicate events. */
  reportedSince: z.string().optional(),
  /** Absent for a clone and a restored copy, until its cloud-init settings change. */
  seedDigests: SeedDigestsSchema.optional(),
  /** The last migration that was committed. `attempt` decides the verdict for a node that asks later. */
  lastMigration: z.object({ attempt: z.string(), report: MigrationReportSchema }).optional(),
  /** For an HA VM, the times of recent automatic restarts, in Unix milliseconds, oldest first. */
  restartsMs: z.array(z.number()).optional(),
  /** True if the VM should be running, no node can take it, and an event has reported this. */
  isStranded: z.boolean().optional(),
  /** The size that the VM's process may still have after the spec was reduced. It counts toward the project's quota. */
  runningSize: VmSpecSchema.pick({ cpus: true, memoryBytes: true }).optional(),
  /** Set during a site restore, until the VM's volumes exist again. */
  lost: z.object({ wasRunning: z.boolean() }).optional(),
  /** Set if failover has left the VM stopped. The value is the reason of the condition `Scheduled`. */
  givenUpReason: z.enum(['RestartLimitReached', 'RevertInterrupted']).optional(),
  /**
   * The VM's latest job, which is the only job that may change the VM. `isDone` means that the job has done its work.
   * `requestId` is derived from the idempotency key and identifies a retry of the same request.
   */
  // `kind` is not an enum, so that a record with a task kind from a newer version stays readable.
  task: z
    .object({
      jobId: z.string(),
      kind: z.string(),
      isDone: z.boolean(),
      requestId: z.string(),
      /** The total size of the VM's disks after the job. It counts toward the quotas until the job is done. */
      reservedDiskBytes: z.number().optional(),
      /** The node that the VM is migrating to. The VM's memory and networks are also allocated there. */
      targetNode: z.string().optional(),
      generation: z.number().int(),
    })
    .nullable(),
});
export type VmRecord = z.infer<typeof VmRecordSchema>;
/** A VM record with the etcd revision of its last change. */
export type StoredVm = Pick<Stored<VmRecord>, 'value' | 'modRevision'>;
export const vmCodec = createCodec(VmRecordSchema);

/** What a node reports about a VM. `changeCount` is absent if a replica wrote the report for a lost node. */
const VmReportSchema = ListedVmStatusSchema.omit({ id: true })
  .partial({ changeCount: true })
  .extend({ node: z.string() });
export type VmReport = z.infer<typeof VmReportSchema>;
export type VmResource = Resource<VmRecord>;

/** Returns a VM's node, followed by the target of its migration if that is another node. */
export const getAllocatedNodes = ({ node, task }: VmRecord): readonly string[] =>
  task?.targetNode === undefined || task.targetNode === node ? [node] : [node, task.targetNode];

export const vmResource: ResourceDefinition<VmRecord, VmReport, 'id' | 'node' | 'port'> = {
  kind: vmKind,
  schema: VmRecordSchema,
  reportSchema: VmReportSchema,
  getIdentity: ({ spec }) => spec,
  // The ID gives every request a new generation, even a start of a VM that should already be running.
  getSpec: ({ spec: { snapshots: _, ...spec }, desired, change }) => ({
    ...spec,
    powerState: desired,
    changeId: change?.id ?? null,
  }),
  indexes: {
    id: ({ spec }) => [spec.id],
    node: getAllocatedNodes,
    port: ({ spec }) => [...new Set(spec.nics.flatMap((nic) => nic.forwards.map(({ hostPort }) => `${hostPort}`)))],
  },
};

/** All VM records at one etcd revision. */
export type VmInventory = {
  /** The readable records, sorted by name. */
  readonly vms: readonly StoredVm[];
  /** The names of the unreadable records. It is unknown which resources those VMs use. */
  readonly unreadable: readonly string[];
  /** A transaction fragment that fails if another guarded change was committed after this read. */
  readonly allocationGuard: Txn;
  readonly revision: bigint;
};

/** Builds the allocation guard for a caller that has seen all guarded changes up to the one at this revision. */
const allocationGuardAt = (revision: bigint): Txn => ({
  compares: [{ kind: 'mod-revision', key: ALLOCATION_GUARD_KEY, equals: revision }],
  then: [{ kind: 'put', key: ALLOCATION_GUARD_KEY, value: Buffer.from(JSON.stringify({ v: 1, by: randomUUID() })) }],
});

/** Returns the store of VMs: the generic resource store, with the allocation guard, operations and tombstones. */
export const createVmsStore = (resources: Resources) => {
  const { etcd } = resources;
  const store = resources.of(vmResource);
  return {
    ...store,
    operations: createOperationsStore(etcd),
    /** Returns all VM records. The guard key is read first, so that a change between the two reads fails the guard. */
    inventory: async (signal: AbortSignal): Promise<VmInventory> => {
      const guardKey = await confirmedRead(etcd, () => etcd.get(ALLOCATION_GUARD_KEY, { signal }));
      const cache = await store.read(signal);
      const allocationGuard = allocationGuardAt(guardKey?.modRevision ?? 0n);
      return { vms: cache.all(), unreadable: cache.unreadable(), revision: cache.revision(), allocationGuard };
    },
    allocationGuardAt,
    /**
     * Writes a tombstone. A lost node still knows its VMs when it returns, and the tombstone prevents a deleted VM from
     * being adopted again.
     */
    putDeleted: ({ id, createdAt }: Pick<VmSpec, 'createdAt' | 'id'>): Op => ({
      kind: 'put',
      key: DELETED.getKey(id),
      value: Buffer.from(JSON.stringify({ v: 1, createdAt })),
    }),
    /** A VM that was restored from a backup can have the ID of a deleted VM, but has a later `createdAt`. */
    wasDeleted: async ({ id, createdAt = '' }: { id: string; createdAt?: string }, signal: AbortSignal) => {
      const tombstone = await confirmedRead(etcd, () => etcd.get(DELETED.getKey(id), { signal }));
      if (tombstone === null) return false;
      const deleted = TombstoneSchema.parse(JSON.parse(Buffer.from(tombstone.value).toString()));
      return createdAt <= deleted.createdAt;
    },
  };
};
export type VmsStore = ReturnType<typeof createVmsStore>;
