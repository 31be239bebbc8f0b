import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import { formatAddress } from '@quorate/core/text/address';
import type { EtcdFlags } from '@quorate/etcd/api';
import { startPeerRelay } from '@quorate/host/peer-relay';
import type { ServiceContext } from '../../../platform/context';
import type { AddressBook } from './address-book';
import { needsRelay, planRelay } from './plan-relay';

export type PeerReconnectorContext = Pick<ServiceContext, 'closer' | 'observer' | 'self'> & {
  readonly addressBook: AddressBook;
  /** Reports a line of startup progress to the operator. */
  readonly report: (line: string) => void;
  /**
   * Restarts etcd. If `relay` is set, etcd then connects through that relay to members whose addresses have changed.
   */
  readonly restartLocalEtcd: (reason: EtcdStopReason, relay?: NonNullable<EtcdFlags['relay']>) => void;
};

/**
 * Creates the helper that reconnects a leaderless etcd to peers whose addresses have changed. If etcd knows only their
 * old addresses, the helper restarts etcd with a relay that forwards connections to the new addresses.
 */
export const createPeerReconnector = ({
  addressBook,
  closer,
  observer,
  self,
  report,
  restartLocalEtcd,
}: PeerReconnectorContext) => {
  let relay: { readonly url: string; readonly direct: readonly string[] } | null = null;
  const plan = () =>
    planRelay(
      observer.members().filter(({ id }) => id !== self().memberId),
      addressBook,
    );
  const startRelay = async (): Promise<string> => {
    const { url, close } = await startPeerRelay(
      (requestedAddress) => plan().routes.get(formatAddress(requestedAddress)) ?? null,
    );
    closer.push('peer relay', close);
    return url;
  };
  const formatPeerAddresses = () => [...plan().routes.values()].map(formatAddress).sort().join();
  /** The peers' addresses at the time when etcd last had a leader or was started. */
  let lastAddresses = formatPeerAddresses();
  return {
    /** Records that etcd has a leader, which means that it reaches its peers at their current addresses. */
    markConnected: () => {
      lastAddresses = formatPeerAddresses();
    },
    /**
     * Restarts etcd, with a relay if necessary, if the peers' addresses have changed. Call this while etcd has no
     * leader.
     */
    reconnect: async () => {
      const currentPlan = plan();
      const before = lastAddresses;
      const current = formatPeerAddresses();
      lastAddresses = current;
      if (!needsRelay(currentPlan, relay)) {
        // etcd may still be blocked on connections to the old addresses.
        if (before !== current) restartLocalEtcd('peer-addresses-changed');
        return;
      }
      relay = { url: relay?.url ?? (await startRelay()), direct: currentPlan.direct };
      report(
        "other replicas have addresses that differ from etcd's member list; restarting etcd to connect to the new addresses",
      );
      restartLocalEtcd('peer-addresses-changed', relay);
    },
  };
};
