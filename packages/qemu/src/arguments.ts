/**
 * Builds the QEMU command line of a VM. QEMU treats a comma as an option separator, so paths are passed only as JSON.
 * Options that do not accept JSON use fixed file names relative to QEMU's working directory.
 */
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { getHardware, isSameHardware } from '@quorate/core/compute/vm-hardware';
import { haveBootSettingsChanged } from '@quorate/core/compute/vm-settings';
import type { Qemu } from './probe';

/** The names of the files in a VM's directory. */
export const FILES = {
  monitor: 'qmp.sock',
  /** A QMP monitor for administrators and their tools. Each monitor serves one client, and the agent uses the first. */
  spareMonitor: 'qmp-spare.sock',
  serial: 'serial.sock',
  vnc: 'vnc.sock',
  incoming: 'incoming.sock',
  consoleLog: 'console.log',
  /** QEMU's own output from its latest run. */
  log: 'qemu.log',
  pid: 'qemu.pid',
  /** A marker file that exists once a host shutdown has started to shut down the guest. */
  hostShutdownMarker: 'host-stops',
} as const;

/** Returns the QMP block node name of the disk at `index` in the VM's spec. */
export const diskNode = (index: number): string => `disk${index}`;

type QemuArgumentOptions = {
  readonly spec: VmSpec;
  readonly accel: Qemu['accel'];
  readonly getPath: (volume: Volume) => string;
  /**
   * The backing image of each disk. If omitted, QEMU trusts the disk headers, which is safe only for newly created
   * disks.
   */
  readonly bases?: readonly (Volume | null)[];
  /** The QEMU arguments for the NICs. */
  readonly network: readonly string[];
  /** The QEMU machine type, or null for the latest. Saved or migrated memory requires the type on which it ran. */
  readonly board: string | null;
  /** Makes QEMU wait for an incoming migration. */
  readonly isIncoming: boolean;
  /** Starts the guest immediately instead of paused. */
  readonly startsImmediately?: boolean;
};

const jsonOption = (option: string, value: Readonly<Record<string, unknown>>): string[] => [
  option,
  JSON.stringify(value),
];

/**
 * Returns the QEMU arguments for a VM. QEMU opens the disks and, unless `startsImmediately` is set, waits for `cont`.
 */
export const buildQemuArguments = ({
  spec,
  accel,
  getPath,
  bases,
  network,
  board,
  isIncoming,
  startsImmediately,
}: QemuArgumentOptions): string[] => {
  const blockdevOptions = (volume: Volume, base?: Volume | null): Readonly<Record<string, unknown>> => ({
    driver: volume.format,
    file: { driver: 'file', filename: getPath(volume) },
    ...(volume.format === 'raw' || base === undefined ? {} : { backing: base && blockdevOptions(base, null) }),
  });
  const readOnly = (node: string, volume: Volume): string[] =>
    jsonOption('-blockdev', { 'node-name': node, ...blockdevOptions(volume, null), 'read-only': true });
  const disks = spec.disks.flatMap(({ volume }, index) => [
    ...jsonOption('-blockdev', {
      'node-name': diskNode(index),
      ...blockdevOptions(volume, bases?.[index]),
      discard: 'unmap',
    }),
    // An I/O error pauses the guest, and the request is retried when the guest resumes.
    ...jsonOption('-device', {
      driver: 'virtio-blk-pci',
      drive: diskNode(index),
      werror: 'stop',
      rerror: 'stop',
      ...(index === 0 ? { bootindex: 1 } : {}),
    }),
  ]);
  return [
    ...['-name', spec.name, '-uuid', spec.id, ...(startsImmediately ? [] : ['-S']), '-nodefaults', '-no-user-config'],
    ...['-machine', `${board ?? 'pc'},dump-guest-core=off`, '-smp', String(spec.cpus), '-m', `${spec.memoryBytes}B`],
    ...(accel === 'kvm' ? ['-accel', 'kvm', '-cpu', 'host'] : ['-accel', 'tcg,tb-size=64', '-cpu', 'max']),
    // QEMU's exit status does not distinguish a shutdown from a panic, so QEMU pauses until the agent has queried it.
    ...['-action', 'shutdown=pause,panic=pause', '-device', 'pvpanic'],
    ...[FILES.monitor, FILES.spareMonitor].flatMap((file) => ['-qmp', `unix:${file},server=on,wait=off`]),
    ...[
      '-chardev',
      `socket,id=serial,path=${FILES.serial},server=on,wait=off,logfile=${FILES.consoleLog},logappend=on`,
      '-serial',
      'chardev:serial',
    ],
    ...['-display', 'none', '-vnc', `unix:${FILES.vnc},share=force-shared`, '-device', 'VGA'],
    ...['-device', 'qemu-xhci,p2=1,p3=1', '-device', 'usb-tablet', '-device', 'virtio-rng-pci'],
    ...disks,
    // The seed device must use JSON too. QEMU assigns slots to non-JSON devices first, which would make it the first
    // disk.
    ...(spec.seed === null
      ? []
      : [...readOnly('seed', spec.seed), ...jsonOption('-device', { driver: 'virtio-blk-pci', drive: 'seed' })]),
    ...(spec.iso === null ? [] : [...readOnly('iso', spec.iso.volume), '-device', 'ide-cd,drive=iso,bootindex=2']),
    ...(isIncoming ? ['-incoming', `unix:${FILES.incoming}`] : []),
    ...network,
  ];
};

/** Returns true if a QEMU process that was started with one spec also matches the other spec. */
export const isSameVmConfig = (a: VmSpec, b: VmSpec): boolean =>
  // A VM that was migrated to this node while the node ran 0.3.2 has memory padding in its spec, which is ignored here.
  isSameHardware(getHardware(a), getHardware(b)) &&
  JSON.stringify(a.nics) === JSON.stringify(b.nics) &&
  !haveBootSettingsChanged(a, b);
