import type { PublishedFacts } from '@quorate/core/health/catalog';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { findRestic } from '@quorate/restic/commands';
import type { ServiceContext } from '../../../platform/context';
import { createRepositoriesStore } from '../../resources/definitions/vm-backup';
import { chooseTrustedHost, THIS_REPLICA } from './choose-host';

/** Reports this replica if a repository exists, and a prune that runs here would find no trusted host with restic. */
export const findMissingMaintenance = async (
  { resources, searchPath, self }: Pick<ServiceContext, 'resources' | 'searchPath' | 'self'>,
  nodes: readonly NodeInfo[],
  signal: AbortSignal,
): Promise<PublishedFacts['VM_BACKUP_MAINTENANCE_FAILING']> => {
  const connected = nodes.filter(({ isAlive }) => isAlive).map(({ name }) => name);
  if (chooseTrustedHost(nodes, { connected }) !== THIS_REPLICA || findRestic(searchPath) !== undefined) return [];
  return (await createRepositoriesStore(resources.etcd).all(signal)).length === 0 ? [] : [{ replica: self().name }];
};
