/** Transfers the network configuration of a dead host to a new host, whose NICs can have other names. */
import * as z from 'zod';
import { AppError } from '../../errors/app-error';
import { getLowerNames, type HostInterface, type HostNetworkConfig, HostNetworkConfigSchema, mapNics } from './config';
import { listNicNames } from './nics';
import { type HostLink, HostLinkSchema, type HostNetworkReport } from './report';
import { formatLinkSpeed, LINK_STATES } from './text';

/** What a replacement copies from the last report of the old host. */
export const OldNetworkSchema = z.object({ config: HostNetworkConfigSchema, links: z.array(HostLinkSchema) });
export type OldNetwork = z.infer<typeof OldNetworkSchema>;

const NicSchema = z.object({ name: z.string(), description: z.string() });

export const NetworkTakeoverSchema = z.object({
  config: HostNetworkConfigSchema.describe('The configuration of the old host.'),
  oldNics: z.array(NicSchema.extend({ suggestion: z.string().nullable().describe('A NIC of the new host.') })),
  newNics: z.array(NicSchema).describe('Empty until the new host has joined and reported its NICs.'),
});
export type NetworkTakeover = z.infer<typeof NetworkTakeoverSchema>;

/** Returns what a new host can take over, or null if Quorate managed no interface of the old host. */
export const toOldNetwork = (report: HostNetworkReport | undefined): OldNetwork | null =>
  report?.config.interfaces.length ? { config: report.config, links: report.links } : null;

/** Suggests a new NIC for each old one: the NIC with the same name, or else the next free one, with a link first. */
export const planTakeover = ({ config, links }: OldNetwork, newLinks: readonly HostLink[]): NetworkTakeover => {
  const oldNames = listNicNames(config);
  const nics = newLinks.filter(({ type }) => type === 'ethernet');
  const free = nics
    .filter(({ name }) => !oldNames.includes(name))
    .sort((a, b) => Number(b.state === 'up') - Number(a.state === 'up'));
  const oldNics = oldNames.map((name) => {
    const link = links.find((candidate) => candidate.name === name);
    const suggestion = nics.find((nic) => nic.name === name) ?? free.shift();
    return { name, description: link ? describeNic(link) : '', suggestion: suggestion?.name ?? null };
  });
  return { config, oldNics, newNics: nics.map((nic) => ({ name: nic.name, description: describeNic(nic) })) };
};

/**
 * Returns the configuration for the new host.
 *
 * @param nics - The name of a new NIC by the name of each old one.
 * @throws AppError `INVALID_INPUT` unless every old NIC gets a new NIC, and no new NIC is used twice.
 */
export const mapTakeover = (
  { config, oldNics, newNics }: NetworkTakeover,
  nics: Readonly<Record<string, string>>,
): HostNetworkConfig => {
  const oldNames = oldNics.map(({ name }) => name);
  const newNames = newNics.map(({ name }) => name);
  const problems = [
    ...oldNames.filter((name) => !Object.hasOwn(nics, name)).map((name) => `the old NIC ${name} has no new NIC`),
    ...Object.entries(nics).flatMap(([from, to], index) => {
      if (!oldNames.includes(from)) return `the configuration of the old host has no NIC ${from}`;
      if (!newNames.includes(to)) return `the new host has no NIC ${to}`;
      return Object.values(nics).indexOf(to) < index ? `the new NIC ${to} is used twice` : [];
    }),
  ];
  if (problems.length === 0) return mapNics(config, nics);
  throw new AppError('INVALID_INPUT', {
    message: problems.join('; '),
    hint: `Map each of ${oldNames.join(', ')} to one of the new NICs (${newNames.join(', ')}), or keep the network of the new host.`,
  });
};

/** Returns a line such as "br0: bridge on eno1, 10.0.0.5/24" for each interface that is more than a port. */
export const describeInterfaces = ({ interfaces }: HostNetworkConfig): string[] =>
  interfaces.flatMap((entry) => {
    const details = [...describeType(entry), ...entry.addresses, ...(entry.dhcp ? ['DHCP'] : [])];
    return details.length === 0 ? [] : `${entry.name}: ${details.join(', ')}`;
  });

const describeType = (entry: HostInterface): string[] =>
  entry.type === 'ethernet' ? [] : [[entry.type, getLowerNames(entry).join(' and ')].filter(Boolean).join(' on ')];

const describeNic = (link: HostLink): string =>
  [
    link.macAddress,
    LINK_STATES[link.state],
    formatLinkSpeed(link),
    link.master && `port of ${link.master}`,
    ...link.addresses,
  ]
    .filter(Boolean)
    .join(', ');
