/** Sends each connected node its network state, and registers the nodes and networks that the states need. */

import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import { networkCalls, networkRequests } from '@quorate/core/compute/network-calls';
import type { NetworkReport } from '@quorate/core/compute/network-report';
import type { ClusterNetworkState } from '@quorate/core/compute/network-state';
import { createDiffer } from '@quorate/core/compute/state-patch';
import { errorChain } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../../platform/context';
import { startReconciler } from '../../../platform/resources/reconciler';
import { commit } from '../../../platform/store/txn';
import { planRegistrations, planVnis } from './assignments';
import type { NetworkReports } from './reports';
import { createStateCache, type StateCacheContext } from './state-cache';

export type StateUpdatesContext = StateCacheContext &
  Pick<ServiceContext, 'logger' | 'signal' | 'untilServing'> & {
    readonly clock: Clock;
    readonly self: () => { readonly name: string };
  };
type Links = Pick<NodeLinks, 'call' | 'connectedNodes' | 'handle' | 'onConnected'>;
type GetState = (node: string) => ClusterNetworkState | null;

/** Changes within this time are sent together. The first change is sent immediately. */
const BATCH_MS = 200;
const SEND_TIMEOUT_MS = 15_000;
const RETRY_MS = 2_000;
/** A single failure is normal when a node restarts. */
const FAILURES_BEFORE_WARNING = 3;
/** The interval when nothing changes. Every change wakes the loop. */
const IDLE_MS = 3_600_000;
/** etcd limits the number of comparisons in a transaction. */
const NODES_PER_TRANSACTION = 60;

/** Starts the updates. They read nothing until a node has reported. */
export const startStateUpdates = (context: StateUpdatesContext, links: Links, reports: NetworkReports) => {
  const { etcd, generation, logger, signal } = context;
  const wake = coalesce(() => loop.wake(), { everyMs: BATCH_MS, signal });
  const cache = createStateCache(context, wake);
  /** Each report is registered once. Otherwise a replica with an outdated report would keep reverting a newer one. */
  const unregistered = new Map<string, NetworkReport['identity']>();
  let getState: GetState = () => null;
  const sender = createStateSender(context, links, (node) => (reports.get(node) ? getState(node) : null));
  const withLock = createMutex();

  /** Reads the states, and commits missing assignments. Returns true if nothing was left to assign. */
  const assignOnce = async (runSignal: AbortSignal): Promise<boolean> => {
    const states = await cache.read(runSignal);
    getState = states.getState;
    const nodes = cache.nodes.cache.all();
    const registrations = planRegistrations(
      nodes.map(({ value }) => value),
      unregistered,
      generation,
    );
    for (const { name } of nodes) if (!registrations.has(name)) unregistered.delete(name);
    const vnis = planVnis(cache.vnis.get(), states.overlayNetworks, generation);
    if (registrations.size === 0 && isDeepStrictEqual(vnis, cache.vnis.get())) return true;
    const batch = nodes.filter(({ name }) => registrations.has(name)).slice(0, NODES_PER_TRANSACTION);
    const guard = cache.vnis.replace(vnis);
    const compares = batch.map(({ name, modRevision }) => cache.nodes.unchanged(name, modRevision));
    const puts = batch.map(({ name, value }) => cache.nodes.put({ ...value, overlay: registrations.get(name) }));
    await commit(
      { etcd },
      { compares: [...guard.compares, ...compares], then: [...guard.then, ...puts] },
      { signal: runSignal },
    );
    return false;
  };
  const update = async (runSignal: AbortSignal): Promise<void> => {
    while (!(await withLock(() => assignOnce(runSignal), runSignal)));
  };

  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (!links.connectedNodes().some(reports.get)) return;
    await context.untilServing(runSignal);
    // A failed assignment, for example in a full database, must not hold back the other changes.
    await update(runSignal).finally(() => links.connectedNodes().forEach(sender.sendIfChanged));
  };
  const loop = runLoop({
    name: 'network-state',
    everyMs: IDLE_MS,
    backoff: { baseMs: BATCH_MS, maxMs: RETRY_MS },
    signal,
    logger,
    run,
  });

  reports.subscribe((node, report) => {
    if (report === undefined) return void unregistered.delete(node);
    const overlay = cache.nodes.cache.get(node)?.value.overlay;
    const isRegistered =
      overlay?.generation === generation && isDeepStrictEqual(report.identity ?? overlay.identity, overlay.identity);
    if (isRegistered) unregistered.delete(node);
    else unregistered.set(node, report.identity);
    if (isRegistered && sender.hasSent(node)) sender.sendRevision(node);
    else wake();
  });
  links.handle(networkRequests.refresh, async (_input, caller) => {
    if (!reports.get(caller.node)?.identity) await reports.fetch(caller.node);
    await update(caller.signal);
    await sender.sendNow(caller.node);
    return {};
  });
  return { getSendError: sender.getError };
};

/** Creates the functions that send patches. A slow node does not delay the others, and a failed update is retried. */
export const createStateSender = (context: StateUpdatesContext, links: Links, getState: GetState) => {
  const { logger, signal } = context;
  const diff = createDiffer();
  const sent = new Map<string, ClusterNetworkState>();
  const locks = new Map<string, ReturnType<typeof createMutex>>();
  const needsRevision = new Set<string>();
  const failures = new Map<string, { readonly count: number; readonly reason: string }>();

  const sendPatch = async (node: string): Promise<void> => {
    const state = getState(node);
    if (state === null) return void sent.delete(node);
    const base = sent.get(node);
    const patch = diff(base, state);
    const isRevisionWanted = needsRevision.delete(node);
    if (!patch.some(({ path }) => isRevisionWanted || path[0] !== 'revision'))
      // Keeping the new objects lets all nodes share the next comparison.
      return void sent.set(node, { ...state, revision: (base ?? state).revision });
    // If the call fails, it is unknown which state the node has.
    sent.delete(node);
    const update = { replica: context.self().name, baseRevision: base?.revision ?? null, patch };
    const { isBaseKnown } = await links.call({ node, call: networkCalls.state }, update, {
      signal: withTimeout(signal, SEND_TIMEOUT_MS),
    });
    if (isBaseKnown) sent.set(node, state);
    else if (base !== undefined) await sendPatch(node);
  };
  const send = (node: string): Promise<void> => {
    const withLock = locks.get(node) ?? createMutex();
    locks.set(node, withLock);
    return withLock(() => sendPatch(node), signal);
  };
  const reconcile = (node: string): Promise<number | undefined> =>
    send(node).then(
      () => void failures.delete(node),
      (err: unknown) => {
        if (!links.connectedNodes().includes(node)) return void failures.delete(node);
        const count = (failures.get(node)?.count ?? 0) + 1;
        failures.set(node, { count, reason: errorChain(err).join(': ') });
        const level = count === FAILURES_BEFORE_WARNING ? 'warn' : 'debug';
        logger[level]({ node, err }, 'failed to send the network state to a node; retrying');
        return RETRY_MS;
      },
    );
  const request = startReconciler(context, { name: 'network-state', concurrency: 64, reconcile });
  links.onConnected((node) => void sent.delete(node));

  return {
    /** Returns why the updates of a connected node keep failing, or undefined. */
    getError: (node: string): string | undefined => {
      const { count = 0, reason } = failures.get(node) ?? {};
      return count >= FAILURES_BEFORE_WARNING ? reason : undefined;
    },
    hasSent: (node: string): boolean => sent.has(node),
    sendIfChanged: request,
    /**
     * Also sends a state of which only the revision is new. Another replica may have sent a change, and failed before it
     * sent the reversal. A replica that saw both in one batch has no difference to send.
     */
    sendRevision: (node: string): void => {
      needsRevision.add(node);
      request(node);
    },
    /** Resolves when the node has the current state. */
    sendNow: (node: string): Promise<void> => {
      needsRevision.add(node);
      return send(node);
    },
  };
};
