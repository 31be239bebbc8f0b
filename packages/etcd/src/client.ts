/**
 * The daemon's client for its local etcd member, over one mutual TLS connection. The client applies timeouts, maps
 * failures to AppErrors and resumes watches. It never retries a write and never contacts another member. Standbys are
 * the exception, because their local member is a learner (see `standby-transport.ts`).
 */

import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, EtcdMember, RangeOptions, RangeResult } from './api';
import { readCall, retryRead, writeCall } from './call';
import { isEtcdFailure } from './errors';
import { Cluster, KV, Lease, type Member, RangeRequest_SortOrder, RangeRequestSchema } from './gen/rpc_pb';
import { createGrpcTransport, type GrpcTransportOptions } from './grpc-transport';
import { keyBytes, prefixRange } from './key-range';
import { createLeaseKeepAlive } from './lease-keep-alive';
import { createMaintenance } from './maintenance';
import type { Transport } from './transport';
import { decodeRangeResult, decodeTxnResult, encodeTxn } from './txn-wire';
import { createWatch } from './watch';

/** Creates a client that connects on first use. `close` fails all open calls and watches with ETCD_UNAVAILABLE. */
export const createEtcdClient = (options: GrpcTransportOptions): EtcdClient =>
  createClientWithTransport(createGrpcTransport(options));

export const createClientWithTransport = (transport: Transport): EtcdClient =>
  Object.freeze({
    ...createKv({ transport }),
    ...createLeases({ transport }),
    ...createMembers({ transport }),
    ...createMaintenance({ transport }),
    watch: createWatch({ transport }),
    close: transport.close,
  });

/** Creates the lease methods. The caller is responsible for renewing a lease periodically. */
const createLeases = (deps: {
  readonly transport: Transport;
}): Pick<EtcdClient, 'leaseGrant' | 'leaseTimeToLive' | 'leaseKeepAliveOnce' | 'leaseRevoke'> => ({
  leaseGrant: async (ttlSeconds, call) =>
    (
      await deps.transport.unary(
        Lease.method.leaseGrant,
        { TTL: BigInt(ttlSeconds), ID: call?.id ?? 0n },
        writeCall(call),
      )
    ).ID,

  leaseTimeToLive: async (lease, call) => {
    const { TTL } = await deps.transport.unary(
      Lease.method.leaseTimeToLive,
      { ID: lease },
      readCall({ ...call, requireLeader: true }),
    );
    return TTL < 0n ? null : Number(TTL);
  },

  leaseKeepAliveOnce: createLeaseKeepAlive(deps.transport),

  leaseRevoke: async (lease, call) => {
    await deps.transport.unary(Lease.method.leaseRevoke, { ID: lease }, writeCall(call));
  },
});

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
    range: (options, call) => range(toRangeRequest(options), { ...call, requireLeader: options.serializable !== true }),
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

const toRangeRequest = (options: RangeOptions) => ({
  ...prefixRange(options.prefix, options),
  limit: BigInt(options.limit ?? 0),
  revision: options.revision ?? 0n,
  // etcd stores keys in ascending order. An explicit sort would make etcd load the full range before it applies the
  // limit.
  sortOrder: options.order === 'descending' ? RangeRequest_SortOrder.DESCEND : RangeRequest_SortOrder.NONE,
  serializable: options.serializable ?? false,
  keysOnly: options.keysOnly ?? false,
  minModRevision: options.changedAfter === undefined ? 0n : options.changedAfter + 1n,
});

/**
 * The membership methods. The daemon's membership module decides which changes are safe.
 *
 * Raft drops a change that is proposed while the previous one is still being applied. A change is also lost if the
 * leader goes away, for example because the leader was just removed. In both cases the call fails with TIMEOUT, and the
 * caller must read the member list again before it decides what to do.
 */
type MemberMethods = Pick<
  EtcdClient,
  'memberList' | 'memberAddLearner' | 'memberPromote' | 'memberRemove' | 'memberUpdate'
>;

const createMembers = (deps: { readonly transport: Pick<Transport, 'unary'> }): MemberMethods => ({
  memberList: async (call = {}) => {
    const linearizable = call.linearizable ?? true;
    const response = await retryRead(readCall({ ...call, requireLeader: linearizable }), (attempt) =>
      deps.transport.unary(Cluster.method.memberList, { linearizable }, attempt),
    );
    return response.members.map(toMember);
  },

  memberAddLearner: async (peerUrl, call) => {
    const response = await deps.transport.unary(
      Cluster.method.memberAdd,
      { peerURLs: [peerUrl], isLearner: true },
      writeCall(call),
    );
    if (!response.member)
      throw new AppError('INTERNAL', { message: 'etcd added a member but did not return it in the response' });
    return toMember(response.member);
  },

  memberPromote: async (id, call) => {
    try {
      await deps.transport.unary(Cluster.method.memberPromote, { ID: id }, writeCall(call));
      return true;
    } catch (error) {
      if (isEtcdFailure(error, 'learner-behind')) return false;
      // Every voter runs the promotion loop, so another voter may have promoted the member already.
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
