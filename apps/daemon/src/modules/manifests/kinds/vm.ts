/** The manifest handler for VMs. */

import { toBytes } from '@quorate/core/resources/size';
import { NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import { pickVmSettings } from '@quorate/core/vms/vm-settings';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { toConvergedCondition } from '../../vms/state/change-state';
import { describeVm } from '../../vms/state/describe';
import { describeSpread } from '../../vms/state/spread';
import {
  type Described,
  describeMetadata,
  type Existing,
  type KindHandler,
  type PlanContext,
  type Step,
  type Target,
  type Update,
} from '../kind-handler';
import { readWithActiveJobs } from './active-jobs';
import { referTo, toShortImageName } from './references';
import { hasUnsharedDisk, requireUnprotected, validateVm, validateVmUpdate } from './vm-checks';
import { listVmConsequences, predictHa } from './vm-consequences';
import { getDiskPath, listDiskPools, planDiskSteps } from './vm-disks';
import { PRIORITY, toNicRequests, validateNics } from './vm-nics';
import { compareVms, exportVm, listLostSecrets, resolveVm } from './vm-spec';

const describeChange = (record: VmRecord): Existing<'VM'>['change'] => {
  const condition = toConvergedCondition(record, true);
  if (condition === null || condition.status === 'true') return undefined;
  return {
    message: condition.message,
    errorCode: condition.status === 'false' ? record.change?.error?.code : undefined,
  };
};

const getPriority = ({ spec, current }: Target<'VM'>): number => {
  if (current !== undefined) {
    const hasLessMemory = Number(toBytes(spec.memory)) < Number(toBytes(current.spec.memory));
    return hasLessMemory || Number(spec.cpus) < Number(current.spec.cpus) ? PRIORITY.shrink : PRIORITY.update;
  }
  if (spec.nics?.some(({ address }) => address)) return PRIORITY.fixedAddress;
  if (spec.nics?.some(({ allowedAddresses }) => allowedAddresses)) return PRIORITY.allowedAddress;
  return spec.nics?.some(({ forwards }) => forwards) ? PRIORITY.fixedPort : PRIORITY.automatic;
};

const planCreate = async (vm: Described<'VM'>, context: PlanContext): Promise<Step[]> => {
  await validateVm({ ...vm, current: undefined }, context);
  const { name, project, labels, description, spec } = vm;
  validateNics(spec.nics, context);
  const { disks = [] } = spec;
  // A new VM gets attached disks in consecutive slots. Any other disk is added afterward.
  const end = disks.findIndex(({ slot, detached }, index) => slot !== index || detached);
  const initialDisks = end < 0 ? disks : disks.slice(0, end);
  const input = {
    metadata: { name, labels, description },
    spec: {
      ...spec,
      // The resolved disks include the short forms.
      image: undefined,
      diskSize: undefined,
      pool: undefined,
      // If the plan expects a replacement to keep HA, the request must fail instead of omitting it.
      ...(context.existing('VM').get(name)?.spec.ha && { ha: predictHa(vm, context) }),
      // The default for `ha` must also suit the disks that are added afterward.
      ...(hasUnsharedDisk(disks.slice(initialDisks.length), context) && { ha: false }),
      disks: initialDisks.map((disk) => ({ ...disk, image: toShortImageName(disk.image, project, context) })),
      iso: toShortImageName(spec.iso, project, context),
      secondIso: toShortImageName(spec.secondIso, project, context),
    },
  };
  return [{ procedure: 'vms.create', input }, ...planDiskSteps(vm, initialDisks, context)];
};

/** A stop comes first and a start comes last, so that the other changes need no further restart. */
const planUpdate = async (update: Update<'VM'>, context: PlanContext): Promise<Step[]> => {
  await validateVm(update, context);
  const { name, project, spec, current, changes } = update;
  const hasChanged = (field: string) => changes.some(({ path }) => path[1] === field);
  if (hasChanged('nics')) validateNics(spec.nics, context);
  const { spread: _, ...noSelectors } = NO_PLACEMENT_RULES;
  const edits = Object.entries({
    ...pickVmSettings(spec),
    cpus: spec.cpus,
    memory: spec.memory,
    iso: toShortImageName(spec.iso, project, context) ?? null,
    secondIso: toShortImageName(spec.secondIso, project, context) ?? null,
    nics: toNicRequests(spec.nics, current.spec.nics),
    devices: spec.devices ?? [],
    ha: spec.ha,
    placement: { ...noSelectors, ...spec.placement },
    spread: spec.spread ?? [],
  }).filter(([field]) => hasChanged(field));
  const steps: Step[] = [];
  const power = { input: { name }, path: ['spec', 'powerState'] };
  if (hasChanged('powerState') && spec.powerState === 'stopped') steps.push({ procedure: 'vms.stop', ...power });
  if (edits.length > 0)
    steps.push({ procedure: 'vms.update', input: { name, spec: Object.fromEntries(edits) }, path: ['spec'] });
  steps.push(...planDiskSteps(update, current.spec.disks ?? [], context));
  if (hasChanged('cloudInit'))
    steps.push({ procedure: 'vms.setCloudInit', input: { name, ...spec.cloudInit }, path: ['spec', 'cloudInit'] });
  if (hasChanged('powerState') && spec.powerState === 'running') steps.push({ procedure: 'vms.start', ...power });
  validateVmUpdate(update, steps, context);
  return steps;
};

export const vmHandler: KindHandler<'VM'> = {
  readProcedure: 'vms.get',
  labelProcedure: 'vms.setMetadata',
  uses: ['Node', 'StoragePool', 'Device', 'ImageCatalog', 'Network', 'Image', 'LoadBalancer'],
  secretFields: ['password', 'sshKeys', 'userData', 'userDataBase64', 'networkConfig'].map(
    (field) => `cloudInit.${field}`,
  ),
  list: async (context) => {
    const store = createVmsStore(context.resources);
    const vms = await readWithActiveJobs(context, store, ({ value: { task } }) =>
      task?.isDone === false ? task.jobId : undefined,
    );
    // A replaced VM is about to be deleted, and must not count as a user of its images and networks.
    const listed = vms.filter(({ resource, jobId }) => jobId === undefined || !resource.value.task?.replaced);
    return listed.map(({ resource, jobId }) => ({
      spec: { ...describeVm(resource.value), spread: describeSpread(resource.value.spec, store.cache) },
      jobId,
      change: describeChange(resource.value),
      ...describeMetadata(resource),
    }));
  },
  resolve: resolveVm,
  toExport: exportVm,
  getPriority,
  references: ({ project, spec }, context) => [
    ...(spec.disks ?? []).flatMap(({ image }, index) => referTo('Image', image, getDiskPath(spec, index, 'image'))),
    ...listDiskPools({ project, spec }, context).flatMap((pool, index) =>
      referTo('StoragePool', pool, getDiskPath(spec, index, 'pool')),
    ),
    ...(spec.nics ?? []).flatMap(({ network }, index) =>
      referTo('Network', network, ['spec', 'nics', index, 'network']),
    ),
    ...(spec.devices ?? []).flatMap(({ name }, index) => referTo('Device', name, ['spec', 'devices', index, 'name'])),
    ...referTo('Image', spec.iso, ['spec', 'iso']),
    ...referTo('Image', spec.secondIso, ['spec', 'secondIso']),
    ...referTo('Node', spec.node, ['spec', 'node']),
  ],
  compare: ({ spec, current }) => compareVms(current.spec, spec),
  needsReplacement: ({ spec, current }) => spec.disks?.[0]?.image !== current.spec.disks?.[0]?.image,
  replace: (current, steps, { resources }) => {
    requireUnprotected(current);
    const replaces = createVmsStore(resources).cache.get(current.name)?.metadata.id;
    return steps.map((step) =>
      step.procedure === 'vms.create' ? { ...step, input: { ...step.input, replaces }, destroysData: true } : step,
    );
  },
  listLostSecrets,
  listConsequences: listVmConsequences,
  create: planCreate,
  update: planUpdate,
  remove: (vm) => {
    requireUnprotected(vm);
    return [{ procedure: 'vms.delete', input: { name: vm.name, confirm: vm.name }, destroysData: true }];
  },
};
