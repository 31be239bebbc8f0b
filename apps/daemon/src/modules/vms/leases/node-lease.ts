/**
 * Renews HA claims, and moves the claims of a node to one shared etcd lease, the node lease. A renewal needs one read
 * and one keep-alive. It writes nothing and does not use the resource cache. DESIGN.md explains why moves are safe.
 * A claim with an arbiter is never moved. Its renewal keeps the node's liveness key instead, for which a takeover waits.
 */

import { randomUUID } from 'node:crypto';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import type { Grant, ProcessRef } from '@quorate/core/vms/claims';
import type { KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';
import { getLivenessKey } from '../../resources/definitions/node';
import { CLAIMS, claimCodec, unchanged } from './claims-store';

type Deps = Pick<ServiceContext, 'clusterSettings' | 'config' | 'etcd' | 'logger' | 'signal'>;
/** The node that sent a request. */
export type Requester = { readonly node: string; readonly signal: AbortSignal };
type RenewedClaim = Grant & { readonly id: string; readonly kv: KeyValue };
/** What one renewal has read and kept alive. `nodeLease` is null if the node has no node lease. */
type Renewal = {
  readonly claims: readonly RenewedClaim[];
  readonly nodeLease: { readonly kv: KeyValue; readonly ttlSeconds: number } | null;
};

const NODE_LEASES = keysForKind('compute/node-leases');
/**
 * `ids` lists the VMs whose claims were moved to the lease. `by` distinguishes one write from another. `ttlSeconds` is
 * the requested TTL, which etcd raises if it is below etcd's minimum.
 */
// @stored etcd/compute/node-leases
export const nodeLeaseCodec = createCodec(
  z.object({ v: z.literal(1), ids: z.array(z.string()), by: z.string(), ttlSeconds: z.number() }),
);

const toGrant = ({ ttlSeconds, arbitration }: Grant): Grant => ({ ttlSeconds, ...(arbitration && { arbitration }) });

/** Creates the renewal operations of one replica. */
export const createNodeLeases = (deps: Deps) => {
  const { logger, signal } = deps;
  const movingNodes = new Set<string>();

  return {
    /** Renews one claim. Returns null if the process has no valid claim, or if an arbitrated claim's node is not alive. */
    renewOne: async (process: ProcessRef, requester: Requester): Promise<Grant | null> =>
      (await renewClaims(deps, [process], requester)).claims.map(toGrant)[0] ?? null,
    /** Renews the claims of all processes of a node, and returns the valid ones. */
    renewAll: async ({ processes }: { readonly processes: readonly ProcessRef[] }, requester: Requester) => {
      const { node } = requester;
      const renewal = await renewClaims(deps, processes, requester);
      const leased = renewal.claims.filter(({ arbitration }) => arbitration === undefined);
      if (leased.length > 0 && !movingNodes.has(node)) {
        movingNodes.add(node);
        // The response does not wait, so that VMs keep running while etcd is full or slow to write.
        void moveToNodeLease(deps, { ...renewal, claims: leased }, { node, signal })
          .catch((error: unknown) => logger.debug({ node, chain: errorChain(error) }, 'failed to move HA claims'))
          .finally(() => movingNodes.delete(node));
      }
      return { renewed: renewal.claims.map((claim) => ({ id: claim.id, ...toGrant(claim) })) };
    },
  };
};

/**
 * Reads the claims of the processes and renews their leases. The read comes first, because a linearizable read shows
 * that the etcd leader that renews the leases has not been deposed.
 */
const renewClaims = async (
  { config, etcd }: Deps,
  processes: readonly ProcessRef[],
  { node, signal }: Requester,
): Promise<Renewal> => {
  const keys = [NODE_LEASES.getKey(node), getLivenessKey(node), ...processes.map(({ id }) => CLAIMS.getKey(id))];
  const then = keys.map((key): Op => ({ kind: 'get', key }));
  const { gets } = await confirmedRead(etcd, () => etcd.txn({ compares: [], then }, { signal }));
  const [storedNodeKv = null, livenessKv, ...claimKvs] = gets;
  const held = processes.flatMap(({ id, run }, index): (Omit<RenewedClaim, 'ttlSeconds'> & { leases: bigint[] })[] => {
    const kv = claimKvs[index];
    const claim = kv && tryDecode(claimCodec, kv);
    if (!kv || claim?.node !== node || claim.run !== run) return [];
    if (claim.arbiter === undefined) return [{ id, kv, leases: [kv.lease] }];
    if (!livenessKv) return [];
    return kv.lease === 0n
      ? [{ id, kv, leases: [livenessKv.lease], arbitration: 'active' }]
      : [{ id, kv, leases: [livenessKv.lease, kv.lease], arbitration: 'pending' }];
  });
  if (held.length === 0) return { claims: [], nodeLease: null };

  // The node lease is renewed even if no claim is attached to it yet, because a delayed move may still attach one.
  const nodeKv = held.some(({ arbitration }) => arbitration === undefined) ? storedNodeKv : null;
  const leases = new Set([...held.flatMap((claim) => claim.leases), ...(nodeKv === null ? [] : [nodeKv.lease])]);
  const keepAlive = async (lease: bigint) =>
    [lease, (await etcd.leaseKeepAliveOnce(lease, { signal })).ttlSeconds] as const;
  const ttls = new Map(await Promise.all([...leases].map(keepAlive)));
  const nodeLease = nodeKv && { kv: nodeKv, ttlSeconds: ttls.get(nodeKv.lease) ?? 0 };
  // The agent retries after this error, and the next read no longer finds the lease.
  if (nodeLease?.ttlSeconds === 0)
    throw new AppError('TIMEOUT', {
      message: `host ${node} did not reach the control plane within the HA failover delay`,
    });
  // A node gets no more than this replica grants, and no more than the lease to which its claims may be moved.
  const limitSeconds = Math.min(config.node.lease / 1_000, nodeLease?.ttlSeconds ?? Number.POSITIVE_INFINITY);
  const claims = held.map((claim) => ({
    ...claim,
    ttlSeconds: Math.min(limitSeconds, ...claim.leases.map((lease) => ttls.get(lease) ?? 0)),
  }));
  return { claims: claims.filter(({ ttlSeconds }) => ttlSeconds > 0), nodeLease };
};

/**
 * Attaches the renewed claims to the node lease. The node lease is replaced first if its TTL is not the longest lease that
 * a node may hold, or if it may hold a claim that the node no longer renews. Such a claim then expires with the old lease. After
 * a conflict, the next renewal tries again.
 */
const moveToNodeLease = async (
  { clusterSettings, etcd }: Deps,
  { claims, nodeLease }: Renewal,
  { node, signal }: Requester,
): Promise<void> => {
  const key = NODE_LEASES.getKey(node);
  const ids = new Set(claims.map(({ id }) => id));
  const { longestMs, isConfirmed } = clusterSettings.getLease();
  if (!isConfirmed) return;
  const ttlSeconds = longestMs / 1_000;
  const putNodeLease = (lease: bigint, attachedIds: string[]): Op => {
    return {
      kind: 'put',
      key,
      value: nodeLeaseCodec.encode({ v: 1, ids: attachedIds, by: randomUUID(), ttlSeconds }),
      lease,
    };
  };
  const replaceNodeLease = async (): Promise<Pick<KeyValue, 'key' | 'lease' | 'modRevision'> | null> => {
    const lease = await grantLease({ etcd }, ttlSeconds, { signal });
    const compares = [unchanged({ key, modRevision: nodeLease?.kv.modRevision ?? 0n })];
    const result = await commit({ etcd }, { compares, then: [putNodeLease(lease, [])] }, { signal });
    // A renewal that did not see this lease was requested before the commit, so this keep-alive outlasts its deadline.
    if (!result.ok || (await etcd.leaseKeepAliveOnce(lease, { signal })).ttlSeconds === 0) return null;
    return { key, lease, modRevision: result.revision };
  };

  const stored = nodeLease && tryDecode(nodeLeaseCodec, nodeLease.kv);
  const isReusable = nodeLease !== null && stored?.ttlSeconds === ttlSeconds && stored.ids.every((id) => ids.has(id));
  const target = isReusable ? nodeLease.kv : await replaceNodeLease();
  const moved = claims.map(({ kv }) => kv).filter(({ lease }) => lease !== target?.lease);
  // If `node.lease` was raised before the target was published, the node may have received the longer lease.
  if (target === null || moved.length === 0 || clusterSettings.getLease().longestMs > longestMs) return;
  const puts = moved.map((kv): Op => ({ kind: 'put', key: kv.key, value: kv.value, lease: target.lease }));
  await commit(
    { etcd },
    { compares: [target, ...moved].map(unchanged), then: [putNodeLease(target.lease, [...ids]), ...puts] },
    { signal },
  );
};
