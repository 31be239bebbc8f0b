/** The background work that accompanies a node's access to a repository. See "Access to repositories" in DESIGN.md. */

import { AppError } from '@quorate/core/errors/app-error';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { type RepositoryAccess, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { BackupsDeps } from './deps';
import { type BackedUpVm, findVmNode, mayRead } from './reader-nodes';
import { THIS_REPLICA } from './trusted-hosts/choose-host';

/** Most jobs meet no stale lock, and a short job should not pay for the check. */
const STALE_LOCK_CHECK_MS = { first: 5_000, later: 60_000 };

type Condition = {
  readonly node: string;
  /** The caches on which `isMet` depends. */
  readonly sources: readonly { readonly subscribe: (listener: () => void) => () => void }[];
  readonly isMet: () => boolean;
  /** Why the access ends, as a clause. */
  readonly reason: string;
};

/** Aborts `access` with a retryable `CONFLICT` as soon as the condition is not met, which can be immediately. */
const watchCondition = ({ node, sources, isMet, reason }: Condition, access: AbortController): void => {
  if (access.signal.aborted) return;
  const check = (): void => {
    if (access.signal.aborted || isMet()) return;
    const message = `host ${node} lost its access to the backup repository, because ${reason}`;
    access.abort(new AppError('CONFLICT', { message, data: { isFinal: false } }));
  };
  for (const source of sources) {
    // A rename removes one record and adds another, so the check waits until both changes are applied.
    const unsubscribe = source.subscribe(() => void setImmediate(check));
    access.signal.addEventListener('abort', unsubscribe, { once: true });
  }
  check();
};

/** Aborts `access` as soon as the VM is deleted or belongs to another node. */
export const watchVmOnNode = (
  { vms }: Pick<BackupsDeps, 'vms'>,
  { vmId, node }: { readonly vmId: string; readonly node: string },
  access: AbortController,
): void => {
  const isMet = () => vms.cache.find('id', vmId).some(({ value }) => value.node === node);
  watchCondition({ node, sources: [vms], isMet, reason: 'it no longer has the VM' }, access);
};

/** Aborts `access` as soon as the host is deleted or is no longer trusted. */
export const watchTrust = ({ nodeCache }: Pick<BackupsDeps, 'nodeCache'>, node: string, access: AbortController) => {
  if (node === THIS_REPLICA) return;
  const isMet = (): boolean => {
    const current = nodeCache.get(node);
    return current !== undefined && isTrustedNode(current);
  };
  watchCondition({ node, sources: [nodeCache], isMet, reason: 'it is no longer trusted' }, access);
};

/** Aborts `access` as soon as the node is deleted, or may no longer verify or browse the backups of `vm`. */
export const watchReader = (
  { nodeCache, vms }: Pick<BackupsDeps, 'nodeCache' | 'vms'>,
  { vm, node }: { readonly vm: BackedUpVm; readonly node: string },
  access: AbortController,
): void => {
  const isMet = (): boolean => {
    const current = nodeCache.get(node);
    return current !== undefined && mayRead(current, findVmNode(vms.cache, vm));
  };
  watchCondition({ node, sources: [nodeCache, vms], isMet, reason: 'it neither has the VM nor is trusted' }, access);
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
