/** Selects the QEMU program and the accelerator for a VM, and lists what this host's QEMU can run. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { Capability } from '@quorate/core/placement/capabilities';
import {
  GUEST_ARCHITECTURES,
  type GuestArchitecture,
  getVmSettings,
  type SomeVmSettings,
} from '@quorate/core/vms/vm-settings';
import { exec } from '@quorate/kit/exec';
import { HOST_ARCHITECTURE, type Qemu } from '../probe';
import { findCpuLevels } from './cpu';

const getProgram = ({ system }: Qemu, arch: GuestArchitecture): string => join(dirname(system), `qemu-system-${arch}`);

const selectAccelerator = ({ accel }: Qemu, vm: SomeVmSettings): Qemu['accel'] => {
  const { arch, emulate } = getVmSettings(vm);
  return emulate || arch !== HOST_ARCHITECTURE ? 'tcg' : accel;
};

/**
 * Returns the QEMU installation with the program and the accelerator for this VM.
 *
 * @throws AppError `QEMU_MISSING` if the program for the VM's architecture is not installed.
 */
export const selectEmulator = (qemu: Qemu, vm: SomeVmSettings): Qemu => {
  const system = getProgram(qemu, getVmSettings(vm).arch);
  if (!existsSync(system)) throw new AppError('QEMU_MISSING', { message: `${system} is not installed on this host` });
  return { ...qemu, system, accel: selectAccelerator(qemu, vm) };
};

/** Returns true if a process is emulated, although a restart would let the VM use KVM. */
export const isAwaitingKvm = (
  qemu: Qemu | null,
  run: { readonly accel?: Qemu['accel'] | undefined; readonly spec: SomeVmSettings },
): boolean => qemu !== null && run.accel === 'tcg' && selectAccelerator(qemu, run.spec) === 'kvm';

/** Returns false if QEMU lists its machine types and this one, such as "pc-q35-7.2", is not among them. */
export const supportsMachineType = async ({ system }: Qemu, type: string, signal: AbortSignal): Promise<boolean> => {
  const { code, stdout } = await exec(system, ['-machine', 'help'], { signal, timeoutMs: 60_000 });
  return code !== 0 || stdout.includes(`\n${type} `);
};

/** Returns a function that lists the capabilities of QEMU. It notices programs that are installed later. */
export const watchQemuCapabilities = (qemu: Qemu | null): (() => Capability[]) => {
  if (qemu === null) return () => [];
  const cpuInfo = existsSync('/proc/cpuinfo') ? readFileSync('/proc/cpuinfo', 'utf8') : '';
  return () => {
    const levels = HOST_ARCHITECTURE === 'x86_64' ? findCpuLevels(qemu, cpuInfo) : [];
    const installed = GUEST_ARCHITECTURES.filter((arch) => existsSync(getProgram(qemu, arch)));
    const native = installed.filter((arch) => arch === HOST_ARCHITECTURE).map((arch) => `native-${arch}` as const);
    return ['hardware-2', ...native, ...installed.map((arch) => `emulate-${arch}` as const), ...levels];
  };
};
