/**
 * Decides how this host assigns the virtual IP, and records that in `virtual-ip.json` before the address is assigned.
 * After a crash, the address is therefore removed even if the settings have changed in the meantime.
 */
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import {
  AUTO_INTERFACE,
  getVirtualIpAddresses,
  type VirtualIpConfig,
  VirtualIpConfigSchema,
} from '@quorate/core/config/virtual-ip';
import { cidrContains } from '@quorate/core/text/ip-ranges';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

type Interfaces = Readonly<Record<string, readonly Pick<NetworkInterfaceInfo, 'address' | 'cidr'>[] | undefined>>;

/** Replaces the interface `auto` with the one whose subnet contains the first address. Without one, it stays `auto`. */
export const resolveInterface = (
  config: VirtualIpConfig | undefined,
  listInterfaces: () => Interfaces = networkInterfaces,
): VirtualIpConfig | undefined => {
  if (config?.interface !== AUTO_INTERFACE) return config;
  const [virtualIp = ''] = getVirtualIpAddresses(config);
  const found = Object.entries(listInterfaces()).find(([, entries = []]) =>
    entries.some(({ address, cidr }) => address !== virtualIp && cidr !== null && cidrContains(cidr, virtualIp)),
  );
  return { ...config, interface: found?.[0] ?? AUTO_INTERFACE };
};

// @stored data/virtual-ip.json
export const AssignmentFileSchema = z.object({ v: z.literal(1), config: VirtualIpConfigSchema });

const getFile = (dataDir: string): string => join(dataDir, 'virtual-ip.json');

/** Returns the assignment with which this host may have the virtual IP, or undefined if none is recorded. */
export const readAssignment = async (dataDir: string): Promise<VirtualIpConfig | undefined> =>
  AssignmentFileSchema.safeParse(tryParseJson(await readFileIfExists(getFile(dataDir)))).data?.config;

export const writeAssignment = (dataDir: string, config: VirtualIpConfig | undefined): Promise<unknown> =>
  config === undefined
    ? removeFile(getFile(dataDir))
    : writeFileAtomic(getFile(dataDir), `${JSON.stringify({ v: 1, config })}\n`);
