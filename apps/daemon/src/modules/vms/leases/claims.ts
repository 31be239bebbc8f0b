/**
 * The cluster's side of HA claims, which ensure that a high-availability VM never runs twice. This file grants, renews
 * and releases claims for agents, and provides the checks that jobs run before the disks of an HA VM are opened.
 */

import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { claimRequests, Grant, ProcessRef } from '@quorate/core/vms/claims';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import type * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { awaitsNodes } from '../../../platform/restore-hold';
import { createHaSuspensionStore, isReplaced } from '../../resources/definitions/ha-suspension';
import { getLivenessTtlSeconds } from '../../resources/definitions/node';
import type { VmRecord, VmsStore } from '../../resources/definitions/vm';
import { createClaimsStore, type StoredClaim } from './claims-store';
import { createNodeLeases, type Requester } from './node-lease';

type Deps = Pick<
  ServiceContext,
  'clock' | 'clusterSettings' | 'config' | 'etcd' | 'gate' | 'generation' | 'logger' | 'restoreHold' | 'signal'
> & {
  readonly store: VmsStore;
};
type StoreDeps = Deps & {
  readonly claims: ReturnType<typeof createClaimsStore>;
  readonly nodeLeases: ReturnType<typeof createNodeLeases>;
};
type HoldRequest = z.output<typeof claimRequests.hold.input>;
/** The requester's own claim, and all claims of the VM. */
type HeldClaim = { readonly request: HoldRequest; readonly own: StoredClaim; readonly all: readonly StoredClaim[] };

export const createClaims = (deps: Deps) => {
  const { config, etcd, store } = deps;
  const nodeLeases = createNodeLeases(deps);
  const claims = createClaimsStore(etcd);
  const storeDeps = { ...deps, claims, nodeLeases };
  const previous = trackPreviousClaims(storeDeps);
  const { requirePreviousClaimsExpired } = previous;

  /** Returns the conditions for `take`, or null if the node may not acquire the VM's claim. */
  const checkAssigned = async ({ id, isHeld }: { id: string; isHeld: boolean }, { node, signal }: Requester) => {
    const stored = (await store.read(signal)).find('id', id)[0];
    const conditions = { precondition: stored && store.unchanged(stored.name, stored.modRevision) };
    // After a restore, every running guest keeps its claim, whatever the records say.
    if (stored?.value.node !== node) return isHeld && (await previous.isReclaimPeriod(signal)) ? conditions : null;
    // A process that is still within its deadline is itself the previous holder, so it does not have to wait.
    if (isHeld) return conditions;
    if (mustStayStopped(stored.value)) return null;
    await requirePreviousClaimsExpired(stored.name, signal);
    return conditions;
  };

  /** Acquires the claim of a process that has none. Returns null if the VM's claims must be read again. */
  const acquire = async (
    process: HoldRequest,
    stored: readonly StoredClaim[],
    requester: Requester,
  ): Promise<Grant | null> => {
    const { id, run, arbiter } = process;
    const { node, signal } = requester;
    if (process.hasLapsed) throw lapsedError(await previous.isReclaimPeriod(signal));
    const own = stored.find((claim) => !claim.isPin && claim.node === node);
    const { isHeld, holder } = findHolder(stored, process, node);
    // An undo or a recovery can return the claim of an earlier process on the same node.
    if (isHeld && own !== undefined && (await previous.isReclaimPeriod(signal)))
      return claims.remove(own.kv, signal).then(() => null);
    if (holder !== undefined && (!isHeld || own !== undefined)) throw heldByError(holder.node);
    const conditions = await checkAssigned({ id, isHeld }, requester);
    if (conditions === null) throw holder === undefined ? notAssignedError(node) : heldByError(holder.node);
    // Only one process can be within its deadline, but recovered data can have the claim of an earlier one.
    const isRival = holder?.isRival === false;
    const ttlSeconds = config.node.lease / 1_000;
    const request = { ...conditions, id, node, run, arbiter, ttlSeconds, isHeld, isRival };
    return (await claims.take(request, signal)) ? toLeasedGrant(deps, { ttlSeconds, arbiter }) : null;
  };

  /** Acquires or renews one claim. */
  const hold = async (request: HoldRequest, requester: Requester): Promise<Grant> => {
    for (;;) {
      const stored = await claims.getAll(request.id, requester.signal);
      const all = stored.filter(({ isPin }) => !isPin);
      const own = all.find((claim) => claim.node === requester.node);
      const grant = await (own?.run === request.run
        ? renewClaim(storeDeps, { request, own, all }, requester)
        : acquire(request, stored, requester));
      if (grant !== null) return grant;
    }
  };

  /**
   * Throws a retryable `VM_BUSY` while the VM may be running on a node other than `exceptNode`. This check is needed
   * because QEMU reads a disk's metadata when it opens the disk, before it has a claim.
   */
  const requireUnclaimed = async (
    { spec }: VmRecord,
    { exceptNode, signal }: { readonly exceptNode: string | null; readonly signal: AbortSignal },
  ): Promise<void> => {
    await requirePreviousClaimsExpired(spec.name, signal);
    const all = await claims.getAll(spec.id, signal);
    for (const { node } of all.filter(({ isPin }) => isPin))
      if (node !== exceptNode || isReplaced(await createHaSuspensionStore(etcd).readNode(node, signal)))
        throw mayStillRunError(spec.name, node, 'has not re-armed since HA was suspended');
    const holder = all.find(({ node }) => node !== exceptNode);
    if (holder?.arbiter !== undefined)
      throw mayStillRunError(spec.name, holder.node, 'keeps the VM until another host has taken it over in Ceph');
    if (holder !== undefined)
      throw vmBusyError(
        `VM ${spec.name} may still be running on host ${holder.node}, which will power it off within ${getLongestMs(deps) / 1_000} s unless it reconnects`,
      );
  };
  return {
    hold,
    renew: nodeLeases.renewAll,
    release: (process: ProcessRef, requester: Requester) => releaseClaim(claims, process, requester),
    ...previous,
    requireUnclaimed,
    list: claims.list,
    unclaimed: claims.unclaimed,
    isClaimed: async (id: string, signal: AbortSignal): Promise<boolean> =>
      (await claims.getAll(id, signal)).length > 0,
    changesAfter: claims.changesAfter,
  };
};
export type Claims = ReturnType<typeof createClaims>;

/** Returns the longest lease that a node may hold, which can exceed the one that this replica grants. */
const getLongestMs = ({ clusterSettings }: Deps): number => clusterSettings.getLease().longestMs;

/** Creates the checks for HA processes that an earlier generation has started, and that may have no claim here. */
const trackPreviousClaims = (deps: StoreDeps) => {
  const { claims, clock, gate, generation, signal: serviceSignal } = deps;
  const suspension = createHaSuspensionStore(deps.etcd);
  let gateOpenedAtMs = Number.POSITIVE_INFINITY;
  let isOpen = generation === 1;
  gate.opened(serviceSignal).then(
    () => {
      gateOpenedAtMs = clock.monotonic();
    },
    () => undefined,
  );

  /**
   * Returns true while the processes of an earlier generation may still request their claims. Restored or recovered
   * data does not list the claim holders, or even all nodes, so this lasts one full lease period, once per generation.
   * A disarmed process has no deadline, so the period also lasts until every node that may be disarmed has reported.
   */
  const isReclaimPeriod = async (signal: AbortSignal): Promise<boolean> => {
    // The hold is read first, because its review stores the permits of disarmed nodes before it ends.
    if (awaitsNodes(await deps.restoreHold.read(signal))) return true;
    if ((await suspension.listUnknownNodes(generation, signal)).length > 0) return true;
    isOpen ||= await claims.isOpen(generation, signal);
    if (isOpen) return false;
    // Until the cluster settings are read, a new host knows only the default lease, which can be too short.
    const { longestMs, isConfirmed } = deps.clusterSettings.getLease();
    if (!isConfirmed || clock.monotonic() - gateOpenedAtMs < longestMs) return true;
    await claims.open(generation, signal);
    isOpen = true;
    return false;
  };
  const havePreviousClaimsExpired = async (signal: AbortSignal): Promise<boolean> => !(await isReclaimPeriod(signal));
  const requirePreviousClaimsExpired = async (name: string, signal: AbortSignal): Promise<void> => {
    if (await havePreviousClaimsExpired(signal)) return;
    const [unknownNode] = await suspension.listUnknownNodes(generation, signal);
    throw unknownNode === undefined
      ? previousClaimsError(name, getLongestMs(deps) / 1_000)
      : mayStillRunError(name, unknownNode, 'has not reported since the cluster was restored or recovered');
  };

  return { isReclaimPeriod, havePreviousClaimsExpired, requirePreviousClaimsExpired };
};

/** A pinned process is running, even if its agent no longer knows that. Pins exclude only new processes. */
const findHolder = (stored: readonly StoredClaim[], process: HoldRequest, node: string) => {
  const isHeld =
    process.isHeld || stored.some((claim) => claim.isPin && claim.node === node && claim.run === process.run);
  return { isHeld, holder: stored.find(({ isPin }) => !isHeld || !isPin) };
};

/** A claim with an arbiter can lose its lease at any time, so its grant must not outlast the node's liveness key. */
const toLeasedGrant = ({ config }: Deps, { ttlSeconds, arbiter }: Pick<HoldRequest, 'arbiter'> & Grant): Grant =>
  arbiter === undefined
    ? { ttlSeconds }
    : { ttlSeconds: Math.min(ttlSeconds, Math.max(2, getLivenessTtlSeconds(config))), arbitration: 'pending' };

/** Renews the claim of a process, and changes its rule as requested. Returns null if the claim must be read again. */
const renewClaim = async (deps: StoreDeps, held: HeldClaim, requester: Requester): Promise<Grant | null> => {
  const { claims, config, nodeLeases } = deps;
  const { own, request } = held;
  const { signal } = requester;
  if (own.arbiter !== undefined && request.arbiter === undefined)
    return claims.removeArbiter(own, config.node.lease / 1_000, signal).then(() => null);
  const grant = own.isRival ? await renewRival(deps, held, signal) : await nodeLeases.renewOne(request, requester);
  // A denial would kill the process, and the node's next heartbeat makes the renewal possible.
  if (grant === null && own.arbiter !== undefined)
    throw new AppError('TIMEOUT', { message: `host ${own.node} has missed its heartbeats` });
  if (grant === null)
    throw new AppError('JOB_LEASE_LOST', { message: "the VM's host did not respond within the HA failover delay" });
  // Only a request that follows a grant shows that the node has recorded the process, and will release its claim.
  if (grant.arbitration !== 'pending' || own.isRival || !request.isHeld) return grant;
  return (await claims.removeLease(own.kv, signal)) ? { ...grant, arbitration: 'active' } : null;
};

/**
 * Renews a rival claim. The rival also gets the VM's claim once that is free. Returns null if the rival
 * claim has ended.
 */
const renewRival = async (deps: StoreDeps, { request: { id }, own, all }: HeldClaim, signal: AbortSignal) => {
  const { config, etcd, logger } = deps;
  const { node, run, arbiter } = own;
  const renewed = await etcd.leaseKeepAliveOnce(own.kv.lease, { signal });
  const ttlSeconds = Math.min(renewed.ttlSeconds, config.node.lease / 1_000);
  if (ttlSeconds === 0) return null;
  try {
    if (all.every(({ isRival }) => isRival))
      await deps.claims.take({ id, node, run, arbiter, ttlSeconds, isHeld: true }, signal);
  } catch (error) {
    // The lease is renewed, so the VM keeps running while etcd is full. The next renewal tries again.
    logger.debug({ id, chain: errorChain(error) }, 'failed to replace a rival HA claim');
  }
  return toLeasedGrant(deps, { ttlSeconds, arbiter });
};

const releaseClaim = async (
  claims: ReturnType<typeof createClaimsStore>,
  { id, run }: ProcessRef,
  { node, signal }: Requester,
): Promise<Record<string, never>> => {
  for (;;) {
    const found = (await claims.getAll(id, signal)).find((claim) => claim.node === node && claim.run === run);
    if (found === undefined) return {};
    await claims.remove(found.kv, signal);
  }
};

/** Returns true if the VM must not start. A superseded start call may still be on its way to the node. */
const mustStayStopped = ({ desired, task }: VmRecord): boolean =>
  desired === 'stopped' && (task === null || task.isDone || hasTaskTrait(task.kind, 'stopsVm'));

const notAssignedError = (node: string): AppError =>
  new AppError('JOB_LEASE_LOST', { message: `this VM must remain stopped or is not assigned to host ${node}` });

/** Restored data has no claims, so the process waits there. Ceph can still confirm it, and it then gets its claim back. */
const lapsedError = (isReclaimPeriod: boolean): AppError =>
  isReclaimPeriod
    ? new AppError('STARTING', { message: 'the cluster does not know yet where this VM runs' })
    : new AppError('JOB_LEASE_LOST', { message: 'the cluster has taken this VM over while it was paused' });

const previousClaimsError = (name: string, ttlSeconds: number): AppError =>
  vmBusyError(
    `the cluster was restored or recovered, so VM ${name} may still be running on another host for up to ${ttlSeconds} s`,
  );

const mayStillRunError = (name: string, node: string, reason: string): AppError =>
  new AppError('VM_BUSY', {
    message: `VM ${name} may still be running on host ${node}, which ${reason}`,
    hint: advice`Reconnect the host, or power it off and run ${step('confirm-host-off', node)}.`,
    data: { isFinal: false },
  });

const heldByError = (node: string): AppError => vmBusyError(`host ${node} may still be running this HA VM`);

const vmBusyError = (message: string): AppError =>
  new AppError('VM_BUSY', { message, hint: 'Retry after the HA failover delay has passed.', data: { isFinal: false } });
