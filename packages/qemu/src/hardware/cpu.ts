/** Maps a VM's CPU model to QEMU's `-cpu` option, and finds the models that a host supports. */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { compareNatural } from '@quorate/core/text/natural-order';
import { CPU_LEVELS, type CpuLevel, getVmSettings, type SomeVmSettings } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';
import type { Qmp } from '../qmp';

/**
 * The features that each level adds, by their names in /proc/cpuinfo, which QEMU also accepts. Source: x86-64 psABI,
 * table 3.1. Level 2 also has AES and PCLMULQDQ here, because encryption in the guest is many times slower without them.
 * Level 3 also has XSAVEOPT, like every real CPU of that level.
 */
const LEVEL_FEATURES: Readonly<Record<CpuLevel, readonly string[]>> = {
  'x86-64-v1': [],
  'x86-64-v2': ['cx16', 'lahf_lm', 'popcnt', 'pni', 'sse4_1', 'sse4_2', 'ssse3', 'aes', 'pclmulqdq'],
  'x86-64-v3': ['avx', 'avx2', 'bmi1', 'bmi2', 'f16c', 'fma', 'abm', 'movbe', 'xsave', 'xsaveopt'],
  'x86-64-v4': ['avx512f', 'avx512bw', 'avx512cd', 'avx512dq', 'avx512vl'],
};
/** The first QEMU version that emulates AVX2. */
const FIRST_VERSION_WITH_AVX = '7.2.0';

/** The enlightenments that need no particular host CPU and allow migration. Source: QEMU, "Hyper-V Enlightenments". */
const HYPER_V_FEATURES = [
  'hv-relaxed',
  'hv-vapic',
  'hv-time',
  'hv-vpindex',
  'hv-runtime',
  'hv-synic',
  'hv-stimer',
  'hv-ipi',
  'hv-tlbflush',
];
const HYPER_V_SPINLOCKS = 'hv-spinlocks=0x1fff';

const listFeatures = (level: CpuLevel): string[] =>
  CPU_LEVELS.slice(0, CPU_LEVELS.indexOf(level) + 1).flatMap((entry) => LEVEL_FEATURES[entry]);

/** Returns the value of `-cpu`. QEMU omits features that the host lacks. */
export const buildCpuOption = (vm: SomeVmSettings, accel: 'kvm' | 'tcg'): string => {
  const { arch, cpuModel, profile } = getVmSettings(vm);
  // The default CPU of the `virt` board has 32 bits.
  if (arch === 'aarch64') return accel === 'kvm' ? 'host' : 'neoverse-n1';
  const enable = (features: readonly string[]) => features.map((feature) => `${feature}=on`);
  const hostModel = accel === 'kvm' ? 'host' : 'max';
  const model = cpuModel === 'host' ? [hostModel] : ['qemu64', ...enable(listFeatures(cpuModel))];
  const hyperV = profile === 'windows' && accel === 'kvm' ? [...enable(HYPER_V_FEATURES), HYPER_V_SPINLOCKS] : [];
  return [...model, ...hyperV].join(',');
};

/**
 * Checks that a new QEMU process provides all features of the VM's CPU level. QEMU's option `enforce` is too strict,
 * because it also requires flags that QEMU adds for the topology, such as `cmp-legacy`.
 *
 * @throws AppError `NODE_UNSCHEDULABLE` with the missing features.
 */
export const requireCpuFeatures = async (qmp: Qmp, vm: SomeVmSettings): Promise<void> => {
  const { arch, cpuModel } = getVmSettings(vm);
  if (arch !== 'x86_64' || cpuModel === 'host') return;
  const [cpu] = z.array(z.object({ 'qom-path': z.string() })).parse(await qmp.run('query-cpus-fast'));
  const unavailable = await qmp.run('qom-get', { path: cpu?.['qom-path'], property: 'unavailable-features' });
  const missing = z
    .array(z.string())
    .parse(unavailable)
    .filter((feature) => listFeatures(cpuModel).includes(feature.replace(/[.-]/g, '_')));
  if (missing.length > 0)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this host lacks these features of the CPU model ${cpuModel}: ${missing.join(', ')}`,
      hint: advice`Choose a lower CPU model with ${step('edit-vm')}, or migrate the VM to another host.`,
    });
};

/** Returns the CPU levels that an x86-64 host can give its guests. `cpuInfo` is the content of /proc/cpuinfo. */
export const findCpuLevels = (
  { accel, version }: { readonly accel: 'kvm' | 'tcg'; readonly version: string },
  cpuInfo: string,
): CpuLevel[] => {
  if (accel === 'tcg') return CPU_LEVELS.slice(0, compareNatural(version, FIRST_VERSION_WITH_AVX) >= 0 ? 3 : 2);
  const flags = new Set(/^flags\s*:(.*)$/m.exec(cpuInfo)?.[1]?.split(' '));
  return CPU_LEVELS.filter((level) => listFeatures(level).every((feature) => flags.has(feature)));
};
