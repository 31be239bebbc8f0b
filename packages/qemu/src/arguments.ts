/**
 * The command line of a machine. QEMU reads a comma as the start of another option, so paths go in as JSON only; what takes no JSON gets the constant name of a
 * file in the directory that QEMU runs in.
 */
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { hardwareOf, isSameHardware } from '@quorate/core/compute/vm-hardware';
import type { Qemu } from './probe';

/** In the directory of a machine. */
export const FILES = {
  monitor: 'qmp.sock',
  /** For people and their tools: a monitor serves one client, and the first is the agent's. */
  spareMonitor: 'qmp-spare.sock',
  serial: 'serial.sock',
  screen: 'vnc.sock',
  incoming: 'incoming.sock',
  consoleLog: 'console.log',
  /** What QEMU itself printed, in its last run. */
  log: 'qemu.log',
  pid: 'qemu.pid',
  /** There once the host has begun to shut the guest down. */
  hostStops: 'host-stops',
} as const;

/** The name by which QMP knows a disk: `index` is its place in the spec. */
export const diskNode = (index: number): string => `disk${index}`;

type Wish = {
  readonly spec: VmSpec;
  readonly accel: Qemu['accel'];
  readonly pathOf: (volume: Volume) => string;
  /** Of each disk. Left out, their headers are believed: only for disks that the caller has just made. */
  readonly bases?: readonly (Volume | null)[];
  /** Of the network cards. */
  readonly network: readonly string[];
  /** Memory that was saved or is brought fits only the board that it ran on. Null: the newest. */
  readonly board: string | null;
  /** It waits for the memory of a machine that is moved here. */
  readonly isIncoming: boolean;
  /** Nothing has to be done before its guest may run. */
  readonly runsAtOnce?: boolean;
};

const json = (option: string, value: Readonly<Record<string, unknown>>): string[] => [option, JSON.stringify(value)];

/** It holds its disks and, unless `runsAtOnce`, runs nothing before it is told `cont`. */
export const qemuArguments = ({
  spec,
  accel,
  pathOf,
  bases,
  network,
  board,
  isIncoming,
  runsAtOnce,
}: Wish): string[] => {
  const fileOf = (volume: Volume, base?: Volume | null): Readonly<Record<string, unknown>> => ({
    driver: volume.format,
    file: { driver: 'file', filename: pathOf(volume) },
    ...(volume.format === 'raw' || base === undefined ? {} : { backing: base && fileOf(base, null) }),
  });
  const readOnly = (node: string, volume: Volume): string[] =>
    json('-blockdev', { 'node-name': node, ...fileOf(volume, null), 'read-only': true });
  const disks = spec.disks.flatMap(({ volume }, index) => [
    ...json('-blockdev', { 'node-name': diskNode(index), ...fileOf(volume, bases?.[index]), discard: 'unmap' }),
    // A write that fails holds the guest, and is repeated when it goes on.
    ...json('-device', {
      driver: 'virtio-blk-pci',
      drive: diskNode(index),
      werror: 'stop',
      rerror: 'stop',
      ...(index === 0 ? { bootindex: 1 } : {}),
    }),
  ]);
  return [
    ...['-name', spec.name, '-uuid', spec.id, ...(runsAtOnce ? [] : ['-S']), '-nodefaults', '-no-user-config'],
    ...['-machine', `${board ?? 'pc'},dump-guest-core=off`, '-smp', String(spec.cpus), '-m', `${spec.memoryBytes}B`],
    ...(accel === 'kvm' ? ['-accel', 'kvm', '-cpu', 'host'] : ['-accel', 'tcg,tb-size=64', '-cpu', 'max']),
    // Its exit status is 0 whatever happened, so it stays until it has been asked.
    ...['-action', 'shutdown=pause,panic=pause', '-device', 'pvpanic'],
    ...[FILES.monitor, FILES.spareMonitor].flatMap((file) => ['-qmp', `unix:${file},server=on,wait=off`]),
    ...[
      '-chardev',
      `socket,id=serial,path=${FILES.serial},server=on,wait=off,logfile=${FILES.consoleLog},logappend=on`,
      '-serial',
      'chardev:serial',
    ],
    ...['-display', 'none', '-vnc', `unix:${FILES.screen},share=force-shared`, '-device', 'VGA'],
    ...['-device', 'qemu-xhci,p2=1,p3=1', '-device', 'usb-tablet', '-device', 'virtio-rng-pci'],
    ...disks,
    // As JSON too: QEMU gives slots to all other devices first, and the seed would be the guest's first disk.
    ...(spec.seed === null
      ? []
      : [...readOnly('seed', spec.seed), ...json('-device', { driver: 'virtio-blk-pci', drive: 'seed' })]),
    ...(spec.iso === null ? [] : [...readOnly('iso', spec.iso.volume), '-device', 'ide-cd,drive=iso,bootindex=2']),
    ...(isIncoming ? ['-incoming', `unix:${FILES.incoming}`] : []),
    ...network,
  ];
};

/** Returns true if a QEMU process that was started with one spec also matches the other spec. */
export const isSameMachine = (one: VmSpec, other: VmSpec): boolean =>
  // A VM that was migrated to this node while the node ran 0.3.2 has memory padding in its spec, which is ignored here.
  isSameHardware(hardwareOf(one), hardwareOf(other)) && JSON.stringify(one.nics) === JSON.stringify(other.nics);
