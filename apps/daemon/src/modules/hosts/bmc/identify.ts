/** The guard against the BMC of another server. It compares what a BMC reports with the hosts' DMI data. */
import { AppError } from '@quorate/core/errors/app-error';
import type { BmcSystem } from '@quorate/host/bmc';
import type { BmcRecord } from './store';

/** The hardware identifiers that the hosts of the cluster have reported, by host name. */
export type HostIds = ReadonlyMap<string, readonly string[]>;
type Identity = Pick<BmcRecord, 'hardwareId' | 'isVerified' | 'systemPath'>;

/** Returns the identifiers that only this host has. Firmware that gives many servers the same one identifies none. */
export const listUniqueIds = (name: string, hosts: HostIds): string[] =>
  (hosts.get(name) ?? []).filter((id) => ![...hosts].some(([other, ids]) => other !== name && ids.includes(id)));

export const mismatchError = (message: string): AppError => new AppError('BMC_MISMATCH', { message });

/**
 * Decides which server behind a new BMC is the host.
 *
 * @throws AppError `BMC_MISMATCH` if the BMC belongs to another host, or cannot be verified without `allowUnverified`.
 */
export const identifyBmc = (
  { name, allowUnverified }: { readonly name: string; readonly allowUnverified?: boolean | undefined },
  systems: readonly BmcSystem[],
  hosts: HostIds,
): Identity => {
  const ownIds = listUniqueIds(name, hosts);
  for (const { path, hardwareIds } of systems) {
    const hardwareId = ownIds.find((id) => hardwareIds.includes(id));
    if (hardwareId !== undefined) return { hardwareId, isVerified: true, systemPath: path };
  }
  const [system] = systems;
  if (system === undefined || systems.length > 1)
    throw mismatchError(`the BMC manages ${systems.length} servers, and none has the system UUID of ${name}`);
  requireNoOtherOwner(name, system, hosts);
  const [hardwareId = null] = system.hardwareIds;
  if (allowUnverified) return { hardwareId, isVerified: false, systemPath: system.path };
  const missing = hardwareId === null ? 'the BMC reports no' : `${name} reports no unique`;
  const reason =
    hardwareId === null || ownIds.length === 0
      ? `${missing} system UUID or board serial number`
      : `it reports ${hardwareId}, but the host reports ${ownIds.join(' and ')}`;
  throw new AppError('BMC_MISMATCH', {
    message: `Quorate cannot verify that this BMC belongs to ${name}: ${reason}`,
    hint: 'Check the address. If you are sure, accept an unverified BMC (--allow-unverified), for manual control only.',
  });
};

/** Throws `BMC_MISMATCH` if the address now leads to another server, or if the host now runs on other hardware. */
export const requireSameHardware = (record: BmcRecord, system: BmcSystem | undefined, hosts: HostIds): void => {
  const { name, address, hardwareId, isVerified } = record;
  if (system === undefined || (hardwareId !== null && !system.hardwareIds.includes(hardwareId)))
    throw mismatchError(`the BMC at ${address} no longer reports the hardware of ${name}`);
  if (!isVerified) requireNoOtherOwner(name, system, hosts);
  else if (!hosts.get(name)?.includes(hardwareId ?? ''))
    throw mismatchError(`${name} no longer reports the hardware of the BMC at ${address}`);
};

const requireNoOtherOwner = (name: string, { hardwareIds }: BmcSystem, hosts: HostIds): void => {
  for (const [other, ids] of hosts) {
    const shared = other === name ? [] : ids.filter((id) => hardwareIds.includes(id));
    if (shared.length > 0 && listUniqueIds(other, hosts).some((id) => shared.includes(id)))
      throw mismatchError(`this BMC belongs to ${other}, and not to ${name}`);
  }
};
