/**
 * Stores VM records in etcd, by name.
 *
 * Some invariants span several records: addresses are unique, the quota holds, and a pool, image, network or node is
 * deleted only while no VM uses it. Such a change is planned on an `inventory` of all VMs and written with its
 * `allocationGuard`. The guard is an optimistic lock: one key that every such change compares and updates.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import { ChangeResultSchema, DesiredPowerSchema } from '@quorate/core/vms/change-result';
import { MigrationReportSchema } from '@quorate/core/vms/migration-report';
import { PoolLocationSchema, type VmSpec, VmSpecSchema } from '@quorate/core/vms/vm';
import { ListedVmStatusSchema } from '@quorate/core/vms/vm-calls';
import type { Op } from '@quorate/etcd/api';
import * as z from 'zod';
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
import { SeedDigestsSchema } from './seed-digests';
import { createOperationsStore } from './vm-operation';

const DELETED = keysForKind('compute/deleted');
/** `createdAt` is that of the deleted VM. */
// @stored etcd/compute/deleted
export const TombstoneSchema = z.object({ createdAt: z.string() });
const DELETED_UP_TO = keysForKind('compute/deleted-up-to');
// @stored etcd/compute/deleted-up-to
export const deletionMarkCodec = createCodec(z.object({ v: z.literal(1), order: z.string().regex(/^\d{1,20}$/) }));
const GUARD_KEYS = keysForKind('compute/allocation-guard');
const ALLOCATION_GUARD_KEY = GUARD_KEYS.getKey('all');
const RESERVATION_POLL_MS = 50;

/** A start, a stop or an edit, with its progress. See "Desired state" in DESIGN.md. */
const SpecChangeSchema = ChangeResultSchema.extend({
  /** The generation of the spec that first contained the change. */
  generation: z.number().int(),
  /** Null for an edit, which leaves the VM running or stopped as it is. */
  power: DesiredPowerSchema.nullable(),
  state: z.enum(['pending', ...ChangeResultSchema.shape.state.options]),
  /** Who has requested the change, and when, in ISO 8601. `jobId` names a job that only waits for the result. */
  request: z.object({ by: z.string(), at: z.string(), jobId: z.string().optional() }).optional(),
});
export type SpecChange = z.infer<typeof SpecChangeSchema>;

const OrderSchema = z.string().regex(/^\d{1,20}$/);
const DesiredSchema = z.enum(['running', 'stopped']);
const GivenUpReasonSchema = z.enum(['RestartLimitReached', 'RevertInterrupted']);

/** The fields that the request of a task can change. `spec` is present only if the request has changed it. */
export const RequestedFieldsSchema = z.object({
  node: z.string(),
  desired: DesiredSchema,
  spec: VmSpecSchema.optional(),
  restartsMs: z.array(z.number()).optional(),
  isStranded: z.boolean().optional(),
  givenUpReason: GivenUpReasonSchema.optional(),
});

/** The most bytes that some data can occupy in a pool, which `node` accesses. */
const PoolUseSchema = z.object({ pool: PoolLocationSchema, node: z.string(), bytes: z.number() });
export type PoolUse = z.infer<typeof PoolUseSchema>;

const TaskSchema = z.object({
  jobId: z.string(),
  /** Not an enum, so that a record with a task kind from a newer version stays readable. */
  kind: z.string(),
  isDone: z.boolean(),
  /** Written together with the job's commit. Unlike the job's decision, it also holds when a user retries the job. */
  isCommitted: z.boolean().optional(),
  requestId: z.string(),
  /** The total size of the VM's disks after the job. It counts toward the quotas until the job is done. */
  reservedDiskBytes: z.number().optional(),
  /** What the VM can occupy during the job, including temporary volumes. It counts until the job is done. */
  reservedPoolUse: z.array(PoolUseSchema).optional(),
  /** The node that the VM is migrating to. The VM's memory and networks are also allocated there. */
  targetNode: z.string().optional(),
  /** The values from before the request, which an undo restores. Absent if the request has changed none of them. */
  before: RequestedFieldsSchema.optional(),
  /** What a replaced VM has given up to its successor. It gets that back if the successor fails to start. */
  replaced: VmSpecSchema.pick({ name: true, nics: true })
    .extend({ createdBySet: z.string().optional(), desired: DesiredSchema })
    .optional(),
  /** Set in the successor's task. The VM with this ID uses the successor's addresses until it has shut down. */
  predecessorId: z.string().optional(),
  /** The node of that VM, which keeps the successor's networks for the same time. */
  predecessorNode: z.string().optional(),
  generation: z.number().int(),
});

/** The progress of an operation belongs in `vm-operation.ts`. See "The VM record" in DESIGN.md. */
export const VmRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  spec: VmSpecSchema,
  node: z.string(),
  /**
   * The desired state: what a user last requested, or what the guest did. It decides what is restarted after a node is
   * lost, and is not the actual state.
   */
  desired: DesiredSchema,
  /** The latest start, stop, reboot or edit. Its ID is derived from the request's idempotency key. */
  change: SpecChangeSchema.optional(),
  /**
   * Set if no node has confirmed the record since a restore, until the VM's next task or change. The record then follows
   * a signed copy with a higher order. See "After a restore" in the VM service's DESIGN.md.
   */
  unconfirmedAbove: OrderSchema.optional(),
  /** The `since` time of the last status that the node reported on its own. It prevents duplicate events. */
  reportedSince: z.string().optional(),
  /** Absent for a clone and a restored copy, until its cloud-init settings change. */
  seedDigests: SeedDigestsSchema.optional(),
  /** The last migration that was committed. `attempt` decides the verdict for a node that asks later. */
  lastMigration: z.object({ attempt: z.string(), report: MigrationReportSchema }).optional(),
  /** For an HA VM, the times of recent automatic restarts, in Unix milliseconds, oldest first. */
  restartsMs: z.array(z.number()).optional(),
  /** The restarts that followed a crash of the VM itself. Only those that are also in `restartsMs` count. */
  crashesMs: z.array(z.number()).optional(),
  /** For an HA VM, the latest attempt to start it after a cluster shutdown, which does not count as a restart. */
  powerOn: z.object({ shutdownId: z.string(), atMs: z.number() }).optional(),
  /** True if the VM should be running, no node can take it, and an event has reported this. */
  isStranded: z.boolean().optional(),
  /** The size that the VM's process may still have after the spec was reduced. It counts toward the project's quota. */
  runningSize: VmSpecSchema.pick({ cpus: true, memoryBytes: true }).optional(),
  /** Set by a site restore or the replacement of a host, until the VM's volumes exist again. */
  lost: z.object({ wasRunning: z.boolean(), isHostReplaced: z.boolean().optional() }).optional(),
  /** Set if failover has left the VM stopped. The value is the reason of the condition `Scheduled`. */
  givenUpReason: GivenUpReasonSchema.optional(),
  /**
   * The VM's latest job, which is the only job that may change the VM. `isDone` means that the job has done its work.
   * `requestId` is derived from the idempotency key and identifies a retry of the same request.
   * Only version 0.6.0 writes `interrupted`: the task to which the VM returns after a failover's job.
   */
  task: TaskSchema.extend({ interrupted: TaskSchema.optional() }).nullable(),
});
export type VmRecord = z.infer<typeof VmRecordSchema>;
/** A VM record with the etcd revision of its last change. */
export type StoredVm = Pick<Stored<VmRecord>, 'value' | 'modRevision'>;

/** What a node reports about a VM. `changeCount` is absent if a replica wrote the report for a lost node. */
const VmReportSchema = ListedVmStatusSchema.omit({ id: true })
  .partial({ changeCount: true })
  .extend({ node: z.string() });
export type VmReport = z.infer<typeof VmReportSchema>;
export type VmResource = Resource<VmRecord>;

/** Returns a VM's node, followed by the target of its migration if that is another node. */
export const getAllocatedNodes = ({ node, task }: VmRecord): readonly string[] =>
  task?.targetNode === undefined || task.targetNode === node ? [node] : [node, task.targetNode];

/** Throws `VM_STATE` if the VM's host was replaced. The new host has the same node name, but not the VM. */
export const requireHostNotReplaced = ({ lost, node, spec }: VmRecord): void => {
  if (!lost?.isHostReplaced) return;
  throw new AppError('VM_STATE', {
    message: `VM ${spec.name} was lost with host ${node}, and has not been restored`,
    hint: advice`Restore the VM with ${step('finish-host-replacement', node)}, or delete the VM.`,
  });
};

/**
 * Throws a retryable `VM_BUSY` for an unconfirmed or lost record, whose disks may have changed, and
 * during an instant restore. Call it before you read a VM's disks outside a task.
 */
export const requireCurrentRecord = (record: VmRecord): void => {
  requireHostNotReplaced(record);
  requireRestoreComplete(record.spec);
  if (record.unconfirmedAbove === undefined && record.lost === undefined) return;
  throw new AppError('VM_BUSY', {
    message: `VM ${record.spec.name} has not been located on a host since the cluster was restored or recovered`,
    hint: advice`Check the VM with ${step('show-vm', record.spec.name)}, and retry when its host is ready.`,
    data: { isFinal: false },
  });
};

export const vmResource: ResourceDefinition<VmRecord, VmReport, 'id' | 'node' | 'project' | 'port' | 'backup'> = {
  kind: vmKind,
  schema: VmRecordSchema,
  reportSchema: VmReportSchema,
  getIdentity: ({ spec }) => spec,
  // The ID gives every request a new generation, even a start of a VM that should already be running.
  getSpec: ({ spec: { snapshots: _, restore: _restore, ...spec }, desired, change }) => ({
    ...spec,
    powerState: desired,
    changeId: change?.id ?? null,
  }),
  indexes: {
    id: ({ spec }) => [spec.id],
    node: getAllocatedNodes,
    project: ({ spec }) => [spec.project],
    backup: ({ spec }) => (spec.restore === undefined ? [] : [spec.restore.backup]),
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
    /**
     * Returns all VM records. The guard key is read first, so that a change between the two reads fails the guard.
     * While a failover has reserved the guard, only failovers continue, and other callers wait.
     */
    inventory: async (signal: AbortSignal, { isFailover = false } = {}): Promise<VmInventory> => {
      const readKeys = async () =>
        (await confirmedRead(etcd, () => etcd.range({ prefix: GUARD_KEYS.prefix }, { signal }))).kvs;
      let kvs = await readKeys();
      for (; !isFailover && kvs.some(({ lease }) => lease !== 0n); kvs = await readKeys())
        await setTimeout(RESERVATION_POLL_MS, undefined, { signal });
      const guardKey = kvs.find(({ key }) => key === ALLOCATION_GUARD_KEY);
      const cache = await store.read(signal);
      const allocationGuard = allocationGuardAt(guardKey?.modRevision ?? 0n);
      return { vms: cache.all(), unreadable: cache.unreadable(), revision: cache.revision(), allocationGuard };
    },
    allocationGuardAt,
    /** Resolves to true if another guarded change was committed after the guard was read. Such a guard fails every commit. */
    isGuardOutdated: async ({ compares }: Txn, signal: AbortSignal): Promise<boolean> => {
      const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: GUARD_KEYS.prefix }, { signal }));
      const latest = kvs.find(({ key }) => key === ALLOCATION_GUARD_KEY)?.modRevision ?? 0n;
      return compares.some(
        (compare) => compare.kind === 'mod-revision' && compare.key === ALLOCATION_GUARD_KEY && compare.equals < latest,
      );
    },
    /** Builds the writes that reserve the guard until the lease ends. They also fail all plans that are in progress. */
    reserveGuard: (lease: bigint): Op[] => [
      ...allocationGuardAt(0n).then,
      { kind: 'put', key: GUARD_KEYS.getKey(`reserved-${lease}`), value: Buffer.from('{"v":1}'), lease },
    ],
    /**
     * Writes a tombstone. A lost node still knows its VMs when it returns, and the tombstone prevents a deleted VM from
     * being adopted again.
     */
    putDeleted: ({ id, createdAt }: Pick<VmSpec, 'createdAt' | 'id'>): Op => ({
      kind: 'put',
      key: DELETED.getKey(id),
      value: Buffer.from(JSON.stringify({ v: 1, createdAt })),
    }),
    /** A node's deletion mark. A VM without a record was deleted if its signed copy has this order or a lower one. */
    deletedUpTo: {
      read: async (node: string, signal: AbortSignal): Promise<bigint> => {
        const kv = await confirmedRead(etcd, () => etcd.get(DELETED_UP_TO.getKey(node), { signal }));
        return kv === null ? 0n : BigInt(deletionMarkCodec.decode(kv).value.order);
      },
      put: (node: string, order: bigint): Op => ({
        kind: 'put',
        key: DELETED_UP_TO.getKey(node),
        value: deletionMarkCodec.encode({ v: 1, order: String(order) }),
      }),
      remove: (node: string): Op => ({ kind: 'delete', key: DELETED_UP_TO.getKey(node) }),
    },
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
