import type { ReplicaAddresses } from '@quorate/core/cluster/replica-addresses';
import type { KnownMember } from '@quorate/core/join/known-member';

type Listeners = Pick<KnownMember, 'replicaUrl' | 'publicUrl'>;
type StoredAddresses = Listeners & Pick<KnownMember, 'peerUrls'>;
/**
 * A replica's announcement, with the peer URLs and the replica URL that etcd stored when the announcement was first
 * looked up, or when etcd last matched it. If etcd later stores other values, those are newer than the announcement.
 */
type Entry = {
  readonly announced: ReplicaAddresses & { readonly peerUrl: string };
  baselinePeerUrls?: string;
  baselineReplicaUrl?: string | null;
};

/**
 * An in-memory cache of the addresses that other replicas have announced, by member ID. An announcement takes
 * precedence over the addresses in etcd until those change.
 */
export type AddressBook = {
  readonly learn: (announced: ReplicaAddresses) => void;
  readonly find: (id: string) => Entry['announced'] | undefined;
  /**
   * Returns a member's current listener URLs, given the addresses that etcd stores for it, and discards an outdated
   * announcement. Call this each time the member list is read.
   */
  readonly resolveListeners: (id: string, stored: StoredAddresses) => Listeners;
};

export const createAddressBook = (): AddressBook => {
  const entries = new Map<string, Entry>();
  return {
    learn: ({ peerUrl, ...rest }) => {
      // A replica without an IP address announces only its previous address.
      if (peerUrl === null) return;
      const announced = { ...rest, peerUrl };
      if (JSON.stringify(entries.get(announced.id)?.announced) !== JSON.stringify(announced))
        entries.set(announced.id, { announced });
    },
    find: (id) => entries.get(id)?.announced,
    resolveListeners: (id, stored) => {
      const entry = entries.get(id);
      if (entry === undefined) return stored;
      const { announced } = entry;
      const peers = stored.peerUrls.join();
      if (entry.baselinePeerUrls === undefined || stored.peerUrls.includes(announced.peerUrl))
        entry.baselinePeerUrls = peers;
      if (entry.baselineReplicaUrl === undefined || stored.replicaUrl === announced.replicaUrl)
        entry.baselineReplicaUrl = stored.replicaUrl;
      if (peers === entry.baselinePeerUrls && stored.replicaUrl === entry.baselineReplicaUrl) return announced;
      entries.delete(id);
      return stored;
    },
  };
};
