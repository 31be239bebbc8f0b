/** Builds the QEMU command line of a VM. The board of each hardware version is in a separate file. */
import { getSmbiosUuid } from '@quorate/core/vms/vm-settings';
import { FILES } from '../arguments';
import type { HardwareInput } from './options';
import { buildVersion2 } from './version-2';

type QemuArgumentOptions = HardwareInput & {
  /** The arguments for the devices that the spec configures. */
  readonly deviceArgs: readonly string[];
  /** The arguments that end the command line. */
  readonly trailingArgs?: readonly string[];
  /** Makes QEMU wait for an incoming migration. */
  readonly isIncoming: boolean;
  /** Makes an incoming QEMU wait for the command `migrate-incoming` instead of listening on a Unix socket. */
  readonly defersIncoming?: boolean | undefined;
  /** Starts the guest immediately instead of paused. */
  readonly startsImmediately?: boolean;
};

/**
 * The limit for the translated code of an emulated CPU. QEMU discards all translations when the cache is full,
 * which happens 18 times during a boot of Debian with 64 MiB. Only the used part takes memory.
 */
const TRANSLATION_CACHE_MIB = 256;

/**
 * Returns the QEMU arguments for a VM. QEMU opens the disks and, unless `startsImmediately` is set, waits for `cont`.
 */
export const buildQemuArguments = (options: QemuArgumentOptions): string[] => {
  const { spec, accel, deviceArgs, trailingArgs = [], isIncoming, startsImmediately } = options;
  return [
    ...['-name', spec.name, '-uuid', getSmbiosUuid(spec)],
    ...[...(startsImmediately ? [] : ['-S']), '-nodefaults', '-no-user-config'],
    ...['-m', `${spec.memoryBytes}B`, '-accel', accel === 'kvm' ? 'kvm' : `tcg,tb-size=${TRANSLATION_CACHE_MIB}`],
    // QEMU's exit status does not distinguish a shutdown from a panic, so QEMU pauses until the agent has queried it.
    ...['-action', 'shutdown=pause,panic=pause'],
    ...[FILES.monitor, FILES.spareMonitor].flatMap((file) => ['-qmp', `unix:${file},server=on,wait=off`]),
    ...[
      '-chardev',
      `socket,id=serial,path=${FILES.serial},server=on,wait=off,logfile=${FILES.consoleLog},logappend=on`,
    ],
    ...['-serial', 'chardev:serial', '-display', 'none', '-vnc', `unix:${FILES.vnc},share=force-shared`],
    ...buildVersion2(options),
    ...deviceArgs,
    ...(isIncoming ? ['-incoming', options.defersIncoming ? 'defer' : `unix:${FILES.incoming}`] : []),
    ...trailingArgs,
  ];
};
