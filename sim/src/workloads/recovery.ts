/** Loses all replicas but one, recovers the cluster from the survivor, and lets the others return and rejoin. */

import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { MINUTE, SECOND, until } from '../scenario';
import { note } from '../timeline';
import { endHold } from './restore';
import { attempt, type Workload } from './workload';

/** Starts a quorum recovery on a replica unless one is running there. Returns true once it has finished. */
export const recover = async ({ admin, name }: Server): Promise<boolean> => {
  const { recovery, rejection } = await admin.recovery.status.query();
  if (recovery?.outcome === 'done') return true;
  if (recovery?.outcome === 'open' || rejection !== null) return false;
  const { confirmation } = await admin.recovery.plan.query();
  await admin.recovery.start.mutate({ confirm: confirmation });
  note(`starts a quorum recovery on ${name}`, 'admin');
  return false;
};

/** Approves the requests of old replicas. Returns true once all replicas are members again. */
export const approveRejoins = async (cluster: Cluster, { admin }: Server): Promise<boolean> => {
  for (const { name, state } of (await admin.cluster.rejoins.query()).rejoins)
    if (state === 'waiting') await attempt(`approves ${name}`, () => admin.cluster.approveRejoin.mutate({ name }));
  const { members } = await admin.cluster.status.query();
  return members.filter(({ role }) => role === 'voter').length === cluster.replicas.length;
};

/**
 * Starts each old replica when the previous one has rejoined, and returns true once all have. Old replicas that run
 * together and cannot reach the recovered host form a second cluster, which docs/troubleshooting/lost-quorum.md forbids.
 */
const rejoinInTurn = async (cluster: Cluster, survivor: Server): Promise<boolean> => {
  const { members } = await survivor.admin.cluster.status.query();
  const isVoter = ({ name }: Server) => members.some((member) => member.name === name && member.role === 'voter');
  const next = cluster.replicas.find((replica) => !isVoter(replica));
  if (next?.daemon.isEnabled === false) next.daemon.start();
  return approveRejoins(cluster, survivor);
};

export const recovery: Workload = {
  name: 'quorum recovery',
  everyMs: 5 * SECOND,
  start: async (cluster, random) => {
    const survivor = random.pick(cluster.replicas);
    const lost = cluster.replicas.filter((replica) => replica !== survivor);
    let phase: 'healthy' | 'lost' | 'recovered' = 'healthy';
    const advance = async (): Promise<boolean> => {
      if (phase === 'recovered') {
        const hasRejoined = await rejoinInTurn(cluster, survivor);
        const { review } = await survivor.admin.restore.status.query();
        return (review === null || (await endHold(survivor.admin))) && hasRejoined;
      }
      if (phase === 'lost' && (await recover(survivor))) phase = 'recovered';
      // The leader has every acknowledged write, so this recovery must lose none.
      if (phase === 'healthy' && cluster.leader === survivor) {
        phase = 'lost';
        note(`loses ${lost.map(({ name }) => name).join(' and ')}`, 'admin');
        for (const { daemon, etcdProcess } of lost) {
          void daemon.stop();
          for (const process of [daemon.process, etcdProcess]) process?.kill();
        }
      }
      return false;
    };
    const moveLeader = async () => {
      const { servedBy } = await survivor.admin.cluster.status.query();
      if (cluster.leader !== survivor)
        await survivor.admin.cluster.transferLeadership.mutate({ to: servedBy.memberId });
    };
    return {
      step: async () => {
        if (phase === 'healthy' && random.next() < 0.7) return;
        if (phase === 'healthy') await attempt(null, moveLeader);
        await attempt(null, advance);
      },
      finish: async () => {
        if (phase !== 'healthy')
          await until('the cluster is recovered and all replicas have rejoined', advance, 10 * MINUTE);
      },
      verify: async () => undefined,
    };
  },
};
