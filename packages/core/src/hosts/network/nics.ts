/** Identifies the managed NICs by their permanent MAC addresses, because a new kernel or PCI card can rename them. */
import { type HostNetworkConfig, InterfaceNameSchema, renameNics } from './config';
import type { HostLink } from './report';

/** The permanent MAC address of each NIC by its name. A NIC without an entry is matched by its name. */
export type NicAddresses = Readonly<Record<string, string>>;

/** A NIC that is missing from `links` keeps its address in `known`. */
export const listNicAddresses = (
  config: HostNetworkConfig,
  links: readonly HostLink[],
  known: NicAddresses = {},
): NicAddresses => {
  const entries = listNicNames(config).flatMap((name) => {
    const link = links.find((candidate) => candidate.name === name);
    const address = link === undefined ? findNicAddress(known, name) : getUniqueAddress(link, links);
    return address === undefined ? [] : [[name, address] as const];
  });
  return Object.fromEntries(entries);
};

export const findNicAddress = (nics: NicAddresses, name: string): string | undefined =>
  Object.hasOwn(nics, name) ? nics[name] : undefined;

/**
 * Gives each managed NIC the name that it has now. If no NIC has its address, the card was replaced, and the NIC with
 * its name takes over, unless that is another managed NIC.
 *
 * @returns The new configuration and addresses, and the new name of each renamed NIC by its old name.
 */
export const followNics = (config: HostNetworkConfig, known: NicAddresses, links: readonly HostLink[]) => {
  const usable = links.filter(({ name }) => InterfaceNameSchema.safeParse(name).success);
  const findCurrentName = (name: string) => {
    const address = findNicAddress(known, name);
    return address && usable.find((link) => getUniqueAddress(link, links) === address)?.name;
  };
  const oldNames = listNicNames(config);
  const taken = oldNames.map(findCurrentName);
  const names = new Map(
    oldNames
      .map((name, index) => [name, taken[index] ?? (taken.includes(name) ? `missing${index}` : name)] as const)
      .filter(([from, to]) => from !== to),
  );
  const followed = renameNics(config, names);
  const renamed = Object.entries(known).map(([name, address]) => [names.get(name) ?? name, address] as const);
  return { config: followed, nics: listNicAddresses(followed, links, Object.fromEntries(renamed)), names };
};

export const listNicNames = ({ interfaces }: HostNetworkConfig): string[] =>
  interfaces.flatMap(({ type, name }) => (type === 'ethernet' ? name : []));

/** Some NICs share their address, such as a Hyper-V adapter and its virtual function. */
const getUniqueAddress = ({ permanentMacAddress: address }: HostLink, links: readonly HostLink[]) =>
  links.filter((link) => link.permanentMacAddress === address).length === 1 ? address : undefined;
