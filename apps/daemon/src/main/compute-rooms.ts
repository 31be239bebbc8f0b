/** Opens the rooms that are about machines, in this order. They are opened before the queue, which runs their kinds of jobs, and started once it is there. */
import type { AnyJobKind } from '../kit/job-kind';
import type { openJobsRoom } from '../services/jobs/open';
import { openNodesRoom } from '../services/nodes/open';
import type { ReplicaContext } from './replica-context';

type Queue = ReturnType<typeof openJobsRoom>;

export const openComputeRooms = (context: ReplicaContext) => {
  const nodes = openNodesRoom(context, {
    drain: async () => [],
    poolsOf: async () => () => ['local'],
    networksOf: async () => () => ['default'],
  });
  const kinds: readonly AnyJobKind[] = [];
  return {
    nodes,
    kinds,
    /** What the edges are given. */
    start: (_queue: Queue) => ({}),
  };
};
