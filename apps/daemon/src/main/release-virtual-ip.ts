/**
 * Releases the virtual IP after the daemon has died, so that another replica takes over the address immediately instead
 * of after six seconds.
 */
import { join } from 'node:path';
import { acquireLock } from '@quorate/kit/file-lock';
import * as z from 'zod';
import { readAssignment, resolveInterface } from '../modules/cluster/virtual-ip/assignment';
import { createVirtualIpDriver } from '../modules/cluster/virtual-ip/driver';
import { openFormerPeers, tryReadIdentity } from './rejoin-client';
import type { RunOptions } from './run-options';

/** This timeout is long enough for an election. After twice this time, the lease expires anyway. */
const NOTIFY_TIMEOUT_MS = 3_000;

/** `not-notified` means that no other replica responded. */
export type ReleaseOutcome = 'was-active' | 'was-not-active' | 'not-notified';

/**
 * Removes the virtual IP from this host and then notifies the other replicas. Returns null if there is no virtual IP.
 *
 * @throws AppError `DATA_DIR_LOCKED` while the daemon runs, and any error from removing the address.
 */
export const releaseAddress = async ({
  config,
  paths,
  searchPath,
}: Pick<RunOptions, 'config' | 'paths' | 'searchPath'>): Promise<ReleaseOutcome | null> => {
  const assignment = (await readAssignment(paths.dataDir)) ?? resolveInterface(config.virtual_ip);
  if (assignment === undefined) return null;
  const identity = await tryReadIdentity(paths.dataDir);
  if (!identity) return 'not-notified';
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  const peers = await openFormerPeers({ config, paths });
  try {
    await createVirtualIpDriver(assignment, { name: identity.memberName, searchPath }).drop();
    const request = {
      method: 'POST',
      path: '/v1/replica/release',
      body: {},
      schema: z.object({ wasActive: z.boolean() }),
      timeoutMs: NOTIFY_TIMEOUT_MS,
    } as const;
    const requests =
      peers?.urls.map((url) =>
        peers.client.call({ ...request, url, signal: AbortSignal.timeout(NOTIFY_TIMEOUT_MS) }),
      ) ?? [];
    // Wait for all requests. A request that arrived after the next start would revoke the lease of the new run.
    const responses = (await Promise.allSettled(requests)).flatMap((result) =>
      result.status === 'fulfilled' ? [result.value.wasActive] : [],
    );
    if (responses.length === 0) return 'not-notified';
    return responses.includes(true) ? 'was-active' : 'was-not-active';
  } finally {
    peers?.client.close();
    await lock.release();
  }
};
