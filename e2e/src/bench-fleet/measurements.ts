/** The measurements of the fleet benchmark. A duration is null if the awaited condition was not reached in time. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { securityGroupKind } from '@quorate/core/api/security-groups';
import { getEnforcementWarning } from '@quorate/core/networks/enforcement';
import type { VmSpec } from '@quorate/core/vms/vm';
import { limitWithCgroup, limitWithSignals } from '../harness/cpu-limit';
import { treeCpuMs } from '../harness/cpu-time';
import { toNewVm } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { type Fleet, LEASE_SECONDS, step, toFleetGroup, VM_MEMORY } from './fleet';
import type { SimulatedNode } from './simulator';

/** The lease is renewed six times within its TTL. */
export const RENEWAL_SECONDS = LEASE_SECONDS / 6;
export const PAGE_SIZE = 50;
export const CONCURRENT_CREATIONS = 100;
export const SLOW_REPLICA = { cpuShare: 0.1, seconds: 2 * LEASE_SECONDS };
const LIST_ROUNDS = { warmUp: 100, measured: 400 };
const NODE_LIST_ROUNDS = { warmUp: 5, measured: 30 };
const CREATE_ROUNDS = { warmUp: 5, measured: 25 };
/** The number of VMs that `measureFleet` creates. */
export const CREATED_VMS = CREATE_ROUNDS.warmUp + CREATE_ROUNDS.measured + CONCURRENT_CREATIONS;
/** Every periodic task of a replica with many VMs runs within this time, except for the metrics history. */
const IDLE_MS = 10_000;
const TIMEOUT_MS = 90_000;

const sum = <T>(items: readonly T[], getValue: (item: T) => number): number =>
  items.reduce((total, item) => total + getValue(item), 0);
const countRunning = (nodes: readonly SimulatedNode[]): number => sum(nodes, (node) => node.listRunning().length);
const countSelfFenced = ({ nodes }: Fleet): number => sum(nodes, ({ counters }) => counters.selfFencedVms);
const readCpuMs = ({ cluster }: Fleet): number => sum(cluster.replicas, (replica) => treeCpuMs(replica.pid() ?? -1));

/** Returns the seconds from `sinceMs` until the condition holds, or null after the timeout. */
const secondsUntil = (sinceMs: number, condition: () => boolean): Promise<number | null> =>
  waitFor(condition, { description: 'the measured condition', timeoutMs: TIMEOUT_MS }).then(
    () => (performance.now() - sinceMs) / 1_000,
    () => null,
  );

/** Returns the largest resident memory that a daemon has had since it started, in MiB. */
const readPeakMemoryMib = ({ cluster }: Fleet): number => {
  const statuses = cluster.replicas.map((replica) => readFileSync(`/proc/${replica.pid()}/status`, 'utf8'));
  return Math.max(...statuses.map((status) => Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1_024));
};

/** Runs `work`, and returns its duration and the CPU time of all daemons and etcd members, in milliseconds. */
export const measureCpu = async (fleet: Fleet, work: () => Promise<unknown>) => {
  const cpuBeforeMs = readCpuMs(fleet);
  const startedAtMs = performance.now();
  await work();
  return { wallMs: performance.now() - startedAtMs, cpuMs: readCpuMs(fleet) - cpuBeforeMs };
};

/** Returns the share of a CPU that the idle replicas use, and the lease requests that the nodes send meanwhile. */
const measureIdle = async (fleet: Fleet) => {
  const countRequests = () => sum(fleet.nodes, ({ counters }) => counters.leaseRequests);
  const requestsBefore = countRequests();
  const { cpuMs, wallMs } = await measureCpu(fleet, () => sleep(IDLE_MS));
  const renewalsPerSecond = ((countRequests() - requestsBefore) * 1_000) / wallMs;
  return { cpuShare: cpuMs / wallMs, renewalsPerSecond, nodes: fleet.nodes.length };
};

/** Creates a VM, waits until its node runs it, and returns its spec. */
const createVm = async ({ api, nodes }: Fleet, name: string): Promise<VmSpec> => {
  const task = (await api('POST', '/v1/vms', toNewVm(name, { memory: VM_MEMORY }))) as { node: string };
  const node = nodes.find((candidate) => candidate.name === task.node);
  const findRunning = () => node?.listRunning().find((spec) => spec.name === name);
  return waitFor(findRunning, { description: `VM ${name} to start`, timeoutMs: TIMEOUT_MS, everyMs: 10 });
};

const measureConcurrentCreations = async (fleet: Fleet) => {
  const startedAtMs = performance.now();
  const results = await Promise.allSettled(
    Array.from({ length: CONCURRENT_CREATIONS }, (_, index) => createVm(fleet, `concurrent-${index}`)),
  );
  const errors = results.flatMap((result) => (result.status === 'rejected' ? [String(result.reason)] : []));
  return {
    seconds: (performance.now() - startedAtMs) / 1_000,
    errors,
    lastVm: results.findLast((result) => result.status === 'fulfilled')?.value,
    nodesOverCapacity: fleet.nodes.filter((node) => node.listRunning().length > fleet.vmCapacity).length,
  };
};

/**
 * Restarts the first replica, and counts from the stop signal. A node is in sync once the replica has compared its VMs,
 * and the node knows `latestVm`.
 */
const measureRestart = async ({ cluster, nodes }: Fleet, latestVm: VmSpec | undefined) => {
  const replica = cluster.replica(0);
  const startedAtMs = performance.now();
  await replica.stop();
  const stoppedAtMs = performance.now();
  replica.start();
  const leasesSeconds = await secondsUntil(startedAtMs, () =>
    nodes.every(({ counters }) => counters.leaseRenewedAtMs > stoppedAtMs),
  );
  const isInSync = ({ counters, knowsVm }: SimulatedNode): boolean =>
    Math.min(counters.specsReadAtMs, counters.statusReadAtMs) > stoppedAtMs && (!latestVm || knowsVm(latestVm));
  return { leasesSeconds, syncSeconds: await secondsUntil(startedAtMs, () => nodes.every(isInSync)) };
};

/** Powers off the last node just after it has renewed its lease, which is the worst case for the failover time. */
const measureFailover = async ({ nodes }: Fleet) => {
  const lostNode = nodes.at(-1) as SimulatedNode;
  const otherNodes = nodes.slice(0, -1);
  const nowMs = performance.now();
  await secondsUntil(nowMs, () => lostNode.counters.leaseRenewedAtMs > nowMs);
  const lostIds = new Set(lostNode.listRunning().flatMap(({ id, ha }) => (ha ? [id] : [])));
  lostNode.powerOff();
  const expected = countRunning(otherNodes) + lostIds.size;
  const areRestarted = () =>
    countRunning(otherNodes) >= expected &&
    otherNodes.flatMap((node) => node.listRunning()).filter(({ id }) => lostIds.has(id)).length === lostIds.size;
  return { vms: lostIds.size, seconds: await secondsUntil(performance.now(), areRestarted) };
};

/** Changes the security group of all VMs, and returns the seconds until every node has confirmed the change. */
const measureRuleChange = async ({ api }: Fleet): Promise<number | null> => {
  const startedAtMs = performance.now();
  const isEnforced = (body: unknown) =>
    getEnforcementWarning(securityGroupKind.resourceSchema.parse(body).status) === null;
  const saved = await api('PUT', '/v1/security-groups/all', { spec: toFleetGroup(443) });
  const condition = async () => isEnforced(saved) || isEnforced(await api('GET', '/v1/security-groups/all'));
  return waitFor(condition, { description: 'the rule to be enforced', timeoutMs: TIMEOUT_MS }).then(
    () => (performance.now() - startedAtMs) / 1_000,
    () => null,
  );
};

/** Takes all measurements, one after the other. */
export const measureFleet = async (wholeFleet: Fleet) => {
  // A lost node would never confirm the change.
  const ruleSeconds = await step('rule changed', () => measureRuleChange(wholeFleet));
  // The failover goes next, so that etcd has removed the VMs' initial leases before the idle load is measured.
  const failover = await step('node lost', () => measureFailover(wholeFleet));
  const fleet = { ...wholeFleet, nodes: wholeFleet.nodes.slice(0, -1) };
  const idle = await step('idle', async () => {
    await sleep(RENEWAL_SECONDS * 1_000);
    return measureIdle(fleet);
  });
  /** Returns the CPU time of one call in milliseconds, without the CPU time of the idle cluster. */
  const measureCall = async (rounds: typeof LIST_ROUNDS, call: (round: number) => Promise<unknown>) => {
    for (let round = 0; round < rounds.warmUp; round += 1) await call(round);
    const { cpuMs, wallMs } = await measureCpu(fleet, async () => {
      for (let round = 0; round < rounds.measured; round += 1) await call(rounds.warmUp + round);
    });
    return (cpuMs - idle.cpuShare * wallMs) / rounds.measured;
  };
  const listVms = () => fleet.api('GET', `/v1/vms?limit=${PAGE_SIZE}`);
  const listCpuMs = await step('VMs listed', () => measureCall(LIST_ROUNDS, listVms));
  const listNodes = () => fleet.api('GET', '/v1/nodes');
  const nodeListCpuMs = await step('nodes listed', () => measureCall(NODE_LIST_ROUNDS, listNodes));
  const create = async (round: number): Promise<void> => {
    const spec = await createVm(fleet, `single-${round}`);
    // A replica announces new VMs to the other nodes in batches, and the last batch belongs to the cost too.
    if ([CREATE_ROUNDS.warmUp, CREATE_ROUNDS.warmUp + CREATE_ROUNDS.measured].includes(round + 1))
      await secondsUntil(0, () => fleet.nodes.every((node) => node.knowsVm(spec)));
  };
  const createCpuMs = await step('VMs created one by one', () => measureCall(CREATE_ROUNDS, create));
  const creations = await step('VMs created concurrently', () => measureConcurrentCreations(fleet));
  const memoryBeforeRestartMib = readPeakMemoryMib(fleet);
  const restart = await step('replica restarted', () => measureRestart(fleet, creations.lastVm));
  const memoryMib = Math.max(memoryBeforeRestartMib, readPeakMemoryMib(fleet));
  const stoppedVms = countSelfFenced(fleet);
  return {
    idle,
    listCpuMs,
    nodeListCpuMs,
    createCpuMs,
    creations,
    restart,
    failover,
    memoryMib,
    stoppedVms,
    ruleSeconds,
  };
};
export type FleetResult = Awaited<ReturnType<typeof measureFleet>>;

/**
 * Limits the first replica and its etcd to a tenth of a CPU for two lease periods. The nodes joined through this
 * replica, so most of them send their requests to it. Returns the number of VMs that were stopped.
 */
export const measureSlowReplica = async (fleet: Fleet): Promise<number> => {
  const replica = fleet.cluster.replica(0);
  const share = SLOW_REPLICA.cpuShare;
  const limit = limitWithCgroup(replica, share) ?? limitWithSignals(replica, { share, periodMs: 100 });
  try {
    await step('one replica limited', () => sleep(SLOW_REPLICA.seconds * 1_000));
  } finally {
    await limit.release();
  }
  return countSelfFenced(fleet);
};
