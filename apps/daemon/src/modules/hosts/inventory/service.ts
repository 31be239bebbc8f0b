/** Lists the hosts. The leader stores their reports, and every replica derives health checks from them. */

import { isDeepStrictEqual } from 'node:util';
import type { Host, ListHostsOutput, ListHostUpdatesOutput } from '@quorate/core/api/hosts';
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { getHostState } from '@quorate/core/hosts/host-state';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import pMap from 'p-map';
import type { ServiceContext } from '../../../platform/context';
import { keysForKind } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { type Stored, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { HostCalls } from '../../nodes/host-service/calls';
import {
  type ClusterHost,
  findHost,
  getRunningVersion,
  type ListClusterHosts,
} from '../../nodes/host-service/cluster-hosts';
import { createReportsStore, type HostRecord } from '../../nodes/host-service/reports';
import { findHostProblems } from './problems';

type InventoryContext = Pick<ServiceContext, 'clock' | 'etcd' | 'logger' | 'observer' | 'signal' | 'untilServing'>;
type InventoryDeps = {
  readonly calls: HostCalls;
  readonly listHosts: ListClusterHosts;
  readonly publishProblems: (problems: Partial<PublishedFacts>) => void;
};
type Observation = Pick<HostRecord, 'report' | 'problem'>;

const TICK_MS = 10_000;
const OBSERVE_INTERVAL_MS = 60_000;
const CONCURRENT_OBSERVATIONS = 8;
/** A page must not wait long for a host, because the stored report can be shown instead. */
const LIVE_TIMEOUT_MS = 5_000;
const KEEP_DEPARTED_MS = 30 * 86_400_000;
const MAX_PROBLEM_LENGTH = 300;
const NO_SERVICE = 'the host service has not reported yet, or does not run, as in a container';

/** Starts the loops. The functions that take a name throw `NOT_FOUND` for an unknown host. */
export const startInventory = (context: InventoryContext, deps: InventoryDeps) => {
  const { calls, listHosts } = deps;
  const store = createReportsStore(context.etcd);
  const { prefix } = keysForKind('hosts/reports');
  const mirror = createMirror(context.etcd, { prefix, pageSize: 100, keep: (kv) => tryDecode(store.codec, kv) });
  const readRecords = async (signal: AbortSignal): Promise<ReadonlyMap<string, HostRecord>> =>
    new Map((await mirror.read(signal)).flatMap((record) => (record ? [[record.name, record] as const] : [])));

  const observe = (name: string, signal: AbortSignal): Promise<Observation> =>
    calls(name)
      .call('observe', {}, signal)
      .then(
        (report) => ({ report, problem: null }),
        (error: unknown) => {
          signal.throwIfAborted();
          const message = toAppError(error).message.slice(0, MAX_PROBLEM_LENGTH);
          return { report: null, problem: { message, isFailure: !isAppError(error, 'HOST_NOT_MANAGED') } };
        },
      );
  const refresh = async (name: string, signal: AbortSignal): Promise<Observation> => {
    const observed = await observe(name, signal);
    await saveObservation(context, { name, ...observed }, signal);
    return observed;
  };
  startObserving(context, { ...deps, observe, readRecords });

  const publish = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    const records = await readRecords(signal);
    const online = records.size === 0 ? [] : (await listHosts(signal)).filter(({ isOnline }) => isOnline);
    deps.publishProblems(findHostProblems(online.flatMap(({ name }) => records.get(name) ?? [])));
  };
  const { logger, observer, signal } = context;
  runLoop({ name: 'host-health', everyMs: TICK_MS, pause: { until: observer.changes }, signal, logger, run: publish });

  return {
    /** Returns the stored records by name, including those of hosts that have recently left the cluster. */
    readRecords,
    /** Asks a host for its report and stores it. Call this after changing a host. A host's failure is not an error. */
    refresh,
    api: {
      list: async (signal: AbortSignal): Promise<ListHostsOutput> => {
        const [hosts, records] = await Promise.all([listHosts(signal), readRecords(signal)]);
        return { items: hosts.map((host) => describeHost(host, records.get(host.name))) };
      },
      /** Asks the host for a new report, and falls back to the stored one. */
      get: async (name: string, signal: AbortSignal): Promise<Host> => {
        const host = findHost(await listHosts(signal), name);
        const stored = (await readRecords(signal)).get(name);
        const live = host.isOnline ? await observe(name, withTimeout(signal, LIVE_TIMEOUT_MS)).catch(() => null) : null;
        return describeHost(host, live ? { ...live, report: live.report ?? stored?.report ?? null } : stored);
      },
      /** Unlike `get`, this also works for the read-only hosts of the lab. */
      getNetwork: async (name: string, signal: AbortSignal) => {
        findHost(await listHosts(signal), name);
        return calls(name).call('observeNetwork', {}, signal);
      },
      listUpdates: async (name: string, signal: AbortSignal): Promise<ListHostUpdatesOutput> => {
        findHost(await listHosts(signal), name);
        return { name, ...(await calls(name).call('listUpdates', {}, signal)) };
      },
    },
  };
};
export type Inventory = ReturnType<typeof startInventory>;

const describeHost = (host: ClusterHost, observed: Observation | undefined): Host => {
  const { name, member, node, isOnline } = host;
  const problem = observed === undefined ? NO_SERVICE : (observed.problem?.message ?? null);
  return {
    name,
    isReplica: member !== null,
    isNode: node !== null,
    isOnline,
    state: getHostState(host),
    quorateVersion: getRunningVersion(host),
    problem: isOnline ? problem : 'the host is offline',
    report: observed?.report ?? null,
  };
};

/** A failure keeps the last report. A host that has never had the service gets no record, so the lab writes nothing. */
const withObservation = (before: HostRecord | undefined, { name, report, problem }: Observation & { name: string }) =>
  before === undefined && report === null
    ? undefined
    : { v: 1 as const, name, report: report ?? before?.report ?? null, problem };

const saveObservation = async (
  { etcd }: InventoryContext,
  observed: Observation & { readonly name: string },
  signal: AbortSignal,
): Promise<void> => {
  const store = createReportsStore(etcd);
  const { getKey } = keysForKind('hosts/reports');
  const kv = await etcd.get(getKey(observed.name), { signal });
  const before = (kv && tryDecode(store.codec, kv)) ?? undefined;
  const value = withObservation(before, observed);
  // After a conflict, the other writer's report is at least as recent.
  if (value !== undefined && !isDeepStrictEqual(value, before))
    await store.replace(observed.name, { value, expected: kv?.modRevision ?? 0n }, { signal });
};

type ObserverDeps = InventoryDeps & {
  readonly observe: (name: string, signal: AbortSignal) => Promise<Observation>;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
};

/** Starts the loop in which the leader asks each host once a minute. */
const startObserving = (context: InventoryContext, { listHosts, observe, readRecords }: ObserverDeps): void => {
  const { clock, logger, observer } = context;
  const dueAt = new Map<string, number>();
  const failedOnce = new Set<string>();
  const observeHost = async (name: string, signal: AbortSignal): Promise<void> => {
    const observed = await observe(name, signal);
    // A single failure is usually a host or a service that is restarting, so the next tick decides.
    if (observed.problem?.isFailure && !failedOnce.has(name)) return void failedOnce.add(name);
    failedOnce.delete(name);
    // A failure can be caused by a link, and must not outlast its repair.
    if (!observed.problem?.isFailure) dueAt.set(name, clock.monotonic() + OBSERVE_INTERVAL_MS);
    await saveObservation(context, { name, ...observed }, signal);
  };
  const run = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    if (!observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    const hosts = await listHosts(signal);
    for (const { name, isOnline } of hosts) if (!isOnline) dueAt.delete(name);
    const due = hosts.filter(({ name, isOnline }) => isOnline && (dueAt.get(name) ?? 0) <= clock.monotonic());
    if (due.length === 0) return;
    await pMap(due, ({ name }) => observeHost(name, signal), { concurrency: CONCURRENT_OBSERVATIONS });
    const names = new Set(hosts.map(({ name }) => name));
    for (const name of (await readRecords(signal)).keys()) {
      if (names.has(name)) continue;
      dueAt.delete(name);
      const found = await createReportsStore(context.etcd).get(name, { signal });
      if (found !== null) await retireRecord(context, found, signal);
    }
  };
  const pause = { until: observer.changes, maxMs: OBSERVE_INTERVAL_MS / 2 };
  runLoop({ name: 'host-reports', everyMs: TICK_MS, pause, signal: context.signal, logger, run });
};

const retireRecord = async (
  { clock, etcd }: InventoryContext,
  { value, modRevision }: Stored<HostRecord>,
  signal: AbortSignal,
): Promise<void> => {
  if (value.leftAtMs === undefined) {
    const change = { value: { ...value, leftAtMs: clock.now() }, expected: modRevision };
    await createReportsStore(etcd).replace(value.name, change, { signal });
  } else if (clock.now() - value.leftAtMs > KEEP_DEPARTED_MS) {
    const key = keysForKind('hosts/reports').getKey(value.name);
    const compares = [{ kind: 'mod-revision', key, equals: modRevision } as const];
    await commit({ etcd }, { compares, then: [{ kind: 'delete', key }] }, { signal });
  }
};
