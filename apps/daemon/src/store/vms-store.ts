/**
 * Records of virtual machines, by name. What must hold over several records (an address is given once, the quota, a pool, image, network or node goes only
 * while no machine uses it) is decided on a `look`, and written with its `turn`: one key that all such changes compare and change.
 */
import { randomUUID } from 'node:crypto';
import { VmSpecSchema } from '@quorate/core/compute/vm';
import { z } from 'zod';
import type { Compare, EtcdClient, KeyValue, Op } from '../etcd/api';
import { confirmedRead } from './confirmed-read';
import { keys, keysIn } from './keys';
import { createCodec, createRecords, type RecordsEtcd, readable, type Stored } from './records';
import type { Txn } from './txn';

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
  task: z.object({ jobId: z.string(), kind: z.string(), isDone: z.boolean(), asked: z.string(), generation: z.number().int() }).nullable(),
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

/** `record` null: it cannot be read. */
type Read = { readonly name: string; readonly record: VmRecord | null };

const readOf = (kv: KeyValue): Read => {
  const value = readable(vmCodec, kv);
  return { name: kv.key.slice(VMS.prefix.length), record: value && { value, modRevision: kv.modRevision } };
};

const lookOf = (read: readonly Read[], at: Pick<VmsLook, 'revision' | 'turn'>): VmsLook => ({
  vms: read.flatMap(({ record }) => record ?? []),
  unreadable: read.flatMap(({ name, record }) => (record === null ? [name] : [])),
  ...at,
});

export const createVmsStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: RowSchema, ...VMS });
  const readTurn = async (signal: AbortSignal): Promise<Txn> => turnAfter((await confirmedRead(etcd, () => etcd.get(TURN, { signal })))?.modRevision ?? 0n);
  return {
    /** Throws RECORD_UNREADABLE. */
    get: (name: string, signal: AbortSignal): Promise<VmRecord | null> => records.get(name, { signal }),
    turn: readTurn,
    /** The turn is read first, here or by the caller: whatever comes between the two reads makes it fail. */
    look: async (signal: AbortSignal, known?: Txn): Promise<VmsLook> => {
      const turn = known ?? (await readTurn(signal));
      const { kvs, revision } = await confirmedRead(etcd, () => etcd.range({ prefix: VMS.prefix }, { signal }));
      return lookOf(kvs.map(readOf), { revision, turn });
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

/**
 * A look without a read: as this member had it a moment ago, or null. One that is too old does no harm: what is written with its turn does not hold. It is
 * followed from the first call on, and anew from the next one when that has failed.
 */
export const followLook = (etcd: Pick<EtcdClient, 'range' | 'watch'>, signal: AbortSignal): (() => VmsLook | null) => {
  const records = new Map<string, Read>();
  /** `revision` 0: nothing is known. */
  let [turn, revision, isFollowed] = [0n, 0n, false];
  const take = (kv: KeyValue, isThere: boolean): void => {
    if (kv.key === TURN) turn = isThere ? kv.modRevision : 0n;
    else if (isThere && kv.key.startsWith(VMS.prefix)) records.set(kv.key, readOf(kv));
    else records.delete(kv.key);
  };
  const follow = async (): Promise<void> => {
    const first = await etcd.range({ prefix: TURN, serializable: true }, { signal });
    const { kvs } = await etcd.range({ prefix: VMS.prefix, serializable: true, revision: first.revision }, { signal });
    for (const kv of [...first.kvs, ...kvs]) take(kv, true);
    revision = first.revision;
    // One watch for both: no turn is known before the records that were written with it.
    for await (const { events } of etcd.watch({ prefix: keys.compute, fromRevision: revision + 1n, signal })) {
      for (const { kind, kv } of events) take(kv, kind === 'put');
      revision = events.at(-1)?.kv.modRevision ?? revision;
    }
  };
  const forget = (): void => {
    [turn, revision, isFollowed] = [0n, 0n, false];
    records.clear();
  };
  return () => {
    if (!isFollowed) follow().then(forget, forget);
    isFollowed = true;
    const read = [...records.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
    return revision === 0n ? null : lookOf(read, { revision, turn: turnAfter(turn) });
  };
};
