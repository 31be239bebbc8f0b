import { AppError } from '@quorate/core/errors/app-error';
import { advice, shellCommand, step } from '@quorate/core/steps/advice';
import { joinWithAnd } from '@quorate/core/text/format';
import { fetchGeneration } from '../modules/cluster-restore/recovery/fence';
import { openFormerPeers, type RejoinOptions } from './rejoin-client';

/**
 * Checks that this host's cluster is down before a backup is restored on the host, because the restore would otherwise
 * create a second cluster.
 *
 * @throws AppError `RESTORE_REFUSED` if a replica in the member cache reports that it has quorum.
 */
export const requireClusterDown = async (host: Pick<RejoinOptions, 'config' | 'paths'>): Promise<void> => {
  const peers = await openFormerPeers(host);
  if (peers === null) return;
  try {
    const responses = await Promise.all(
      peers.urls.map(async (url) => ({
        url,
        response: await fetchGeneration(peers, url, new AbortController().signal),
      })),
    );
    const urlsWithQuorum = responses.filter(({ response }) => response?.hasQuorum === true).map(({ url }) => url);
    if (urlsWithQuorum.length === 0) return;
    throw new AppError('RESTORE_REFUSED', {
      message: `the cluster that this host belongs to is still running (${joinWithAnd(urlsWithQuorum)} ${urlsWithQuorum.length === 1 ? 'reports' : 'report'} quorum), so restoring here would create a second cluster`,
      hint: advice`To repair only this replica, run ${shellCommand('host add')} on another replica, then run "quorated join --invite qri_… --force" here. To restore the whole cluster, start with ${step('restore-cluster', null, '--dry-run')}. To test a restore, add --drill.`,
      data: { living: urlsWithQuorum },
    });
  } finally {
    peers.client.close();
  }
};
