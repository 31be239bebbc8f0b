/** Collects what the hosts report about a selection of disks, and checks it. It changes nothing. */

import type { PlanStorageInput, StoragePlan } from '@quorate/core/api/storage';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/hosts/disks';
import { computeCapacity } from '@quorate/core/storage/capacity';
import { evaluatePreflight, type PreflightHost } from '@quorate/core/storage/preflight';
import { describeRelease } from '@quorate/core/storage/release';
import type { CandidateDisk } from '@quorate/core/storage/schemas';
import { withTimeout } from '@quorate/kit/abort';
import pMap from 'p-map';
import { type ClusterHost, findHost } from '../../nodes/host-service/cluster-hosts';
import { createVmsStore } from '../../resources/definitions/vm';
import { findClusterAddresses, listReportedAddresses } from './addresses';
import type { StorageDeps } from './deps';
import { type Observation, unavailableError } from './observe';

type Request = PlanStorageInput & { readonly observation: Observation | null };
/** The disks of a host that can be selected, the IDs of its finished OSDs, and why the other disks cannot be selected. */
type HostDisks = { candidates: CandidateDisk[]; finished: string[]; reasons: Map<string, string> };
/** `unstarted` has the UUIDs of the OSDs that have never run. Selecting such a disk again starts its OSD. */
type Cluster = { readonly fsid: string | undefined; readonly unstarted: readonly string[] };

const CONCURRENT_HOSTS = 16;
const LIST_TIMEOUT_MS = 20_000;
/** Stands for the fingerprint of a disk that an interrupted job has already erased. */
export const ERASED_FINGERPRINT = '0'.repeat(32);

/** Returns the record unless it is that of a finished set-up whose Ceph no longer exists. */
export const getLiveRecord = (observation: Observation | null) =>
  observation === null || (observation.isAbsent && observation.record.setUp === null) ? null : observation.record;

/**
 * Plans the addition of disks. An unfinished set-up may select disks that it has already added, which the plan omits.
 *
 * @returns The plan, and the address for Ceph of each selected host.
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT`, `CLONE_SUSPENDED` or `STORAGE_UNAVAILABLE`.
 */
export const planStorage = async (deps: StorageDeps, request: Request, signal: AbortSignal) => {
  const { disks: selection, observation } = request;
  deps.gate.pass(signal);
  const record = getLiveRecord(observation);
  const state = observation?.ceph?.state;
  if (record?.setUp === null && state === undefined) throw unavailableError();
  const network = chooseNetwork(request);
  const all = await deps.listHosts(signal);
  const nodes = all.filter(({ node }) => node !== null);
  const selected = [...new Set(selection.map(({ host }) => host))].map((name) => findHost(all, name));
  const osds = state?.osds ?? [];
  const unstarted = osds.flatMap(({ uuid, hasStarted, isRemoving }) => (hasStarted || isRemoving ? [] : uuid));
  const [found, hosts, reports] = await Promise.all([
    listAllDisks(deps, { nodes, fsid: record?.fsid, unstarted }, signal),
    Promise.all(selected.map((host) => checkHost(deps, host, signal))),
    deps.readRecords(signal),
  ]);
  const disks: CandidateDisk[] = [];
  const unavailableDisks = [];
  for (const { host, id } of selection) {
    const ofHost = found.get(host);
    const disk = ofHost?.candidates.find((candidate) => candidate.id === id);
    const reason = ofHost === undefined ? 'cannot be checked' : (ofHost.reasons.get(id) ?? 'does not exist');
    if (disk !== undefined) disks.push(disk);
    else if (!record?.setUp || !ofHost?.finished.includes(id)) unavailableDisks.push({ host, id, reason });
  }
  const { checks, addresses } = evaluatePreflight({
    ...{ disks, unavailableDisks, hosts, network },
    existing: record && { fsid: record.fsid, monitors: state?.monitors ?? [], osds },
    nodes: nodes.map(({ name }) => ({ name, addresses: listReportedAddresses(reports.get(name)) })),
  });
  const inUse = osds.flatMap(({ host, sizeBytes, isUp, isRemoving }) =>
    host !== null && isUp && !isRemoving ? [{ host, sizeBytes }] : [],
  );
  const versions = [...osds, ...hosts.flatMap(({ preflight }) => (typeof preflight === 'string' ? [] : [preflight]))];
  const plan: StoragePlan = {
    candidates: nodes.flatMap(({ name }) => found.get(name)?.candidates ?? []),
    ...{ disks, checks, capacity: computeCapacity([...inUse, ...disks]) },
    release: describeRelease(
      versions.flatMap(({ version }) => version ?? []),
      record?.acknowledgedVersion ?? null,
      deps.clock.now(),
    ),
  };
  return { plan, addresses, network };
};

/** The network is fixed once a host has joined Ceph. */
const chooseNetwork = ({ network, observation, disks }: Request): string | null => {
  const record = getLiveRecord(observation);
  if (record === null) return network ?? null;
  if (observation?.isAbsent) return network ?? (disks.length === 0 ? record.network : null);
  if (network === undefined || network === record.network) return record.network;
  throw new AppError('INVALID_INPUT', {
    message: `the storage network cannot be changed, and Ceph uses ${record.network ?? "the cluster's network"}`,
    hint: 'Omit the network.',
  });
};

const checkHost = async (deps: StorageDeps, host: ClusterHost, signal: AbortSignal): Promise<PreflightHost> => {
  const { name, node } = host;
  const unchecked = { name, clockOffsetMs: 0, clusterAddresses: [] };
  if (node === null)
    return { ...unchecked, preflight: 'it does not run VMs, so run "sudo quorated node enable" on it' };
  if (!node.isAlive) return { ...unchecked, preflight: 'the host is offline' };
  try {
    const preflight = await deps.calls(name).call('preflightCeph', {}, signal);
    const clockOffsetMs = preflight.nowMs - deps.clock.now();
    const [clusterAddresses, reports, vms] = await Promise.all([
      findClusterAddresses(deps, host, signal),
      deps.readRecords(signal),
      createVmsStore(deps.resources).read(signal),
    ]);
    const dynamicAddresses = reports.get(name)?.report?.network.links.flatMap((link) => link.dynamicAddresses);
    const allocatedMemoryBytes = vms
      .find('node', name)
      .reduce((sum, { value }) => sum + (value.desired === 'running' ? value.spec.memoryBytes : 0), 0);
    return { name, preflight, clockOffsetMs, clusterAddresses, dynamicAddresses, allocatedMemoryBytes };
  } catch (error) {
    signal.throwIfAborted();
    return { ...unchecked, preflight: toAppError(error).message };
  }
};

/** The result omits the nodes that do not respond. */
const listAllDisks = async (
  deps: StorageDeps,
  { nodes, ...cluster }: Cluster & { readonly nodes: readonly ClusterHost[] },
  signal: AbortSignal,
): Promise<Map<string, HostDisks>> => {
  const found = new Map<string, HostDisks>();
  const listHost = async ({ name: host }: ClusterHost): Promise<void> => {
    const disks = await listDisks(deps, { ...cluster, host }, withTimeout(signal, LIST_TIMEOUT_MS)).catch(() => null);
    signal.throwIfAborted();
    if (disks !== null) found.set(host, disks);
  };
  const alive = nodes.filter(({ node }) => node?.isAlive);
  await pMap(alive, listHost, { concurrency: CONCURRENT_HOSTS });
  return found;
};

/** The host decides which disks are OSDs. Ceph can list a disk of the same name that belonged to a replaced host. */
const listDisks = async (
  { calls }: StorageDeps,
  { host, fsid, unstarted }: Cluster & { readonly host: string },
  signal: AbortSignal,
): Promise<HostDisks> => {
  const [{ disks }, { membership }] = await Promise.all([
    calls(host).call('listDisks', {}, signal),
    calls(host).call('readCephMembership', {}, signal),
  ]);
  const osds = membership !== null && membership.fsid === fsid ? membership.osds : [];
  const result: HostDisks = { candidates: [], finished: [], reasons: new Map() };
  const offer = ({ id, path, model, sizeBytes, isRotational, contents }: Disk, fingerprint: string) =>
    result.candidates.push({ host, id, path, model, sizeBytes, isRotational, contents, fingerprint });
  for (const disk of disks) {
    const osd = osds.findLast(({ diskId }) => diskId === disk.id);
    if (disk.use === null && disk.fingerprint !== null) offer(disk, disk.fingerprint);
    else if (osd !== undefined && (!osd.isComplete || unstarted.includes(osd.uuid)))
      offer({ ...disk, contents: [] }, ERASED_FINGERPRINT);
    else
      result.reasons.set(
        disk.id,
        osd ? 'already belongs to the replicated storage' : (disk.use?.message ?? 'is in use'),
      );
    if (osd?.isComplete) result.finished.push(disk.id);
  }
  return result;
};
