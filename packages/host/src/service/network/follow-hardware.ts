/** Updates the files of the managed NICs after a NIC was renamed or replaced, and if 0.5.0 wrote them. See DESIGN.md. */
import { findInterface } from '@quorate/core/hosts/network/config';
import { followNics, listNicNames } from '@quorate/core/hosts/network/nics';
import { getNetworkFileName, isOwnNetworkFile, renderNetworkFiles } from '@quorate/core/hosts/network/render';
import { type HostNetworkReport, isTrialOpen } from '@quorate/core/hosts/network/report';
import type { Logger } from '@quorate/kit/logger';
import { type NetworkFiles, withConfigFile } from './files';
import type { NetworkSystem } from './system';

type Deps = { readonly files: NetworkFiles; readonly system: NetworkSystem; readonly logger: Logger };

/** Returns null if the files are current, or must not change now. */
export const planHardwareChange = async ({ files }: Deps, { config, links, trial, readOnly }: HostNetworkReport) => {
  if (isTrialOpen(trial) || readOnly.network !== null) return null;
  const known = await files.readNics();
  const plan = followNics(config, known, links);
  return plan.names.size === 0 && JSON.stringify(plan.nics) === JSON.stringify(known) ? null : plan;
};

/** The caller must exclude trials. The configuration is written last, so an interrupted update is repeated. */
export const followHardware = async (deps: Deps, report: HostNetworkReport): Promise<void> => {
  const plan = await planHardwareChange(deps, report);
  if (plan === null) return;
  const { files, system, logger } = deps;
  const { config, nics, names } = plan;
  const oldFiles = listNicNames(report.config).map(getNetworkFileName);
  const newFiles = listNicNames(config).map(getNetworkFileName);
  // A bridge or a bond keeps its file, and thus its MAC address and its DHCP lease.
  const updated = Object.fromEntries([
    ...Object.entries(await files.readCurrent()).filter(
      ([file]) => !oldFiles.includes(file) && !file.endsWith('.json'),
    ),
    ...Object.entries(renderNetworkFiles(config, report.links, nics)).filter(([file]) => newFiles.includes(file)),
  ]);
  await files.replace(withConfigFile(updated, config, nics), []);
  await files.moveDropIns(names);
  logger.info({ nics, renamed: Object.fromEntries(names) }, 'matched the managed NICs by their MAC addresses');
  // A reload interrupts the links whose files have changed, so it is only worthwhile for a NIC that is not configured.
  if (report.links.some(({ name, networkFile }) => findInterface(config, name) && !isOwnNetworkFile(networkFile)))
    await system.reload();
};
