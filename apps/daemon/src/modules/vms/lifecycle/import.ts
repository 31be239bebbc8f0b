/**
 * Plans and starts the import of a VM, from the description that the client has read from the source. `import-job.ts`
 * receives the content. See "Importing a VM" in ../DESIGN.md.
 */
import type { ImportVmInput, PlanVmImportInput, VmImportPlan } from '@quorate/core/api/vm-import';
import type { VmTask } from '@quorate/core/api/vms';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import { getRequiredCapabilities } from '@quorate/core/placement/capabilities';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { getPoolCapabilities, LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { describeCpuModel, planImportedHardware } from '@quorate/core/vm-import/plan';
import { planImportedSeed } from '@quorate/core/vm-import/plan-seed';
import { listFirmwareKinds, listMissingFirmwareKinds, nameFirmwareVolumes } from '@quorate/core/vms/firmware';
import type { PoolLocation, VmSpec } from '@quorate/core/vms/vm';
import type { ImportPart, ImportTarget, PlannedPart } from '@quorate/core/vms/vm-import-calls';
import { pickVmSettings } from '@quorate/core/vms/vm-settings';
import type { VmRecord } from '../../resources/definitions/vm';
import { readPlacementState } from '../placement/placement-state';
import { admitVm, readProjectLimits } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import type { Named } from '../state/operation';
import type { RequestContext, TaskPlan } from '../state/tasks';
import { type ChangeHooks, createChangeFactory } from './changes';
import { applyDefaultPool } from './default-pool';
import { planNewSettings } from './hardware';
import { createImportTransfer, type ImportPayload } from './import-job';
import { choosePool, validateDisks } from './plan-disks';
import { createNewVmSubmitter, newStoredVm, newVmIdentity, requireNameFree, withMetadata } from './provision';

/** The project that the request's name has resolved to. */
type InProject = Pick<VmSpec, 'project'>;

const SECTOR_BYTES = 512;
/** The size of a disk until the job has converted it, if the source does not state a size. */
const UNKNOWN_DISK_BYTES = 2 ** 20;

const invalidInput = (message: string): AppError => new AppError('INVALID_INPUT', { message });

const importedBeforeError = (name: string): AppError =>
  new AppError('CONFLICT', {
    message: `VM ${name} already exists`,
    hint: 'If that VM is a trial copy of this source, delete it first. Otherwise, choose a different name.',
    data: { name, reason: NAME_TAKEN },
  });

/** Returns the size of a disk, which the job raises if the disk's image is larger. */
const planDiskBytes = ({ hardware, parts }: PlanVmImportInput, index: number): number => {
  const { part, capacityBytes } = hardware.disks[index] ?? {};
  const rawBytes = parts.find(({ id, format }) => id === part && format === 'raw')?.sizeBytes ?? 0;
  return Math.ceil(Math.max(capacityBytes ?? UNKNOWN_DISK_BYTES, rawBytes) / SECTOR_BYTES) * SECTOR_BYTES;
};

/** Assigns the VM's volumes to the parts. A part that the VM does not need is left out. Throws `INVALID_INPUT`. */
const planParts = ({ hardware, parts }: PlanVmImportInput, spec: VmSpec): PlannedPart[] => {
  const disks = spec.disks.flatMap(({ volume, sizeBytes }, index): ImportTarget[] => {
    const device = hardware.disks[index]?.part;
    return device ? [{ kind: 'disk', device, volume, sizeBytes }] : [];
  });
  const firmware = listFirmwareKinds(spec).flatMap((kind): ImportTarget[] => {
    const device = hardware.firmwareParts[kind];
    const volume = spec[kind];
    return device && volume ? [{ kind, device, volume, sizeBytes: 0 }] : [];
  });
  const targets = [...disks, ...firmware];
  if (new Set(targets.map(({ device }) => device)).size < targets.length)
    throw invalidInput('two devices of the source have the same content, which cannot be imported');
  const archive = parts.find(({ format }) => format === 'vma');
  if (archive !== undefined) return targets.length === 0 ? [] : [{ ...archive, targets }];
  return targets.map((target) => {
    const part = parts.find(({ id }) => id === target.device);
    if (!part?.sizeBytes) throw invalidInput(`"parts" must contain ${JSON.stringify(target.device)} with its size`);
    return { ...part, targets: [target] };
  });
};

/**
 * Returns the most bytes that an import occupies in each pool at any time. A disk usually needs at least as much space
 * as its file. The node receives one part after another, and stores an image until it has converted that image.
 */
export const estimateImportSpace = (parts: readonly ImportPart[], pool: Pick<PoolLocation, 'name' | 'type'>) => {
  let diskBytes = 0;
  let peakBytes = 0;
  let largestImageBytes = 0;
  for (const { format, storedBytes, sizeBytes } of parts) {
    const bytes = storedBytes ?? sizeBytes ?? 0;
    const imageBytes = format === 'raw' || format === 'vma' ? 0 : bytes;
    diskBytes += bytes;
    peakBytes = Math.max(peakBytes, diskBytes + imageBytes);
    largestImageBytes = Math.max(largestImageBytes, imageBytes);
  }
  if (getPoolCapabilities(pool).storesFiles) return [{ name: pool.name, bytes: peakBytes }];
  // The node's local pool holds both the image and its conversion.
  const temporary = largestImageBytes === 0 ? [] : [{ name: LOCAL_POOL, bytes: 2 * largestImageBytes }];
  return [{ name: pool.name, bytes: diskBytes }, ...temporary];
};

const planVm = async (deps: VmsDeps, options: PlanVmImportInput & InProject, context: RequestContext) => {
  const { name, project, start, hardware, parts, sourceIsOff } = options;
  if (hardware.disks.length === 0) throw invalidInput('the source VM has no disk');
  if (start && !sourceIsOff)
    throw new AppError('IMPORT_NOT_CONFIRMED', {
      message: `VM ${name} cannot start after its import unless you confirm that its source is off`,
      hint: 'If the source VM is off and stays off, add --source-is-off.',
    });
  const cluster = await readPlacementState(deps, context.signal);
  const limits = await readProjectLimits(deps, project, context.signal);
  const networks = await deps.networks.places(context.signal);
  const imported = planImportedHardware(hardware, options, {
    bridgeNetworks: networks.filter((network) => network.type === 'bridge' && isAllowed(limits.bridges, network.name)),
    describeMacHolder: (mac) => deps.allocations.addresses.describeMacHolder(mac, project),
  });
  const { cpus, memoryBytes, labels } = imported;
  const settings = planNewSettings({ input: options, image: imported.settings, nodes: cluster.nodes });
  const requests = imported.nics.map(({ from: _, mac, ...nic }) => ({ ...nic, mac: mac ?? undefined, forwards: [] }));
  const nics = await cluster.planNics({ name, project, requests });
  if (!start) cluster.requireSizeFits({ name, cpus, memoryBytes });
  const request = { node: options.node, pool: options.pool, ha: options.ha };
  const { findHaProblem } = deps.pools;
  const storage = await applyDefaultPool(request, { cluster, limits, settings, findHaProblem });
  const { ha = false } = storage;
  const pool = await choosePool(storage, cluster, limits);
  const node = await cluster.place({
    name,
    project,
    cpus,
    memoryBytes: start ? memoryBytes : 0,
    pools: estimateImportSpace(parts, pool),
    nics,
    labels,
    node: options.node,
    capabilities: getRequiredCapabilities(settings),
  });
  const { fields, volume } = newVmIdentity(deps, { name, project }, context);
  const disks = imported.disks.map(({ bus, sectorFormat, wwn, serial, backup }, index) => ({
    volume: volume(pool, `disk${index}`, 'qcow2'),
    sizeBytes: planDiskBytes(options, index),
    image: null,
    bus,
    sectorFormat,
    wwn,
    backup,
    ...(serial !== null && { serial }),
  }));
  validateDisks(settings, disks);
  const seedPlan = planImportedSeed(hardware, imported.ipConfigs, nics);
  const networkConfig = seedPlan?.networkConfig ?? undefined;
  const seed = {
    seed: seedPlan && volume(pool, 'seed', 'raw'),
    ...(seedPlan && { cloudInit: { hasUserData: false, hasNetworkConfig: networkConfig !== undefined } }),
  };
  const planned: VmSpec = { ...fields, ...settings, ...seed, cpus, memoryBytes, disks, iso: null, nics, ha };
  const firmware = nameFirmwareVolumes(planned, listMissingFirmwareKinds(planned));
  const spec: VmSpec = { ...planned, ...firmware, imported: { isSourceOff: sourceIsOff } };
  // A preview must report the same errors as the import.
  await admitVm(deps, { before: undefined, after: newStoredVm(spec, node, start).value }, context.signal);
  const plan: VmImportPlan = {
    ...pickVmSettings(settings),
    name,
    node,
    pool: pool.name,
    ha,
    cpus,
    memoryBytes,
    disks: imported.disks,
    nics: imported.nics,
    labels,
    omitted: imported.omitted,
    notes: [...imported.notes, ...(seedPlan?.notes ?? []), ...describeCpuModel(hardware, settings.cpuModel)],
  };
  return { spec, plan, networkConfig, allocationGuard: cluster.inventory.allocationGuard };
};

const planTask = async (
  deps: VmsDeps,
  input: ImportVmInput & InProject,
  context: RequestContext,
): Promise<TaskPlan> => {
  const { spec, plan, networkConfig, allocationGuard } = await planVm(deps, input, context);
  const payload: ImportPayload = {
    parts: planParts(input, spec),
    resumeKey: input.resumeKey ?? null,
    bootTest: input.bootTest,
    networkConfig,
    isSecureBootChosen: input.secureBoot !== undefined,
    notes: [...plan.omitted.map((entry) => `Not carried over: ${entry}`), ...plan.notes],
  };
  const metadata = { description: input.hardware.description, labels: plan.labels };
  const vm = withMetadata(newStoredVm(spec, plan.node, input.start), metadata);
  return { records: [vm], payload, audited: { before: null, after: toAuditedVm(vm.value) }, allocationGuard };
};

const planConfirmation = (record: VmRecord) => {
  const { name, imported } = record.spec;
  if (imported === undefined) throw new AppError('VM_STATE', { message: `VM ${name} was not imported` });
  return { record: { ...record, spec: { ...record.spec, imported: { ...imported, isSourceOff: true } } } };
};

export const createImportOperations = (deps: VmsDeps, hooks: ChangeHooks) => ({
  /** Describes the VM that an import would create, and writes nothing. Throws the same errors as `import`. */
  planImport: async (input: PlanVmImportInput & InProject, context: RequestContext): Promise<VmImportPlan> => {
    const found = await deps.store.get(input.name, context.signal);
    if (found?.value.spec.imported !== undefined && found.value.task?.isDone !== false)
      throw importedBeforeError(input.name);
    requireNameFree(found);
    const { plan, spec } = await planVm(deps, input, context);
    if (input.parts.length > 0) planParts(input, spec);
    return plan;
  },
  /** Starts an import. Throws `IMPORT_NOT_CONFIRMED`, `IN_USE`, and the same errors as the creation of a VM. */
  import: (input: ImportVmInput & InProject, context: RequestContext): Promise<VmTask> =>
    createNewVmSubmitter(deps, hooks.watch)(
      { name: input.name, kind: 'vm.import' },
      () => planTask(deps, input, context),
      context,
    ),
  /** Allows an imported VM to start. Throws `VM_STATE` for another VM, or `VM_BUSY` during the import. */
  confirmImport: createChangeFactory(deps, hooks)<Named>('vm.edit', planConfirmation),
  ...createImportTransfer(deps),
});
