/**
 * Simulates nodes for `npm run bench:fleet`, many in one process. Each node joins the cluster and runs the agent's own
 * dialer, dispatcher, claim service and status reporter over mutual TLS. It has no QEMU, storage or devices. The
 * benchmark declares the interface of this file in e2e/src/bench-fleet/simulator.ts.
 */

import { randomBytes } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { VM_METRICS } from '@quorate/core/api/history-metrics';
import { historyCalls } from '@quorate/core/history/wire';
import { parseInvitation } from '@quorate/core/join/invitation';
import { networkCalls } from '@quorate/core/networks/network-calls';
import { getEntryKey } from '@quorate/core/networks/network-state';
import type { NodeFacts } from '@quorate/core/nodes/node';
import { NODE_JOIN_PATH, NodeCertificateSchema, nodeCalls, nodeRequests } from '@quorate/core/nodes/node-wire';
import { X86_CAPABILITIES } from '@quorate/core/placement/testing/placement-cluster';
import { poolCalls, poolStreams, volumeCalls } from '@quorate/core/storage/pool-calls';
import { MINUTE_MS } from '@quorate/core/units';
import { QUORATE_VERSION } from '@quorate/core/version';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import { createReplicaClient } from '@quorate/host/replica-client';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { addSample, createSummary } from '@quorate/kit/metric-summary';
import {
  createSnapshot,
  EMPTY_SNAPSHOT,
  findDifferingBuckets,
  findEntry,
  listEntries,
  type Page,
  type Snapshot,
  updateSnapshot,
} from '@quorate/network/state/snapshot';
import { createCsr } from '@quorate/pki/csr';
import { generateKey } from '@quorate/pki/keys';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { AgentContext } from '../context';
import { createDialer, type Membership } from '../dialer';
import { createDispatcher } from '../dispatcher';
import { startSimulatedVms } from './simulated-vms';

type NodeOptions = {
  readonly name: string;
  readonly dir: string;
  readonly address: string;
  readonly memoryBytes: number;
};
/** The probe files in the directory that all simulated nodes share: the nodes' indexes by probe ID. */
type ProbeFiles = Map<string, readonly number[]>;
/** What all nodes share. `snapshots` has the states of networks by their digest. */
type Shared = { readonly probeFiles: ProbeFiles; readonly snapshots: Map<string, Snapshot> };

const FREE_DISK_BYTES = 2 ** 46;
const DEFAULT_HEARTBEAT_MS = 5_000;

/** Connects to the cluster of a node join token. Returns the function that joins and starts one node. */
export const createSimulator = async (invitationText: string, signal: AbortSignal) => {
  const { urls, token, caFingerprint } = parseInvitation(invitationText);
  const [url = ''] = urls;
  const { hostname, port } = new URL(url);
  const { caCertPem } = await fetchPinnedCa({ host: hostname, port: Number(port), fingerprint: caFingerprint, signal });
  const client = createReplicaClient(pinnedTlsOptions(caCertPem));
  signal.addEventListener('abort', () => client.close());
  const shared: Shared = { probeFiles: new Map(), snapshots: new Map() };

  return async ({ name, dir, address, memoryBytes }: NodeOptions) => {
    const facts: NodeFacts = {
      cpus: 64,
      memoryBytes,
      arch: process.arch,
      accel: 'kvm',
      qemuVersion: '10.0.0',
      quorateVersion: QUORATE_VERSION,
      capabilities: [...new Set([...X86_CAPABILITIES, 'overlay', 'firewall', 'isolation'] as const)],
      addresses: [address],
    };
    const { keyPem } = await generateKey();
    const body = { token, name, csrPem: await createCsr(keyPem, name), facts };
    const request = { url, method: 'POST', path: NODE_JOIN_PATH, body, schema: NodeCertificateSchema, signal } as const;
    const { certPem } = await client.call(request);
    const credentials = { certPem, keyPem, trustPem: caCertPem, generation: 1 };
    const membership: Membership = {
      credentials: async () => credentials,
      acceptGeneration: async () => undefined,
      onClusterInfo: async () => undefined,
    };
    return { name, ...startNode({ dir, facts, membership, urls, ...shared }, signal) };
  };
};

type JoinedNode = Shared & {
  readonly dir: string;
  readonly facts: NodeFacts;
  readonly membership: Membership;
  readonly urls: readonly string[];
};

const startNode = ({ dir, facts, membership, probeFiles, snapshots, urls }: JoinedNode, parentSignal: AbortSignal) => {
  const power = new AbortController();
  const signal = AbortSignal.any([parentSignal, power.signal]);
  const counters = { leaseRequests: 0, leaseRenewedAtMs: 0, selfFencedVms: 0, specsReadAtMs: 0, statusReadAtMs: 0 };
  const { handle, serve, dispatch } = createDispatcher({ clock, logger, signal });
  const dialer = createDialer({ clock, logger, signal }, { membership, dispatch });
  const callReplica: AgentContext['callReplica'] = async (request, input, callSignal) => {
    const isLeaseRequest = request.name.startsWith('claim.');
    if (isLeaseRequest) counters.leaseRequests += 1;
    const response = await dialer.callReplica(request, input, callSignal);
    if (isLeaseRequest) counters.leaseRenewedAtMs = clock.monotonic();
    return response;
  };
  handleHostCalls({ handle, serve }, facts, probeFiles);
  const knowsVm = handleNetworks(handle, snapshots);
  const vms = startSimulatedVms({ callReplica, clock, dir, handle, logger, signal }, counters);
  handleHistory(handle, vms.listRunning);
  let everyMs = DEFAULT_HEARTBEAT_MS;
  runLoop({
    name: 'heartbeat',
    everyMs: () => everyMs,
    jitter: 0,
    backoff: { baseMs: 500, maxMs: everyMs },
    wake: dialer.changes(),
    logger,
    signal,
    run: async (loopSignal) => {
      ({ everyMs } = await callReplica(nodeRequests.heartbeat, { facts }, loopSignal));
    },
  });
  dialer.dial(urls);
  return { ...vms, counters, knowsVm, powerOff: (): void => power.abort() };
};

/** Answers the calls about the host, its pools and its networks. Every pool is shared, and every write succeeds. */
const handleHostCalls = (
  { handle, serve }: Pick<AgentContext, 'handle' | 'serve'>,
  { memoryBytes }: NodeFacts,
  probeFiles: ProbeFiles,
): void => {
  const succeed = async () => ({});
  handle(nodeCalls.free, async () => ({ diskBytes: FREE_DISK_BYTES, memoryBytes }));
  handle(networkCalls.filter, succeed);
  handle(networkCalls.bridges, async () => ({ bridges: [], details: [] }));
  handle(seedCalls.create, succeed);
  handle(seedCalls.update, succeed);
  handle(volumeCalls.create, succeed);
  handle(poolCalls.mark, async () => ({ wasMarked: false }));
  handle(poolCalls.testGuestAccess, succeed);
  handle(poolCalls.space, async () => ({ freeBytes: FREE_DISK_BYTES, totalBytes: FREE_DISK_BYTES, volumes: 0 }));
  handle(poolCalls.witness, async ({ trial }) => ({
    seen: (probeFiles.get(trial) ?? []).map((part) => ({ part, isLocked: true })),
  }));
  serve(poolStreams.trial, async ({ trial, part }) => {
    probeFiles.set(trial, [...(probeFiles.get(trial) ?? []), part]);
    return new PassThrough();
  });
};

/** Reports as many metrics as an agent does, without the cost of sampling them. */
const handleHistory = (handle: AgentContext['handle'], listRunning: () => readonly { readonly id: string }[]): void => {
  const startMinute = Math.floor(clock.now() / MINUTE_MS);
  handle(historyCalls.recent, async ({ minutes }) => {
    const nowMs = clock.now();
    const currentMinute = Math.floor(nowMs / MINUTE_MS);
    const values = createSummary(VM_METRICS.length);
    addSample(
      values,
      VM_METRICS.map(() => 100 * Math.random()),
    );
    const load = values.toString('base64');
    const summaries = ['host', ...listRunning().map(({ id }) => id)].map((subject): [string, string] => [
      subject,
      load,
    ]);
    const length = Math.min(minutes, currentMinute - startMinute);
    return {
      nowMs,
      load,
      minutes: Array.from({ length }, (_, index) => ({ minute: currentMinute - length + index, summaries })),
    };
  });
};

/**
 * Confirms the states of networks like an agent. All nodes run in one process, so they share one snapshot for each
 * digest. Returns a function that says whether the node knows the first NIC of a VM.
 */
const handleNetworks = (handle: AgentContext['handle'], snapshots: Shared['snapshots']) => {
  const identity = { publicKey: randomBytes(32).toString('base64'), endpoint: { host: '192.0.2.1', port: 61_820 } };
  const states = new Map<string, Snapshot>();
  /** What each replica has sent last for each network. `pages` are not applied to `base` yet. */
  const views = new Map<string, { readonly digest: string; readonly base: Snapshot; readonly pages: Page[] }>();
  handle(networkCalls.report, async () => ({
    mode: 'kernel' as const,
    identity,
    networks: [...states].map(([network, { digest }]) => ({ network, digest, failure: null })),
  }));
  handle(networkCalls.state, async ({ network, sender, base, buckets, version: { digest }, isLast, put, remove }) => {
    const key = `${sender} ${network}`;
    const current = states.get(network) ?? EMPTY_SNAPSHOT;
    if (buckets !== undefined) {
      const missingBuckets = findDifferingBuckets(current, buckets);
      const outdated = listEntries(current, missingBuckets).map(([name]) => name);
      views.set(key, { digest, base: current, pages: [{ put: [], remove: outdated }] });
      return { isBaseKnown: true, isEnforced: false, missingBuckets };
    }
    const known = [views.get(key), { digest: current.digest, base: current, pages: [] }];
    const view = base === null ? { base: EMPTY_SNAPSHOT, pages: [] } : known.find((entry) => entry?.digest === base);
    if (view === undefined) return { isBaseKnown: false, isEnforced: false };
    const pages = [...view.pages, { put, remove }];
    views.set(key, { digest, base: view.base, pages });
    if (!isLast) return { isBaseKnown: true, isEnforced: false };
    const state = snapshots.get(digest) ?? pages.reduce<Snapshot>(applyPage, view.base);
    snapshots.set(digest, state);
    states.set(network, state);
    views.set(key, { digest, base: state, pages: [] });
    return { isBaseKnown: true, isEnforced: true };
  });
  handle(networkCalls.balancers, async () => ({ balancers: [] }));
  handle(networkCalls.findFreePort, async ({ ports }) => ({ port: ports[0] ?? null }));
  return ({ name, nics: [nic] }: VmSpec): boolean => {
    const key = getEntryKey({ type: 'member', vm: name, mac: nic?.mac ?? '', address: null, selectors: [] });
    return findEntry(states.get(nic?.network.name ?? '') ?? EMPTY_SNAPSHOT, key) !== undefined;
  };
};

const applyPage = (snapshot: Snapshot, { put, remove }: Page): Snapshot =>
  createSnapshot(
    put,
    updateSnapshot(
      snapshot,
      remove.map((key) => [key, undefined]),
    ),
  );
