/** Builds the QEMU command line of a VM. The devices of each hardware version are in a separate file. */
import type { VmNic } from '@quorate/core/compute/vm';
import type { SomeVmSettings } from '@quorate/core/compute/vm-settings';
import { FILES } from '../arguments';
import { buildNicDevice } from './devices';
import { type HardwareInput, jsonOption } from './options';
import { buildVersion2 } from './version-2';

type QemuArgumentOptions = HardwareInput & {
  /** The QEMU arguments for the NICs. */
  readonly network: readonly string[];
  /** The QEMU arguments for the UEFI firmware and the TPM. */
  readonly firmware?: readonly string[];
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
  const { spec, accel, network, firmware = [], isIncoming, startsImmediately } = options;
  return [
    ...['-name', spec.name, '-uuid', spec.id, ...(startsImmediately ? [] : ['-S']), '-nodefaults', '-no-user-config'],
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
    ...firmware,
    ...(isIncoming ? ['-incoming', options.defersIncoming ? 'defer' : `unix:${FILES.incoming}`] : []),
    ...network,
  ];
};

/** Returns the `-device` option of a NIC whose network backend is `net<slot>`. */
export const nicDeviceOption = (vm: SomeVmSettings, nic: VmNic, slot: number): string[] =>
  jsonOption('-device', buildNicDevice(vm, nic, slot));
