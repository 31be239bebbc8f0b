import { AppError } from '@quorate/core/errors/app-error';
import { askGeneration } from '../modules/backup/recovery/fence';
import { openFormerPeers, type Seeker } from './ask-rejoin';

/** A snapshot is for a cluster that is gone. Throws RESTORE_REFUSED while the others that this host remembers are a quorum. */
export const refuseBesideLiving = async (host: Pick<Seeker, 'config' | 'paths'>): Promise<void> => {
  const peers = await openFormerPeers(host);
  if (peers === null) return;
  try {
    const answers = await Promise.all(
      peers.urls.map(async (url) => ({ url, answer: await askGeneration(peers, url, new AbortController().signal) })),
    );
    const living = answers.filter(({ answer }) => answer?.hasQuorum === true).map(({ url }) => url);
    if (living.length === 0) return;
    throw new AppError('RESTORE_REFUSED', {
      message: `the cluster that this host belongs to is still running (${living.join(' and ')} ${living.length === 1 ? 'reports' : 'report'} quorum), so restoring here would create a second cluster`,
      hint: 'To repair only this replica, run "quorate cluster join-token create" on another replica, then run "quorated join --invite qri_… --force" here. To restore the whole cluster, start with "quorate restore plan". To test a restore, add --drill.',
      data: { living },
    });
  } finally {
    peers.client.close();
  }
};
