/**
 * Test helpers that start replicas with the real VM service and job queue on real etcd, and connect fake nodes over the
 * real wire protocol. A fake node runs no QEMU: a VM counts as running once the cluster has granted its lease.
 */

import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { omitIfUnchanged } from '@quorate/agent/client/copies-digest';
import { createLinks } from '@quorate/agent/client/links';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import { createStatusReporter } from '@quorate/agent/vms/status-reporter';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { X86_CAPABILITIES } from '@quorate/core/placement/testing/placement-cluster';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import type { ChangeResult } from '@quorate/core/vms/change-result';
import { toChangeError } from '@quorate/core/vms/change-result';
import { claimRequests, type ProcessRef } from '@quorate/core/vms/claims';
import { chooseSignedVm, type SignedVm } from '@quorate/core/vms/signed-vm';
import { isTransientError } from '@quorate/core/vms/transient-error';
import type { ProcessState, VmSpec, VmStatus } from '@quorate/core/vms/vm';
import { type DesiredVm, vmCalls, vmRequests } from '@quorate/core/vms/vm-calls';
import type { EtcdClient } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { createExternalGate } from '@quorate/kit/external-gate';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { onTestFinished } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import type { Parser } from '../../../platform/parsing/parser';
import { createResources } from '../../../platform/resources/resource-store';
import { createJobsEngine } from '../../jobs/queue/engine';
import { createJobFactory } from '../../jobs/queue/job-factory';
import { createJobsService } from '../../jobs/queue/jobs-service';
import { createProjectsService } from '../../projects/service';
import type { KnownPool } from '../../storage/pools/deps';
import { startVmsService } from '../service';
import type { VmsContext, VmsServiceDeps } from '../state/deps';
import { signVm } from '../state/vm-signature';
import { type FakeRestore, startFakeHold } from './fake-hold';
import { createFakeSettings, type FakeLease } from './fake-settings';
import { createFakeWriters, type FakeWriter } from './fake-writers';
import { observeCommits } from './observe-commits';

export const FAKE_CLUSTER_KEY = clusterKeyFromBytes(Buffer.alloc(32, 1));

export const SHARED_POOL = { name: 'nas', type: 'dir', path: '/srv/nas' } as const;
/** The lease TTL. It is longer than any test, so a lease ends only when the test revokes it. */
export const LEASE_SECONDS = 120;
const SAMPLE = {
  ...{ atMs: 0, cpuSeconds: 1, busyCpus: 0.25, memoryBytes: 2 ** 20 },
  ...{ diskReadBytes: 0, diskWrittenBytes: 0, networkReceivedBytes: 0, networkSentBytes: 0 },
};

type FakeVm = {
  readonly spec: VmSpec;
  readonly fence: string;
  state: ProcessState;
  isBooting?: boolean;
  isHostFault?: boolean;
  change?: ChangeResult;
  signed?: SignedVm | undefined;
};
export type FakeNode = FakeWriter & {
  /** When `isAlive` last changed, in ISO 8601 format. */
  since?: string;
  joinedAt?: string;
  memoryBytes: number;
  labels?: Record<string, string>;
  /** Reports the free space of the shared pool. Without it, the free space is unknown. */
  getFreeBytes?: () => number;
  /** Reports the use of a volume. Default: `closed`. */
  checkUse?: (volume: string) => 'missing' | 'open' | 'closed';
  onRemoveVolume?: (volume: string) => void;
  /** True if the node does not see the file locks of other hosts. */
  hasLocalLocks?: boolean;
  isOutsideSharedPool?: boolean;
  readonly vms: Map<string, FakeVm>;
  /** Runs before the node applies a desired state. If it throws, the change fails. */
  beforeApply?: ((desired: DesiredVm) => unknown) | undefined;
  /** Runs before the node resizes a disk, with the fencing token of the job. */
  beforeResize?: (fence: string) => unknown;
  /** Runs after the node has read its statuses, and before it responds with them. */
  afterList?: (() => Promise<void>) | undefined;
  /** Runs after the node has applied any call, and before it responds. */
  afterCall?: (call: unknown) => Promise<void>;
  /** Adds or replaces handlers when the node connects. */
  registerHandlers?: (agent: AgentContext) => void;
};

/** Creates a live fake node with 4 GiB of memory and no VMs. */
export const fakeNode = (name: string): FakeNode => ({
  ...{ name, isAlive: true, memoryBytes: 2 ** 32 },
  vms: new Map(),
});

type SignOptions = { readonly order?: bigint; readonly labels?: Record<string, string>; readonly projectId?: string };

/** Gives a node a running, signed VM. By default, the copy is newer than any record. */
export const runSignedVm = (
  node: FakeNode,
  spec: VmSpec,
  { order = 1_000_000n, labels, projectId }: SignOptions = {},
) => {
  const record = { v: 1, spec, metadata: { labels }, node: node.name, desired: 'running', task: null } as const;
  const signed = signVm(FAKE_CLUSTER_KEY, record, { order, projectId: projectId ?? null });
  const vm: FakeVm = { spec, fence: String(order), state: 'running', signed };
  node.vms.set(spec.id, vm);
  return vm;
};

type ReplicaOptions = FakeRestore & {
  readonly replicatedPool?: Awaited<ReturnType<VmsServiceDeps['readReplicatedPool']>>;
  /** Is added to the revisions in fencing tokens and signed copies. Default: 0. */
  readonly fenceOffset?: bigint;
  readonly nodes: readonly FakeNode[];
  /** The storage pools in addition to the shared pool. */
  readonly pools?: readonly KnownPool[];
  readonly generationSinceMs?: number;
  /** Runs after a task or a failover has been planned and before its transaction. */
  readonly beforeCommit?: () => Promise<unknown>;
  readonly backups?: object;
  readonly networks?: Partial<VmsServiceDeps['networks']>;
  readonly lease?: FakeLease;
  /** The failpoint at which the replica stops without releasing its jobs or its leases. */
  readonly diesAt?: string | undefined;
};

const createFailpoint = (diesAt: string | undefined, stopping: AbortController) => (point: string) => {
  if (point !== diesAt) return;
  stopping.abort(new AppError('STOPPING', { message: `the replica has died at ${point}` }));
  stopping.signal.throwIfAborted();
};

const createEventPut = (etcd: EtcdClient, replica: string, now: () => number): VmsContext['events']['toPut'] => {
  return (event) =>
    createEventsStore(etcd).toPut({
      v: 1,
      id: createEventId(now()),
      event_src_id: replica,
      subjectId: null,
      project: null,
      at: new Date(now()).toISOString(),
      ...event,
    });
};

/** Builds the service context of one replica. `skipTime` advances its clock. */
const createFakeContext = (etcd: EtcdClient, options: ReplicaOptions, stopping: AbortController) => {
  const { generation = 1, generationSinceMs = null, diesAt } = options;
  const { signal } = stopping;
  let skippedMs = 0;
  const skip = (read: () => number) => () => read() + skippedMs;
  const clock = { ...systemClock, now: skip(systemClock.now), monotonic: skip(systemClock.monotonic) };
  const gate = createExternalGate();
  gate.set(true);
  const name = `replica-${randomUUID().slice(0, 8)}`;
  const context = {
    ...{ etcd, clock, gate, generation, generationSinceMs, signal, clusterId: 'fake-cluster' },
    resources: createResources({ etcd, clock, background: { signal, logger: silentLogger } }),
    ...createFakeSettings(options.lease ?? { grantedSeconds: LEASE_SECONDS, longestSeconds: LEASE_SECONDS }),
    events: { toPut: createEventPut(etcd, name, clock.now), record: () => undefined },
    failpoint: createFailpoint(diesAt, stopping),
    logger: silentLogger,
    clusterKey: () => FAKE_CLUSTER_KEY,
    ...startFakeHold(etcd, options, signal),
  };
  const skipTime = (ms: number): void => {
    skippedMs += ms;
  };
  return { context, name, skipTime };
};

/** Starts a replica that stops with the test. */
export const startReplica = (etcd: EtcdClient, options: ReplicaOptions) => {
  const { nodes, beforeCommit, backups } = options;
  const stopping = new AbortController();
  const { signal } = stopping;
  setMaxListeners(0, signal);
  const { context, name, skipTime } = createFakeContext(etcd, options, stopping);
  const replica = createLinks({ signal });
  const commits = observeCommits(etcd, beforeCommit);
  const prepare: typeof jobFactory.prepare = (job, by) => commits.observeJob(jobFactory.prepare(job, by));
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger: silentLogger, random: Math.random, generation: context.generation, signal },
    { replica: name, concurrency: 8, ttlSeconds: 60, kinds: [] },
  );
  const jobs = createJobsService({ etcd, clock: systemClock, engine, replica: name });
  const jobFactory = createJobFactory({ engine, service: jobs, etcd, clock: systemClock });
  const services = {
    fencing: { raiseAbove: async () => options.fenceOffset ?? 0n },
    ...createFakeServices(options),
    writers: createFakeWriters(context, SHARED_POOL, options.nodes),
    links: replica.links,
    backups,
    startReconnectWait: () => () => false,
    readReplicatedPool: async () => options.replicatedPool ?? null,
    queue: { jobFactory: { ...jobFactory, prepare }, jobs },
  };
  const service = startVmsService(
    { ...context, etcd: commits.etcd } as unknown as VmsContext,
    services as unknown as VmsServiceDeps,
  );
  engine.registerKinds(service.kinds);
  const stopWork = new AbortController();
  const working = engine.work(context.gate.pass(stopWork.signal));
  const agents = new Map(nodes.map((node) => [node.name, linkNode(node, replica)]));
  const reconnected: ReturnType<typeof linkNode>[] = [];

  onTestFinished(async () => {
    stopWork.abort();
    await working;
    stopping.abort(new AppError('STOPPING', { message: 'the test is over' }));
    await Promise.all([...agents.values(), ...reconnected].map((agent) => agent.close()));
  });
  const getAgent = (node: string) => {
    const agent = agents.get(node);
    if (agent === undefined) throw new Error(`${node} is not connected to this replica`);
    return agent.context;
  };
  return {
    vms: service.vms,
    deps: service.deps,
    predictFailovers: service.predictFailovers,
    lostVms: service.lostVms,
    jobs,
    restoreHold: context.restoreHold,
    /** Resolves when the replica has died. */
    stopped: working,
    projects: createProjectsService(context as unknown as VmsContext),
    ...service.drains,
    /** Connects a node again, as after an outage. */
    reconnect: (node: FakeNode) => void reconnected.push(linkNode(node, replica)),
    metricsText: service.metricsText,
    /** Reports a state change that the guest or the watchdog has caused. */
    reportState: (node: string, status: VmStatus) =>
      getAgent(node).callReplica(vmRequests.statusChanged, { status }, signal),
    getStartTurns: (node: string, ids: string[]) => getAgent(node).callReplica(vmRequests.startTurns, { ids }, signal),
    checkStatuses: (node: string) => agents.get(node)?.reporter.check(),
    announce: (node: string, ids: string[]) => getAgent(node).callReplica(vmRequests.changed, { ids }, signal),
    /** How many transactions that create a task or fail over this replica has tried, whether or not they were applied. */
    commitAttempts: commits.count,
    /** Advances this replica's clock. etcd's leases are not affected. */
    skipTime,
    /** Takes or renews a lease on behalf of a node. */
    hold: (node: string, input: { readonly id: string; readonly run: string; readonly isHeld: boolean }) =>
      getAgent(node).callReplica(claimRequests.hold, input, signal),
    renew: (node: string, processes: ProcessRef[]) =>
      getAgent(node).callReplica(claimRequests.renew, { processes }, signal),
    release: (node: string, input: { readonly id: string; readonly run: string }) =>
      getAgent(node).callReplica(claimRequests.release, input, signal),
  };
};

/** Fakes the node, pool and network services. Every node has the shared pool. */
const createFakeServices = ({ nodes, pools: otherPools = [], networks }: ReplicaOptions) => ({
  parsing: { open: () => ({ parse: async <I, O>(parser: Parser<I, O>, input: I) => parser.parse(input) }) },
  reportUnmanaged: () => undefined,
  nodes: async () =>
    nodes.map(({ name, isAlive, since, memoryBytes, haProblem, labels = {}, joinedAt = '2020-01-01T00:00:00Z' }) => ({
      haUnsafePools: haProblem === undefined ? [] : [SHARED_POOL.name],
      ...{ name, labels, cpus: 4, isAlive, since, joinedAt, memoryBytes },
      state: isAlive ? 'ready' : 'not-ready',
      qemuVersion: '7.2.0',
      capabilities: [...X86_CAPABILITIES, 'tpm', 'isolation'],
    })),
  pools: {
    known: async () => {
      const supportsLocks = !nodes.some((node) => node.hasLocalLocks);
      const members = nodes.filter((node) => !node.isOutsideSharedPool);
      const shared = { place: SHARED_POOL, isShared: true, supportsLocks, nodes: members.map(({ name }) => name) };
      return [shared, ...otherPools];
    },
    findHaProblem: async (pool: { readonly nodes: readonly string[] }) =>
      nodes.find(({ name, haProblem }) => haProblem && pool.nodes.includes(name))?.haProblem ?? null,
    getFreeBytes: async (_pool: unknown, node: string) =>
      nodes.find(({ name }) => name === node)?.getFreeBytes?.() ?? null,
    pools: { list: async () => ({ items: [] }) },
    discardImports: async () => undefined,
  },
  networks: {
    planNics: async () => [],
    findServiceError: async () => null,
    getBridges: async () => ({ bridges: [], details: [] }),
    getNetworksByNode: async () => () => [],
    places: async () => [],
    ...networks,
  },
});

type AgentContext = ReturnType<typeof linkInMemory>['context'];
const observeCalls = (node: FakeNode, context: AgentContext): AgentContext => ({
  ...context,
  handle: (call, handler) => context.handle(call, (...args) => handler(...args).finally(() => node.afterCall?.(call))),
});

const linkNode = (node: FakeNode, replica: ReturnType<typeof createLinks>) => {
  const agent = linkInMemory({ node: node.name, replica });
  const { handle, callReplica } = observeCalls(node, agent.context);
  const requireAlive = (): void => {
    if (!node.isAlive) throw new AppError('NODE_UNREACHABLE', { message: `${node.name} is down` });
  };
  const toStatus = ({ spec, state, change, isBooting, isHostFault }: FakeVm) => ({
    ...{ isBooting, isHostFault },
    id: spec.id,
    change,
    state,
    since: '',
    pid: null,
    detail: null,
    isRestartNeeded: false,
  });
  const listStatuses = () => [...node.vms.values()].map(toStatus);
  const reporter = createStatusReporter(agent.context, listStatuses);
  handle(vmCalls.list, async (input) => {
    requireAlive();
    const response = reporter.list(input);
    await node.afterList?.();
    return response;
  });
  handle(vmCalls.counters, async () => ({ vms: [...node.vms.keys()].map((id) => ({ ...SAMPLE, id })) }));
  handle(vmCalls.specs, async ({ unlessDigest }) => {
    requireAlive();
    const vms = [...node.vms.values()].map((vm) => ({ ...vm, status: toStatus(vm) }));
    return omitIfUnchanged(vms, unlessDigest);
  });
  handle(vmCalls.storeSigned, async ({ vms }) => {
    requireAlive();
    for (const { id, signed } of vms) {
      const vm = node.vms.get(id);
      if (vm !== undefined) vm.signed = chooseSignedVm(vm.signed, signed);
    }
    return { skippedIds: vms.flatMap(({ id }) => (node.vms.has(id) ? [] : [id])) };
  });
  handle(volumeCalls.create, async () => ({}));
  handle(volumeCalls.checkUse, async ({ volume }) => ({ use: node.checkUse?.(volume.name) ?? 'closed' }));
  handle(volumeCalls.remove, async ({ volume }) => {
    node.onRemoveVolume?.(volume.name);
    return {};
  });
  for (const call of [vmCalls.define, vmCalls.apply])
    handle(call, async ({ id, spec, fence, signed }) => {
      const vm: FakeVm = { spec, fence, signed, state: node.vms.get(id)?.state ?? 'stopped' };
      node.vms.set(id, vm);
      return toStatus(vm);
    });
  handle(vmCalls.resizeDisk, async ({ id, fence }) => {
    await node.beforeResize?.(fence);
    return toStatus(node.vms.get(id) as FakeVm);
  });
  handle(vmCalls.revert, async () => {
    throw new AppError('NODE_UNREACHABLE', { message: `${node.name} did not finish the revert` });
  });
  handle(vmCalls.stop, async ({ id, fence }) =>
    toStatus(Object.assign(node.vms.get(id) as FakeVm, { state: 'stopped', fence })),
  );
  handle(vmCalls.undefine, async ({ id }) => {
    node.vms.delete(id);
    return {};
  });
  handle(vmCalls.start, async ({ id, spec, fence, signed }, { signal }) => {
    requireAlive();
    await callReplica(claimRequests.hold, { id, run: `run-${fence}`, isHeld: false }, signal);
    const vm: FakeVm = { spec, fence, signed, state: 'running' };
    node.vms.set(id, vm);
    return toStatus(vm);
  });
  handle(vmCalls.converge, async ({ vms }, { signal }) => {
    requireAlive();
    const hold = (process: ProcessRef) => callReplica(claimRequests.hold, { ...process, isHeld: false }, signal);
    for (const desired of vms) await converge(node, desired, hold);
    return { staleIds: [] };
  });
  node.registerHandlers?.({ ...agent.context, handle });
  return { ...agent, reporter };
};

/** Applies a desired state as an agent does. The claim of a stopped HA VM is left for the test to release. */
const converge = async (node: FakeNode, desired: DesiredVm, hold: (process: ProcessRef) => Promise<unknown>) => {
  const { id, spec, fence, signed, changeId, power } = desired;
  const { state = 'stopped', change } = node.vms.get(id) ?? {};
  if (change?.id === changeId && change.state !== 'retrying') return;
  try {
    await node.beforeApply?.(desired);
    if (spec.ha && power?.state === 'running' && state !== 'running') await hold({ id, run: `run-${fence}` });
    const applied = { id: changeId, state: 'applied', error: null } as const;
    node.vms.set(id, { spec, fence, signed, state: power?.state ?? state, change: applied });
  } catch (error) {
    const result =
      (spec.ha && !isTransientError(toAppError(error))) || power?.state === 'stopped' ? 'failed' : 'retrying';
    node.vms.set(id, {
      spec,
      fence,
      signed,
      state,
      change: { id: changeId, state: result, error: toChangeError(error) },
    });
  }
};
