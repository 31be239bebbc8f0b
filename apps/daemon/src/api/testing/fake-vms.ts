import type { Vm, VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const MIB = 2 ** 20;
const JOB_ID = '1k2j3h4g5f0a5m9x8c7v6b0001a';

const buildVm = (name: string, index: number, overrides: Partial<Vm> = {}): Vm => ({
  id: `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`,
  name,
  node: `quorate-${index % 3}`,
  state: 'running',
  since: new Date(Date.now() - 3_600_000).toISOString(),
  detail: null,
  pid: 4_000 + index,
  isRestartNeeded: false,
  cpus: 1,
  memoryBytes: 256 * MIB,
  disks: [{ pool: 'local', volume: `${name}-00000000-disk0.qcow2`, sizeBytes: 1_024 * MIB, image: 'tiny' }],
  iso: null,
  nics: [
    { network: 'default', mac: `52:54:00:00:00:${String(10 + index)}`, address: `10.0.2.${16 + index}`, forwards: [] },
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
    snapshots: [{ name: 'before-upgrade', createdAt: new Date().toISOString(), hasMemory: true }],
  }),
  buildVm('logs', 1, { state: 'out-of-space', detail: 'storage pool local is full' }),
  buildVm('old', 2, {
    state: 'stopped',
    pid: null,
    failure: { jobId: JOB_ID, kind: 'vm.start', code: 'QEMU_FAILED', message: 'port 2222 is taken' },
  }),
  buildVm('web1', 3),
];

/** Creates an in-memory VM service whose jobs finish immediately. `hasSampleData` adds four VMs in different states. */
export const fakeVms = (hasSampleData = false): ApiServices['vms'] => {
  const vms = new Map((hasSampleData ? sampleVms() : []).map((vm) => [vm.name, vm]));
  const get = (name: string): Vm => {
    const vm = vms.get(name);
    if (vm === undefined) throw new AppError('NOT_FOUND', { message: `VM ${name} does not exist` });
    return vm;
  };
  const put = (vm: Vm): VmTask => {
    vms.set(vm.name, vm);
    return { name: vm.name, node: vm.node, jobId: JOB_ID };
  };
  const change =
    <Input extends { readonly name: string }>(getChanges: (vm: Vm, input: Input) => Partial<Vm>) =>
    async (input: Input) =>
      put({ ...get(input.name), failure: null, ...getChanges(get(input.name), input) });
  const running = { state: 'running', pid: 4_711, detail: null } as const;
  const stopped = { state: 'stopped', pid: null, detail: null } as const;
  const add = (name: string, overrides: Partial<Vm>): VmTask => {
    if (vms.has(name)) throw new AppError('CONFLICT', { message: `VM ${name} already exists` });
    return put(buildVm(name, vms.size, overrides));
  };
  return {
    list: async ({ node, search = '' }) => {
      const all = [...vms.values()].sort((a, b) => a.name.localeCompare(b.name));
      const matching = all.filter((vm) => vm.name.includes(search) && vm.node === (node ?? vm.node));
      const used = {
        vms: all.length,
        cpus: all.length,
        memoryBytes: all.length * 256 * MIB,
        diskBytes: all.length * 1_024 * MIB,
      };
      return {
        vms: matching,
        total: matching.length,
        nextCursor: null,
        used,
        quota: { vms: 1_000, cpus: 0, memoryBytes: 0, diskBytes: 0 },
      };
    },
    get: async (name) => get(name),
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
    consoleLog: async (name) => ({ text: `${get(name).name} login: ` }),
    create: async ({ name, cpus, memoryBytes, ha, start }) =>
      add(name, { cpus, memoryBytes, ha, ...(start ? running : stopped) }),
    restore: async ({ as, start }) => add(as, start ? running : stopped),
    clone: async ({ name, as, start }) => add(as, { cpus: get(name).cpus, ...(start ? running : stopped) }),
    edit: change((vm, { cpus = vm.cpus, memoryBytes = vm.memoryBytes, ha = vm.ha }) => ({
      cpus,
      memoryBytes,
      ha,
      isRestartNeeded: vm.pid !== null,
    })),
    migrate: change((vm, { node = vm.node === 'quorate-1' ? 'quorate-2' : 'quorate-1', pool }) => ({
      node,
      disks: vm.disks.map((disk) => ({ ...disk, pool: pool ?? disk.pool })),
    })),
    start: change(() => running),
    stop: change(() => stopped),
    reboot: change(() => ({ ...running, isRestartNeeded: false })),
    reset: change(() => running),
    pause: change(() => ({ state: 'paused' })),
    resume: change(() => running),
    resize: change(({ disks }, { sizeBytes }) => ({ disks: disks.map((disk) => ({ ...disk, sizeBytes })) })),
    snapshot: change((vm, { snapshot }) => ({
      snapshots: [...vm.snapshots, { name: snapshot, createdAt: new Date().toISOString(), hasMemory: vm.pid !== null }],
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
      return task;
    },
  };
};
