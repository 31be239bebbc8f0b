/** Selects the QEMU program and the accelerator for a VM, and lists what this host's QEMU can run. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Capability } from '@quorate/core/compute/capabilities';
import {
  GUEST_ARCHITECTURES,
  type GuestArchitecture,
  getVmSettings,
  type SomeVmSettings,
} from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { HOST_ARCHITECTURE, type Qemu } from '../probe';
import { findCpuLevels } from './cpu';

const getProgram = ({ system }: Qemu, arch: GuestArchitecture): string => join(dirname(system), `qemu-system-${arch}`);

/**
 * Returns the QEMU installation with the program and the accelerator for this VM.
 *
 * @throws AppError `QEMU_MISSING` if the program for the VM's architecture is not installed.
 */
export const selectEmulator = (qemu: Qemu, vm: SomeVmSettings): Qemu => {
  const { arch, emulate } = getVmSettings(vm);
  const system = getProgram(qemu, arch);
  if (!existsSync(system)) throw new AppError('QEMU_MISSING', { message: `${system} is not installed on this node` });
  return { ...qemu, system, accel: emulate || arch !== HOST_ARCHITECTURE ? 'tcg' : qemu.accel };
};

/** Returns a function that lists the capabilities of QEMU. It notices programs that are installed later. */
export const watchQemuCapabilities = (qemu: Qemu | null): (() => Capability[]) => {
  if (qemu === null) return () => [];
  const levels =
    HOST_ARCHITECTURE === 'x86_64'
      ? findCpuLevels(qemu, qemu.accel === 'kvm' ? readFileSync('/proc/cpuinfo', 'utf8') : '')
      : [];
  return () => {
    const installed = GUEST_ARCHITECTURES.filter((arch) => existsSync(getProgram(qemu, arch)));
    const native = installed.filter((arch) => arch === HOST_ARCHITECTURE).map((arch) => `native-${arch}` as const);
    return ['hardware-2', ...native, ...installed.map((arch) => `emulate-${arch}` as const), ...levels];
  };
};
