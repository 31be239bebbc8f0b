/**
 * The hands of the daemon on its own etcd member: one connection, to one member, over mutual TLS.
 *
 * Owns deadlines, the meaning of failures, and the resumption of watches. Never retries a write, never decides anything,
 * never talks to another member: a replica speaks for its own etcd alone. A standby cannot: see through-leader.ts.
 */

import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, EtcdMember, RangeOptions, RangeResult } from './api';
import { readCall, retryRead, writeCall } from './call';
import { isEtcdFailure } from './errors';
import { Cluster, KV, Lease, type Member, RangeRequest_SortOrder, RangeRequestSchema } from './gen/rpc_pb';
import { createGrpcTransport, type GrpcTransportOptions } from './grpc-transport';
import { keyBytes, prefixRange } from './key-range';
import { createMaintenance } from './maintenance';
import type { Transport } from './transport';
import { decodeRangeResult, decodeTxnResult, encodeTxn } from './txn-wire';
import { createWatch } from './watch';

/** Connects at the first call. `close` ends every open call and watch with AppError ETCD_UNAVAILABLE. */
export const createEtcdClient = (options: GrpcTransportOptions): EtcdClient => clientOver(createGrpcTransport(options));

export const clientOver = (transport: Transport): EtcdClient =>
  Object.freeze({
    ...createKv({ transport }),
    ...createLeases({ transport }),
    ...createMembers({ transport }),
    ...createMaintenance({ transport }),
    watch: createWatch({ transport }),
    close: transport.close,
  });

/** Leases: etcd's own clocks. Keeping one alive is a loop of the caller's. */
const createLeases = (deps: {
  readonly transport: Transport;
}): Pick<EtcdClient, 'leaseGrant' | 'leaseLeft' | 'leaseKeepAliveOnce' | 'leaseRevoke'> => ({
  leaseGrant: async (ttlSeconds, call) =>
    (
      await deps.transport.unary(
        Lease.method.leaseGrant,
        { TTL: BigInt(ttlSeconds), ID: call?.id ?? 0n },
        writeCall(call),
      )
    ).ID,

  leaseLeft: async (lease, call) => {
    const { TTL } = await deps.transport.unary(
      Lease.method.leaseTimeToLive,
      { ID: lease },
      readCall({ ...call, requireLeader: true }),
    );
    return TTL < 0n ? null : Number(TTL);
  },

  leaseKeepAliveOnce: async (lease, call) => {
    const stream = deps.transport.stream(Lease.method.leaseKeepAlive, writeCall(call));
    stream.send({ ID: lease });
    for await (const answer of stream.messages) return { ttlSeconds: Number(answer.TTL) };
    throw new AppError('ETCD_UNAVAILABLE', {
      message: 'etcd closed the lease keep-alive stream without a response',
      data: { outcome: 'unknown' },
    });
  },

  leaseRevoke: async (lease, call) => {
    await deps.transport.unary(Lease.method.leaseRevoke, { ID: lease }, writeCall(call));
  },
});

/** The key space: ranges and transactions. */
const createKv = (deps: {
  readonly transport: Pick<Transport, 'bytes'>;
}): Pick<EtcdClient, 'range' | 'get' | 'txn'> => {
  const range = async (
    input: MessageInitShape<typeof RangeRequestSchema>,
    call: Parameters<typeof readCall>[0],
  ): Promise<RangeResult> => {
    const request = toBinary(RangeRequestSchema, create(RangeRequestSchema, input));
    return decodeRangeResult(
      await retryRead(readCall(call), (attempt) => deps.transport.bytes(KV.method.range, request, attempt)),
    );
  };

  return {
    range: (options, call) => range(rangeRequest(options), { ...call, requireLeader: options.serializable !== true }),
    get: async (key, call = {}) => {
      const serializable = call.serializable ?? false;
      return (
        (await range({ key: keyBytes(key), serializable }, { ...call, requireLeader: !serializable })).kvs[0] ?? null
      );
    },
    txn: async ({ compares, then, otherwise = [] }, call) => {
      const txn = { compares, then, otherwise };
      return decodeTxnResult(await deps.transport.bytes(KV.method.txn, encodeTxn(txn), writeCall(call)), txn);
    },
  };
};

const rangeRequest = (options: RangeOptions) => ({
  ...prefixRange(options.prefix, options),
  limit: BigInt(options.limit ?? 0),
  revision: options.revision ?? 0n,
  // Ascending by key is how etcd stores keys; asking for a sort would make it fetch the whole range before it cuts at the limit.
  sortOrder: options.order === 'descending' ? RangeRequest_SortOrder.DESCEND : RangeRequest_SortOrder.NONE,
  serializable: options.serializable ?? false,
  keysOnly: options.keysOnly ?? false,
  minModRevision: options.changedAfter === undefined ? 0n : options.changedAfter + 1n,
});

/**
 * The member list and its changes, one call each. What change is wise is decided in modules/cluster/membership.
 *
 * raft drops a change that is proposed while the one before it is still being applied, and a change whose leader goes away (also
 * because it is the member that was just removed) is lost with it: in both cases nobody answers and the call ends with TIMEOUT.
 * The caller looks at the member list again and decides anew.
 */
type Members = Pick<EtcdClient, 'memberList' | 'memberAddLearner' | 'memberPromote' | 'memberRemove' | 'memberUpdate'>;

const createMembers = (deps: { readonly transport: Pick<Transport, 'unary'> }): Members => ({
  memberList: async (call = {}) => {
    const linearizable = call.linearizable ?? true;
    const answer = await retryRead(readCall({ ...call, requireLeader: linearizable }), (attempt) =>
      deps.transport.unary(Cluster.method.memberList, { linearizable }, attempt),
    );
    return answer.members.map(toMember);
  },

  memberAddLearner: async (peerUrl, call) => {
    const answer = await deps.transport.unary(
      Cluster.method.memberAdd,
      { peerURLs: [peerUrl], isLearner: true },
      writeCall(call),
    );
    if (!answer.member)
      throw new AppError('INTERNAL', { message: 'etcd added a member but did not return it in the response' });
    return toMember(answer.member);
  },

  memberPromote: async (id, call) => {
    try {
      await deps.transport.unary(Cluster.method.memberPromote, { ID: id }, writeCall(call));
      return true;
    } catch (error) {
      if (isEtcdFailure(error, 'learner-behind')) return false;
      // Every voter runs the promotion loop: another one was faster, and the member is what was asked for.
      if (isEtcdFailure(error, 'not-a-learner')) return true;
      throw error;
    }
  },

  memberRemove: async (id, call) => {
    await deps.transport.unary(Cluster.method.memberRemove, { ID: id }, writeCall(call));
  },

  memberUpdate: async (id, peerUrl, call) => {
    await deps.transport.unary(Cluster.method.memberUpdate, { ID: id, peerURLs: [peerUrl] }, writeCall(call));
  },
});

const toMember = (member: Member): EtcdMember => ({
  id: member.ID,
  name: member.name,
  peerUrls: member.peerURLs,
  clientUrls: member.clientURLs,
  isLearner: member.isLearner,
});
