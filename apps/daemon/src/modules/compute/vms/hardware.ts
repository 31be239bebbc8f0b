/** Plans the hardware settings of a new or edited VM. The rules are in `@quorate/core/compute/hardware-rules`. */
import { TINY_IMAGE } from '@quorate/core/api/images';
import {
  type CapableNode,
  findMissingCapabilities,
  getRequiredCapabilities,
  hasCapability,
} from '@quorate/core/compute/capabilities';
import { chooseVmSettings, validateVmSettings } from '@quorate/core/compute/hardware-rules';
import type { NodeInfo } from '@quorate/core/compute/node';
import { getVmSettings, pickVmSettings, type SomeVmSettings, type VmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { findMembersWithoutFeature, requireFeature } from '@quorate/core/versions/features';
import type { VmsDeps } from './deps';
import type { VmRecord } from './store';

type Deps = Pick<VmsDeps, 'observer'>;
type Nodes = readonly (CapableNode & Pick<NodeInfo, 'name' | 'quorateVersion'>)[];
type NewVm = {
  readonly input: SomeVmSettings & {
    readonly name: string;
    readonly node?: string | undefined;
    readonly image?: string | undefined;
  };
  /** The settings that the VM's image needs. */
  readonly image?: SomeVmSettings | undefined;
  readonly nodes: Nodes;
};

/** These images contain x86 code. They are small enough to be emulated by default, so the lab works on an ARM host. */
const TEST_IMAGES = [TINY_IMAGE, 'tiny-linux'];

/**
 * Returns the replicas with their versions. For a replica that does not respond, the version that its node last
 * reported counts: a 0.3.2 replica that returns would drop the hardware, the unused disks and the firmware volumes from
 * the VM's spec.
 */
const listReplicas = ({ observer }: Deps, nodes: Nodes) =>
  observer.feed.get().members.map(({ name, quorateVersion }) => ({
    name,
    quorateVersion: quorateVersion ?? nodes.find((node) => node.name === name)?.quorateVersion ?? null,
  }));

/** Throws `CONFLICT` if a replica runs 0.3.2, or ran 0.3.2 when it last responded. */
export const requireVersion2Replicas = (deps: Deps, nodes: Nodes): void =>
  requireFeature('vm-hardware-2', listReplicas(deps, nodes));

/**
 * Returns the settings of a new VM. During an upgrade from 0.3.2, the VM gets hardware version 1 if that is enough.
 *
 * @throws AppError `INVALID_INPUT`, or `CONFLICT` if the VM needs version 2 and a replica runs 0.3.2.
 */
export const planNewSettings = (deps: Deps, { input, image = {}, nodes }: NewVm): VmSettings => {
  const members = listReplicas(deps, nodes);
  const versions = members.flatMap(({ quorateVersion: version }) => (version === null ? [] : [{ version }]));
  const supportsVersion2 =
    findMembersWithoutFeature('vm-hardware-2', versions).length === 0 &&
    nodes.some((node) => (input.node ?? node.name) === node.name && hasCapability(node, 'hardware-2'));
  const isNativeX86 = nodes.some((node) => hasCapability(node, 'native-x86_64'));
  const testImage = { arch: 'x86_64', emulate: supportsVersion2 && !isNativeX86 } as const;
  const imageSettings = TEST_IMAGES.includes(input.image ?? '') ? { ...image, ...testImage } : image;
  const settings = chooseVmSettings({ requested: input, image: imageSettings, nodes, supportsVersion2 });
  if (settings.hardwareVersion > 1) requireVersion2Replicas(deps, nodes);
  if (settings.deletionProtection) requireFeature('projects', members);
  validateVmSettings({ ...settings, name: input.name });
  return settings;
};

/**
 * Returns the settings that an edit changes.
 *
 * @throws AppError `INVALID_INPUT`, `CONFLICT` if a replica runs 0.3.2, or `NODE_UNSCHEDULABLE` if the VM's node lacks a
 *   capability that the change requires.
 */
export const planEditedSettings = (
  deps: Deps,
  {
    record: { spec, node },
    input,
    nodes,
  }: { readonly record: VmRecord; readonly input: SomeVmSettings; readonly nodes: Nodes },
): Partial<VmSettings> => {
  const changes = pickVmSettings(input);
  const current = getVmSettings(spec);
  const edited = { ...current, ...changes, name: spec.name };
  if (edited.hardwareVersion < current.hardwareVersion)
    throw new AppError('INVALID_INPUT', {
      message: `the hardware version of VM ${spec.name} cannot be lowered`,
      hint: 'To return to version 1, restore a backup from before the hardware upgrade.',
    });
  validateVmSettings(edited);
  if (changes.deletionProtection) requireFeature('projects', listReplicas(deps, nodes));
  if (edited.hardwareVersion > current.hardwareVersion || edited.onPanic !== current.onPanic)
    requireVersion2Replicas(deps, nodes);
  const before = getRequiredCapabilities(current);
  const added = getRequiredCapabilities(edited).filter((capability) => !before.includes(capability));
  const missing = findMissingCapabilities(nodes.find(({ name }) => name === node) ?? { name: node }, added);
  if (missing !== null)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot change VM ${spec.name}, because its node ${missing}`,
      hint: 'Prepare the node, or migrate the VM to a suitable node first.',
    });
  return changes;
};
