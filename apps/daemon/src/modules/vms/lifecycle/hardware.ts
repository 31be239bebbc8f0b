/** Plans the hardware settings of a new or edited VM. The rules are in `@quorate/core/placement/hardware-rules`. */
import { TINY_IMAGE } from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import type { NodeInfo } from '@quorate/core/nodes/node';
import type { NodeTrust } from '@quorate/core/nodes/node-trust';
import {
  type CapableNode,
  findMissingCapabilities,
  getRequiredCapabilities,
  hasCapability,
} from '@quorate/core/placement/capabilities';
import { chooseVmSettings, validateVmSettings } from '@quorate/core/placement/hardware-rules';
import { getVmSettings, pickVmSettings, type SomeVmSettings, type VmSettings } from '@quorate/core/vms/vm-settings';
import type { VmRecord } from '../../resources/definitions/vm';

type Nodes = readonly (CapableNode & NodeTrust & Pick<NodeInfo, 'name'>)[];
type NewVm = {
  readonly input: SomeVmSettings & { readonly image?: string | undefined; readonly node?: string | undefined };
  /** The settings that the VM's image needs. */
  readonly image?: SomeVmSettings | undefined;
  readonly nodes: Nodes;
};

/** These images contain x86 code. They are small enough to be emulated by default, so the lab works on an ARM host. */
const TEST_IMAGES = [TINY_IMAGE, 'tiny-linux'];

/**
 * Returns the settings of a new VM.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const planNewSettings = ({ input, image = {}, nodes }: NewVm): VmSettings => {
  const isNativeX86 = nodes.some((node) => hasCapability(node, 'native-x86_64'));
  const testImage = { arch: 'x86_64', emulate: !isNativeX86 } as const;
  const imageSettings = TEST_IMAGES.includes(input.image ?? '') ? { ...image, ...testImage } : image;
  // A node's report always counts for a VM that is requested on that node.
  const deciding = nodes.map((node) => (node.name === input.node ? { ...node, isTrusted: true } : node));
  const settings = chooseVmSettings({ requested: input, image: imageSettings, nodes: deciding });
  validateVmSettings(settings);
  return settings;
};

/**
 * Returns the settings that an edit changes.
 *
 * @throws AppError `INVALID_INPUT`, or `NODE_UNSCHEDULABLE` if the VM's node lacks a capability that the change requires.
 */
export const planEditedSettings = (
  { spec, node }: VmRecord,
  input: SomeVmSettings,
  nodes: Nodes,
): Partial<VmSettings> => {
  const changes = pickVmSettings(input);
  const current = getVmSettings(spec);
  const edited = { ...current, ...changes };
  if (edited.hardwareVersion < current.hardwareVersion)
    throw new AppError('INVALID_INPUT', {
      message: `the hardware version of VM ${spec.name} cannot be lowered`,
      hint: 'To return to an earlier version, restore a backup from before the hardware upgrade.',
    });
  validateVmSettings(edited);
  const before = getRequiredCapabilities(current);
  const added = getRequiredCapabilities(edited).filter((capability) => !before.includes(capability));
  const missing = findMissingCapabilities(nodes.find(({ name }) => name === node) ?? { name: node }, added);
  if (missing !== null)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot change VM ${spec.name}, because its host ${missing}`,
      hint: 'Prepare the host, or migrate the VM to a suitable host first.',
    });
  return changes;
};
