import { formatAddress } from '@quorate/core/config/address';
import type { EtcdEnding } from '@quorate/core/endings/endings';
import type { EtcdFlags } from '@quorate/etcd/api';
import { startPeerRelay } from '@quorate/host/peer-relay';
import type { Here } from '../../../platform/context';
import type { AddressBook } from './address-book';
import { needsRelay, planRelay } from './plan-relay';

export type Guided = Pick<Here, 'closer' | 'observer' | 'self'> & {
  readonly addressBook: AddressBook;
  /** One line of what this start does, for people. */
  readonly report: (line: string) => void;
  /** Starts etcd anew; with a relay, it finds moved members through that from then on. */
  readonly renewEtcd: (why: EtcdEnding, relay?: NonNullable<EtcdFlags['relay']>) => void;
};

/** An etcd that knows the others by old addresses only is started anew, with a way to the present ones. */
export const createPeerGuide = ({ addressBook, closer, observer, self, report, renewEtcd }: Guided) => {
  let relay: { readonly url: string; readonly direct: readonly string[] } | null = null;
  const plan = () =>
    planRelay(
      observer.members().filter(({ id }) => id !== self().memberId),
      addressBook,
    );
  const open = async (): Promise<string> => {
    const { url, close } = await startPeerRelay((wanted) => plan().routes.get(formatAddress(wanted)) ?? null);
    closer.push('peer relay', close);
    return url;
  };
  const whereabouts = () => [...plan().routes.values()].map(formatAddress).sort().join();
  /** Where the others were when etcd last had a leader, or was started. */
  let known = whereabouts();
  return {
    /** For an etcd that has a leader: it finds the others as they are. */
    noteFound: () => {
      known = whereabouts();
    },
    /** For an etcd without a leader. */
    leadToOthers: async () => {
      const present = plan();
      const before = known;
      const now = whereabouts();
      known = now;
      if (!needsRelay(present, relay)) {
        // It may still wait at connections to where they were.
        if (before !== now) renewEtcd('peer-addresses-changed');
        return;
      }
      relay = { url: relay?.url ?? (await open()), direct: present.direct };
      report(
        "other replicas have addresses that differ from etcd's member list; restarting etcd to connect to the new addresses",
      );
      renewEtcd('peer-addresses-changed', relay);
    },
  };
};
