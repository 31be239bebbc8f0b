import type { ClusterStatus, MemberList, SimulateInput, SimulateOutput } from '@quorate/core/api/cluster';
import { presentCuts } from '@quorate/core/cluster/cuts';
import { reportQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import { simulateCluster } from '@quorate/core/cluster/simulate-cluster';
import type { Observer } from '../health/observer';

export type ClusterView = {
  /** Present view of this replica; from memory, no etcd call, also without quorum. */
  readonly status: () => ClusterStatus;
  /** The present view at once, then each changed one, until the signal aborts. */
  readonly watch: (signal: AbortSignal) => AsyncIterable<ClusterStatus>;
  readonly members: () => MemberList;
  /** `down` holds ids or names, `links` pairs of them. */
  readonly simulate: (input: SimulateInput) => SimulateOutput;
};

/** The cluster as this replica sees it, from memory, and what would be left of it. */
export const viewCluster = ({ feed, shown }: Pick<Observer, 'feed' | 'shown'>): ClusterView => {
  const status = () => {
    shown();
    return feed.get();
  };
  const members = () => status().members;
  return {
    status,
    watch: async function* (signal) {
      for await (const now of feed.watch(signal)) {
        shown();
        yield now;
      }
    },
    members: () => ({ members: members(), quorum: reportQuorum(members().map(toQuorumMember)) }),
    simulate: (input) => {
      const present = members().map(toQuorumMember);
      return simulateCluster({ members: present, cut: presentCuts(present, feed.get().links) }, input);
    },
  };
};
