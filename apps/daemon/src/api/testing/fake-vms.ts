import type { NewMetadata, ResourceChanges } from '@quorate/core/api/resources';
import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import {
  type ListVmsInput,
  type ListVmsOutput,
  type Vm,
  type VmChange,
  type VmTask,
  vmKind,
} from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { toBytes } from '@quorate/core/resources/size';
import { downtimeError, getAcceptedDowntime, isMethodAccepted } from '@quorate/core/vms/downtime';
import { createFeed } from '@quorate/kit/feed';
import { alreadyExistsError, requireUnchanged } from '../../modules/resources/api/writer';
import { omitEmptyLists, toAuditSubject } from '../../modules/vms/state/describe';
import { getSortedPage, type SortableVm } from '../../modules/vms/state/sort-vms';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeNetworks } from './fake-networks';
import { fakePlacement, planFakeMigration } from './fake-placement';
import { buildResource, createFakeResources } from './fake-resources';
import { fakeDiskOperations } from './fake-vm-disks';
import { editVm, type VmChanges, withChanges } from './fake-vm-edit';
import { createFakeImports } from './fake-vm-import';
import { FAKE_UNMANAGED_OPERATIONS, fakeRenameOperations } from './fake-vm-move';

const MIB = 2 ** 20;
const JOB_ID = '1k2j3h4g5f0a5m9x8c7v6b0001a';
const RUNNING = { spec: { powerState: 'running' }, status: { state: 'running', pid: 4_711, detail: null } } as const;
const STOPPED = {
  spec: { powerState: 'stopped' },
  status: { state: 'stopped', pid: null, detail: null, usage: null },
} as const;

const buildVm = (metadata: NewMetadata, index: number, changes: VmChanges = {}): Vm => {
  const { name } = metadata;
  const id = `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`;
  const created = { createdAt: new Date(Date.now() - 86_400_000).toISOString(), createdBy: 'ada' };
  const anHourAgo = new Date(Date.now() - 3_600_000).toISOString();
  const volume = `${name}-00000000-disk0.qcow2`;
  const addresses = { mac: `52:54:00:00:00:${String(10 + index)}`, address: `10.92.0.${16 + index}` };
  const vm = buildResource(
    vmKind,
    { ...metadata, ...created, id },
    {
      spec: { cpus: 1, memory: '256MiB', disks: [], nics: [], ha: false, powerState: 'running', startOrder: 100 },
      status: {
        node: `quorate-${index % 3}`,
        ssh: null,
        state: 'running',
        isStale: false,
        reportedAt: anHourAgo,
        usage: { cpuPercent: 12.5, memoryBytes: 150 * MIB, guestMemoryBytes: 96 * MIB },
        since: anHourAgo,
        detail: null,
        pid: 4_000 + index,
        isRestartNeeded: false,
        hasGuestAgent: false,
        disks: [
          { slot: 0, pool: 'local', volume, sizeBytes: 1_024 * MIB, image: 'tiny', bus: 'virtio', isPending: false },
        ],
        nics: [{ slot: 0, model: 'virtio', network: 'default', ...addresses, guestAddresses: [], forwards: [] }],
        snapshots: [],
        task: null,
        failure: null,
      },
    },
  );
  return withChanges(vm, changes);
};

const sampleVms = (): readonly Vm[] => [
  buildVm({ name: 'db1' }, 0, {
    spec: { cpus: 4, memory: '8GiB', ha: true },
    status: {
      snapshots: [
        {
          name: 'before-upgrade',
          createdAt: new Date().toISOString(),
          hasMemory: true,
          disks: [{ slot: 0, bus: 'virtio' }],
        },
      ],
    },
  }),
  buildVm({ name: 'logs' }, 1, { status: { state: 'out-of-space', detail: 'storage pool local is full' } }),
  buildVm({ name: 'old' }, 2, {
    spec: STOPPED.spec,
    status: {
      ...STOPPED.status,
      failure: { jobId: JOB_ID, kind: 'vm.start', code: 'QEMU_FAILED', message: 'port 2222 is taken' },
    },
  }),
  buildVm({ name: 'web1' }, 3),
];

const BACKUP_TIME = new Date(Date.now() - 7_200_000).toISOString();
const getBackupTime = (name: string): string | null => (name === 'db1' ? BACKUP_TIME : null);

const toSortable = ({ metadata: { fullName: name }, spec, status }: Vm): SortableVm => ({
  name,
  state: status.state,
  node: status.node,
  cpus: spec.cpus,
  cpuPercent: status.usage?.cpuPercent ?? null,
  memoryBytes: toBytes(spec.memory),
  diskBytes: status.disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
  ha: spec.ha,
  lastBackupAtMs: Date.parse(getBackupTime(name) ?? '') || null,
  runningSinceMs: status.state === 'running' ? Date.parse(status.since ?? '') : null,
});

const listVms = (all: readonly Vm[], input: ListVmsInput): ListVmsOutput => {
  const { node, state, selector, search = '' } = input;
  const matchesLabels = compileSelector(selector);
  const items = all
    .filter(({ status }) => status.node === (node ?? status.node) && status.state === (state ?? status.state))
    .filter(({ metadata }) => metadata.fullName.includes(search) && matchesLabels(metadata.labels))
    .sort((a, b) => a.metadata.fullName.localeCompare(b.metadata.fullName));
  const count = all.length;
  const { page, nextCursor } = input.sort ? getSortedPage(items, input, toSortable) : { page: items, nextCursor: null };
  const lastBackups = Object.fromEntries(page.map(({ metadata: { fullName } }) => [fullName, getBackupTime(fullName)]));
  return {
    items: [...page],
    total: items.length,
    nextCursor,
    ...(input.withBackups && { lastBackups }),
    unreadable: [],
    used: { vms: count, cpus: count, memoryBytes: count * 256 * MIB, diskBytes: count * 1_024 * MIB },
    quota: { vms: 1_000, cpus: 0, memoryBytes: 0, diskBytes: 0 },
  };
};

const summarize = (vms: readonly Vm[]): VmSummary => {
  const sum = (getAmount: (vm: Vm) => number) => vms.reduce((total, vm) => total + getAmount(vm), 0);
  const current = vms.filter(({ status }) => !status.isStale);
  return {
    total: vms.length,
    byState: Object.fromEntries(
      current.map(({ status: { state } }) => [state, current.filter((vm) => vm.status.state === state).length]),
    ),
    stale: sum(({ status }) => Number(status.isStale)),
    cpus: {
      allocated: sum(({ spec, status }) => (status.pid === null ? 0 : spec.cpus)),
      used: sum(({ spec, status }) => ((status.usage?.cpuPercent ?? 0) / 100) * spec.cpus),
      total: 24,
    },
    memoryBytes: {
      allocated: sum(({ spec, status }) => (status.pid === null ? 0 : toBytes(spec.memory))),
      used: sum(({ status }) => status.usage?.memoryBytes ?? 0),
      total: 49_152 * MIB,
    },
    storageBytes: {
      allocated: sum(({ status }) => status.disks[0]?.sizeBytes ?? 0),
      used: 20_480 * MIB,
      total: 307_200 * MIB,
    },
    taskCount: 0,
    tasks: [],
  };
};

const planRestoreInPlace = ({ metadata, status: { pid, snapshots } }: Vm): RestoreInPlacePlan => ({
  vm: metadata.fullName,
  isStopped: pid === null,
  disks: [{ slot: 0, action: 'replace', pool: 'local', sizeBytes: 512 * MIB, currentSizeBytes: 1_024 * MIB }],
  snapshots: snapshots.map((snapshot) => snapshot.name),
});

/** Yields all VMs, and then the differences after each item of `changes`. */
async function* watchVms(
  all: () => readonly Vm[],
  changes: AsyncIterable<unknown>,
): AsyncGenerator<ResourceChanges<Vm>> {
  let sent: ReadonlyMap<string, Vm> | undefined;
  for await (const _ of changes) {
    const previous = sent;
    const current = new Map(all().map((vm) => [vm.metadata.fullName, vm]));
    sent = current;
    yield {
      isReset: previous === undefined,
      isSynced: true,
      changed: [...current.values()].filter((vm) => previous?.get(vm.metadata.fullName) !== vm),
      deleted: [...(previous?.keys() ?? [])].filter((name) => !current.has(name)),
    };
  }
}

/** Creates the store of the fake, whose writes return the response of a job that has already finished. */
const createVmStore = (initial: readonly Vm[]) => {
  const resources = createFakeResources(vmKind, { initial });
  const { all, get, service, set } = resources;
  const version = createFeed(0);
  service.subscribe(() => version.set(version.get() + 1));
  const put = (vm: Vm): VmTask & Pick<VmChange, 'generation'> => {
    const { fullName: name, resourceVersion } = vm.metadata;
    set(name, { ...vm, metadata: { ...vm.metadata, resourceVersion: String(Number(resourceVersion) + 1) } });
    return { name, node: vm.status.node, jobId: JOB_ID, generation: version.get() };
  };
  return {
    ...resources,
    put,
    watch: (signal: AbortSignal) => watchVms(all, version.watch(signal)),
    add: (metadata: NewMetadata, start: boolean, spec: VmChanges['spec'] = {}): VmTask => {
      if (all().some((vm) => vm.metadata.fullName === metadata.name)) throw alreadyExistsError(vmKind, metadata.name);
      return put(withChanges(buildVm(metadata, all().length, { spec }), start ? RUNNING : STOPPED));
    },
    change:
      <Input extends { readonly name: string }>(getChanges: (vm: Vm, input: Input) => VmChanges) =>
      async (input: Input) => {
        const vm = withChanges(get(input.name), { status: { failure: null } });
        return put(withChanges(vm, getChanges(vm, input)));
      },
  };
};

/** Creates an in-memory VM service whose jobs finish immediately. `hasSampleData` adds four VMs in different states. */
export const fakeVms = (hasSampleData = false, networks = fakeNetworks(hasSampleData)): ApiServices['vms'] => {
  const { add, all, change, get, put, service, set, watch } = createVmStore(hasSampleData ? sampleVms() : []);
  return {
    list: async (input) => listVms(all(), input),
    get: service.get,
    // The sample networks, pools and images also list VMs that this fake does not have.
    readProjects: async () => (name) =>
      all().find(({ metadata }) => metadata.fullName === name)?.metadata.project ?? DEFAULT_PROJECT,
    setMetadata: service.setMetadata,
    ...fakePlacement(all, get),
    summary: async () => summarize(all()),
    watch,
    wait: async () => ({ state: 'applied', message: 'The node has applied the spec.', error: null }),
    consoleLog: async (name) => ({ text: `${get(name).metadata.fullName} login: ` }),
    create: async ({ metadata, spec }) => {
      const { cpus = 1, memory = '256MiB', ha = false, powerState, placement, spread } = spec;
      const rules = { placement: omitEmptyLists(placement), spread: spread?.length ? spread : undefined };
      return add(metadata, powerState !== 'stopped', { cpus, memory, ha, ...rules });
    },
    ...createFakeImports({ add, get, put }),
    restore: async ({ as, project, start, isolated = true }) => add({ name: as, project }, start, { isolated }),
    planRestoreInPlace: async () => planRestoreInPlace(get('web1')),
    restoreInPlace: async ({ start }) =>
      put(withChanges(withChanges(get('web1'), { status: { snapshots: [] } }), start ? RUNNING : STOPPED)),
    clone: async ({ name, as, start, isolated = true }) =>
      add({ name: as, project: get(name).metadata.project }, start, { cpus: get(name).spec.cpus, isolated }),
    update: async (input, { audit, signal }) => {
      const vm = get(input.name);
      requireUnchanged(vmKind, { name: input.name, metadata: vm.metadata }, input.metadata);
      const edited = await editVm(vm, input, (name) => networks.get(name, signal));
      const toAudited = ({ metadata, spec }: Vm) => ({ metadata: getLabelFields(metadata), spec });
      audit?.change({ ...toAuditSubject(vm.metadata), before: toAudited(vm), after: toAudited(edited) });
      return put(edited);
    },
    migrate: change((vm, { node, pool, ...consent }) => {
      const plan = planFakeMigration(vm, node);
      if (!isMethodAccepted(plan.method, getAcceptedDowntime(consent))) throw downtimeError([plan]);
      return {
        status: { node: plan.to, disks: vm.status.disks.map((disk) => ({ ...disk, pool: pool ?? disk.pool })) },
      };
    }),
    undoRestore: change(() => ({ status: { restore: undefined } })),
    start: change(() => RUNNING),
    stop: change(() => STOPPED),
    reboot: change(() => ({ ...RUNNING, status: { ...RUNNING.status, isRestartNeeded: false, running: undefined } })),
    checkCloudInit: async () => ({ warnings: [] }),
    setCloudInit: change(({ status }) => ({ status: { isRestartNeeded: status.pid !== null } })),
    reset: change(() => RUNNING),
    pause: change(() => ({ status: { state: 'paused' } })),
    resume: change(() => RUNNING),
    resize: change(({ status }, { sizeBytes }) => ({
      status: { disks: status.disks.map((disk) => ({ ...disk, sizeBytes })) },
    })),
    ...fakeDiskOperations(change),
    ...fakeRenameOperations({ all, get, put, set }),
    ...FAKE_UNMANAGED_OPERATIONS,
    snapshot: change(({ status: { snapshots } }, { snapshot: name, memory = false }) => ({
      status: {
        snapshots: [...snapshots, { name, createdAt: new Date().toISOString(), hasMemory: memory, disks: [] }],
      },
    })),
    revert: change(() => RUNNING),
    deleteSnapshot: change(({ status }, { snapshot }) => ({
      status: { snapshots: status.snapshots.filter(({ name }) => name !== snapshot) },
    })),
    delete: async ({ name, confirm, resourceVersion }) => {
      if (confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
        });
      requireUnchanged(vmKind, { name, metadata: get(name).metadata }, { resourceVersion });
      const task = put(get(name));
      set(name, null);
      return task;
    },
  };
};
