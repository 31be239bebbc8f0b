import { planPeerUrl } from '@quorate/core/cluster/peer-url-plan';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Logger } from '@quorate/kit/logger';

export type UpdatePeerUrlDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberUpdate'>;
  /** Returns whether the member with this ID currently responds at `peerUrl`. */
  readonly respondsAt: (id: string, peerUrl: string) => boolean;
  readonly logger: Pick<Logger, 'info'>;
};

/**
 * Enough attempts to move a conflicting member, update the target and verify the result, plus a margin for concurrent
 * changes.
 */
const MAX_ATTEMPTS = 5;

/**
 * Writes a member's peer URL to the etcd member list. Errors from etcd are passed on.
 * @returns Null once the list contains the URL, or the reason why the URL cannot be written.
 */
export const updatePeerUrl = async (
  deps: UpdatePeerUrlDeps,
  target: { readonly id: string; readonly peerUrl: string },
  signal: AbortSignal,
): Promise<string | null> => {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const members = (await deps.etcd.memberList({ signal })).map(({ id, name, peerUrls }) => ({
      id: id.toString(16),
      name,
      peerUrls,
    }));
    const change = planPeerUrl(members, target, (id) => deps.respondsAt(id, target.peerUrl));
    if (change.kind === 'none') return null;
    if (change.kind === 'refused') return change.reason;
    await deps.etcd.memberUpdate(BigInt(`0x${change.id}`), change.peerUrl, { signal });
    const { name, peerUrls } = members.find(({ id }) => id === change.id) ?? { name: '', peerUrls: [] };
    deps.logger.info({ member: name || change.id, from: peerUrls, to: change.peerUrl }, 'peer URL changed');
  }
  return 'the etcd member list is being modified by another request';
};
