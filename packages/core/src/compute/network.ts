/** Networks: the one that is always there, which addresses each has, and who gets which. */
import { AppError } from '../errors/app-error';
import type { Forward, NetworkPlace, VmNic } from './vm';

/** `range`: what is given to machines; null: all of the block. */
export type NetworkPlan = NetworkPlace & { readonly range: { readonly first: string; readonly last: string } | null };

/** Has no record. Its block is one that neither home routers nor container engines take. */
export const DEFAULT_NETWORK: NetworkPlan = {
  name: 'default',
  type: 'nat',
  bridge: null,
  cidr: '10.92.0.0/16',
  gateway: '10.92.0.1',
  range: null,
};

export const numberOf = (address: string): number =>
  address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
export const addressOf = (number: number): string => [24, 16, 8, 0].map((shift) => (number >>> shift) & 255).join('.');

/** Its first and its last address, which are no host's. */
export const blockOf = (cidr: string): { readonly base: number; readonly top: number; readonly prefix: number } => {
  const [address = '', bits] = cidr.split('/');
  const size = 2 ** (32 - Number(bits));
  const base = numberOf(address) - (numberOf(address) % size);
  return { base, top: base + size - 1, prefix: Number(bits) };
};

export const isHostOf = (cidr: string, address: string): boolean =>
  numberOf(address) > blockOf(cidr).base && numberOf(address) < blockOf(cidr).top;

/** What the node itself is in a nat network. */
export const natAddressesOf = (cidr: string): { readonly gateway: string; readonly dns: string } => {
  const { base } = blockOf(cidr);
  return { gateway: addressOf(base + 1), dns: addressOf(base + 2) };
};

type Wish = {
  readonly network: NetworkPlan;
  readonly address?: string | undefined;
  readonly forwards: readonly Forward[];
};
type Neighbour = { readonly name: string; readonly node: string; readonly nics: readonly VmNic[] };
type Asked = {
  readonly wishes: readonly Wish[];
  /** One that stays in its network keeps MAC and address. */
  readonly had: readonly VmNic[];
  readonly node: string;
  /** All other machines: an address is given once in the cluster, so that it stays wherever its machine goes. */
  readonly others: readonly Neighbour[];
  readonly newMac: () => string;
};

/** Throws INVALID_INPUT, IN_USE, QUOTA_EXCEEDED. */
export const planNics = ({ wishes, had, node, others, newMac }: Asked): VmNic[] => {
  const clash = clashOfForwards({ node, nics: wishes }, others);
  if (clash !== null) throw new AppError('IN_USE', { message: clash, hint: 'Choose a different node port.' });
  const left = [...had];
  const matched = wishes.map((wish) => {
    const at = left.findIndex(({ network }) => network.name === wish.network.name);
    const before = at < 0 ? undefined : left.splice(at, 1)[0];
    return { ...wish, mac: before?.mac, address: wish.address ?? before?.address ?? null };
  });
  const macs = new Set([...others.flatMap(({ nics }) => nics), ...had].map(({ mac }) => mac));
  const holders = new Map(
    others.flatMap(({ name, nics }) =>
      nics.map(({ network, address }) => [`${network.name} ${address}`, name] as const),
    ),
  );
  // Those that are named first: the next free one must not be one of them.
  for (const { network, address } of matched) if (address !== null) take(holders, network, address);
  return matched.map(({ network, address, forwards, mac }) => {
    const { range: _, ...place } = network;
    if (forwards.length > 0 && network.type !== 'nat')
      throw new AppError('INVALID_INPUT', {
        message: `port forwarding requires a NAT network, but ${network.name} is a bridge network whose VMs are directly reachable`,
      });
    while (mac === undefined) {
      const made = newMac();
      if (!macs.has(made)) mac = made;
    }
    macs.add(mac);
    return { network: place, mac, address: address ?? takeNext(holders, network), forwards: [...forwards] };
  });
};

/** Why a machine with these forwards cannot be on that node; null: it can. */
export const clashOfForwards = (
  { node, nics }: { readonly node: string; readonly nics: readonly Pick<Wish, 'forwards'>[] },
  others: readonly Neighbour[],
): string | null => {
  const portsOf = (all: typeof nics) =>
    all.flatMap(({ forwards }) => forwards.map(({ hostPort, protocol }) => `${hostPort}/${protocol}`));
  const ports = portsOf(nics);
  const twice = ports.find((port, at) => ports.indexOf(port) !== at);
  if (twice !== undefined) return `port ${twice} is forwarded twice`;
  for (const other of others) {
    const taken = other.node === node ? portsOf(other.nics).find((port) => ports.includes(port)) : undefined;
    if (taken !== undefined) return `port ${taken} on node ${node} is already forwarded to VM ${other.name}`;
  }
  return null;
};

const keptOf = ({ type, cidr, gateway, dns = [] }: NetworkPlan): readonly (string | null)[] =>
  type === 'nat' && cidr !== null ? Object.values(natAddressesOf(cidr)) : [gateway, ...dns];

const take = (holders: Map<string, string>, network: NetworkPlan, address: string): void => {
  const { name, cidr } = network;
  if (cidr === null)
    throw new AppError('INVALID_INPUT', {
      message: `cannot assign a static IP address, because Quorate does not manage the addresses of network ${name}`,
    });
  if (!isHostOf(cidr, address) || keptOf(network).includes(address))
    throw new AppError('INVALID_INPUT', {
      message: `${address} is not a valid VM address in network ${name} (${cidr})`,
    });
  const holder = holders.get(`${name} ${address}`);
  if (holder !== undefined)
    throw new AppError('IN_USE', {
      message: `address ${address} in network ${name} is already assigned to ${holder}`,
      hint: 'Choose a different address, or omit the address to have one assigned automatically.',
    });
  holders.set(`${name} ${address}`, 'this VM');
};

const takeNext = (holders: Map<string, string>, network: NetworkPlan): string | null => {
  const { name, cidr, range } = network;
  if (cidr === null) return null;
  const [first, last] =
    range === null ? [blockOf(cidr).base + 1, blockOf(cidr).top - 1] : [numberOf(range.first), numberOf(range.last)];
  const kept = keptOf(network);
  for (let number = first; number <= last; number += 1) {
    const address = addressOf(number);
    if (kept.includes(address) || holders.has(`${name} ${address}`)) continue;
    take(holders, network, address);
    return address;
  }
  throw new AppError('QUOTA_EXCEEDED', {
    message: `network ${name} has no free IP addresses`,
    hint: 'Detach a VM from the network, or create a larger network.',
  });
};
