/** Sends each connected node its network state, and registers the nodes and networks that the states need. */

import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import { networkRequests } from '@quorate/core/networks/network-calls';
import type { NetworkReport } from '@quorate/core/networks/network-report';
import { coalesce } from '@quorate/kit/coalesce';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../platform/context';
import { commit } from '../../platform/store/txn';
import { planRegistrations, planVnis } from './assignments';
import { createEnforcement } from './enforcement';
import type { NetworkReports } from './reports';
import { createStateCache, type StateCacheContext } from './state-cache';
import { createStateSender, type SenderContext } from './state-sender';

export type StateUpdatesContext = StateCacheContext & SenderContext & Pick<ServiceContext, 'untilServing'>;
type Links = Pick<NodeLinks, 'call' | 'connectedNodes' | 'handle' | 'onConnected'>;

/** Changes within this time are sent together. The first change is sent immediately. */
const BATCH_MS = 200;
const RETRY_MS = 2_000;
/** The interval when nothing changes. Every change wakes the loop. */
const IDLE_MS = 3_600_000;
/** etcd limits the number of comparisons in a transaction. */
const NODES_PER_TRANSACTION = 60;

/** Starts the updates. They read nothing until a node has reported. Returns the VNIs and the enforcement. */
export const startStateUpdates = (context: StateUpdatesContext, links: Links, reports: NetworkReports) => {
  const { etcd, generation, logger, signal } = context;
  const wake = coalesce(() => loop.wake(), { everyMs: BATCH_MS, signal });
  const cache = createStateCache(context, {
    onChange: wake,
    onWrite: (changes, writeNumber) => sender.noteWrite(changes, writeNumber),
  });
  /** Each report is registered once. Otherwise a replica with an outdated report would keep reverting a newer one. */
  const unregistered = new Map<string, NetworkReport['identity']>();
  const sender = createStateSender(context, {
    links,
    hasReported: (node) => reports.get(node) !== undefined,
    onChange: (network) => enforcement.noteChange(network),
  });
  const enforcement = createEnforcement(context, { links, sender, readStates: cache.read });
  const withLock = createMutex();

  /** Reads the states, and commits missing assignments. Returns true if nothing was left to assign. */
  const assignOnce = async (runSignal: AbortSignal): Promise<boolean> => {
    const states = await cache.read(runSignal);
    // A failed assignment, for example in a full database, must not hold back the other changes.
    sender.setStates(states);
    const nodes = cache.nodes.cache.all();
    const registrations = planRegistrations(
      nodes.map(({ value }) => value),
      unregistered,
      generation,
    );
    for (const { name } of nodes) if (!registrations.has(name)) unregistered.delete(name);
    const overlays = [...states.networks.values()].flatMap(({ config }) => (config.type === 'overlay' ? config : []));
    const vnis = planVnis(cache.vnis.get(), overlays, generation);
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
    await context.restoreHold.untilEnded(runSignal);
    await update(runSignal);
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
    if (sender.compareReport(node, report) || !isRegistered) wake();
  });
  links.handle(networkRequests.refresh, async ({ networks }, caller) => {
    await context.untilServing(caller.signal);
    if ((await context.restoreHold.read(caller.signal)) !== null) return {};
    if (!reports.get(caller.node)?.identity) await reports.fetch(caller.node);
    await update(caller.signal);
    await sender.sendNow(caller.node, networks);
    return {};
  });
  return { ...enforcement, getVnis: cache.vnis.get };
};
