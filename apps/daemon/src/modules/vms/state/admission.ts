/**
 * Checks the write of a VM's record against the cluster's quota and the limits of the VM's project. `tasks.ts` and
 * `changes.ts` call this file for every request and every job, so operations need no checks of their own. See
 * ../projects/DESIGN.md.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { unsafeForHaError } from '@quorate/core/nodes/pool-file-system';
import type { ProjectSpec } from '@quorate/core/projects/project';
import { getVmDemand, getVmUsage, NO_USAGE, needsMore } from '@quorate/core/projects/project-limits';
import { requireSourceIsOff } from '@quorate/core/vms/import-confirmation';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { awaitsNodes, onHoldError, vmsOnHoldError } from '../../../platform/restore-hold';
import type { Txn } from '../../../platform/store/txn';
import { admitToProject } from '../../resources/admission/admission';
import { admitVmNetworks } from '../../resources/admission/network-budgets';
import { admitVmPoolUse } from '../../resources/admission/pool-shares';
import { measureBytes, requireRecordBytes } from '../../resources/admission/record-budgets';
import { getCountedUsage, mayBeRunning } from '../../resources/admission/usage';
import { admitVmDevices } from '../../resources/admission/vm-devices';
import { getRecordedUsage, requireQuota } from '../../resources/admission/vm-quota';
import { requireProject } from '../../resources/definitions/project';
import type { PoolUse, VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';

type VmWrite = {
  /** Undefined for a new VM. */
  readonly before: VmRecord | undefined;
  readonly after: VmRecord;
  /** The spec that a job will record later. It is checked instead of the spec in `after`. */
  readonly plannedSpec?: VmSpec | undefined;
  /** What the task that starts with this write reserves in pools. */
  readonly reservedPoolUse?: readonly PoolUse[] | undefined;
  /** Set for the write of a running job, whose pools, bridges and ports were checked with its request. */
  readonly checksOnlyQuota?: boolean;
  readonly allocationGuard?: Txn | undefined;
};

/**
 * Admits a write. A write that needs nothing new always passes.
 *
 * @returns The record to write, and the guard that its transaction must include in place of `allocationGuard`.
 * @throws AppError `NOT_FOUND` for the project, `PROJECT_RESTRICTED`, `QUOTA_EXCEEDED`, `POOL_UNSAFE_FOR_HA`,
 *   `IMPORT_NOT_CONFIRMED`, or `CONFLICT` if a new VM has the ID of another VM.
 */
export const admitVm = async (
  { allocations, config, links, pools, resources, store }: VmsDeps,
  { before, after, plannedSpec: spec = after.spec, reservedPoolUse, checksOnlyQuota, allocationGuard }: VmWrite,
  signal: AbortSignal,
): Promise<{ readonly record: VmRecord; readonly guard: Txn }> => {
  requireMayRun(after);
  const newHaPools = listHaPools(spec).filter((name) => !listHaPools(before?.spec).includes(name));
  if (!checksOnlyQuota) await requireHaSupport({ pools }, newHaPools, signal);
  const statuses = before?.runningSize === undefined ? store.cache : await store.read(signal);
  const held = checksOnlyQuota ? before : withoutReplacement(before);
  const counted = held && getCountedUsage(held, statuses);
  // A replaced VM counts toward no quota, so the job that deletes it must not request its share again.
  const needed = checksOnlyQuota && after.task?.replaced !== undefined ? NO_USAGE : getVmUsage(spec);
  const change = checksOnlyQuota
    ? { before: counted, after: needed }
    : { before: before && { ...getVmDemand(before.spec), ...counted }, after: getVmDemand(spec) };
  const growsInCluster = needsMore({ before: held && getRecordedUsage(held), after: needed });
  const inventory = growsInCluster && allocationGuard === undefined ? await store.inventory(signal) : undefined;
  let guard = allocationGuard ?? inventory?.allocationGuard;
  if (!checksOnlyQuota)
    guard = await admitVmNetworks(resources, { before, after: { ...after, spec }, allocationGuard: guard }, signal);
  guard = await admitVmDevices(resources, { before, after, allocationGuard: guard }, signal);
  if (needsMore(change)) {
    const request = { ...change, project: spec.project, vm: spec.name, allocationGuard: guard };
    guard = await admitToProject(resources, request, signal);
  }
  const poolWrite = { before, after, reserved: reservedPoolUse, allocationGuard: guard };
  guard = await admitVmPoolUse({ links, resources }, poolWrite, signal);
  if (!checksOnlyQuota) {
    const growthBytes =
      before === undefined ? measureBytes(after) : measureBytes(after.spec) - measureBytes(before.spec);
    await requireRecordBytes(resources, { project: spec.project, growthBytes }, signal);
  }
  // The cache is at least as recent as the guard.
  if (before === undefined) requireUnusedId(store, spec);
  if (growsInCluster)
    requireQuota(config, { used: allocations.getUsed(), current: store.cache.find('id', spec.id)[0]?.value }, spec);

  const { cpus, memoryBytes } = counted ?? needed;
  const isDownsized = cpus > spec.cpus || memoryBytes > spec.memoryBytes;
  const runningSize = isDownsized && before && mayBeRunning(before, statuses) ? { cpus, memoryBytes } : undefined;
  return { record: { ...after, runningSize }, guard: guard ?? { compares: [], then: [] } };
};

/**
 * Checks a request against the hold after a restore.
 *
 * @param write - The planned write, if it is known already. `targetNode` is that of a migration.
 * @throws AppError `CLUSTER_ON_HOLD` until the nodes have reported, and afterward if a node would need a new network state.
 */
export const requireAllowedOnHold = async (
  { restoreHold }: Pick<VmsDeps, 'restoreHold'>,
  write: (Pick<VmWrite, 'before' | 'after'> & { readonly targetNode?: string | undefined }) | null,
  signal: AbortSignal,
): Promise<void> => {
  const hold = await restoreHold.read(signal);
  if (awaitsNodes(hold)) throw vmsOnHoldError();
  if (hold === null || write === null || write.after.spec.nics.length === 0) return;
  const { before, after, targetNode = after.node } = write;
  const listMacs = ({ spec }: VmRecord) => spec.nics.map(({ mac, network }) => `${network.name}/${mac}`);
  if (before?.node === targetNode && listMacs(after).every((mac) => listMacs(before).includes(mac))) return;
  throw onHoldError(`hosts keep their network state, and cannot connect a new NIC of VM ${after.spec.name}`);
};

const requireMayRun = ({ desired, spec }: VmRecord): void => {
  if (desired === 'running') requireSourceIsOff(spec);
};

/** Returns the pool name of each disk of an HA VM, and no names for any other VM. */
export const listHaPools = (spec: VmSpec | undefined): string[] =>
  spec?.ha ? getAllDisks(spec).map(({ volume }) => volume.pool.name) : [];

/** Throws `POOL_UNSAFE_FOR_HA` if a node has mounted one of these pools in a way that is unsafe for a failover. */
export const requireHaSupport = async (
  { pools }: Pick<VmsDeps, 'pools'>,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> => {
  if (names.length === 0) return;
  for (const pool of (await pools.known(signal)).filter(({ place }) => names.includes(place.name))) {
    const problem = await pools.findHaProblem(pool);
    if (problem !== null) throw unsafeForHaError(pool.place.name, problem);
  }
};

/** Nodes identify a VM by its ID, so an operation on one of two VMs with the same ID would also affect the other. */
const requireUnusedId = (store: VmsDeps['store'], { id, name }: VmSpec): void => {
  // A record with the same name is the work of a concurrent attempt, which the transaction detects.
  if (store.cache.find('id', id).every((other) => other.name === name)) return;
  throw new AppError('CONFLICT', {
    message: `cannot create VM ${name}, because another VM has the ID ${id}`,
    hint: 'Send the request again with a new idempotency key.',
  });
};

/** Returns the limits of a project. Throws `NOT_FOUND`. */
export const readProjectLimits = async (
  { resources }: Pick<VmsDeps, 'resources'>,
  project: string,
  signal: AbortSignal,
): Promise<ProjectSpec> => (await requireProject(resources, project, signal)).spec;

/** A request reaches a replaced VM only if a restore has left that VM behind. Its resources exist, and are no growth. */
const withoutReplacement = (record: VmWrite['before']): VmWrite['before'] =>
  record?.task?.replaced === undefined ? record : { ...record, task: null };
