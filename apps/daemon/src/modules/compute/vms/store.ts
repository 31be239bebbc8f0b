/**
 * Records of virtual machines, by name. What must hold over several records (an address is given once, the quota, a pool, image, network or node goes only
 * while no machine uses it) is decided on a `look`, and written with its `turn`: one key that all such changes compare and change.
 */
import { randomUUID } from 'node:crypto';
import { VmSpecSchema } from '@quorate/core/compute/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysIn } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd, readable, type Stored } from '../../../platform/store/records';
import type { Txn } from '../../../platform/store/txn';

const VMS = keysIn('compute/vms');
const DELETED = keysIn('compute/deleted');
const TURN = keysIn('compute/turn').keyOf('all');

const RowSchema = z.object({
  v: z.literal(1),
  spec: VmSpecSchema,
  node: z.string(),
  /** What people last asked for, or the guest did. It says what is started after the loss of a node, never what runs. */
  wanted: z.enum(['running', 'stopped']),
  /** In which it was last known to be true. One of an earlier generation may be older than its machine. */
  generation: z.number().int().optional(),
  /** The VM's size was reported by its node, not requested by a user. It does not count toward the quota until a user starts or changes the VM. */
  isAdopted: z.boolean().optional(),
  /** Set when a recovery is undone: nodes that hold a higher fencing token have changed the VM since this record was true. */
  trueUpToFence: z
    .string()
    .regex(/^\d{1,20}$/)
    .optional(),
  /** Of the last state that its node has told unasked: so it is told once. */
  heardSince: z.string().optional(),
  /** Where a task is moving it: it takes its memory there, too. `attempt`: the only one that may decide that. */
  move: z.object({ to: z.string(), attempt: z.string().nullable() }).optional(),
  /** The migration job that paused the VM on a 0.3.2 node. The VM resumes when that job ends, whichever attempt ends it. */
  pausedByJobId: z.string().optional(),
  /** The last reboot job that shut down the guest. Later attempts of that job only start the VM. */
  shutDownByJobId: z.string().optional(),
  /** The last move that was decided. */
  movedBy: z.object({ jobId: z.string(), attempt: z.string() }).optional(),
  /** With `ha`: when the cluster has lately started it again by itself, oldest first. */
  restartsMs: z.array(z.number()).optional(),
  /** With `ha`: its disks are there, also if the job that made them does not come to its end. */
  isMade: z.boolean().optional(),
  /** It is to run, no node can take it, and that was told. */
  isStranded: z.boolean().optional(),
  /** The newest job that was made for it: it alone may change the machine. `isDone`: it has done so. `asked` tells a repeat of the request from another. */
  // `kind` is not an enum, so that a record with a task kind from a newer version stays readable.
  task: z
    .object({
      jobId: z.string(),
      kind: z.string(),
      isDone: z.boolean(),
      asked: z.string(),
      generation: z.number().int(),
    })
    .nullable(),
});
export type VmRow = z.infer<typeof RowSchema>;
export type VmRecord = Pick<Stored<VmRow>, 'value' | 'modRevision'>;
export const vmCodec = createCodec(RowSchema);

export type VmsLook = {
  /** By name. */
  readonly vms: readonly VmRecord[];
  /** Names whose record cannot be read: nobody knows what they use. */
  readonly unreadable: readonly string[];
  /** Part of a transaction: holds while no other such change came after this look. */
  readonly turn: Txn;
  readonly revision: bigint;
};

/** The turn of one who knows everything up to the change that took it at this revision. */
const turnAfter = (revision: bigint): Txn => ({
  compares: [{ kind: 'mod-revision', key: TURN, equals: revision }],
  then: [{ kind: 'put', key: TURN, value: Buffer.from(JSON.stringify({ v: 1, by: randomUUID() })) }],
});

export const createVmsStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: RowSchema, ...VMS });
  return {
    /** Throws RECORD_UNREADABLE. */
    get: (name: string, signal: AbortSignal): Promise<VmRecord | null> => records.get(name, { signal }),
    /** Reads all VM records. The turn is read first, so that a change between the two reads fails its comparison. */
    look: async (signal: AbortSignal): Promise<VmsLook> => {
      const turn = await confirmedRead(etcd, () => etcd.get(TURN, { signal }));
      const { kvs, revision } = await confirmedRead(etcd, () => etcd.range({ prefix: VMS.prefix }, { signal }));
      const vms: VmRecord[] = [];
      const unreadable: string[] = [];
      for (const kv of kvs) {
        const value = readable(vmCodec, kv);
        if (value === null) unreadable.push(kv.key.slice(VMS.prefix.length));
        else vms.push({ value, modRevision: kv.modRevision });
      }
      return { vms, unreadable, revision, turn: turnAfter(turn?.modRevision ?? 0n) };
    },
    turnAfter,
    /** Parts of transactions. 0: there is none. */
    unchanged: (name: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: VMS.keyOf(name), equals }),
    put: (row: VmRow): Op => ({ kind: 'put', key: VMS.keyOf(row.spec.name), value: vmCodec.encode(row) }),
    remove: (name: string): Op => ({ kind: 'delete', key: VMS.keyOf(name) }),
    /** A node that was lost with a machine still knows it when it comes back: this keeps it from getting a record again. */
    putDeleted: (id: string): Op => ({ kind: 'put', key: DELETED.keyOf(id), value: Buffer.from('{"v":1}') }),
    wasDeleted: async (id: string, signal: AbortSignal): Promise<boolean> =>
      (await confirmedRead(etcd, () => etcd.get(DELETED.keyOf(id), { signal }))) !== null,
  };
};
export type VmsStore = ReturnType<typeof createVmsStore>;
