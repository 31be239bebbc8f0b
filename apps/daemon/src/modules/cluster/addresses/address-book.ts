import type { Whereabouts } from '@quorate/core/cluster/whereabouts';
import type { KnownMember } from '@quorate/core/join/known-member';

type Listeners = Pick<KnownMember, 'replicaUrl' | 'publicUrl'>;
type Row = Listeners & Pick<KnownMember, 'peerUrls'>;
/** What the lists said when this was told, or when they had come to say the same: whatever they say after that is newer. */
type Entry = {
  readonly told: Whereabouts & { readonly peerUrl: string };
  peersThen?: string;
  replicaThen?: string | null;
};

/** Where other replicas said they are, by member id. It outranks what etcd lists for as long as that is older. */
export type AddressBook = {
  readonly learn: (told: Whereabouts) => void;
  readonly find: (id: string) => Entry['told'] | undefined;
  /** The listeners of a member, given what etcd lists of it. To be asked again with each list. */
  readonly listenersOf: (id: string, row: Row) => Listeners;
};

export const createAddressBook = (): AddressBook => {
  const entries = new Map<string, Entry>();
  return {
    learn: ({ peerUrl, ...rest }) => {
      // Whoever waits for an address says where it was.
      if (peerUrl === null) return;
      const told = { ...rest, peerUrl };
      if (JSON.stringify(entries.get(told.id)?.told) !== JSON.stringify(told)) entries.set(told.id, { told });
    },
    find: (id) => entries.get(id)?.told,
    listenersOf: (id, row) => {
      const entry = entries.get(id);
      if (entry === undefined) return row;
      const { told } = entry;
      const peers = row.peerUrls.join();
      if (entry.peersThen === undefined || row.peerUrls.includes(told.peerUrl)) entry.peersThen = peers;
      if (entry.replicaThen === undefined || row.replicaUrl === told.replicaUrl) entry.replicaThen = row.replicaUrl;
      if (peers === entry.peersThen && row.replicaUrl === entry.replicaThen) return told;
      entries.delete(id);
      return row;
    },
  };
};
