import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import type { ListVmsInput, ListVmsOutput, Vm, VmChange, VmsMessage, VmTask } from '@quorate/core/api/vms';
import { mergePlacementRules } from '@quorate/core/compute/placement-rules';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { createFeed } from '@quorate/kit/feed';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeNetworks } from './fake-networks';
import { fakePlacement } from './fake-placement';
import { fakeDiskOperations } from './fake-vm-disks';
import { editVm } from './fake-vm-edit';

const MIB = 2 ** 20;
const JOB_ID = '1k2j3h4g5f0a5m9x8c7v6b0001a';

const buildVm = (name: string, index: number, overrides: Partial<Vm> = {}): Vm => ({
  id: `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`,
  name,
  node: `quorate-${index % 3}`,
  labels: {},
  description: '',
  ssh: null,
  state: 'running',
  isStale: false,
  reportedAt: new Date(Date.now() - 3_600_000).toISOString(),
  conditions: [],
  usage: { cpuPercent: 12.5, memoryBytes: 150 * MIB },
  since: new Date(Date.now() - 3_600_000).toISOString(),
  detail: null,
  pid: 4_000 + index,
  isRestartNeeded: false,
  hasGuestAgent: false,
  cpus: 1,
  memoryBytes: 256 * MIB,
  disks: [
    {
      slot: 0,
      pool: 'local',
      volume: `${name}-00000000-disk0.qcow2`,
      sizeBytes: 1_024 * MIB,
      image: 'tiny',
      bus: 'virtio',
      isPending: false,
    },
  ],
  iso: null,
  nics: [
    {
      slot: 0,
      model: 'virtio',
      network: 'default',
      mac: `52:54:00:00:00:${String(10 + index)}`,
      address: `10.92.0.${16 + index}`,
      guestAddresses: [],
      forwards: [],
    },
  ],
  ha: false,
  startOrder: 100,
  snapshots: [],
  task: null,
  failure: null,
  createdAt: new Date(Date.now() - 86_400_000).toISOString(),
  createdBy: 'ada',
  ...overrides,
});

const sampleVms = (): readonly Vm[] => [
  buildVm('db1', 0, {
    cpus: 4,
    memoryBytes: 8_192 * MIB,
    ha: true,
    snapshots: [
      {
        name: 'before-upgrade',
        createdAt: new Date().toISOString(),
        hasMemory: true,
        disks: [{ slot: 0, bus: 'virtio' }],
      },
    ],
  }),
  buildVm('logs', 1, { state: 'out-of-space', detail: 'storage pool local is full' }),
  buildVm('old', 2, {
    state: 'stopped',
    pid: null,
    usage: null,
    failure: { jobId: JOB_ID, kind: 'vm.start', code: 'QEMU_FAILED', message: 'port 2222 is taken' },
  }),
  buildVm('web1', 3),
];

const listVms = (all: readonly Vm[], { node, state, selector, search = '' }: ListVmsInput): ListVmsOutput => {
  const matchesLabels = compileSelector(selector);
  const vms = all
    .filter((vm) => vm.name.includes(search) && vm.node === (node ?? vm.node) && vm.state === (state ?? vm.state))
    .filter(({ labels }) => matchesLabels(labels))
    .sort((a, b) => a.name.localeCompare(b.name));
  const count = all.length;
  return {
    vms,
    total: vms.length,
    nextCursor: null,
    used: { vms: count, cpus: count, memoryBytes: count * 256 * MIB, diskBytes: count * 1_024 * MIB },
    quota: { vms: 1_000, cpus: 0, memoryBytes: 0, diskBytes: 0 },
  };
};

const summarize = (vms: readonly Vm[]): VmSummary => {
  const sum = (getAmount: (vm: Vm) => number) => vms.reduce((total, vm) => total + getAmount(vm), 0);
  const tasks = vms.flatMap(({ name, node, task }) => (task === null ? [] : [{ name, node, ...task }]));
  return {
    total: vms.length,
    byState: Object.fromEntries(vms.map(({ state }) => [state, sum((vm) => Number(vm.state === state))])),
    stale: sum(({ isStale }) => Number(isStale)),
    cpus: {
      allocated: sum(({ pid, cpus }) => (pid === null ? 0 : cpus)),
      used: sum(({ usage, cpus }) => ((usage?.cpuPercent ?? 0) / 100) * cpus),
      total: 24,
    },
    memoryBytes: {
      allocated: sum(({ pid, memoryBytes }) => (pid === null ? 0 : memoryBytes)),
      used: sum(({ usage }) => usage?.memoryBytes ?? 0),
      total: 49_152 * MIB,
    },
    storageBytes: { allocated: sum(({ disks }) => disks[0]?.sizeBytes ?? 0), used: 20_480 * MIB, total: 307_200 * MIB },
    taskCount: tasks.length,
    tasks,
  };
};

const planRestoreInPlace = ({ name, pid, snapshots }: Vm): RestoreInPlacePlan => ({
  vm: name,
  isStopped: pid === null,
  disks: [{ slot: 0, action: 'replace', pool: 'local', sizeBytes: 512 * MIB, currentSizeBytes: 1_024 * MIB }],
  snapshots: snapshots.map((snapshot) => snapshot.name),
});

/** Yields all VMs, and then the differences after each item of `changes`. */
async function* watchVms(vms: ReadonlyMap<string, Vm>, changes: AsyncIterable<unknown>): AsyncGenerator<VmsMessage> {
  let sent: ReadonlyMap<string, Vm> | undefined;
  for await (const _ of changes) {
    const previous = sent;
    sent = new Map(vms);
    yield {
      isReset: previous === undefined,
      isSynced: true,
      vms: [...vms.values()].filter((vm) => previous?.get(vm.name) !== vm),
      deleted: [...(previous?.keys() ?? [])].filter((name) => !vms.has(name)),
    };
  }
}

/** Creates an in-memory VM service whose jobs finish immediately. `hasSampleData` adds four VMs in different states. */
export const fakeVms = (hasSampleData = false, networks = fakeNetworks(hasSampleData)): ApiServices['vms'] => {
  const vms = new Map((hasSampleData ? sampleVms() : []).map((vm) => [vm.name, vm]));
  const version = createFeed(0);
  const get = (name: string): Vm => {
    const vm = vms.get(name);
    if (vm === undefined) throw new AppError('NOT_FOUND', { message: `VM ${name} does not exist` });
    return vm;
  };
  const put = (vm: Vm): VmTask & Pick<VmChange, 'generation'> => {
    vms.set(vm.name, vm);
    version.set(version.get() + 1);
    return { name: vm.name, node: vm.node, jobId: JOB_ID, generation: version.get() };
  };
  const change =
    <Input extends { readonly name: string }>(getChanges: (vm: Vm, input: Input) => Partial<Vm>) =>
    async (input: Input) =>
      put({ ...get(input.name), failure: null, ...getChanges(get(input.name), input) });
  const running = { state: 'running', pid: 4_711, detail: null } as const;
  const stopped = { state: 'stopped', pid: null, detail: null, usage: null } as const;
  const add = (name: string, overrides: Partial<Vm>): VmTask => {
    if (vms.has(name)) throw new AppError('CONFLICT', { message: `VM ${name} already exists` });
    return put(buildVm(name, vms.size, overrides));
  };
  return {
    list: async (input) => listVms([...vms.values()], input),
    get: async (name) => get(name),
    ...fakePlacement(() => [...vms.values()], get),
    summary: async () => summarize([...vms.values()]),
    watch: (signal) => watchVms(vms, version.watch(signal)),
    metrics: async () => ({
      samples: Array.from({ length: 30 }, (_, index) => ({
        atMs: Date.now() - (30 - index) * 10_000,
        cpuSeconds: index * 2 + (index % 3),
        memoryBytes: (120 + index) * MIB,
        diskReadBytes: index * MIB,
        diskWrittenBytes: index * index * 9_000,
        networkReceivedBytes: index * 80_000,
        networkSentBytes: index * 20_000,
      })),
    }),
    wait: async () => ({ state: 'applied', message: 'The node has applied the spec.', error: null }),
    consoleLog: async (name) => ({ text: `${get(name).name} login: ` }),
    create: async ({ name, cpus = 1, memoryBytes = 2 ** 28, ha, start, placement, spread }) =>
      add(name, {
        cpus,
        memoryBytes,
        ha,
        placement: mergePlacementRules(undefined, { ...placement, spread }),
        ...(start ? running : stopped),
      }),
    planImport: async ({ name, pool = 'local', hardware }) => {
      const { cpus = 1, memoryBytes = 256 * MIB } = hardware ?? {};
      return { name, node: 'n1', pool, cpus, memoryBytes, disks: [], nics: [], notes: [] };
    },
    import: async ({ name, start }) => add(name, start ? running : stopped),
    restore: async ({ as, start }) => add(as, start ? running : stopped),
    planRestoreInPlace: async () => planRestoreInPlace(get('web1')),
    restoreInPlace: async ({ start }) => put({ ...get('web1'), snapshots: [], ...(start ? running : stopped) }),
    clone: async ({ name, as, start }) => add(as, { cpus: get(name).cpus, ...(start ? running : stopped) }),
    edit: async (input, { signal }) => put(await editVm(get(input.name), input, (name) => networks.get(name, signal))),
    migrate: change((vm, { node = vm.node === 'quorate-1' ? 'quorate-2' : 'quorate-1', pool }) => ({
      node,
      disks: vm.disks.map((disk) => ({ ...disk, pool: pool ?? disk.pool })),
    })),
    start: change(() => running),
    stop: change(() => stopped),
    reboot: change(() => ({ ...running, isRestartNeeded: false })),
    setCloudInit: change(({ pid }) => ({ isRestartNeeded: pid !== null })),
    reset: change(() => running),
    pause: change(() => ({ state: 'paused' })),
    resume: change(() => running),
    resize: change(({ disks }, { sizeBytes }) => ({ disks: disks.map((disk) => ({ ...disk, sizeBytes })) })),
    ...fakeDiskOperations(change),
    snapshot: change((vm, { snapshot }) => ({
      snapshots: [
        ...vm.snapshots,
        { name: snapshot, createdAt: new Date().toISOString(), hasMemory: vm.pid !== null, disks: [] },
      ],
    })),
    revert: change(() => running),
    deleteSnapshot: change(({ snapshots }, { snapshot }) => ({
      snapshots: snapshots.filter(({ name }) => name !== snapshot),
    })),
    remove: async ({ name, confirm }) => {
      if (confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
        });
      const task = put(get(name));
      vms.delete(name);
      version.set(version.get() + 1);
      return task;
    },
  };
};
