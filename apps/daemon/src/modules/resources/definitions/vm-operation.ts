/**
 * Stores the progress of a VM's operations, in one record for each job that has progress to store. See "Operation
 * records" in ../../vms/DESIGN.md.
 */
import { type Volume, VolumeSchema } from '@quorate/core/vms/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd, readAll, type Stored } from '../../../platform/store/records';

/** The volumes of an in-place restore or a replacement that are not in the VM's spec, and the node that wrote them. */
const RESTORE_VOLUMES = { node: z.string(), volumes: z.array(VolumeSchema) };

const ProgressSchema = z.discriminatedUnion('step', [
  /** The creation of an HA VM has not completed the VM's disks. */
  z.object({ step: z.literal('creating-disks') }),
  /** The job has not committed, and may have left a volume or a snapshot on the node. */
  z.object({ step: z.literal('changing-node') }),
  /** The successor of a replaced VM exists, so the replaced VM can no longer return. */
  z.object({ step: z.literal('deleting-vm') }),
  /** A reboot by version 0.6.0 has shut down the guest. Later attempts only start the VM. */
  z.object({ step: z.literal('restarting') }),
  /** Only `attempt` may commit the migration. */
  z.object({ step: z.literal('migrating'), attempt: z.string() }),
  /** The job may still commit these volumes. */
  z.object({ step: z.literal('writing-volumes'), ...RESTORE_VOLUMES }),
  /** The volumes must be deleted. The deletion is repeated until `untilMs`, in Unix milliseconds. */
  z.object({ step: z.literal('deleting-volumes'), ...RESTORE_VOLUMES, untilMs: z.number() }),
]);
/** The step that an operation has reached, with the state of that step. */
export type Progress = z.infer<typeof ProgressSchema>;

// @stored etcd/compute/operations
export const OperationSchema = z.object({
  v: z.literal(1),
  vmId: z.string(),
  jobId: z.string(),
  progress: ProgressSchema,
});
type Operation = z.infer<typeof OperationSchema>;
export type OperationId = Pick<Operation, 'vmId' | 'jobId'>;
export type StoredOperation = Stored<Operation>;
export const operationCodec = createCodec(OperationSchema);

const KEYS = keysForKind('compute/operations');
const PAGE_SIZE = 100;

/** Returns the volumes that an operation owns and that are not in the spec of its VM. */
export const getOperationVolumes = ({ value: { progress } }: StoredOperation): readonly Volume[] =>
  'volumes' in progress ? progress.volumes : [];

/** Creates the store. All reads go to etcd. */
export const createOperationsStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: OperationSchema, ...KEYS });
  const toName = ({ vmId, jobId }: OperationId): string => `${vmId}/${jobId}`;
  const getKey = (id: OperationId): string => KEYS.getKey(toName(id));
  const getVmPrefix = (vmId: string): string => getKey({ vmId, jobId: '' });
  return {
    prefix: KEYS.prefix,
    /** Throws `RECORD_UNREADABLE`. */
    get: (id: OperationId, signal: AbortSignal) => records.get(toName(id), { signal }),
    /** Throws `RECORD_UNREADABLE`, because an unreadable operation could own volumes or be a migration. */
    listForVm: async (vmId: string, signal: AbortSignal): Promise<StoredOperation[]> =>
      (await readAll(etcd, { prefix: getVmPrefix(vmId), pageSize: PAGE_SIZE, signal })).map(operationCodec.decode),
    /** Returns the readable operations of all VMs. */
    all: async (signal: AbortSignal) => (await records.list({ signal })).records,
    /** Compares a record's revision. A revision of 0 means that the record must not exist. */
    unchanged: (id: OperationId, equals: bigint): Compare => ({ kind: 'mod-revision', key: getKey(id), equals }),
    /** Stores an operation's progress. Null deletes the record. */
    write: (id: OperationId, progress: Progress | null): Op =>
      progress === null
        ? { kind: 'delete', key: getKey(id) }
        : { kind: 'put', key: getKey(id), value: operationCodec.encode({ ...id, v: 1, progress }) },
    removeForVm: (vmId: string): Op => ({
      kind: 'delete',
      key: getVmPrefix(vmId),
      // Job IDs are ASCII, so they sort before this character.
      through: `${getVmPrefix(vmId)}\uffff`,
    }),
  };
};
