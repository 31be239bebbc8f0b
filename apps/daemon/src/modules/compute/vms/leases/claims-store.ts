/**
 * Stores HA claims in etcd. A claim allows one QEMU process on one node to run a high-availability VM. Claims are keyed
 * by VM ID, and each starts with its own etcd lease. `node-lease.ts` renews them and moves them to a shared lease.
 */
import { randomUUID } from 'node:crypto';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../../platform/store/confirmed-read';
import { keysForKind } from '../../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../../platform/store/records';
import { commit, grantLease } from '../../../../platform/store/txn';

export const CLAIMS = keysForKind('compute/claims');
const OPEN = keysForKind('compute/claims-open');
const CLOSED = keysForKind('compute/claims-closed').getKey('all');

/** `run` identifies the QEMU process. `by` is a random value that distinguishes one write from another. */
const ClaimSchema = z.object({
  v: z.literal(1),
  node: z.string(),
  run: z.string(),
  by: z.string(),
  /** True if neither a record nor a valid signature assigned the VM to the node. */
  isUnverified: z.boolean().optional(),
});
export const claimCodec = createCodec(ClaimSchema);
type ClaimRequest = {
  readonly id: string;
  readonly node: string;
  readonly run: string;
  readonly ttlSeconds: number;
  readonly precondition?: Compare | undefined;
  readonly isUnverified?: boolean;
  /** The create revision of the claim to replace. Its holder could keep changing the mod revision. */
  readonly replaces?: bigint | undefined;
};

export const createClaimsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const records = createRecords(etcd, { schema: ClaimSchema, ...CLAIMS });
  const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
  return {
    /** Reads a VM's claim with a linearizable read. */
    get: (id: string, signal: AbortSignal) => records.get(id, { signal }),
    /** Returns the IDs of the VMs that have a claim, and the revision of the read. */
    list: async (signal: AbortSignal): Promise<{ ids: Set<string>; revision: bigint }> => {
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: CLAIMS.prefix, keysOnly: true }, { signal }),
      );
      return { ids: new Set(kvs.map(({ key }) => key.slice(CLAIMS.prefix.length))), revision };
    },
    /** Creates a claim. Returns false if the VM's claim is not the one in `replaces`, or if `precondition` fails. */
    take: async (request: ClaimRequest, signal: AbortSignal): Promise<boolean> => {
      const { id, node, run, ttlSeconds, precondition, isUnverified, replaces = 0n } = request;
      const key = CLAIMS.getKey(id);
      const value = records.codec.encode({ v: 1, node, run, by: randomUUID(), ...(isUnverified && { isUnverified }) });
      const lease = await grantLease({ etcd }, ttlSeconds, { signal });
      const compares: Compare[] = [{ kind: 'create-revision', key, equals: replaces }];
      if (precondition !== undefined) compares.push(precondition);
      return (await commit({ etcd }, { compares, then: [{ kind: 'put', key, value, lease }] }, { signal })).ok;
    },
    /** Deletes a claim. Returns false if the claim was written after this revision. Other claims may share its lease. */
    remove: async (id: string, modRevision: bigint, signal: AbortSignal): Promise<boolean> => {
      const key = CLAIMS.getKey(id);
      const compares: Compare[] = [{ kind: 'mod-revision', key, equals: modRevision }];
      return (await commit({ etcd }, { compares, then: [{ kind: 'delete', key }] }, { signal })).ok;
    },
    /** Returns a comparison that succeeds if the VM has no claim. */
    unclaimed: (id: string): Compare => absent(CLAIMS.getKey(id)),
    /** Returns a comparison that succeeds if the VM has no claim, or still has the claim that `node` holds now. */
    unclaimedByOthers: async (id: string, node: string, signal: AbortSignal): Promise<Compare> => {
      const key = CLAIMS.getKey(id);
      const found = await records.get(id, { signal });
      return found?.value.node === node ? { kind: 'mod-revision', key, equals: found.modRevision } : absent(key);
    },

    /** Returns true if `open` has recorded that the claims of all earlier generations have expired. */
    isOpen: async (generation: number, signal: AbortSignal): Promise<boolean> =>
      (await confirmedRead(etcd, () => etcd.get(OPEN.getKey(String(generation)), { signal }))) !== null,
    open: async (generation: number, signal: AbortSignal): Promise<void> => {
      const key = OPEN.getKey(String(generation));
      await commit(
        { etcd },
        { compares: [absent(key)], then: [{ kind: 'put', key, value: Buffer.from('{"v":1}') }] },
        { signal },
      );
    },

    /**
     * Prevents new processes from acquiring a claim for this many seconds, and deletes all claims. They may name
     * processes that no longer exist, and a process that is within its deadline acquires its claim again.
     */
    close: async (seconds: number, signal: AbortSignal): Promise<void> => {
      const lease = await grantLease({ etcd }, seconds, { signal });
      const value = Buffer.from(JSON.stringify({ v: 1, by: randomUUID() }));
      const then: Op[] = [
        { kind: 'put', key: CLOSED, value, lease },
        // VM IDs are ASCII, so they sort before this character.
        { kind: 'delete', key: CLAIMS.prefix, through: `${CLAIMS.prefix}\uffff` },
      ];
      for (let isClosed = false; !isClosed; ) {
        const equals = (await confirmedRead(etcd, () => etcd.get(CLOSED, { signal })))?.modRevision ?? 0n;
        const compares: Compare[] = [{ kind: 'mod-revision', key: CLOSED, equals }];
        isClosed = (await commit({ etcd }, { compares, then }, { signal })).ok;
      }
    },
    isClosed: async (signal: AbortSignal): Promise<boolean> =>
      (await confirmedRead(etcd, () => etcd.get(CLOSED, { signal }))) !== null,

    /** Yields each write or deletion of a claim after the revision. Throws `TIMEOUT` if the history was compacted. */
    changesAfter: async function* (revision: bigint, signal: AbortSignal) {
      for await (const { events } of etcd.watch({ prefix: CLAIMS.prefix, fromRevision: revision + 1n, signal }))
        for (const { kind, kv } of events) yield { id: kv.key.slice(CLAIMS.prefix.length), isClaimed: kind === 'put' };
    },
  };
};
