/** The leader's iteration that takes a faulty link, host or disk out of service, and returns it. See DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { findNetworkFaults } from '@quorate/core/nodes/network-faults';
import {
  type BypassView,
  describeBypass,
  hasStallingDisk,
  isFaulty,
  listOsdsToProbe,
  planBypass,
} from '@quorate/core/storage/bypass';
import type { Bypass } from '@quorate/core/storage/ceph';
import { withTimeout } from '@quorate/kit/abort';
import { listStalledVms } from '../../resources/definitions/stalled-vms';
import { createVmsStore } from '../../resources/definitions/vm';
import { isLeader, isTrusted, listNodes, type StorageDeps } from './deps';
import { type Ceph, type CephObserver, changeCeph } from './observe';
import { findStoragePool } from './pool';
import type { StorageRecord } from './store';

type Evidence = Pick<BypassView, 'areGuestsStalled' | 'faults' | 'probes'>;

const CALL_TIMEOUT_MS = 10_000;
/** A stall can end before the pings have shown its cause, so it counts for this long. */
const STALL_COUNTS_MS = 30_000;
const REASONS = {
  link: 'The link is faulty. The disks at its ends keep their copies, and the other hosts serve the guests',
  host: "Guests have stalled because of the host's storage link",
  disk: 'Guests have stalled because the disk is very slow',
} satisfies Record<Bypass['kind'], string>;

/**
 * Returns the iteration, which resolves to true if it has changed Ceph. `isUrgent` is true while a link that can need a
 * bypass has none. Ceph accepts one only at some moments while the link flaps.
 */
export const createBypassRound = (deps: StorageDeps, observer: CephObserver) => {
  const { clock } = deps;
  /** The bypass that this replica has applied as the leader, and when it last saw its fault, in monotonic time. */
  let applied: { readonly bypass: Bypass; faultyAtMs: number } | null = null;
  let stalledAtMs = Number.NEGATIVE_INFINITY;
  let isUrgent = false;
  const run = async (signal: AbortSignal): Promise<boolean> => {
    const observation = await observeAsLeader(deps, observer, signal);
    if (observation === null) {
      applied = null;
      isUrgent = false;
      return false;
    }
    const { ceph } = observation;
    const { state } = ceph;
    const current = state.bypass;
    const evidence = await collectEvidence(deps, observation, signal);
    if (evidence.areGuestsStalled) stalledAtMs = clock.monotonic();
    const areGuestsStalled = clock.monotonic() - stalledAtMs < STALL_COUNTS_MS;
    if (!isDeepStrictEqual(applied?.bypass, current)) applied = null;
    if (applied !== null && isFaulty(applied.bypass, evidence)) applied.faultyAtMs = clock.monotonic();
    const stableForMs = applied === null ? 0 : clock.monotonic() - applied.faultyAtMs;
    const bypass = planBypass({ ...evidence, areGuestsStalled, state, stableForMs, nowMs: clock.now() });
    isUrgent = applied === null && evidence.faults.some(({ fault }) => fault === 'loss');
    // Another leader can have been interrupted, so a new one applies the current bypass once more.
    if (bypass === current && (current === null || applied !== null)) return false;

    const change = { kind: 'setBypass', bypass } as const;
    const request = { ceph: { ...ceph, source: chooseSource(ceph, evidence) }, change };
    const isApplied = await changeCeph(deps, request, withTimeout(signal, CALL_TIMEOUT_MS)).finally(
      observer.invalidate,
    );
    if (!isApplied && bypass !== current) return false;
    applied = bypass && { bypass, faultyAtMs: clock.monotonic() };
    if (bypass === current) return false;
    recordChange(deps, { ...evidence, state }, bypass);
    return true;
  };
  return { run, isUrgent: () => isUrgent };
};

/** A host with a flapping link can report Ceph's state, and lose its connection in the middle of the change. */
const chooseSource = ({ source, state }: Ceph, { faults }: Evidence): string => {
  const isSound = (name: string): boolean => faults.every(({ hosts }) => !hosts.includes(name));
  const other = state.monitors.find(({ name, isInQuorum }) => isInQuorum && isSound(name));
  return isSound(source) ? source : (other?.name ?? source);
};

/** Returns null unless this replica leads, the set-up has finished, and Ceph responds. */
const observeAsLeader = async (deps: StorageDeps, observer: CephObserver, signal: AbortSignal) => {
  const observation = isLeader(deps) && deps.gate.isOpen() ? await observer.readRecent(signal) : null;
  return observation?.ceph && observation.record.setUp === null ? { ...observation, ceph: observation.ceph } : null;
};

const recordChange = (
  { events }: StorageDeps,
  view: Evidence & Pick<BypassView, 'state'>,
  next: Bypass | null,
): void => {
  const { state } = view;
  if (state.bypass !== null) {
    const detail = isFaulty(state.bypass, view) ? 'Another fault makes its copies necessary' : 'The fault has ended';
    events.record({ type: 'storage.returned', subject: describeBypass(state.bypass, state), detail });
  }
  if (next !== null)
    events.record({ type: 'storage.bypassed', subject: describeBypass(next, state), detail: REASONS[next.kind] });
};

/** An untrusted node can make up a fault of its own links, so those are ignored unless it is a storage host. */
const collectEvidence = async (
  deps: StorageDeps,
  { ceph: { fsid, state }, record }: { readonly ceph: Ceph; readonly record: StorageRecord },
  signal: AbortSignal,
): Promise<Evidence> => {
  const hosts = (await listNodes(deps, signal)).filter((host) => isTrusted(host) || record.hosts.includes(host.name));
  const nodes = hosts.flatMap(({ node }) => (node === null ? [] : { ...node, isTrusted: true }));
  const faults = findNetworkFaults(nodes).filter(({ networks }) => networks.includes('storage'));
  const alive = nodes.filter(({ isAlive }) => isAlive);
  const pool = (await findStoragePool(deps, fsid, signal))?.place.name ?? record.pool;
  const vms = await createVmsStore(deps.resources).read(signal);
  const areGuestsStalled =
    hasStallingDisk(state) ||
    alive.some(({ lostPools }) => lostPools?.includes(pool)) ||
    listStalledVms(vms, { pool, nodes: alive.map(({ name }) => name) }).length > 0;
  const probes = new Map<number, number>();
  const probe = async ({ id, uuid, host }: (typeof state.osds)[number]): Promise<void> => {
    if (host === null || !record.hosts.includes(host)) return;
    const { latencyMs } = await deps.calls(host).call('probeOsd', { fsid, uuid }, withTimeout(signal, CALL_TIMEOUT_MS));
    if (latencyMs !== null) probes.set(id, latencyMs);
  };
  await Promise.allSettled(listOsdsToProbe(state, areGuestsStalled && faults.length === 0).map(probe));
  return { faults, areGuestsStalled, probes };
};
