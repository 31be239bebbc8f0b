/**
 * The default network, IPv4 address arithmetic, and the assignment of MAC addresses, IP addresses and port forwards to
 * the NICs of a VM.
 */

import { AppError } from '../errors/app-error';
import { DEFAULT_PROJECT } from '../resources/metadata';
import { describeForProject, toFullName } from '../resources/names';
import { listFloatingAddresses } from '../vms/allowed-addresses';
import type { Forward } from '../vms/forward';
import { getSlot, type NetworkConfig, type VmNic, type VmSpec } from '../vms/vm';
import { planDefaultRoute } from './default-route';
import { assignSlots, type NicOptionsRequest, planNicOptions, requireNetworkType } from './nic-options';

/**
 * A network with its address range. `range` limits the addresses that VMs get, and is null if the whole subnet is used.
 */
export type NetworkPlan = NetworkConfig & { readonly range: { readonly first: string; readonly last: string } | null };

/** The built-in overlay network, which has no record in etcd. Home routers and container engines do not use its subnet. */
export const DEFAULT_NETWORK: NetworkPlan = {
  name: 'default',
  project: DEFAULT_PROJECT,
  type: 'overlay',
  bridge: null,
  cidr: '10.92.0.0/16',
  gateway: '10.92.0.1',
  range: null,
};

/** Returns a project's built-in network. Overlay networks are isolated, so all projects can have the same subnet. */
export const getDefaultNetwork = (project: string): NetworkPlan => ({
  ...DEFAULT_NETWORK,
  name: toFullName(DEFAULT_NETWORK.name, project),
  project,
});

export const ipv4ToNumber = (address: string): number =>
  address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
export const numberToIpv4 = (number: number): string =>
  [24, 16, 8, 0].map((shift) => (number >>> shift) & 255).join('.');

/** Parses a CIDR block. `base` is the network address and `top` is the broadcast address, both as numbers. */
export const parseCidr = (cidr: string): { readonly base: number; readonly top: number; readonly prefix: number } => {
  const [address = '', bits] = cidr.split('/');
  const size = 2 ** (32 - Number(bits));
  const base = ipv4ToNumber(address) - (ipv4ToNumber(address) % size);
  return { base, top: base + size - 1, prefix: Number(bits) };
};

/** Returns true if the address is in the block and is neither its network address nor its broadcast address. */
export const isHostAddress = (cidr: string, address: string): boolean =>
  ipv4ToNumber(address) > parseCidr(cidr).base && ipv4ToNumber(address) < parseCidr(cidr).top;

/** Returns true if two IPv4 blocks have an address in common. Null stands for an unknown subnet. */
export const subnetsOverlap = (a: string | null, b: string | null): boolean =>
  a !== null && b !== null && parseCidr(a).base <= parseCidr(b).top && parseCidr(b).base <= parseCidr(a).top;

/** Returns the gateway and DNS addresses that the node serves in an overlay network. */
export const getNatAddresses = (cidr: string): { readonly gateway: string; readonly dns: string } => {
  const { base } = parseCidr(cidr);
  return { gateway: numberToIpv4(base + 1), dns: numberToIpv4(base + 2) };
};

type NicRequest = NicOptionsRequest & {
  readonly network: NetworkPlan;
  /** For a copied or restored NIC, the type that its network had. */
  readonly networkType?: NetworkPlan['type'] | undefined;
  /** Identifies a current NIC, or sets the MAC address of a new NIC. */
  readonly mac?: string | undefined;
  /** The slot of a new NIC. The caller ensures that it is free. */
  readonly slot?: number | undefined;
  readonly address?: string | undefined;
  readonly forwards: readonly Forward[];
};
/** `isFloating` marks a VM that has the address only as an allowed address, which other VMs of its project can share. */
type Holder = Pick<VmSpec, 'name' | 'project'> & { readonly isFloating?: boolean };
type VmWithNics = Pick<VmSpec, 'name' | 'project'> & { readonly nics: readonly VmNic[] };
type PlanNicsInput = {
  /** The VM's name. The addresses that a VM of this name holds count as free. */
  readonly name: string;
  readonly project: string;
  readonly requests: readonly NicRequest[];
  /** The VM's current NICs. A NIC that stays in its network keeps its slot, addresses and options. */
  readonly currentNics: readonly VmNic[];
  readonly node: string;
  /** The other VMs on `node`, whose port forwards may conflict. */
  readonly neighbors: readonly VmWithNics[];
  /** Addresses are unique across the cluster, so a VM keeps its address when it migrates. */
  readonly addresses: Pick<AddressIndex, 'getHolders' | 'hasMac'>;
  readonly newMac: () => string;
};

/** Returns the name of the VM that has an address, given as a number, or undefined if the address is free. */
type FindHolder = (address: number) => string | undefined;

/** Creates an index of the MAC and IP addresses that VMs hold. */
export const createAddressIndex = () => {
  const macs = new Map<string, readonly Holder[]>();
  const byNetwork = new Map<string, Map<number, readonly Holder[]>>();
  const update = (vm: VmWithNics, change: (holders: readonly Holder[], holder: Holder) => readonly Holder[]): void => {
    const floating = { name: vm.name, project: vm.project, isFloating: true };
    const apply = <Key>(index: Map<Key, readonly Holder[]>, key: Key, holder: Holder = vm): void => {
      const holders = change(index.get(key) ?? [], holder);
      if (holders.length === 0) index.delete(key);
      else index.set(key, holders);
    };
    for (const nic of vm.nics) {
      const { network, mac, address } = nic;
      apply(macs, mac);
      if (address === null) continue;
      const holders = byNetwork.get(network.name) ?? new Map<number, readonly Holder[]>();
      byNetwork.set(network.name, holders);
      apply(holders, ipv4ToNumber(address));
      for (const shared of listFloatingAddresses(nic)) apply(holders, ipv4ToNumber(shared), floating);
    }
  };
  return {
    add: (vm: VmWithNics): void => update(vm, (holders, holder) => [...holders, holder]),
    remove: (vm: VmWithNics): void => update(vm, (holders) => holders.filter(({ name }) => name !== vm.name)),
    hasMac: (mac: string): boolean => macs.has(mac),
    /** Names the VM that has a MAC address, unless the VM belongs to another project. Returns undefined if none has. */
    describeMacHolder: (mac: string, project: string): string | undefined => {
      const holder = macs.get(mac)?.[0];
      return holder?.project === project ? `VM ${holder.name}` : describeHolder(holder, project);
    },
    /** Returns the VMs that hold each IP address of a network, by the address as a number. */
    getHolders: (network: string): Pick<Map<number, readonly Holder[]>, 'get'> | undefined => byNetwork.get(network),
  };
};
export type AddressIndex = ReturnType<typeof createAddressIndex>;

/**
 * Assigns a slot, a MAC address and an IP address to each requested NIC, and validates its port forwards and options.
 *
 * @throws AppError `INVALID_INPUT` for an invalid address or a forward on a bridge, `IN_USE` if an address or port is
 *   taken, `QUOTA_EXCEEDED` if a network has no free address, or the error of `requireNetworkType`.
 */
export const planNics = (input: PlanNicsInput): VmNic[] => {
  const { name, project, requests, currentNics, node, neighbors, addresses, newMac } = input;
  const conflict = findForwardConflict({ project, node, nics: requests }, neighbors);
  if (conflict !== null) throw new AppError('IN_USE', { message: conflict, hint: 'Choose a different host port.' });
  requireDistinctSubnets(requests.map(({ network }) => network));
  const matched = matchCurrentNics(input);
  const macs = new Set([...currentNics, ...matched].map(({ mac }) => mac));
  const assigned: { readonly network: string; readonly address: number }[] = [];
  const assignAddress = (network: NetworkPlan, requested: string | null): string | null => {
    const holders = addresses.getHolders(network.name);
    const findHolder: FindHolder = (address) =>
      describeHolder(
        holders?.get(address)?.find((holder) => holder.name !== name),
        project,
      ) ??
      (assigned.some((entry) => entry.network === network.name && entry.address === address) ? 'this VM' : undefined);
    // A VM keeps an address that has since become the network's gateway or DNS server.
    const isKept = currentNics.some((nic) => nic.network.name === network.name && nic.address === requested);
    if (requested !== null)
      requireAvailable(isKept ? { ...network, gateway: null, dns: [] } : network, requested, findHolder);
    const address = requested ?? findFreeAddress(network, findHolder);
    if (address !== null) assigned.push({ network: network.name, address: ipv4ToNumber(address) });
    return address;
  };
  // Reserve the floating and the fixed addresses first, so that automatic assignment skips them.
  for (const { network, options } of matched)
    for (const address of requireFloatingAvailable({ network, ...options }, input))
      assigned.push({ network: network.name, address: ipv4ToNumber(address) });
  for (const { network, address } of matched) if (address !== null) assignAddress(network, address);
  const slots = assignSlots(matched.map(({ slot }) => slot));
  const nics = matched.map(({ network, address, forwards, mac: givenMac, options }, index) => {
    const { range: _, ...config } = network;
    if (forwards.length > 0 && network.type !== 'overlay')
      throw new AppError('INVALID_INPUT', {
        message: `port forwarding requires an overlay network, but ${network.name} is a bridge network whose VMs are directly reachable`,
      });
    let mac = givenMac;
    while (mac === undefined) {
      const candidate = newMac();
      if (!macs.has(candidate) && !addresses.hasMac(candidate)) mac = candidate;
    }
    macs.add(mac);
    return {
      network: config,
      mac,
      address: address ?? assignAddress(network, null),
      forwards: [...forwards],
      ...slots[index],
      ...options,
    };
  });
  return planDefaultRoute(nics, requests, currentNics);
};

const describeHolder = (holder: Holder | undefined, project: string): string | undefined => {
  if (holder === undefined) return undefined;
  if (holder.project !== project) return 'a VM of another project';
  return holder.isFloating ? `${holder.name}, as an allowed address` : holder.name;
};

/** Returns the holder that keeps a VM from using an address as a floating address. */
const findRival = (holders: readonly Holder[] | undefined, vm: Holder): Holder | undefined =>
  holders?.find(({ name, project, isFloating }) => name !== vm.name && !(isFloating && project === vm.project));

/** Returns the floating addresses of a NIC. Throws like `requireAvailable`. */
const requireFloatingAvailable = (
  nic: Pick<VmNic, 'allowedAddresses'> & { readonly network: NetworkPlan },
  vm: PlanNicsInput,
): string[] => {
  const floating = listFloatingAddresses(nic);
  const holders = floating.length === 0 ? undefined : vm.addresses.getHolders(nic.network.name);
  for (const address of floating) {
    const current = holders?.get(ipv4ToNumber(address));
    // A project keeps a floating address that has since become the network's gateway or DNS server.
    const isKept = current?.some(
      ({ name, project, isFloating }) => isFloating && (project === vm.project || name === vm.name),
    );
    requireAvailable(isKept ? { ...nic.network, gateway: null, dns: [] } : nic.network, address, () => undefined);
    const rival = describeHolder(findRival(current, vm), vm.project);
    if (rival !== undefined)
      throw new AppError('IN_USE', {
        message: `${address} cannot be an allowed address, because it belongs to ${rival} in network ${nic.network.name}`,
        hint: 'Choose an address that is not assigned. Only the VMs of one project can share an allowed address.',
      });
  }
  return floating;
};

/** Returns those allowed addresses that a NIC can keep if its VM gets another project, or the NIC another network. */
export const listPortableAddresses = (
  { network, allowedAddresses = [] }: VmNic,
  target: Holder & Pick<PlanNicsInput, 'addresses'> & { readonly network: NetworkPlan },
): string[] => {
  if (network.cidr !== target.network.cidr || network.type !== target.network.type) return [];
  const holders = target.addresses.getHolders(target.network.name);
  const isFree = (address: string): boolean => findRival(holders?.get(ipv4ToNumber(address)), target) === undefined;
  return allowedAddresses.filter((entry) =>
    listFloatingAddresses({ network, allowedAddresses: [entry] }).every(isFree),
  );
};

/** Throws `INVALID_INPUT` for an overlap, because a guest could not tell which NIC leads to an address. */
export const requireDistinctSubnets = (networks: readonly NetworkPlan[]): void => {
  for (const { name, cidr } of networks) {
    const other = networks.find((network) => network.name !== name && subnetsOverlap(network.cidr, cidr));
    if (other !== undefined)
      throw new AppError('INVALID_INPUT', {
        message: `a VM cannot be in both ${name} (${cidr}) and ${other.name} (${other.cidr}), because their subnets overlap`,
        hint: 'Choose networks with different subnets.',
      });
  }
};

/** Pairs each request with a current NIC: by its MAC address if it has one, and otherwise by its network. */
const matchCurrentNics = ({ requests, currentNics, addresses }: PlanNicsInput) => {
  const requestedMacs = requests.flatMap(({ mac }) => mac ?? []);
  const isCurrent = (mac: string): boolean => currentNics.some((nic) => nic.mac === mac);
  const takenMac = requestedMacs.find(
    (mac, index) => requestedMacs.indexOf(mac) !== index || (addresses.hasMac(mac) && !isCurrent(mac)),
  );
  if (takenMac !== undefined)
    throw new AppError('IN_USE', {
      message: `another NIC already has the MAC address ${takenMac}`,
      hint: 'Choose a different MAC address, or omit it to have one generated.',
    });
  const unmatched = currentNics.filter(({ mac }) => !requestedMacs.includes(mac));
  const findCurrent = (request: NicRequest): VmNic | undefined => {
    if (request.mac !== undefined) return currentNics.find(({ mac }) => mac === request.mac);
    const index = unmatched.findIndex(({ network }) => network.name === request.network.name);
    return index < 0 ? undefined : unmatched.splice(index, 1)[0];
  };
  return requests.map((request) => {
    const existing = findCurrent(request);
    const staying = existing?.network.name === request.network.name ? existing : undefined;
    requireNetworkType(request.network, request.networkType ?? staying?.network.type);
    return {
      ...request,
      mac: request.mac ?? existing?.mac,
      address: request.address ?? staying?.address ?? null,
      slot: existing === undefined ? request.slot : getSlot(existing, currentNics.indexOf(existing)),
      options: planNicOptions(request, existing),
    };
  });
};

/** Returns why a VM with these port forwards cannot run next to the node's other VMs, or null if it can. */
export const findForwardConflict = (
  {
    project,
    node,
    nics,
  }: { readonly project: string; readonly node: string; readonly nics: readonly Pick<NicRequest, 'forwards'>[] },
  neighbors: readonly VmWithNics[],
): string | null => {
  const listPorts = (all: typeof nics) =>
    all.flatMap(({ forwards }) => forwards.map(({ hostPort, protocol }) => `${hostPort}/${protocol}`));
  const ports = listPorts(nics);
  const duplicate = ports.find((port, index) => ports.indexOf(port) !== index);
  if (duplicate !== undefined) return `port ${duplicate} is forwarded twice`;
  for (const other of neighbors) {
    const conflictingPort = listPorts(other.nics).find((port) => ports.includes(port));
    if (conflictingPort !== undefined)
      return `port ${conflictingPort} on host ${node} is already forwarded to ${describeForProject('VM', other, project)}`;
  }
  return null;
};

/** Returns the gateway, followed by the DNS servers. */
const getReservedAddresses = ({ type, cidr, gateway, dns = [] }: NetworkPlan): readonly (string | null)[] =>
  type === 'overlay' && cidr !== null ? Object.values(getNatAddresses(cidr)) : [gateway, ...dns];

/** Throws `INVALID_INPUT` if the network cannot assign the address, or `IN_USE` if the address is taken. */
export const requireAvailable = (network: NetworkPlan, address: string, findHolder: FindHolder): void => {
  const { name, cidr } = network;
  if (cidr === null)
    throw new AppError('INVALID_INPUT', {
      message: `cannot assign a static IP address, because Quorate does not manage the addresses of network ${name}`,
    });
  const invalid = `${address} is not a valid VM address in network ${name} (${cidr})`;
  if (!isHostAddress(cidr, address)) throw new AppError('INVALID_INPUT', { message: invalid });
  const reserved = getReservedAddresses(network);
  if (reserved.includes(address))
    throw new AppError('INVALID_INPUT', {
      message: `${invalid}, because it is the network's ${address === reserved[0] ? 'gateway' : 'DNS server'}`,
      hint: 'Choose a different address.',
    });
  const holder = findHolder(ipv4ToNumber(address));
  if (holder !== undefined)
    throw new AppError('IN_USE', {
      message: `address ${address} in network ${name} is already assigned to ${holder}`,
      hint: 'Choose a different address, or omit the address to have one assigned automatically.',
    });
};

/** Returns the lowest free address, or null if Quorate assigns no addresses. Throws `QUOTA_EXCEEDED`. */
export const findFreeAddress = (network: NetworkPlan, findHolder: FindHolder): string | null => {
  const { name, cidr, range } = network;
  if (cidr === null) return null;
  const [first, last] =
    range === null
      ? [parseCidr(cidr).base + 1, parseCidr(cidr).top - 1]
      : [ipv4ToNumber(range.first), ipv4ToNumber(range.last)];
  const reserved = getReservedAddresses(network);
  for (let number = first; number <= last; number += 1) {
    if (findHolder(number) !== undefined) continue;
    const address = numberToIpv4(number);
    if (!reserved.includes(address)) return address;
  }
  throw new AppError('QUOTA_EXCEEDED', {
    message: `network ${name} has no free IP addresses`,
    hint: 'Detach a VM from the network, or create a larger network.',
  });
};
