/**
 * Recovers a VM that was lost together with its node, for a site restore or the replacement of a host. The VM keeps
 * its record, and therefore its identity and settings. Unlike a failed creation, a failed recovery never deletes the
 * record.
 */
import type { SiteRestoreOptions } from '@quorate/core/api/site';
import { getExcludedDiskWarnings } from '@quorate/core/descriptions/disk-change';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getOmittedDeviceWarnings } from '@quorate/core/placement/device-assignment';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { withCondition } from '@quorate/core/resources/metadata';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { planInstantRestore } from '@quorate/core/vm-backups/instant-restore';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import {
  getOwnedVolumes,
  getSlot,
  getVolumePrefix,
  hasProcess,
  includesVolume,
  type PoolLocation,
  type VmSpec,
  type Volume,
  VolumeSchema,
} from '@quorate/core/vms/vm';
import { findDisk, getAllDisks, withoutSlots } from '@quorate/core/vms/vm-disks';
import * as z from 'zod';
import type { StatusUpdate } from '../../../platform/resources/resource-status';
import { commit } from '../../../platform/store/txn';
import type { StoredVm, VmRecord, VmReport, VmResource } from '../../resources/definitions/vm';
import { writeSeedForExistingGuest } from '../lifecycle/cloud-init';
import { provideFirmwareForNewVm } from '../lifecycle/firmware';
import { withInsertedIsos } from '../lifecycle/isos';
import { defineAndStart } from '../lifecycle/provision-tasks';
import { getRequirements, type PlacementState, readPlacementState } from '../placement/placement-state';
import { readProjectLimits } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { fetchCopies, locateOnAllNodes } from '../state/node-copies';
import { MISSING_CONDITION } from '../state/status';
import { defineTaskHandler, failIfRejected, type TaskHandler } from '../state/task-handler';
import {
  findVm,
  getPendingJob,
  isJobActive,
  type RequestContext,
  requireNoActiveJob,
  startTask,
  type TaskContext,
  type TaskPlan,
  throwVmNotFound,
} from '../state/tasks';
import { planRestoredSpec } from './restore-in-place-plan';

type RecoverRequest = Pick<SiteRestoreOptions, 'lostNodes' | 'start' | 'copyFirst' | 'fallbackPool'> & {
  readonly name: string;
  /** The ID of the backup to restore, or null if the VM has none. */
  readonly backup: string | null;
  /** True if `lostNodes` leaves only the VM's own node, whose new host may have the disks of the old one. */
  readonly isSameNode?: boolean;
  /** With `isSameNode`, the nodes whose hosts an administrator has confirmed to be off. */
  readonly vacantNodes?: readonly string[];
};
type Planning = { readonly request: RecoverRequest; readonly cluster: PlacementState; readonly signal: AbortSignal };
/** The volumes to create from a backup, in the backup's order. */
const SourceSchema = z.object({ backup: z.string(), volumes: z.array(VolumeSchema), includesSeed: z.boolean() });

/** Creates the operations on lost VMs. The caller must have checked that no reachable node has the VM. */
export const createLostVmOperations = (deps: VmsDeps) => ({
  /** Marks a VM as lost, so that failover ignores the VM. Skips a VM that has moved or has a running job or a lease. */
  markLost: async (
    { spec: { id, name }, node }: VmRecord,
    signal: AbortSignal,
    cause: { readonly isHostReplaced?: true } = {},
  ): Promise<void> => {
    const { claims, generation, store } = deps;
    const found = await store.get(name, signal);
    if (found?.value.spec.id !== id || found.value.node !== node) return;
    const record = found.value;
    if (record.task?.generation === generation && isJobActive(await getPendingJob(deps, record, signal))) return;
    const wasRunning = record.lost?.wasRunning ?? (record.desired === 'running' || record.givenUpReason !== undefined);
    const lost = { ...record.lost, ...cause, wasRunning };
    const marked: VmRecord = { ...record, ...WITHOUT_PENDING_WORK, desired: 'stopped', lost };
    const compares = [store.unchanged(name, found.modRevision), claims.unclaimed(id)];
    const then = [store.put(marked), store.operations.removeForVm(id)];
    if (!(await commit(deps, { compares, then }, { signal })).ok || !cause.isHostReplaced) return;
    // The last report of the old host would otherwise count as a report of the new one.
    const update: StatusUpdate<VmResource, VmReport> = (status) => ({
      ...status,
      report: null,
      conditions: withCondition(status.conditions, MISSING_CONDITION, deps.clock.now()),
    });
    await store.updateStatuses(new Map([[name, update]]), signal);
  },
  /**
   * Starts the recovery of a VM that is marked as lost, or returns the recovery that is in progress.
   *
   * @returns `changes` has one sentence for each difference from the lost VM.
   * @throws AppError `NOT_FOUND`, `POOL_UNUSABLE`, `VM_BUSY`, and placement errors.
   */
  recover: async (request: RecoverRequest, context: RequestContext) => {
    const { signal } = context;
    const pending = await getPendingJob(deps, (await findVm(deps, request.name, signal)).value, signal);
    let changes: string[] = [];
    if (isJobActive(pending) && pending.kind === 'vm.recover') return { jobId: pending.id, changes };
    const plan = async (found: StoredVm | null): Promise<TaskPlan> => {
      const cluster = await readPlacementState(deps, signal);
      const planned = await planRecovery(deps, found ?? throwVmNotFound(request.name), { request, cluster, signal });
      changes = planned.changes;
      return planned;
    };
    const { jobId } = await startTask(deps, { name: request.name, kind: 'vm.recover', plan }, context);
    return { jobId, changes };
  },
});

const WITHOUT_PENDING_WORK = {
  task: null,
  change: undefined,
  restartsMs: undefined,
  isStranded: undefined,
  givenUpReason: undefined,
} satisfies Partial<VmRecord>;

const planRecovery = async (deps: VmsDeps, { value: record, modRevision }: StoredVm, planning: Planning) => {
  const { request, cluster, signal } = planning;
  await requireNoActiveJob(deps, record, signal);
  if (record.lost === undefined)
    throw new AppError('VM_BUSY', {
      message: 'the VM changed during the restore, or may still be running as an HA VM',
    });
  if (request.isSameNode) await requireNotOnOtherNode(deps, record, planning);
  const surviving = await findSurvivingVolumes(deps, record.spec, planning);
  // The VM can run without the memory of a snapshot, which may have been deleted since the cluster backup.
  const required = getOwnedVolumes({ ...record.spec, snapshots: [] });
  const hasSurvived = required.every((volume) => includesVolume(surviving, volume));
  const {
    spec: recovered,
    source,
    changes,
  } = hasSurvived
    ? { spec: record.spec, source: null, changes: [`VM ${request.name} uses its existing disks, not a backup.`] }
    : await planFromBackup(deps, record.spec, { ...planning, surviving });
  // The devices were part of the lost host.
  const { devices, ...spec } = recovered;
  changes.push(...getOmittedDeviceWarnings(devices, spec.name).map(({ message }) => message));
  for (const { name, pool } of surviving.filter((volume) => !includesVolume(getOwnedVolumes(spec), volume)))
    changes.push(
      `VM ${spec.name} no longer uses volume ${name}, which has survived in storage pool ${pool.name} and may contain newer data than the backup.`,
    );
  const requirements = { ...getRequirements(spec), excludedNodes: request.lostNodes };
  let desired: VmRecord['desired'] = request.start && record.lost.wasRunning ? 'running' : 'stopped';
  const node = await cluster.place(requirements).catch((error: unknown) => {
    if (desired === 'running') changes.push(`VM ${spec.name} was not started: ${toAppError(error).message}`);
    desired = 'stopped';
    return cluster.place({ ...requirements, memoryBytes: 0, nics: [], ignoresRules: true });
  });
  const records = [{ value: { ...record, spec, node, desired }, modRevision }] as const;
  return { records, payload: { source }, allocationGuard: cluster.inventory.allocationGuard, changes };
};

/** Unlike a site restore, the replacement of a host leaves other nodes, and the record may not know of a move to one. */
const requireNotOnOtherNode = async (deps: VmsDeps, record: VmRecord, { request, signal }: Planning): Promise<void> => {
  const located = await locateOnAllNodes(deps, record, signal);
  const nodes = located.holders.filter((node) => node !== record.node);
  const { copies, unreachable } = await fetchCopies(deps, { id: record.spec.id, nodes }, signal);
  const running = copies.find(({ status }) => hasProcess(status.state));
  if (running !== undefined) throw new AppError('VM_BUSY', { message: `the VM is running on host ${running.node}` });
  const silent = [...located.unreachable, ...unreachable].filter((node) => !request.vacantNodes?.includes(node));
  if (record.unconfirmedAbove === undefined || silent.length === 0) return;
  throw new AppError('NODE_UNREACHABLE', {
    message: `the cluster was restored or recovered, so the VM may be running on ${silent.join(', ')}; start, replace or delete each of these hosts first`,
  });
};

/** Returns the VM's volumes that still exist on shared storage or on its own node. They are newer than any backup. */
const findSurvivingVolumes = async ({ links }: VmsDeps, spec: VmSpec, { request, cluster, signal }: Planning) => {
  const surviving: Volume[] = [];
  for (const volume of getOwnedVolumes(spec)) {
    const pool = cluster.pools.find(
      ({ place, isShared }) => (isShared || request.isSameNode) && place.name === volume.pool.name,
    );
    const node = pool?.nodes.find((name) => !request.lostNodes.includes(name));
    if (pool === undefined || node === undefined) continue;
    const inspect = (on: string) => links.call({ node: on, call: volumeCalls.inspect }, { volume }, { signal });
    const found = await inspect(node).catch((error: unknown) =>
      isAppError(error, 'POOL_UNUSABLE') ? null : Promise.reject(error),
    );
    if (found !== null && found.sizeBytes !== null) surviving.push(volume);
    if (found !== null || !request.isSameNode || !pool.isShared) continue;
    // A new host that cannot mount a shared pool yet must not replace the intact disks with a backup.
    const other = await Promise.any(pool.nodes.filter((name) => name !== node).map(inspect)).catch(() => null);
    if (other !== null && other.sizeBytes !== null)
      throw new AppError('POOL_UNUSABLE', {
        message: `volume ${volume.name} has survived in storage pool ${pool.place.name}, but ${node} cannot use that pool; give the new host access to it`,
      });
  }
  return surviving;
};

const planFromBackup = async (
  deps: VmsDeps,
  current: VmSpec,
  planning: Planning & { readonly surviving: readonly Volume[] },
) => {
  const { request, cluster, surviving, signal } = planning;
  const { backup, name } = request;
  if (backup === null)
    throw new AppError('NOT_FOUND', {
      message: `the object store has no backup of the VM in project ${current.project}`,
    });
  const template = await deps.backups.getVmTemplate(backup, signal);
  if (template.id !== current.id || template.project !== current.project)
    throw new AppError('VM_BUSY', { message: 'the VM was replaced or moved during the site restore' });
  // A complete copy must not take over the incomplete disks that an instant restore has left.
  const suffix = `g${deps.generation}-${backup.slice(-6)}${request.copyFirst ? '-full' : ''}`;
  const fallbacks = await findFallbackPools(deps, current, planning);
  const originalPools = await findOriginalPools(deps, { current, devices: template.devices, fallbacks }, planning);
  const lostSlots = getAllDisks(current)
    .filter(({ slot, volume }) => !includesVolume(surviving, volume) || current.restore?.slots.includes(slot))
    .map(({ slot }) => slot);
  const restored = planRestoredSpec(current, { ...template, originalPools, lostSlots }, suffix);
  const relocate = (volume: Volume): Volume => ({ ...volume, pool: fallbacks.get(volume.pool.name) ?? volume.pool });
  const keepIfRestored = (volume?: Volume) =>
    volume && restored.volumes.includes(volume) ? relocate(volume) : undefined;
  const { includesSeed } = template;
  const format = includesSeed ? 'qcow2' : 'raw';
  const seedName = `${getVolumePrefix(current)}-seed-${suffix}.${format}`;
  const seed = current.seed && relocate({ pool: current.seed.pool, name: seedName, format });
  const spec: VmSpec = {
    ...restored.spec,
    disks: restored.spec.disks.map((disk) => ({ ...disk, volume: relocate(disk.volume) })),
    unusedDisks: undefined,
    firmwareVars: keepIfRestored(restored.spec.firmwareVars),
    tpmState: keepIfRestored(restored.spec.tpmState),
    seed,
    ha: current.ha && [...fallbacks.values()].every((pool) => cluster.pool(pool.name).isShared),
    // The guest must notice that its disks went back in time.
    revertedBy: suffix,
  };
  const lostDisks = getAllDisks(current).filter(({ slot }) => !spec.disks.some((disk) => disk.slot === slot));
  const copied = withoutSlots(spec, restored.excludedSlots);
  const diskChanges = restored.changes.map((disk) => ({ ...disk, pool: fallbacks.get(disk.pool)?.name ?? disk.pool }));
  const warnings = [...restored.warnings, ...getExcludedDiskWarnings(diskChanges)];
  const changes = [
    ...[...fallbacks].map(([from, to]) => `VM ${name} uses storage pool ${to.name} instead of ${from}.`),
    ...(current.ha && !spec.ha ? [`VM ${name} no longer has high availability, because its pool is not shared.`] : []),
    ...lostDisks.map(({ slot }) => `VM ${name} has lost disk ${slot}, which is not in the backup.`),
    ...warnings.map(({ message }) => `VM ${name}: ${message}`),
  ];
  const volumes = [...restored.volumes.map(relocate), ...(includesSeed && seed !== null ? [seed] : [])];
  const restore = planInstantRestore(copied, { id: suffix, backup, copyFirst: request.copyFirst });
  return { spec: { ...spec, restore }, source: { backup, volumes, includesSeed }, changes };
};

type PoolSearch = Pick<Awaited<ReturnType<VmsDeps['backups']['getVmTemplate']>>, 'devices'> & {
  readonly current: VmSpec;
  readonly fallbacks: ReadonlyMap<string, PoolLocation>;
};

/**
 * Returns the original pool of each disk that only the backup has. An entry is null for any other disk, and if no node
 * can use that pool together with the VM's other pools.
 */
const findOriginalPools = async (deps: VmsDeps, { current, devices, fallbacks }: PoolSearch, planning: Planning) => {
  const { request, cluster, signal } = planning;
  const limits = await readProjectLimits(deps, current.project, signal);
  const used = getOwnedVolumes(current).map(({ pool }) => cluster.pool((fallbacks.get(pool.name) ?? pool).name));
  const allowed = cluster.pools.filter(
    ({ place, isShared }) => (isShared || !current.ha) && isAllowed(limits.pools, place.name),
  );
  let nodes = cluster.nodes
    .map(({ name }) => name)
    .filter((node) => !request.lostNodes.includes(node) && used.every((pool) => pool.nodes.includes(node)));
  const places: (PoolLocation | null)[] = devices.disks.map(() => null);
  for (const [index, disk] of devices.disks.entries()) {
    const pool = allowed.find(({ place }) => place.name === devices.pools?.[index]);
    if (pool === undefined || findDisk(current, getSlot(disk, index)) !== undefined) continue;
    const volume: Volume = { pool: pool.place, name: `${getVolumePrefix(current)}-probe.qcow2`, format: 'qcow2' };
    const common = nodes.filter((node) => pool.nodes.includes(node));
    const checks = common.map((node) => deps.links.call({ node, call: volumeCalls.inspect }, { volume }, { signal }));
    if ((await Promise.any(checks).catch(() => null)) === null) continue;
    nodes = common;
    places[index] = pool.place;
  }
  return places;
};

/** Returns the replacement for each of the VM's pools that no node can use, by the name of that pool. */
const findFallbackPools = async ({ links }: VmsDeps, spec: VmSpec, { request, cluster, signal }: Planning) => {
  const fallbacks = new Map<string, PoolLocation>();
  for (const [name, volume] of new Map(getOwnedVolumes(spec).map((owned) => [owned.pool.name, owned]))) {
    const nodes = cluster.pool(name).nodes.filter((node) => !request.lostNodes.includes(node));
    const checks = nodes.map((node) => links.call({ node, call: volumeCalls.inspect }, { volume }, { signal }));
    if (await Promise.any(checks).catch(() => null)) continue;
    if (request.fallbackPool === undefined)
      throw new AppError('POOL_UNUSABLE', {
        message: `no host can use storage pool ${name}; provide its storage on the new hosts, or use --fallback-pool`,
      });
    fallbacks.set(name, cluster.pool(request.fallbackPool).place);
  }
  return fallbacks;
};

export const createRecoverHandler = (deps: VmsDeps): TaskHandler =>
  defineTaskHandler(deps, {
    kind: 'vm.recover',
    shape: { source: SourceSchema.nullable() },
    work: async ({ source }, task) => {
      // An earlier attempt may have started the guest, so its volumes must not be written again.
      const spec = task.isResumed
        ? task.record.spec
        : await provideFirmwareForNewVm(deps, task, await provideVolumes(deps, task, source));
      await task.commit((current) => ({ ...current, spec, lost: undefined }));
      const outcome = `VM ${spec.name} was restored, but has not started`;
      return void (await failIfRejected(task, { then: 'keep', outcome }, defineAndStart(deps, task, spec)));
    },
    undo: async (_, { record: { spec, task, node }, run, call }) => {
      // Waiting for a node that has failed too would block the recovery on another node.
      if (!(await deps.nodes(run.signal)).some(({ name, isAlive }) => name === node && isAlive)) return undefined;
      const kept = getOwnedVolumes(task?.before?.spec ?? spec);
      const written = run.hasRun ? getOwnedVolumes(spec).filter((volume) => !includesVolume(kept, volume)) : [];
      // An unusable pool is a common reason for the failure, and must not block the next attempt with another pool.
      const ignoreUnusablePool = (error: unknown) =>
        isAppError(error, 'POOL_UNUSABLE') ? undefined : Promise.reject(error);
      for (const volume of written) await call(volumeCalls.remove, { volume }).catch(ignoreUnusablePool);
      return undefined;
    },
  });

/** Restores the VM's volumes and copies its ISO images to its pool. Returns the spec with those ISO images. */
const provideVolumes = async (deps: VmsDeps, task: TaskContext, source: z.infer<typeof SourceSchema> | null) => {
  const { record, run, call } = task;
  const { node, spec } = record;
  if (source !== null) {
    if (!source.includesSeed) await writeSeedForExistingGuest(task, task.record.spec);
    await deps.backups.restoreDisks({ id: source.backup, node, volumes: source.volumes, spec }, run);
    if (spec.seed !== null) await call(seedCalls.update, spec);
  }
  const isos = { iso: spec.iso?.image, secondIso: spec.secondIso?.image };
  return withInsertedIsos(deps, task, isos).catch((error: unknown): VmSpec => {
    run.signal.throwIfAborted();
    run.log(`The CD drives stay empty: ${toAppError(error).message}`, 'note');
    return { ...spec, iso: null, secondIso: undefined };
  });
};
