/** Chooses the settings of a new VM, and checks that a VM's settings can work together. Pure. */
import { AppError } from '../errors/app-error';
import { isCorroborated, type NodeTrust } from '../nodes/node-trust';
import {
  CPU_LEVELS,
  type CpuLevel,
  getVmSettings,
  HARDWARE_VERSION,
  pickVmSettings,
  type SomeVmSettings,
  type VmSettings,
} from '../vms/vm-settings';
import { type CapableNode, hasCapability } from './capabilities';

/** RHEL 10 requires v3. Many current CPUs lack v4, so that default would exclude nodes that are added later. */
const DEFAULT_CPU_LEVELS = ['x86-64-v3', 'x86-64-v2'] as const;

type NewVm = {
  /** The settings in the request. */
  readonly requested: SomeVmSettings;
  /** The settings that the VM's image needs. */
  readonly image: SomeVmSettings;
  /** The nodes of the cluster. */
  readonly nodes: readonly (CapableNode & NodeTrust)[];
};

/** Returns all settings of a new VM. Requested settings override those of the image, which override the defaults. */
export const chooseVmSettings = ({ requested, image, nodes }: NewVm): VmSettings => {
  const needsUefi = requested.secureBoot === true || requested.arch === 'aarch64';
  const desired = {
    ...pickVmSettings(image),
    ...(needsUefi && { firmware: 'uefi' as const }),
    ...pickVmSettings(requested),
  };
  const listNative = (arch: VmSettings['arch']) => nodes.filter((node) => hasCapability(node, `native-${arch}`));
  const armNodes = listNative('aarch64');
  const x86Nodes = listNative('x86_64');
  const isArm = armNodes.length > 0 && !isCorroborated(x86Nodes, [...new Set([...armNodes, ...x86Nodes])]);
  const arch = desired.arch ?? (isArm ? 'aarch64' : 'x86_64');
  const defaults =
    arch === 'aarch64'
      ? ({ firmware: 'uefi' } as const)
      : { cpuModel: desired.emulate ? DEFAULT_CPU_LEVELS[0] : findCommonCpuLevel(nodes) };
  return getVmSettings({ onPanic: 'restart', hardwareVersion: HARDWARE_VERSION, ...defaults, ...desired, arch });
};

/** Returns the highest default level whose lack is not corroborated. Nodes that report no level are ignored. */
const findCommonCpuLevel = (nodes: NewVm['nodes']): CpuLevel => {
  const x86Nodes = nodes.filter((node) => hasCapability(node, CPU_LEVELS[0]));
  const listLacking = (level: CpuLevel) => x86Nodes.filter((node) => !hasCapability(node, level));
  return DEFAULT_CPU_LEVELS.find((level) => !isCorroborated(listLacking(level), x86Nodes)) ?? CPU_LEVELS[0];
};

/**
 * Checks that a VM's settings can work together.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const validateVmSettings = (vm: SomeVmSettings): void => {
  const { arch, bootOrder, cpuModel, emulate, firmware, profile, secureBoot } = getVmSettings(vm);
  const reject = (message: string, hint: string): never => {
    throw new AppError('INVALID_INPUT', { message, hint });
  };
  if (secureBoot && firmware !== 'uefi')
    reject('Secure Boot requires UEFI firmware', 'Specify --firmware uefi, or --no-secure-boot.');
  if (new Set(bootOrder).size < bootOrder.length)
    reject('the boot order lists a device twice', 'List each device once.');
  if (emulate && cpuModel === 'x86-64-v4')
    reject('QEMU cannot emulate the CPU model x86-64-v4', 'Specify --cpu-model x86-64-v3.');
  if (arch !== 'aarch64') return;
  if (firmware !== 'uefi') reject('an aarch64 VM requires UEFI firmware', 'Specify --firmware uefi.');
  if (secureBoot) reject('Secure Boot is not available for aarch64', 'Specify --no-secure-boot.');
  if (profile !== 'linux') reject(`the profile "${profile}" is not available for aarch64`, 'Specify --profile linux.');
  if (cpuModel !== 'host')
    reject(`the CPU model ${cpuModel} is not available for aarch64`, 'Specify --cpu-model host.');
};
