/** What the host does for a daemon that has died while it may have held the address of the cluster: another replica takes it at once instead of after six seconds. */
import { join } from 'node:path';
import { acquireLock } from '@quorate/kit/file-lock';
import { z } from 'zod';
import { handsFor } from '../modules/cluster/virtual-ip/hands';
import { knownIdentity, openFormerPeers } from './ask-rejoin';
import type { RunOptions } from './run-options';

/** An election fits in; after twice as long the lease has ended by itself. */
const TELL_MS = 3_000;

/** `not-notified` means that no other replica responded, or that this host has no virtual IP to release. */
export type ReleaseOutcome = 'was-active' | 'was-not-active' | 'not-notified';

/**
 * Removes the virtual IP from this host and then notifies the other replicas.
 *
 * @throws AppError `DATA_DIR_LOCKED` while the daemon runs, and any error from removing the address.
 */
export const releaseAddress = async ({
  config,
  paths,
  searchPath,
}: Pick<RunOptions, 'config' | 'paths' | 'searchPath'>): Promise<ReleaseOutcome> => {
  const identity = config.virtual_ip && (await knownIdentity(paths.dataDir));
  if (!config.virtual_ip || !identity) return 'not-notified';
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  const peers = await openFormerPeers({ config, paths });
  try {
    await handsFor(config.virtual_ip, { name: identity.memberName, searchPath }).drop();
    const call = {
      method: 'POST',
      path: '/v1/replica/release',
      body: {},
      schema: z.object({ wasActive: z.boolean() }),
      timeoutMs: TELL_MS,
    } as const;
    const told =
      peers?.urls.map((url) => peers.client.call({ ...call, url, signal: AbortSignal.timeout(TELL_MS) })) ?? [];
    // All are waited for: one that arrived after the next start would end the lease of that run.
    const answers = (await Promise.allSettled(told)).flatMap((one) =>
      one.status === 'fulfilled' ? [one.value.wasActive] : [],
    );
    if (answers.length === 0) return 'not-notified';
    return answers.includes(true) ? 'was-active' : 'was-not-active';
  } finally {
    peers?.client.close();
    await lock.release();
  }
};
