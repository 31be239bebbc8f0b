import { planPeerUrl } from '@quorate/core/cluster/peer-url-plan';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Logger } from '@quorate/kit/logger';

export type SettleDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberUpdate'>;
  /** Whether this member answers at the peer URL that is wished for. */
  readonly isThere: (id: string, peerUrl: string) => boolean;
  readonly logger: Pick<Logger, 'info'>;
};

/** A row of somebody else, the own one, and a look that nothing is left; one more for a change by others in between. */
const ROUNDS = 5;

/** Writes a member's peer URL into the member list. Resolves to null when it stands there, else to the reason why it cannot. Throws what etcd throws. */
export const settlePeerUrl = async (
  deps: SettleDeps,
  wish: { readonly id: string; readonly peerUrl: string },
  signal: AbortSignal,
): Promise<string | null> => {
  for (let round = 0; round < ROUNDS; round += 1) {
    const members = (await deps.etcd.memberList({ signal })).map(({ id, name, peerUrls }) => ({
      id: id.toString(16),
      name,
      peerUrls,
    }));
    const change = planPeerUrl(members, wish, (id) => deps.isThere(id, wish.peerUrl));
    if (change.kind === 'none') return null;
    if (change.kind === 'refused') return change.why;
    await deps.etcd.memberUpdate(BigInt(`0x${change.id}`), change.peerUrl, { signal });
    const { name, peerUrls } = members.find(({ id }) => id === change.id) ?? { name: '', peerUrls: [] };
    deps.logger.info({ member: name || change.id, from: peerUrls, to: change.peerUrl }, 'peer URL changed');
  }
  return 'the etcd member list is being modified by another request';
};
