/**
 * Stores HA claims in etcd. A claim allows one QEMU process on one node to run a high-availability VM. Claims are keyed
 * by VM ID, and each starts with its own etcd lease. `node-lease.ts` renews them and moves them to a shared lease.
 * A claim with an arbiter loses its lease instead. See ../ha/DESIGN.md.
 * A rival claim has the key `<id>/<node>` and keeps its own lease. See "Rival claims" in DESIGN.md.
 * A pin has the key `<id>/<node>/pin` and no lease. It protects a disarmed process while HA is suspended.
 */

import { randomUUID } from 'node:crypto';
import { type Arbiter, ArbiterSchema } from '@quorate/core/vms/arbiter';
import type { ProcessRef } from '@quorate/core/vms/claims';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd, tryDecode } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';

export const CLAIMS = keysForKind('compute/claims');
const OPEN = keysForKind('compute/claims-open');

/** `run` identifies the QEMU process. `by` is a random value that distinguishes one write from another. */
// @stored etcd/compute/claims
export const ClaimSchema = z.object({
  v: z.literal(1),
  node: z.string(),
  run: z.string(),
  by: z.string(),
  arbiter: ArbiterSchema.optional(),
});
export const claimCodec = createCodec(ClaimSchema);
export type ClaimRequest = {
  readonly id: string;
  readonly node: string;
  readonly run: string;
  readonly ttlSeconds: number;
  readonly arbiter?: Arbiter | undefined;
  readonly precondition?: Compare | undefined;
  /** True for a process that is already running, which rival claims do not exclude. */
  readonly isHeld?: boolean;
  readonly isRival?: boolean;
};
/** A VM's claim, one of its rival claims, or a pin. `isRival` is also true for a pin. */
export type StoredClaim = z.infer<typeof ClaimSchema> & {
  readonly kv: KeyValue;
  readonly isRival: boolean;
  readonly isPin: boolean;
};
/** A claim that only a release or a takeover ends. */
export type ArbitratedClaim = ProcessRef & { readonly node: string; readonly arbiter: Arbiter; readonly kv: KeyValue };
type ClaimList = { readonly ids: Set<string>; readonly keys: readonly string[]; readonly revision: bigint };

/** Returns a comparison that succeeds if a key was not written since it was read. */
export const unchanged = ({ key, modRevision }: Pick<KeyValue, 'key' | 'modRevision'>): Compare => ({
  kind: 'mod-revision',
  key,
  equals: modRevision,
});

const isRivalKey = (key: string): boolean => key.includes('/', CLAIMS.prefix.length);
const toVmId = (key: string): string => key.slice(CLAIMS.prefix.length).split('/')[0] ?? '';

const toArbitrated = (kv: KeyValue): ArbitratedClaim | null => {
  const claim = kv.lease === 0n ? tryDecode(claimCodec, kv) : null;
  return claim?.arbiter ? { id: toVmId(kv.key), node: claim.node, run: claim.run, arbiter: claim.arbiter, kv } : null;
};

const getPinKey = (node: string, id: string): string => CLAIMS.getKey(`${id}/${node}/pin`);

/** Returns the write of a pin, which counts as a claim of the process until it is removed. */
export const putPin = (node: string, { id, run }: ProcessRef): Op => ({
  kind: 'put',
  key: getPinKey(node, id),
  value: claimCodec.encode({ v: 1, node, run, by: randomUUID() }),
});
export const removePin = (node: string, id: string): Op => ({ kind: 'delete', key: getPinKey(node, id) });

/** A VM can have a claim and rival claims, so the deletion of one key does not mean that the VM is unclaimed. */
const trackClaimKeys = (initialKeys: readonly string[]) => {
  const keysById = new Map<string, string[]>();
  const track = (key: string, exists: boolean) => {
    const id = toVmId(key);
    const keys = [...(keysById.get(id) ?? []).filter((other) => other !== key), ...(exists ? [key] : [])];
    if (keys.length > 0) keysById.set(id, keys);
    else keysById.delete(id);
    return { id, isClaimed: keys.length > 0 };
  };
  for (const key of initialKeys) track(key, true);
  return track;
};

export const createClaimsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const records = createRecords(etcd, { schema: ClaimSchema, ...CLAIMS });
  const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
  // All VM IDs have the same length, so the prefix matches the keys of only one VM.
  const unclaimed = (id: string): Compare => ({ kind: 'none-created-after', prefix: CLAIMS.getKey(id), revision: 0n });
  const changeIfUnchanged = async (kv: Pick<KeyValue, 'key' | 'modRevision'>, op: Op, signal: AbortSignal) =>
    (await commit({ etcd }, { compares: [unchanged(kv)], then: [op] }, { signal })).ok;
  const getAll = async (id: string, signal: AbortSignal): Promise<StoredClaim[]> => {
    const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: CLAIMS.getKey(id) }, { signal }));
    return kvs.map((kv) => {
      const { value } = claimCodec.decode(kv);
      return { ...value, kv, isRival: isRivalKey(kv.key), isPin: kv.key === getPinKey(value.node, id) };
    });
  };
  return {
    /** Reads a VM's claim and its rival claims with a linearizable read. */
    getAll,
    /** Reads a VM's claim with a linearizable read. */
    get: (id: string, signal: AbortSignal) => records.get(id, { signal }),
    /** Returns those of a node's processes that hold the claim of their VM. */
    filterClaimed: async (
      processes: readonly ProcessRef[],
      { node, signal }: { readonly node: string; readonly signal: AbortSignal },
    ): Promise<ProcessRef[]> => {
      if (processes.length === 0) return [];
      const then = processes.map(({ id }): Op => ({ kind: 'get', key: CLAIMS.getKey(id) }));
      const { gets } = await confirmedRead(etcd, () => etcd.txn({ compares: [], then }, { signal }));
      const holders = gets.map((kv) => kv && tryDecode(claimCodec, kv));
      return processes.filter(({ run }, index) => holders[index]?.node === node && holders[index].run === run);
    },
    /** Returns the IDs of the VMs that have a claim or a rival claim, the keys, and the revision of the read. */
    list: async (signal: AbortSignal): Promise<ClaimList> => {
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: CLAIMS.prefix, keysOnly: true }, { signal }),
      );
      const keys = kvs.map(({ key }) => key);
      return { ids: new Set(keys.map(toVmId)), keys, revision };
    },
    /** Creates a claim. Returns false if another claim excludes it, or if `precondition` fails. */
    take: async (request: ClaimRequest, signal: AbortSignal): Promise<boolean> => {
      const { id, node, run, arbiter, ttlSeconds, precondition, isHeld, isRival } = request;
      const key = CLAIMS.getKey(isRival ? `${id}/${node}` : id);
      const value = records.codec.encode({ v: 1, node, run, arbiter, by: randomUUID() });
      const lease = await grantLease({ etcd }, ttlSeconds, { signal });
      const compares: Compare[] = [isHeld ? absent(key) : unclaimed(id)];
      if (precondition !== undefined) compares.push(precondition);
      return (await commit({ etcd }, { compares, then: [{ kind: 'put', key, value, lease }] }, { signal })).ok;
    },
    /** Removes the lease of a claim with an arbiter. Returns false if the claim was written after it was read. */
    removeLease: ({ key, value, modRevision }: KeyValue, signal: AbortSignal): Promise<boolean> =>
      changeIfUnchanged({ key, modRevision }, { kind: 'put', key, value }, signal),
    /** Replaces the arbiter of a claim with a lease. Returns false if the claim was written after it was read. */
    removeArbiter: async (
      { kv, node, run }: StoredClaim,
      ttlSeconds: number,
      signal: AbortSignal,
    ): Promise<boolean> => {
      const value = records.codec.encode({ v: 1, node, run, by: randomUUID() });
      const lease = await grantLease({ etcd }, ttlSeconds, { signal });
      return changeIfUnchanged(kv, { kind: 'put', key: kv.key, value, lease }, signal);
    },
    /** Deletes a claim. Returns false if the claim was written after it was read. Other claims may share its lease. */
    remove: (kv: KeyValue, signal: AbortSignal): Promise<boolean> =>
      changeIfUnchanged(kv, { kind: 'delete', key: kv.key }, signal),
    /** Deletes claims in one transaction. Returns false if one of them has changed, or if a condition fails. */
    removeAll: async (all: readonly ArbitratedClaim[], conditions: readonly Compare[], signal: AbortSignal) => {
      const compares = [...conditions, ...all.map(({ kv }) => unchanged(kv))];
      const then = all.map(({ kv }): Op => ({ kind: 'delete', key: kv.key }));
      return (await commit({ etcd }, { compares, then }, { signal })).ok;
    },
    /** Returns the arbitrated claims of all nodes, and the revision of the read. */
    listArbitrated: async (signal: AbortSignal) => {
      const { kvs, revision } = await confirmedRead(etcd, () => etcd.range({ prefix: CLAIMS.prefix }, { signal }));
      return { claims: kvs.flatMap((kv) => toArbitrated(kv) ?? []), revision };
    },
    /** Yields each write or deletion after a revision. `claim` is null unless the key now has an arbitrated claim. */
    watchArbitrated: async function* (revision: bigint, signal: AbortSignal) {
      for await (const { events } of etcd.watch({ prefix: CLAIMS.prefix, fromRevision: revision + 1n, signal }))
        for (const { kind, kv } of events) yield { key: kv.key, claim: kind === 'put' ? toArbitrated(kv) : null };
    },
    /** Returns a comparison that succeeds if the VM has no claim. */
    unclaimed,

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

    /** Yields each write or deletion of a claim after `list`. Throws `TIMEOUT` if the history was compacted. */
    changesAfter: async function* ({ keys, revision }: ClaimList, signal: AbortSignal) {
      const track = trackClaimKeys(keys);
      for await (const { events } of etcd.watch({ prefix: CLAIMS.prefix, fromRevision: revision + 1n, signal }))
        for (const { kind, kv } of events) yield track(kv.key, kind === 'put');
    },
  };
};
