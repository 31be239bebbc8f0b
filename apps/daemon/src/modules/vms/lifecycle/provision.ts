/**
 * Creates VMs: from an image, with an empty disk, as a clone, or from a backup. The API methods validate the request
 * and choose a node before anything is written, and the job handlers in `provision-tasks.ts` then create the VM.
 */

import { randomBytes } from 'node:crypto';
import type { NicSpec } from '@quorate/core/api/vm-spec';
import { type CloneVmInput, type CreateVmInput, type VmTask, vmKind } from '@quorate/core/api/vms';
import { getExcludedDiskWarnings } from '@quorate/core/descriptions/disk-change';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toClonedNicRequest } from '@quorate/core/networks/nic-options';
import { getRequiredCapabilities } from '@quorate/core/placement/capabilities';
import { getOmittedDeviceWarnings, requireUsableDevices } from '@quorate/core/placement/device-assignment';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { planInstantRestore, requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import { listFirmwareKinds, nameFirmwareVolumes } from '@quorate/core/vms/firmware';
import type { TaskKindName } from '@quorate/core/vms/task-kinds';
import { getSlot, getVolumePrefix, type PoolLocation, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { withoutSlots } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { alreadyExistsError, uuidFromBytes } from '../../resources/api/writer';
import type { StoredVm } from '../../resources/definitions/vm';
import { getDiskOptions, getExcludedSlots } from '../../resources/definitions/vm-backup-devices';
import { createNewVmPlacer } from '../placement/place-new-vm';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { readProjectLimits } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { requireNotLost } from '../state/operation';
import { requireStopped } from '../state/queries';
import { withSshForward } from '../state/ssh-forward';
import { findVm, type RequestContext, requireIdle, startTask, type TaskPlan } from '../state/tasks';
import { getClonedSeedWarnings, planNewSeed } from './cloud-init';
import { readCopyWarnings } from './copy-warnings';
import { getCpuWarnings } from './cpu-warnings';
import { applyDefaultPool } from './default-pool';
import { readProxyWarnings } from './edit-nics';
import { resolveIsos } from './isos';
import { planNewVmStorage, resolveNewVm } from './new-vm-request';
import { getDeviceWarnings } from './plan-devices';
import { choosePool, planNewVmDisks } from './plan-disks';
import { listSpaceConsequences } from './pool-space';
import { explainPlacementError, planRestoredVm, type RestoreRequest } from './restore-plan';
import { waitForFirstNode } from './wait-for-local-node';

const DEFAULT_NICS: NicSpec[] = [{ network: 'default' }];

/**
 * Returns the identity fields of a new VM and a function that names its volumes. Every retry of a request gets the same
 * ID, except after a cluster restore, when a node may still have the VM of an attempt that the cluster has forgotten.
 */
export const newVmIdentity = (
  { clock, generation }: VmsDeps,
  { name, project }: Pick<VmSpec, 'name' | 'project'>,
  { actor, idempotency }: RequestContext,
) => {
  const id = uuidFromBytes(idempotency?.seed(`VM ${name} in generation ${generation}`) ?? randomBytes(16));
  const volume = (pool: PoolLocation, suffix: string, format: Volume['format']): Volume => ({
    pool,
    name: `${getVolumePrefix({ id, name })}-${suffix}.${format}`,
    format,
  });
  return {
    volume,
    fields: { id, name, project, snapshots: [], createdAt: new Date(clock.now()).toISOString(), createdBy: actor.name },
  };
};

/** Throws `CONFLICT` if a record with the new VM's name was found. */
export const requireNameFree = (found: StoredVm | null): void => {
  if (found === null) return;
  const { spec, task } = found.value;
  const error = alreadyExistsError(vmKind, spec.name);
  if (task?.isDone !== false) throw error;
  const hint = advice`${error.hint} If you are repeating a request, run ${step('wait-for-job', task.jobId)} instead.`;
  throw new AppError(error.code, { message: error.message, hint, steps: error.steps, data: error.data });
};

export const newStoredVm = (spec: VmSpec, node: string, isStarted: boolean): StoredVm => ({
  value: { v: 1, spec, node, desired: isStarted ? 'running' : 'stopped', task: null },
  modRevision: 0n,
});

/** Returns the record with labels and a description. */
export const withMetadata = (vm: StoredVm, metadata: StoredVm['value']['metadata']): StoredVm => ({
  ...vm,
  value: { ...vm.value, metadata },
});

/** Plans a new VM. `currentNics` are those of a replaced VM whose MAC addresses the request may take. */
export const planCreate = async (
  deps: VmsDeps,
  { currentNics = [], ...input }: CreateVmInput & { readonly currentNics?: VmSpec['nics'] },
  context: RequestContext,
): Promise<TaskPlan> => {
  const { signal } = context;
  const { name, project = DEFAULT_PROJECT, labels, description } = input.metadata;
  const resolved = await resolveNewVm(deps, input, signal);
  const { request, cluster, limits, settings, placement, image, iso, cpus, memoryBytes, diskBytes } = resolved;
  const { cloudInit, nics: nicSpecs = DEFAULT_NICS } = request;
  const start = request.powerState !== 'stopped';
  const { nodes } = cluster;
  const deviceRequest = { name, project, devices: request.devices };
  requireUsableDevices({ ...deviceRequest, ha: request.ha }, cluster.devices);
  // The node is not known yet. Placement checks the port forwards against each candidate node.
  const requests = nicSpecs.map(({ forwards = [], ...nic }) => ({ ...nic, forwards }));
  const nics = await cluster.planNics({ name, project, requests, currentNics });
  const { fields, volume } = newVmIdentity(deps, { name, project }, context);
  if (!start) cluster.requireSizeFits({ name, cpus, memoryBytes });
  const seedPlan = await planNewSeed(deps, { id: fields.id, name, cloudInit, image, nics, settings }, context);
  const isos = await resolveIsos(deps, { vm: { project }, secondIso: request.secondIso }, signal);
  const storage = await applyDefaultPool(request, resolved);
  const { ha = false } = storage;
  const pool = await choosePool(storage, cluster, limits);
  const first = { pool, sizeBytes: diskBytes, image: image?.name ?? null };
  const newDisks = { vm: { project, ha }, specs: request.disks, settings, cluster, first };
  const plannedDisks = await planNewVmDisks(deps, newDisks, signal);
  const pools = plannedDisks.map((disk) => ({ name: disk.pool.name, bytes: 0 }));
  const place = createNewVmPlacer(deps, { cluster, disks: plannedDisks }, signal);
  const node = await place({
    ...deviceRequest,
    cpus,
    memoryBytes: start ? memoryBytes : 0,
    pools,
    nics,
    node: request.node,
    placement,
    labels,
    isolated: settings.isolated,
    capabilities: getRequiredCapabilities(settings),
  });
  const disks = plannedDisks.map(({ pool: diskPool, ...disk }, slot) => ({
    ...disk,
    volume: volume(diskPool, `disk${slot}`, 'qcow2'),
  }));
  const seed = seedPlan.summary === undefined ? null : volume(pool, 'seed', 'raw');
  const access = {
    devices: cluster.planDevices(deviceRequest, node),
    loginUser: seedPlan.user,
    cloudInit: seedPlan.summary,
    nics: request.forwardSsh ? await withSshForward(deps, { node, nics, limits }, signal) : nics,
  };
  const spec = { ...fields, ...settings, ...access, cpus, memoryBytes, disks, iso: null, seed, ha, placement };
  const vm = newStoredVm(spec, node, start);
  const metadata = { labels, description, createdBySet: context.actor.manifestSet };
  const record = { ...vm.value, metadata, seedDigests: seedPlan.digests };
  const isoNames = { ...isos, iso: iso?.name ?? null };
  const growth = disks.map((disk) => ({ pool: disk.volume.pool.name, addedBytes: disk.sizeBytes }));
  // Unlike a resize, a new VM can be deleted without a loss, so a warning is enough.
  const shortages = await listSpaceConsequences(deps, { name: spec.name, node, disks: growth }, signal);
  return {
    records: [{ ...vm, value: record }],
    audited: { before: null, after: toAuditedVm(record, isoNames) },
    payload: { ...isoNames, ...seedPlan.payload, hasDefaultSize: request.diskSize === undefined },
    secrets: Object.keys(seedPlan.payload),
    warnings: [
      ...seedPlan.warnings,
      ...getCpuWarnings(record, nodes),
      ...shortages.map(({ message }) => ({ code: 'POOL_OVERCOMMITTED', message })),
      ...getDeviceWarnings([], spec.devices),
      ...(await readProxyWarnings(deps, spec, signal)),
    ],
    allocationGuard: cluster.inventory.allocationGuard,
  };
};

/**
 * Plans a clone on the node and in the pools of the original, which the same task locks if the original is stopped.
 * A running original stays free to stop or fail over, as during a backup. The clone gets its own addresses and no port
 * forwards, because the original uses those ports.
 */
const planClone = async (
  deps: VmsDeps,
  { name, as, start, isolated = true }: CloneVmInput,
  context: RequestContext,
): Promise<TaskPlan> => {
  const { signal } = context;
  const cluster = await readPlacementState(deps, signal);
  const original = await findVm(deps, name, signal);
  const { spec: originalSpec, node } = original.value;
  const { project } = originalSpec;
  requireNotLost(original.value);
  requireRestoreComplete(original.value.spec);
  await requireIdle(deps, original.value, signal);
  const isLive = await requireStopped(deps, { record: original.value, to: 'clone it' }, signal).then(
    () => false,
    (error: unknown) => isAppError(error, 'VM_STATE') || Promise.reject(error),
  );
  const pools = originalSpec.disks.map(({ volume }) => ({ name: volume.pool.name, bytes: 0 }));
  const requests = originalSpec.nics.map(toClonedNicRequest);
  const nics = await cluster.planNics({ name: as, project, requests });
  await cluster.place({
    ...getRequirements(originalSpec),
    name: as,
    memoryBytes: start ? originalSpec.memoryBytes : 0,
    pools,
    nics,
    devices: undefined,
    isolated,
    node,
    labels: original.value.metadata?.labels,
    ignoresRules: !start,
  });
  const { fields, volume } = newVmIdentity(deps, { name: as, project }, context);
  const disks = originalSpec.disks.map((disk, index) => ({
    ...disk,
    volume: volume(disk.volume.pool, `disk${getSlot(disk, index)}`, disk.volume.format),
  }));
  const spec = {
    ...originalSpec,
    ...fields,
    ...nameFirmwareVolumes({ ...fields, disks }, listFirmwareKinds(originalSpec)),
    disks,
    unusedDisks: undefined,
    devices: undefined,
    // A clone has its own addresses, so it does not conflict with the source of an imported VM.
    imported: undefined,
    nics,
    seed: originalSpec.seed && volume(originalSpec.seed.pool, 'seed', originalSpec.seed.format),
    isolated,
    smbiosUuid: 'auto',
  };
  const { labels } = original.metadata;
  const warnings = await readCopyWarnings(deps, { spec, labels, originalName: name }, signal);
  const clone = withMetadata(newStoredVm(spec, node, start), { labels: original.value.metadata?.labels });
  return {
    records: isLive ? [clone] : [clone, original],
    payload: { from: name, ...(isLive && { liveId: originalSpec.id }) },
    warnings: [...warnings, ...getClonedSeedWarnings(spec), ...getOmittedDeviceWarnings(originalSpec.devices, as)],
    allocationGuard: cluster.inventory.allocationGuard,
  };
};

/**
 * Plans a restore from the backup alone, because the original VM, its node and its image may be gone. The volumes get
 * new names even if the VM keeps the original's ID, because a pool may still contain the original's volumes.
 */
const planRestore = async (deps: VmsDeps, input: RestoreRequest, context: RequestContext): Promise<TaskPlan> => {
  const { signal } = context;
  const { id, as: name, project, start } = input;
  const cluster = await readPlacementState(deps, signal);
  const template = await deps.backups.getVmTemplate(id, signal);
  const { soleNode } = await deps.backups.locateBackup(id, signal);
  const { cpus, memoryBytes, placement, labels, includesSeed, disks: backupDisks } = template;
  const limits = await readProjectLimits(deps, project, signal);
  const restored = await planRestoredVm(deps, { input, template, cluster, limits }, signal);
  const { identity, nics, pool, diskPools, ha, isolated } = restored;
  const pools = [...new Set([pool, ...diskPools].map((entry) => entry.name))].map((entry) => ({
    name: entry,
    bytes: 0,
  }));
  // The rules must not prevent a restore, for example in a rebuilt cluster whose nodes have no labels yet.
  const requirements = { name, project, cpus, pools, nics, placement, labels, node: input.node, ignoresRules: !start };
  const settings = { ...getVmSettings(template.settings), isolated, ...(restored.isCopy && { smbiosUuid: 'auto' }) };
  const capabilities = getRequiredCapabilities(settings);
  const sizes = backupDisks.map((disk, index) => ({ pool: diskPools[index] ?? pool, sizeBytes: disk.virtualBytes }));
  // One failure must not destroy both the VM and the backup.
  const place = createNewVmPlacer(deps, { cluster, disks: sizes, avoidedNode: soleNode }, signal);
  const node = await place({ ...requirements, capabilities, isolated, memoryBytes: start ? memoryBytes : 0 }).catch(
    (error: unknown) => Promise.reject(explainPlacementError(error, input)),
  );
  const { fields, volume } = newVmIdentity(deps, { name, project }, context);
  const disks = backupDisks.map(({ virtualBytes }, index) => ({
    ...getDiskOptions(template.devices, index),
    volume: volume(diskPools[index] ?? pool, `disk${index}`, 'qcow2'),
    sizeBytes: virtualBytes,
    image: null,
  }));
  const seed = includesSeed ? volume(pool, 'seed', 'qcow2') : null;
  const hardware = { ...settings, ...nameFirmwareVolumes({ ...fields, disks }, template.firmwareVolumes) };
  const spec = { ...fields, ...identity, ...hardware, cpus, memoryBytes, disks, iso: null, seed, nics, ha, placement };
  const copied = withoutSlots(spec, getExcludedSlots(template.devices));
  const emptyDisks = disks.flatMap(({ slot = 0, backup, volume: { pool }, sizeBytes }) =>
    backup === false
      ? ({ slot, action: 'create-empty', pool: pool.name, sizeBytes, currentSizeBytes: null } as const)
      : [],
  );
  const restore = planInstantRestore(copied, { id: fields.id, backup: id, copyFirst: input.copyFirst });
  const vm = newStoredVm({ ...spec, restore }, node, start);
  return {
    records: [withMetadata(vm, { labels, description: template.description })],
    payload: { backup: id },
    warnings: [
      ...(restored.isCopy ? await readCopyWarnings(deps, { spec, labels, originalName: template.name }, signal) : []),
      ...restored.warnings,
      ...getOmittedDeviceWarnings(template.devices.passthrough, name),
      ...getExcludedDiskWarnings(emptyDisks),
    ],
    allocationGuard: cluster.inventory.allocationGuard,
  };
};

/**
 * Returns a function that starts a task that creates a VM, if the VM's name is free.
 *
 * @param watch - Called with each new task, so that the VM's memory is released if the VM fails to start.
 */
export const createNewVmSubmitter =
  (deps: VmsDeps, watch: (task: VmTask) => void) =>
  async (
    target: { readonly name: string; readonly kind: TaskKindName },
    plan: () => Promise<TaskPlan>,
    context: RequestContext,
  ): Promise<VmTask> => {
    const planTask = async (found: StoredVm | null): Promise<TaskPlan> => {
      requireNameFree(found);
      const planned = await plan();
      // The advice on how to end the isolation applies only once the copy exists.
      const notes = planned.warnings?.flatMap(({ code, message }) => (code === 'COPY_IS_ISOLATED' ? [] : message));
      // Failover must not start the VM before its disks exist.
      const progress = planned.records[0].value.spec.ha ? ({ step: 'creating-disks' } as const) : undefined;
      return { ...planned, progress, effects: { ...planned.effects, notes } };
    };
    await waitForFirstNode(deps, context.signal);
    const task = await startTask(deps, { ...target, plan: planTask }, context);
    watch(task);
    return task;
  };

/** Creates the API methods that create VMs. `watch` is the same callback as for `createNewVmSubmitter`. */
export const createProvisioning = (deps: VmsDeps, watch: (task: VmTask) => void) => {
  const submit = createNewVmSubmitter(deps, watch);
  return {
    /** Creates a VM. Throws `CONFLICT`, `NOT_FOUND`, `IMAGE_INVALID`, `QUOTA_EXCEEDED`, and placement errors. */
    create: (input: CreateVmInput, context: RequestContext) =>
      submit({ name: input.metadata.name, kind: 'vm.create' }, () => planCreate(deps, input, context), context),
    planStorage: planNewVmStorage.bind(null, deps),
    /** Restores a backup as a new VM. Throws the same errors as `create`. */
    restore: (input: RestoreRequest, context: RequestContext) =>
      submit({ name: input.as, kind: 'vm.restore' }, () => planRestore(deps, input, context), context),
    /** Clones a running or stopped VM. Throws the same errors as `create`, and also `VM_BUSY`. */
    clone: (input: CloneVmInput, context: RequestContext) =>
      submit({ name: input.as, kind: 'vm.clone' }, () => planClone(deps, input, context), context),
  };
};
