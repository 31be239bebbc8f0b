/** Compares what the API reports with the model, and with the processes and volumes that exist on the nodes. */
import { existsSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Vm } from '@quorate/core/api/vms';
import { toFullName } from '@quorate/core/resources/names';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { GROUP_NAME, type Model, type ModelVm, NODES, POOLS } from './model';
import { type Api, getPoolDir, listQemus, type Qemu, type Testbed, WAIT } from './testbed';

/** `before` is the model from before the operation. With `isFull`, jobs and unmanaged VMs are checked too. */
type Expectation = { readonly before: Model; readonly expected: Model; readonly isFull: boolean };
/** The model with the values that Quorate has chosen, and the VMs as the API lists them. */
export type Settled = { readonly model: Model; readonly listed: readonly Vm[] };
type Fields = Readonly<Record<string, unknown>>;

/** A scheduled job, such as a prune, is not stuck. */
const ACTIVE_PHASES = ['queued', 'running', 'retrying', 'quarantined'] as const;
const STOPPED_STATES = ['stopped', 'powered-off', 'crashed'];

/** Returns one sentence for each field of `expected` that has another value in `actual`. */
export const compareFields = (subject: string, actual: Fields, expected: Fields): string[] =>
  Object.entries(expected)
    .filter(([field, value]) => !isDeepStrictEqual(actual[field], value))
    .map(([field, value]) => `${subject}: ${field} is ${JSON.stringify(actual[field])}, not ${JSON.stringify(value)}`);

/** Returns the attached and the detached disks of a VM, ordered by slot. */
export const listDisks = ({ status: { disks, unusedDisks = [] } }: Vm) =>
  [...disks, ...unusedDisks]
    .map((disk) => ({ ...disk, isAttached: disks.includes(disk) }))
    .sort((a, b) => a.slot - b.slot);

/**
 * Waits until the records, the processes and the volumes match the model.
 *
 * @throws Error whose cause lists the differences that remain.
 */
export const waitUntilSettled = (testbed: Testbed, { before, expected, isFull }: Expectation): Promise<Settled> => {
  const { api } = testbed;
  const inspect = async (): Promise<Settled> => {
    const [listed, { backups }, { items: groups }] = await Promise.all([
      listVms(api, before),
      api.vmBackups.list.query({}),
      api.securityGroups.list.query({}),
    ]);
    const backupIds = backups.map(({ id }) => id).sort();
    const newBackupId = backupIds.find((id) => !before.backups.some((backup) => backup.id === id)) ?? null;
    const model: Model = {
      ...expected,
      vms: expected.vms.map((vm) => withChosenValues(vm, findListed(listed, vm), before)),
      backups: expected.backups.map((backup) => ({ ...backup, id: backup.id ?? newBackupId })),
    };
    const actualRecords = {
      vms: listed.map(({ metadata }) => metadata.fullName).sort(),
      backups: backupIds,
      securityGroups: groups
        .map(({ metadata, spec }) => [metadata.fullName, spec.selector, spec.inbound?.flatMap(({ ports }) => ports)])
        .sort(),
    };
    const expectedRecords = {
      vms: model.vms.map(({ name }) => name).sort(),
      backups: model.backups.map(({ id }) => id).sort(),
      securityGroups: model.groups
        .map(({ project, tier, openPorts }) => [toFullName(GROUP_NAME, project), `tier=${tier}`, openPorts.map(String)])
        .sort(),
    };
    const qemus = listQemus(testbed);
    throwIfAny([
      ...compareFields('the cluster', actualRecords, expectedRecords),
      ...model.vms.flatMap((vm) => compareVm(vm, findListed(listed, vm), qemus)),
      ...findDuplicateAddresses(listed),
      ...findOrphanedProcesses(model, qemus),
      ...findOrphanedVolumes(testbed, listed),
    ]);
    if (isFull) throwIfAny(await findUnfinishedWork(api));
    return { model, listed };
  };
  return waitFor(inspect, { ...WAIT, description: 'the cluster to match the model' });
};

const throwIfAny = (problems: readonly string[]): void => {
  if (problems.length > 0) throw new Error(problems.join('\n'));
};

/** A user deletes a `missing` VM, so a VM that exists must not have this state even for a moment. */
const listVms = async (api: Api, { vms }: Model): Promise<Vm[]> => {
  const { items } = await api.vms.list.query({});
  for (const { metadata, status } of items)
    if (status.state === 'missing' && status.task === null && vms.some(({ id }) => id === metadata.id))
      throw new StopWaitingError(`VM ${metadata.fullName} exists, but is listed as missing`);
  return items;
};

const findListed = (listed: readonly Vm[], { name }: ModelVm): Vm | undefined =>
  listed.find(({ metadata }) => metadata.fullName === name);

const formatNics = ({ status }: Vm): string => status.nics.map(({ mac, address }) => `${mac} ${address}`).join(', ');

const withChosenValues = (vm: ModelVm, listed: Vm | undefined, before: Model): ModelVm => {
  if (listed === undefined) return vm;
  const { metadata, status } = listed;
  const isNewId = !before.vms.some(({ id }) => id === metadata.id);
  return {
    ...vm,
    id: vm.id ?? (isNewId ? metadata.id : null),
    nic: vm.nic ?? formatNics(listed),
    pid: vm.isRunning ? (vm.pid ?? status.pid) : null,
    image: status.disks[0]?.image ?? null,
  };
};

const compareVm = (vm: ModelVm, listed: Vm | undefined, qemus: readonly Qemu[]): string[] => {
  if (listed === undefined) return [];
  const { metadata, spec, status } = listed;
  const power = vm.isRunning ? 'running' : 'stopped';
  const actual = {
    ...metadata,
    ...status,
    state: STOPPED_STATES.includes(status.state) ? 'stopped' : status.state,
    powerState: spec.powerState,
    isIsolated: spec.isolated ?? false,
    processes: qemus.filter(({ vmId }) => vmId === metadata.id).map(({ node, pid }) => ({ node, pid })),
    networks: status.nics.map(({ network }) => network),
    nic: formatNics(listed),
    disks: listDisks(listed).map(({ slot, pool, sizeBytes, isAttached }) => ({ slot, pool, sizeBytes, isAttached })),
    pendingDisks: listDisks(listed).filter(({ isPending }) => isPending).length,
    snapshots: status.snapshots.map(({ name }) => name),
  };
  const { project, labels, node, pid, isIsolated, nic } = vm;
  return compareFields(`VM ${vm.name} (${status.detail ?? status.state})`, actual, {
    ...{ id: vm.id ?? 'a new ID', project, labels, node, pid, isIsolated, nic },
    ...{ state: power, powerState: power, isStale: false, task: null, pendingDisks: 0 },
    processes: vm.isRunning ? [{ node, pid }] : [],
    networks: [toFullName('default', project)],
    disks: vm.disks.map(({ slot, pool, sizeBytes, isAttached }) => ({ slot, pool, sizeBytes, isAttached })),
    snapshots: vm.snapshots.map(({ name }) => name),
  });
};

const findDuplicateAddresses = (listed: readonly Vm[]): string[] => {
  const addresses = listed.flatMap(({ status }) =>
    status.nics.flatMap(({ mac, address, network }) => [mac, `${address} in network ${network}`]),
  );
  return addresses
    .filter((address, index) => addresses.indexOf(address) < index)
    .map((address) => `two VMs have the address ${address}`);
};

const findOrphanedProcesses = ({ vms }: Model, qemus: readonly Qemu[]): string[] =>
  qemus
    .filter(({ vmId }) => !vms.some(({ id }) => id === vmId))
    .map(({ pid, dir }) => `the QEMU process ${pid} in ${dir} belongs to no VM`);

/**
 * Images stay in a pool when their last VM is gone. A hidden file is a marker, or an incomplete volume of a killed
 * agent that a node deletes only after hours. The API does not name the seed of a VM, which is next to the system disk.
 */
const findOrphanedVolumes = ({ cluster }: Testbed, listed: readonly Vm[]): string[] => {
  const dirs = new Set(NODES.flatMap((node) => POOLS.map((pool) => getPoolDir(cluster, node, pool))));
  const files = new Set(
    [...dirs].flatMap((dir) =>
      (existsSync(dir) ? readdirSync(dir) : [])
        .filter((name) => !/^(\.|image-)/.test(name))
        .map((name) => path.join(dir, name)),
    ),
  );
  const problems: string[] = [];
  for (const vm of listed) {
    const { id, fullName } = vm.metadata;
    for (const { slot, pool, volume } of listDisks(vm)) {
      const dir = getPoolDir(cluster, vm.status.node, pool);
      if (!files.delete(path.join(dir, volume))) problems.push(`VM ${fullName}: ${dir} lacks the volume ${volume}`);
      const seed = [...files].find((file) => path.dirname(file) === dir && file.includes(`-${id.slice(0, 8)}-seed`));
      if (slot === 0 && seed !== undefined) files.delete(seed);
      for (const { name, memory } of slot === 0 ? vm.status.snapshots : [])
        if (memory !== undefined && !files.delete(path.join(dir, memory.volumeName)))
          problems.push(`VM ${fullName}: ${dir} lacks the memory of snapshot ${name}`);
    }
  }
  return [...problems, ...[...files].map((file) => `the volume ${file} belongs to no VM`)];
};

const findUnfinishedWork = async (api: Api): Promise<string[]> => {
  const pages = await Promise.all(ACTIVE_PHASES.map((phase) => api.jobs.list.query({ queue: 'vms', phase })));
  const { items: unmanaged } = await api.vms.listUnmanaged.query();
  return [
    ...pages
      .flatMap(({ jobs }) => jobs)
      .map(({ id, kind, phase, error }) => `job ${id} (${kind}) is ${phase}: ${error?.message ?? 'no error'}`),
    ...unmanaged.map(({ name, node, reason }) => `node ${node} has the unmanaged VM ${name} (${reason})`),
  ];
};
