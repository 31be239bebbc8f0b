/**
 * Replicas with the real VM service and job queue on a real etcd, and fake nodes that are linked to them over the real
 * wire protocol. A fake node runs no QEMU: a VM counts as running once the cluster has granted its lease.
 */
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { createLinks } from '@quorate/agent/client/links';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import { claimAsks } from '@quorate/core/compute/claims';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { ProcessState, VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createOutwardGate } from '@quorate/kit/outward-gate';
import { onTestFinished } from 'vitest';
import { createEventsStore } from '../../../../platform/events/store';
import { createJobsEngine } from '../../../jobs/queue/engine';
import { createJobMaker } from '../../../jobs/queue/job-maker';
import { createJobsService } from '../../../jobs/queue/jobs-service';
import type { Neighbours, VmsHere } from '../deps';
import { openVmsRoom } from '../service';

export const SHARED_POOL = { name: 'nas', type: 'dir', path: '/srv/nas' } as const;
/** Longer than any test, so that a lease ends only when the test ends it. */
export const LEASE_SECONDS = 120;

type KeptVm = { readonly spec: VmSpec; readonly fence: string; state: ProcessState };
export type FakeNode = {
  readonly name: string;
  isAlive: boolean;
  memoryBytes: number;
  readonly vms: Map<string, KeptVm>;
};

export const fakeNode = (name: string): FakeNode => ({ name, isAlive: true, memoryBytes: 2 ** 32, vms: new Map() });

type ReplicaOptions = {
  readonly nodes: readonly FakeNode[];
  /** Above 1, the cluster has been restored or recovered. */
  readonly generation?: number;
  /** Runs after a task has been planned and before its transaction. */
  readonly beforeCommit?: () => Promise<unknown>;
};

/** Starts a replica that stops with the test. */
export const startReplica = (etcd: EtcdClient, { nodes, generation = 1, beforeCommit }: ReplicaOptions) => {
  const stopping = new AbortController();
  const { signal } = stopping;
  setMaxListeners(0, signal);
  let skippedMs = 0;
  const clock = {
    ...systemClock,
    now: () => systemClock.now() + skippedMs,
    monotonic: () => systemClock.monotonic() + skippedMs,
  };
  const gate = createOutwardGate();
  gate.set(true);
  const events = createEventsStore(etcd);
  const name = `replica-${randomUUID().slice(0, 8)}`;
  const toPut: VmsHere['events']['toPut'] = (event) =>
    events.toPut({
      v: 1,
      id: createEventId(clock.now()),
      event_src_id: name,
      at: new Date(clock.now()).toISOString(),
      ...event,
    });
  const here = {
    ...{ etcd, clock, gate, generation, signal },
    config: ConfigSchema.parse({ node: { lease: `${LEASE_SECONDS}s` } }),
    events: { toPut, record: () => undefined },
    failpoint: () => undefined,
    logger: silentLogger,
    observer: { feed: { get: () => ({ members: [] }) } },
    untilServing: async () => undefined,
  };

  const replica = createLinks({ signal });
  let commitAttempts = 0;
  const prepare: typeof maker.prepare = async (job, by) => {
    const prepared = await maker.prepare(job, by);
    await beforeCommit?.();
    return { ...prepared, enqueue: (guard) => prepared.enqueue(guard).finally(() => (commitAttempts += 1)) };
  };
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal },
    { replica: name, concurrency: 4, ttlSeconds: 60, kinds: [] },
  );
  const jobs = createJobsService({ etcd, clock: systemClock, engine, replica: name });
  const maker = createJobMaker({ engine, service: jobs, etcd, clock: systemClock });
  const neighbours = {
    fencing: { raiseAbove: async () => 0n },
    ...inventoryOf(nodes),
    links: replica.links,
    queue: { maker: { prepare }, jobs },
  };
  const service = openVmsRoom(here as unknown as VmsHere, neighbours as unknown as Neighbours);
  engine.registerKinds(service.kinds);
  const stopWork = new AbortController();
  const working = engine.work(gate.pass(stopWork.signal));
  const agents = new Map(nodes.map((node) => [node.name, linkNode(node, replica)]));

  onTestFinished(async () => {
    stopWork.abort();
    await working;
    stopping.abort(new AppError('STOPPING', { message: 'the test is over' }));
    await Promise.all([...agents.values()].map((agent) => agent.close()));
  });
  const agentOf = (node: string) => {
    const agent = agents.get(node);
    if (agent === undefined) throw new Error(`${node} is not connected to this replica`);
    return agent.here;
  };
  return {
    vms: service.vms,
    /** How many transactions that create a task this replica has tried, whether or not they were applied. */
    commitAttempts: () => commitAttempts,
    /** Advances this replica's clock. etcd's leases are not affected. */
    skipTime: (ms: number): void => {
      skippedMs += ms;
    },
    /** Takes or renews a lease on behalf of a node. */
    hold: (node: string, input: { readonly id: string; readonly run: string; readonly isHeld: boolean }) =>
      agentOf(node).ask(claimAsks.hold, input, signal),
    release: (node: string, input: { readonly id: string; readonly run: string }) =>
      agentOf(node).ask(claimAsks.release, input, signal),
  };
};

/** What the node, pool and network services would report. Every node has the shared pool. */
const inventoryOf = (nodes: readonly FakeNode[]) => ({
  nodes: async () =>
    nodes.map(({ name, isAlive, memoryBytes }) => ({
      name,
      isAlive,
      memoryBytes,
      state: isAlive ? 'ready' : 'not-ready',
      qemuVersion: '7.2.0',
    })),
  pools: {
    usable: async () => [
      { place: SHARED_POOL, isShared: true, nodes: nodes.map(({ name }) => ({ node: name, freeBytes: null })) },
    ],
  },
  networks: { planNics: async () => [], lacks: async () => null, places: async () => [] },
});

const linkNode = (node: FakeNode, replica: ReturnType<typeof createLinks>) => {
  const agent = linkInMemory({ node: node.name, replica });
  const { handle, ask } = agent.here;
  const requireAlive = (): void => {
    if (!node.isAlive) throw new AppError('NODE_UNREACHABLE', { message: `${node.name} is down` });
  };
  const statusOf = ({ spec, state }: KeptVm) => ({
    id: spec.id,
    state,
    since: '',
    pid: null,
    detail: null,
    isRestartNeeded: false,
  });
  handle(vmCalls.list, async () => {
    requireAlive();
    return { vms: [...node.vms.values()].map(statusOf) };
  });
  handle(vmCalls.specs, async () => {
    requireAlive();
    return { vms: [...node.vms.values()].map((vm) => ({ spec: vm.spec, status: statusOf(vm), fence: vm.fence })) };
  });
  handle(volumeCalls.create, async () => ({}));
  handle(vmCalls.undefine, async ({ id }) => {
    node.vms.delete(id);
    return {};
  });
  handle(vmCalls.start, async ({ id, spec, fence }, { signal }) => {
    requireAlive();
    await ask(claimAsks.hold, { id, run: `run-${fence}`, isHeld: false }, signal);
    const vm: KeptVm = { spec, fence, state: 'running' };
    node.vms.set(id, vm);
    return statusOf(vm);
  });
  return agent;
};
