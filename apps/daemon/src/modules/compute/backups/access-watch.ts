/** The background work that accompanies a node's access to a repository. See "Access to repositories" in DESIGN.md. */
import { type RepositoryAccess, repositoryCalls } from '@quorate/core/compute/repository-calls';
import { AppError } from '@quorate/core/errors/app-error';
import type { BackupsDeps } from './deps';

/** Most jobs meet no stale lock, and a short job should not pay for the check. */
const STALE_LOCK_CHECK_MS = { first: 5_000, later: 60_000 };

/** Aborts `access` with a retryable `CONFLICT` as soon as the VM is deleted or belongs to another node. */
export const watchVmOnNode = (
  { vms }: Pick<BackupsDeps, 'vms'>,
  { vmId, node }: { readonly vmId: string; readonly node: string },
  access: AbortController,
): void => {
  const check = (): void => {
    if (vms.cache.find('id', vmId).some(({ value }) => value.node === node)) return;
    const message = `node ${node} lost its access to the backup repository, because it no longer has the VM`;
    access.abort(new AppError('CONFLICT', { message, data: { isFinal: false } }));
  };
  // A rename removes one record and adds another, so the check waits until both changes are applied.
  const unsubscribe = vms.subscribe(() => void setImmediate(check));
  access.signal.addEventListener('abort', unsubscribe, { once: true });
  check();
};

/** Has the trusted host remove stale locks until the signal aborts, because a node may remove only its own locks. */
export const removeStaleLocksFor = (
  { clock, links, logger }: BackupsDeps,
  { node, access }: { readonly node: string; readonly access: RepositoryAccess },
  signal: AbortSignal,
): void => {
  const repeat = async (): Promise<void> => {
    for (let delayMs = STALE_LOCK_CHECK_MS.first; ; delayMs = STALE_LOCK_CHECK_MS.later) {
      await clock.sleep(delayMs, signal);
      await links
        .call({ node, call: repositoryCalls.removeStaleLocks }, { repository: access }, { signal })
        .catch((err: unknown) => logger.debug({ err }, 'failed to remove the stale locks of a backup repository'));
    }
  };
  // Only the abort of the signal ends the loop.
  repeat().catch(() => undefined);
};
