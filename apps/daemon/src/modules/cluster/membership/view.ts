import type { ClusterStatus, MemberList } from '@quorate/core/api/cluster';
import { findCutLinks } from '@quorate/core/cluster/partitions';
import { reportQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import type { SimulateInput, SimulateOutput } from '@quorate/core/cluster/reports';
import { simulateCluster } from '@quorate/core/cluster/simulate-cluster';
import type { Observer } from '../status/observer';

export type ClusterView = {
  /** Returns this replica's current view from memory. Makes no etcd call, and so works without quorum. */
  readonly status: () => ClusterStatus;
  /** Yields the current status and then every change, until the signal aborts. */
  readonly watch: (signal: AbortSignal) => AsyncIterable<ClusterStatus>;
  readonly members: () => MemberList;
  /** Simulates failures. `down` holds member IDs or names, and `links` holds pairs of them. */
  readonly simulate: (input: SimulateInput) => SimulateOutput;
};

/** Creates the read-only view of the cluster that the API serves, based on the health observer's in-memory status. */
export const createClusterView = ({ feed, markViewed }: Pick<Observer, 'feed' | 'markViewed'>): ClusterView => {
  const status = () => {
    markViewed();
    return feed.get();
  };
  const members = () => status().members;
  return {
    status,
    watch: async function* (signal) {
      for await (const current of feed.watch(signal)) {
        markViewed();
        yield current;
      }
    },
    members: () => ({ members: members(), quorum: reportQuorum(members().map(toQuorumMember)) }),
    simulate: (input) => {
      const quorumMembers = members().map(toQuorumMember);
      return simulateCluster({ members: quorumMembers, cut: findCutLinks(quorumMembers, feed.get().links) }, input);
    },
  };
};
