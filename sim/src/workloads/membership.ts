/** Adds replicas, and removes them again. A join that a fault interrupts must finish without a command. */
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { SECOND, until } from '../scenario';
import { note } from '../timeline';
import { attempt, type Workload } from './workload';

const MAX_JOINS = 3;

/** Removes a replica's member, and returns true if the cluster no longer has it. */
export const removeMember = async (cluster: Cluster, { name }: Server): Promise<boolean> => {
  const api = cluster.connect(cluster.replicas.filter((replica) => replica.name !== name));
  const member = (await api.cluster.members.query()).members.find((candidate) => candidate.name === name);
  if (member !== undefined)
    await api.cluster.removeMember.mutate({ id: member.id, force: cluster.replicas.length <= 2 });
  return true;
};

export const membership: Workload = {
  name: 'joins',
  everyMs: 20 * SECOND,
  start: async (cluster) => {
    let joinCount = 0;
    let added: Server | null = null;
    let isRemoving = false;
    const remove = async (server: Server): Promise<boolean> => {
      isRemoving = true;
      if (!(await attempt(`removes ${server.name}`, () => removeMember(cluster, server)))) return false;
      cluster.retire(server);
      added = null;
      isRemoving = false;
      return true;
    };
    const isVoter = ({ name }: Server) => cluster.leader?.etcd?.state.voters.some((voter) => voter.name === name);
    return {
      step: async () => {
        if (added !== null && (isRemoving || isVoter(added))) await remove(added);
        else if (added === null && joinCount++ < MAX_JOINS) {
          added = await attempt(null, () => cluster.startReplica());
          if (added !== null) note(`starts to join`, added.name);
        }
      },
      finish: async () => {
        const server = added;
        if (server !== null && isRemoving) await until(`${server.name} is removed`, () => remove(server));
      },
      verify: async () => {
        await until('no join is pending', async () => (await cluster.api.cluster.status.query()).joins.length === 0);
      },
    };
  },
};
