/** The table of all operations of the drill `random-operations`, and those that concern a whole VM or its filters. */

import { isDeepStrictEqual } from 'node:util';
import { TINY_IMAGE } from '@quorate/core/api/images';
import { API_VERSION } from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { MIB } from '@quorate/core/units';
import { TINY_GUEST } from '../harness/vm-requests';
import {
  addDisk,
  attachDisk,
  deleteDisk,
  deleteSnapshot,
  detachDisk,
  resize,
  restoreInPlace,
  revert,
  snapshot,
} from './disk-operations';
import {
  BACKUP_POOL,
  BOOT_BLOCK,
  GROUP_NAME,
  type Group,
  listAttached,
  type Model,
  type ModelVm,
  NEW_DISK_BYTES,
  NODES,
  POOLS,
  PORTS,
  PROJECTS,
  SAVED_IMAGE,
  withChangedVm,
} from './model';
import { type Context, listSubjects, type Operation, onVm, type Plan } from './plan';
import { type Api, toRequest } from './testbed';

type NewVm = Pick<ModelVm, 'name' | 'project' | 'labels' | 'node' | 'isRunning'> & { image: string; pool: string };

const MAX_VMS = 4;
const NAMES = ['a', 'b', 'c', 'd', 'e'];
const TIERS = ['db', 'web'];
const IMAGES = [TINY_IMAGE, SAVED_IMAGE];
const UNASSIGNED = { id: null, nic: null, pid: null, snapshots: [] };

const hasCapacity = (model: Model): boolean => listSubjects(model).length < MAX_VMS;
const withNewVm = (model: Model, vm: ModelVm): Model => ({ ...model, vms: [...model.vms, vm] });
const withoutVm = (model: Model, vm: ModelVm): Model => ({ ...model, vms: model.vms.filter((other) => other !== vm) });

/** The first free names are preferred, so that a restored record often has the name of a newer VM. */
const pickFreeName = ({ model, pick }: Context, project: string): string => {
  const names = NAMES.map((name) => toFullName(name, project));
  return pick(names.filter((name) => !model.vms.some((vm) => vm.name === name)).slice(0, 2));
};

const describeNewVm = ({ pool, ...fields }: NewVm) => {
  const { image, node, isRunning } = fields;
  const disk = { slot: 0, pool, sizeBytes: NEW_DISK_BYTES, isAttached: true, blocks: { 0: BOOT_BLOCK } };
  const vm: ModelVm = { ...fields, ...UNASSIGNED, isIsolated: false, disks: [disk] };
  const powerState = isRunning ? ('running' as const) : ('stopped' as const);
  const disks = [{ image, pool, size: `${NEW_DISK_BYTES / MIB}MiB` }];
  return { vm, spec: { memory: TINY_GUEST.memory, disks, node, powerState } };
};

/** Plans the creation of a VM with one disk, and one NIC in its project's default network. */
export const planCreation = (api: Api, model: Model, fields: NewVm): Plan => {
  const { vm, spec } = describeNewVm(fields);
  const metadata = { name: vm.name, labels: vm.labels };
  return { request: toRequest(api.vms.create, { metadata, spec }), after: withNewVm(model, vm) };
};

/** Returns the model with another security group in a project. */
const withGroup = (model: Model, project: string, group: Group | null): Model => {
  const find = (name: string) => (name === project ? group : model.groups.find((other) => other.project === name));
  return { ...model, groups: PROJECTS.flatMap((name) => find(name) ?? []) };
};

/** Plans the creation or the update of a project's security group. */
export const planGroup = (api: Api, model: Model, group: Group): Plan => {
  const name = toFullName(GROUP_NAME, group.project);
  const toRule = (port: number) => ({ protocol: 'udp' as const, ports: [`${port}`], peer: { type: 'any' as const } });
  const spec = { selector: `tier=${group.tier}`, inbound: group.openPorts.map(toRule) };
  const request = model.groups.some(({ project }) => project === group.project)
    ? toRequest(api.securityGroups.update, { name, spec })
    : toRequest(api.securityGroups.create, { metadata: { name }, spec });
  return { request, after: withGroup(model, group.project, group) };
};

const create: Operation['plan'] = (context) => {
  const { api, model, pick, number } = context;
  if (!hasCapacity(model)) return null;
  const project = pick(PROJECTS);
  const identity = { name: pickFreeName(context, project), project, labels: { tier: pick(TIERS), step: `${number}` } };
  const place = { node: pick(NODES), pool: pick(POOLS), image: pick(IMAGES) };
  return planCreation(api, model, { ...identity, ...place, isRunning: pick([true, true, true, false]) });
};

const remove = onVm(
  (_, model) => listSubjects(model).length > 1,
  (vm, { api, model }) => ({
    request: toRequest(api.vms.delete, { name: vm.name, confirm: vm.name }),
    after: withoutVm(model, vm),
  }),
);

const start = onVm(
  (vm) => !vm.isRunning,
  (vm, { api, model }) => ({
    request: toRequest(api.vms.start, { name: vm.name }),
    after: withChangedVm(model, vm, { isRunning: true }),
  }),
);

const stop = onVm(
  (vm) => vm.isRunning,
  (vm, { api, model, pick }) => ({
    request: toRequest(api.vms.stop, { name: vm.name, force: pick([true, true, true, false]) }),
    after: withChangedVm(model, vm, { isRunning: false, pid: null }),
  }),
);

const clone = onVm(
  (_vm, model) => hasCapacity(model),
  (vm, context) => {
    const { api, model, pick } = context;
    const copy = { name: pickFreeName(context, vm.project), isRunning: pick([true, false]), isIsolated: true };
    return {
      request: toRequest(api.vms.clone, { name: vm.name, as: copy.name, start: copy.isRunning }),
      after: withNewVm(model, { ...vm, ...UNASSIGNED, ...copy, disks: listAttached(vm) }),
    };
  },
);

const migrate = onVm(
  () => true,
  (vm, { api, model, pick }) => {
    const node = pick(NODES.filter((other) => other !== vm.node));
    const pool = pick([undefined, ...POOLS]);
    const disks = vm.disks.map((disk) => ({ ...disk, pool: pool ?? disk.pool }));
    return {
      request: toRequest(api.vms.migrate, { name: vm.name, node, pool, allowDowntime: true }),
      after: withChangedVm(model, vm, { node, disks, pid: null }),
    };
  },
);

const label = onVm(
  () => true,
  (vm, { api, model, pick, number }) => {
    const labels = { tier: pick(TIERS.filter((tier) => tier !== vm.labels['tier'])), step: `${number}` };
    return {
      request: toRequest(api.vms.setMetadata, { name: vm.name, labels }),
      after: withChangedVm(model, vm, { labels }),
    };
  },
);

const rename = onVm(
  () => true,
  (vm, context) => {
    const newName = pickFreeName(context, vm.project);
    return {
      request: toRequest(context.api.vms.rename, { name: vm.name, newName }),
      after: withChangedVm(context.model, vm, { name: newName }),
    };
  },
);

const move = onVm(
  (vm) => !vm.isRunning,
  (vm, context) => {
    const project = context.pick(PROJECTS.filter((other) => other !== vm.project));
    const name = pickFreeName(context, project);
    return {
      request: toRequest(context.api.vms.move, { name: vm.name, toProject: project, newName: getLocalName(name) }),
      after: withChangedVm(context.model, vm, { name, project, nic: null }),
    };
  },
);

const backup = onVm(
  () => true,
  (vm, { api, model }) => ({
    request: toRequest(api.vmBackups.create, { vm: vm.name, pool: BACKUP_POOL, verify: false }),
    after: { ...model, backups: [...model.backups, { id: null, vm }] },
  }),
);

const restoreAsCopy: Operation['plan'] = (context) => {
  const { api, model, pick } = context;
  if (model.backups.length === 0 || !hasCapacity(model)) return null;
  const { id, vm } = pick(model.backups);
  const pool = pick(POOLS);
  const copy = { name: pickFreeName(context, vm.project), node: pick(NODES), isRunning: pick([true, false]) };
  const input = {
    id: id ?? '',
    as: copy.name,
    newIdentity: true,
    node: copy.node,
    pool,
    start: copy.isRunning,
    copyFirst: true,
  };
  const disks = listAttached(vm).map((disk) => ({ ...disk, pool }));
  return {
    request: toRequest(api.vmBackups.restore, input),
    after: withNewVm(model, { ...vm, ...UNASSIGNED, ...copy, isIsolated: true, disks }),
  };
};

/** Runs the round of an apply that starts its only job. A round plans again, so it needs no idempotency key. */
const startApply = async (api: Api, document: object): Promise<object> => {
  const round = await api.manifests.applyRound.mutate({
    documents: [document],
    allowDataLoss: true,
    acceptConsequences: 'all',
  });
  const [problem] = round.problems;
  if (problem !== undefined)
    throw new AppError(isErrorCode(problem.code) ? problem.code : 'INTERNAL', { message: problem.message });
  const jobId = round.resources[0]?.jobId;
  if (jobId === undefined && round.state !== 'done') throw new AppError('VM_BUSY', { message: JSON.stringify(round) });
  return { jobId };
};

/** A manifest does not replace a VM that was restored from a backup, because such a VM has no image. */
const replace = onVm(
  (vm) => vm.image !== null,
  (old, { api, model, pick }) => {
    const { name, project, labels } = old;
    const place = { node: pick(NODES), pool: pick(POOLS), image: pick(IMAGES.filter((image) => image !== old.image)) };
    const { vm, spec } = describeNewVm({ name, project, labels, ...place, isRunning: pick([true, false]) });
    const metadata = { name: getLocalName(name), project, labels };
    const document = { apiVersion: API_VERSION, kind: 'VM', metadata, spec };
    return {
      request: { input: document, send: () => startApply(api, document) },
      after: withNewVm(withoutVm(model, old), vm),
    };
  },
);

const changeRules: Operation['plan'] = ({ api, model, pick }) => {
  const project = pick(PROJECTS);
  const current = model.groups.find((group) => group.project === project);
  if (current !== undefined && pick([true, false, false, false, false]))
    return {
      request: toRequest(api.securityGroups.delete, { name: toFullName(GROUP_NAME, project) }),
      after: withGroup(model, project, null),
    };
  const portLists = [[], ...PORTS.map((port) => [port])];
  const groups = TIERS.flatMap((tier) => portLists.map((openPorts) => ({ project, tier, openPorts })));
  const edits = groups.filter((group) => !isDeepStrictEqual(group, current));
  return planGroup(api, model, pick(edits));
};

/** A run also tries the operations in this order, so each one follows those that make it possible. */
export const OPERATIONS: readonly Operation[] = [
  { kind: 'create', weight: 5, hasJob: true, plan: create },
  { kind: 'backup', weight: 4, hasJob: true, plan: backup },
  { kind: 'snapshot', weight: 6, hasJob: true, plan: snapshot },
  { kind: 'resize', weight: 4, hasJob: true, plan: resize },
  { kind: 'revert', weight: 6, hasJob: true, plan: revert },
  { kind: 'delete snapshot', weight: 7, hasJob: true, plan: deleteSnapshot },
  { kind: 'add disk', weight: 5, hasJob: true, plan: addDisk },
  { kind: 'migrate', weight: 7, hasJob: true, plan: migrate },
  { kind: 'stop', weight: 7, hasJob: false, plan: stop },
  { kind: 'detach disk', weight: 8, hasJob: false, plan: detachDisk },
  { kind: 'delete disk', weight: 8, hasJob: true, plan: deleteDisk },
  { kind: 'restore in place', weight: 8, hasJob: true, plan: restoreInPlace },
  { kind: 'clone', weight: 6, hasJob: true, plan: clone },
  { kind: 'delete', weight: 7, hasJob: true, plan: remove },
  { kind: 'restore as copy', weight: 3, hasJob: true, plan: restoreAsCopy },
  { kind: 'replace', weight: 3, hasJob: true, plan: replace },
  { kind: 'change rules', weight: 4, hasJob: false, plan: changeRules },
  { kind: 'label', weight: 5, hasJob: false, plan: label },
  { kind: 'rename', weight: 4, hasJob: false, plan: rename },
  { kind: 'move', weight: 3, hasJob: false, plan: move },
  { kind: 'start', weight: 7, hasJob: false, plan: start },
  { kind: 'attach disk', weight: 4, hasJob: false, plan: attachDisk },
];
