/** The QMP commands for run states, devices and disks. `migration.ts` has those for migrations. */

import { diskDeviceId } from '@quorate/qemu/hardware/devices';
import { unmodeled } from '../../node/unmodeled';
import { QemuError } from './images';
import { type Commands, VERSION } from './monitor';
import { RbdDisk } from './rbd-disk';
import { BOOT_DISK, type Device, isRbdNode, type NodeOptions, type Vm } from './vm';

type NamedNode = { readonly 'node-name': string };
type SnapshotAction = { readonly type: string; readonly data: { readonly device: string; readonly name: string } };

/** The values of the properties that the product reads. The guest has no balloon driver. */
const PROPERTIES: Readonly<Record<string, unknown>> = {
  type: 'pc-q35-7.2-machine',
  'unavailable-features': [],
  'guest-stats': { 'last-update': 0, stats: {} },
};

/** The commands that change nothing that a simulation could observe. */
const WITHOUT_EFFECT = ['announce-self', 'block_set_io_throttle', 'qom-set'];

const NO_REQUESTS = {
  ...{ rd_bytes: 0, wr_bytes: 0, rd_operations: 0, wr_operations: 0, flush_operations: 0 },
  ...{ rd_total_time_ns: 0, wr_total_time_ns: 0, flush_total_time_ns: 0 },
};

const toVirtioPath = ({ id }: Device): string => `/machine/peripheral/${id}/virtio-backend`;

const rejectAsUnmodeled = (call: string): never => {
  throw new QemuError(unmodeled(call).message);
};

export const createPowerCommands = (vm: Vm): Commands => ({
  ...Object.fromEntries(WITHOUT_EFFECT.map((name) => [name, () => undefined])),
  'query-status': () => ({ status: vm.state, running: vm.state === 'running' }),
  'query-version': () => VERSION,
  'query-kvm': () => ({ enabled: false, present: true }),
  'query-cpus-fast': () => [{ 'qom-path': '/machine/unattached/device[0]', 'thread-id': vm.process.pid }],
  'query-chardev': () => [{ filename: 'disconnected:unix:guest-agent.sock,server=on', 'frontend-open': false }],
  'qom-get': ({ property }: { property: string }) => PROPERTIES[property] ?? rejectAsUnmodeled(`qom-get ${property}`),
  cont: () => {
    if (vm.state === 'inmigrate') rejectAsUnmodeled('cont during an incoming migration');
    if (vm.state === 'shutdown') throw new QemuError('Resetting the Virtual Machine is required');
    if (vm.state === 'finish-migrate') throw new QemuError('Migration is not finalized yet');
    vm.resume();
  },
  stop: () => {
    if (vm.state === 'running') vm.halt('paused');
    return vm.pendingWrite;
  },
  quit: () => void setTimeout(() => vm.process.kill('SIGTERM')),
  system_reset: () => void setTimeout(() => vm.reset()),
  system_powerdown: () => {
    vm.emit('POWERDOWN');
    if (!vm.guest?.ignoresPowerButton) vm.shutDown();
  },
});

export const createDeviceCommands = (vm: Vm): Commands => {
  let nextFileSet = 0;
  return {
    'qom-list': () => [...vm.devices].flatMap(({ id }) => (id === undefined ? [] : { name: id })),
    'query-iothreads': () => [],
    device_add: (device: Device) => vm.addDevice(device),
    device_del: ({ id }: { id: string }) => {
      const device = vm.findDevice(id);
      if (device === undefined) throw new QemuError(`Device '${id}' not found`);
      vm.inGuest(() => vm.devices.delete(device) && vm.emit('DEVICE_DELETED', { device: id }));
    },
    'add-fd': ({ opaque }: { opaque: string }, { received }) => {
      if (typeof received !== 'string') throw new QemuError('No file descriptor supplied via SCM_RIGHTS');
      vm.passedFiles.set(nextFileSet++, { path: received, opaque });
    },
    'query-fdsets': () => [...vm.passedFiles].map(([id, { opaque }]) => ({ 'fdset-id': id, fds: [{ opaque }] })),
    'remove-fd': (args: { 'fdset-id': number }) => void vm.passedFiles.delete(args['fdset-id']),
  };
};

export const createDiskCommands = (vm: Vm): Commands => {
  const jobs = new Set<string>();
  const describeNode = (name: string) => {
    const disk = vm.requireNode(name);
    const source = disk instanceof RbdDisk ? disk.source : { drv: 'file', file: name };
    return { 'node-name': name, image: disk.describe(), ...source };
  };
  return {
    'query-block': () =>
      [...vm.devices].flatMap(({ id, drive }) =>
        drive
          ? { qdev: id, inserted: describeNode(drive), 'io-status': vm.state === 'io-error' ? 'failed' : 'ok' }
          : [],
      ),
    'query-named-block-nodes': () => [...vm.nodes.keys()].map(describeNode),
    'query-blockstats': () =>
      [...vm.devices].flatMap((device) => {
        const stats = { ...NO_REQUESTS, ...(device.drive === BOOT_DISK && vm.stats) };
        return device.drive
          ? { qdev: device.driver === 'virtio-blk-pci' ? toVirtioPath(device) : device.id, stats }
          : [];
      }),
    'x-query-virtio-queue-status': ({ path }: { path: string }) => {
      const device = [...vm.devices].find((candidate) => toVirtioPath(candidate) === path);
      if (device === undefined) throw new QemuError(`Path ${path} is not a VirtIODevice`);
      const isWaiting = vm.pendingWrite !== undefined || vm.nodes.get(BOOT_DISK)?.isHung === true;
      return { inuse: Number(device.id === diskDeviceId(0) && isWaiting) };
    },
    'query-block-jobs': () => [],
    'query-jobs': () => [...jobs].map((id) => ({ id, status: 'concluded' })),
    'job-dismiss': ({ id }: { id: string }) => void jobs.delete(id),
    'blockdev-add': (options: NodeOptions) => (isRbdNode(options) ? vm.addRbdNode(options) : vm.addNode(options)),
    'blockdev-del': ({ 'node-name': name }: NamedNode) => {
      if ([...vm.devices].some(({ drive }) => drive === name)) throw new QemuError(`Node ${name} is in use`);
      vm.requireNode(name).close();
      vm.nodes.delete(name);
    },
    block_resize: (args: NamedNode & { size: number }) => {
      const disk = vm.requireNode(args['node-name']);
      return disk instanceof RbdDisk ? disk.submit(() => disk.resize(args.size)) : disk.resize(args.size);
    },
    transaction: ({ actions }: { actions: SnapshotAction[] }) => {
      for (const { type, data } of actions) {
        if (type !== 'blockdev-snapshot-internal-sync') rejectAsUnmodeled(`the QMP action ${type}`);
        const image = vm.requireNode(data.device);
        if (image.findSnapshot(data.name)) throw new QemuError(`Snapshot with name '${data.name}' already exists`);
        image.requireSpace();
      }
      for (const { data } of actions) vm.requireNode(data.device).createSnapshot(data.name);
    },
    'snapshot-delete': ({ 'job-id': id, tag, devices }: { 'job-id': string; tag: string; devices: string[] }) => {
      for (const image of devices.map((name) => vm.requireNode(name)))
        if (image.findSnapshot(tag)) image.deleteSnapshot(tag);
      jobs.add(id);
    },
    'nbd-server-stop': () => {
      throw new QemuError('NBD server not running');
    },
    // The product writes to a scratch file in this way, to test a pool.
    'human-monitor-command': ({ 'command-line': line }: { 'command-line': string }) =>
      /^qemu-io (disk|file) "(write|discard) /.test(line) ? '' : rejectAsUnmodeled(`the monitor command ${line}`),
  };
};
