/** The slot, model, VLANs, rate limit and filters of a NIC: how they are planned and validated. Pure. */

import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { parseRangeList } from '../text/range-list';
import { validateAllowedAddresses } from '../vms/allowed-addresses';
import { getSlot, MAX_NICS, type NetworkConfig, type VmNic } from '../vms/vm';
import { getVmSettings, type SomeVmSettings } from '../vms/vm-settings';

/** An option that is undefined keeps the NIC's current value, and null removes it. */
export type NicOptionsRequest = {
  readonly model?: VmNic['model'] | undefined;
  readonly linkDown?: boolean | undefined;
  readonly defaultRoute?: boolean | undefined;
  readonly vlan?: number | null | undefined;
  readonly trunks?: string | null | undefined;
  readonly rateLimitMbps?: number | null | undefined;
  readonly securityGroups?: boolean | undefined;
  readonly antiSpoofing?: boolean | undefined;
  /** An empty list removes all entries. */
  readonly allowedAddresses?: readonly string[] | undefined;
};

/** The MTU of a guest that is given no other, in bytes. */
export const ETHERNET_MTU = 1_500;

/** Returns the VLAN of a NIC, or undefined if the NIC is on the bridge's untagged network. */
export const getVlan = ({ network, vlan }: Pick<VmNic, 'network' | 'vlan'>): number | undefined => network.vlan ?? vlan;

/** Returns each VLAN that a NIC selects with its tag or its trunks, without the VLAN of its network. */
export const listNicVlans = ({ vlan, trunks }: Pick<NicOptionsRequest, 'vlan' | 'trunks'>): number[] => {
  const ranges = parseRangeList(trunks ?? '');
  const ids = Array.from({ length: Math.max(0, ...ranges.map(({ last }) => last)) }, (_, index) => index + 1);
  const tagged = ids.filter((id) => id !== vlan && ranges.some(({ first, last }) => id >= first && id <= last));
  return vlan ? [vlan, ...tagged] : tagged;
};

/**
 * Checks that a NIC may have its trunks. A project that may use a network with a VLAN must get no other VLAN through
 * that network. The filters cannot inspect tagged frames, and know only one address for each NIC.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const validateTrunks = ({
  network,
  trunks,
  securityGroups,
  antiSpoofing,
}: NicOptionsRequest & { readonly network: NetworkConfig }): void => {
  if (!trunks) return;
  if (network.type === 'overlay' || network.vlan !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `VLAN trunks require a bridge network without a VLAN, which network ${network.name} is not`,
      hint: advice`Create such a network with ${step('create-network', null, 'NAME --bridge BRIDGE')}.`,
    });
  if (securityGroups || antiSpoofing)
    throw new AppError('INVALID_INPUT', {
      message: `a NIC with VLAN trunks cannot have ${antiSpoofing ? 'anti-spoofing' : 'security groups'}, because tagged frames cannot be filtered`,
      hint: 'Remove the trunks, or turn off both filters of the NIC. Only an operator can turn off anti-spoofing.',
    });
};

/**
 * Checks the network that Quorate has found by name for an existing, copied or restored NIC. A name can be reused, and a
 * bridge network would connect a guest from an overlay network to the LAN.
 *
 * @param type - The type of the NIC's earlier network, or undefined if the user has chosen the network.
 * @throws AppError `NOT_FOUND`.
 */
export const requireNetworkType = (network: NetworkConfig, type: NetworkConfig['type'] | undefined): void => {
  if (type === undefined || type === network.type) return;
  throw new AppError('NOT_FOUND', {
    message: `the NIC's ${type} network ${network.name} no longer exists, and the network with that name has the type ${network.type}`,
    hint: 'Choose the network with --network for a restore, or with --nic for a move or an adoption. Otherwise, replace the NIC.',
  });
};

/** Returns the model of a NIC, which defaults to that of the VM's profile. */
export const getNicModel = (vm: SomeVmSettings, { model }: Pick<VmNic, 'model'>): NonNullable<VmNic['model']> =>
  model ?? (getVmSettings(vm).profile === 'linux' ? 'virtio' : 'e1000e');

/**
 * Returns the options of a NIC after a request. Options without a value are left out.
 *
 * @param existing - The NIC that the request changes, if any. Its VLANs and its allowed addresses are not carried
 *   over to another network.
 * @throws AppError `INVALID_INPUT` for an option that the network does not allow.
 */
export const planNicOptions = (
  { network, ...request }: NicOptionsRequest & { readonly network: NetworkConfig },
  existing: VmNic | undefined,
): Pick<
  VmNic,
  | 'model'
  | 'linkDown'
  | 'defaultRoute'
  | 'vlan'
  | 'trunks'
  | 'rateLimitMbps'
  | 'securityGroups'
  | 'antiSpoofing'
  | 'allowedAddresses'
> => {
  const {
    model = existing?.model,
    linkDown = existing?.linkDown,
    defaultRoute = existing?.defaultRoute,
    vlan = existing?.network.name === network.name ? existing.vlan : undefined,
    trunks = existing?.network.name === network.name ? existing.trunks : undefined,
    rateLimitMbps = network.type === 'bridge' ? existing?.rateLimitMbps : undefined,
    securityGroups = existing?.securityGroups,
    antiSpoofing = existing?.antiSpoofing,
    allowedAddresses = (existing?.network.name === network.name && existing.allowedAddresses) || [],
  } = request;
  if (network.type === 'overlay' && (securityGroups === false || antiSpoofing === false))
    throw new AppError('INVALID_INPUT', {
      message: `security groups and anti-spoofing cannot be turned off in the overlay network ${network.name}`,
      hint: 'Omit the option, or use a bridge network.',
    });
  if (network.type === 'overlay' && (vlan || rateLimitMbps))
    throw new AppError('INVALID_INPUT', {
      message: `${vlan ? 'a VLAN tag' : 'a rate limit'} requires a bridge network, but ${network.name} is an overlay network`,
      hint: advice`Create a bridge network with ${step('create-network', null, 'NAME --bridge BRIDGE')}.`,
    });
  if (vlan && network.vlan !== undefined && vlan !== network.vlan)
    throw new AppError('INVALID_INPUT', {
      message: `all NICs in network ${network.name} are in VLAN ${network.vlan}, so a NIC cannot use VLAN ${vlan}`,
      hint: 'Omit the VLAN tag, or choose another network.',
    });
  validateTrunks({ network, trunks, securityGroups, antiSpoofing });
  validateAllowedAddresses(allowedAddresses, network);
  return {
    ...(model && { model }),
    ...(linkDown && { linkDown }),
    ...(defaultRoute !== undefined && { defaultRoute }),
    ...(vlan && network.vlan === undefined && { vlan }),
    ...(trunks && { trunks }),
    ...(rateLimitMbps && { rateLimitMbps }),
    ...(network.type === 'bridge' && securityGroups && { securityGroups }),
    ...(network.type === 'bridge' && antiSpoofing && { antiSpoofing }),
    ...(allowedAddresses.length > 0 && { allowedAddresses: [...allowedAddresses] }),
  };
};

/**
 * Returns the `slot` field for each NIC. A NIC with a slot keeps it, and the others get the lowest free slots. The field
 * is left out where it equals the index (see `getSlot`).
 */
export const assignSlots = (kept: readonly (number | undefined)[]): Pick<VmNic, 'slot'>[] => {
  const free = Array.from({ length: MAX_NICS }, (_, slot) => slot).filter((slot) => !kept.includes(slot));
  return kept.map((slot) => slot ?? free.shift()).map((slot, index) => (slot === index ? {} : { slot }));
};

/** Returns the request for the NIC of a clone, which has the original's options but its own addresses. */
export const toClonedNicRequest = (nic: VmNic, index: number) => {
  const { network, model, vlan, rateLimitMbps, securityGroups, antiSpoofing } = nic;
  return {
    network: network.name,
    networkType: network.type,
    forwards: [],
    slot: getSlot(nic, index),
    model,
    linkDown: nic.linkDown,
    defaultRoute: nic.defaultRoute,
    vlan,
    trunks: nic.trunks,
    rateLimitMbps,
    securityGroups,
    antiSpoofing,
    allowedAddresses: nic.allowedAddresses ?? [],
  };
};

/** What a node reports about its bridges. */
export type NodeBridges = {
  readonly bridges: readonly string[];
  readonly details: readonly { readonly name: string; readonly mtu: number; readonly isVlanAware: boolean }[];
};

/** Returns why a node cannot attach a NIC, as a phrase that follows the node's name, or null if the node can. */
export const findBridgeProblem = (
  nic: Pick<VmNic, 'network' | 'vlan' | 'trunks'>,
  { bridges, details }: NodeBridges,
): string | null => {
  const { bridge, mtu = ETHERNET_MTU, name } = nic.network;
  if (bridge === null) return null;
  if (!bridges.includes(bridge)) return `has no bridge named ${bridge}`;
  const found = details.find((entry) => entry.name === bridge);
  const vlans = getVlan(nic) ?? nic.trunks;
  if (vlans !== undefined && !found?.isVlanAware)
    return `cannot use VLAN ${vlans}, because its bridge ${bridge} is not VLAN-aware (vlan_filtering is off)`;
  if (found !== undefined && found.mtu < mtu)
    return `has an MTU of ${found.mtu} on bridge ${bridge}, but network ${name} requires ${mtu} (you can lower the network's MTU to ${found.mtu})`;
  return null;
};
