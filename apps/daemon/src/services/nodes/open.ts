/** Nodes: who may link with this replica, their records, and whether they are alive. It knows nothing of what is said over the links. */
import type { VmTask } from '@quorate/core/api/vms';
import type { NodeInfo } from '@quorate/core/compute/node';
import type { Here } from '../../here';
import type { AuditedChange } from '../../store/txn';
import { createLinks } from './links';

type Given = {
  /** Moves or stops the machines of a node that is under maintenance by now. May be repeated. */
  readonly drain: (node: string, change: AuditedChange) => Promise<readonly VmTask[]>;
  /** Names of the pools, and of the networks, that each node has. */
  readonly poolsOf: (signal: AbortSignal) => Promise<(node: string) => readonly string[]>;
  readonly networksOf: (signal: AbortSignal) => Promise<(node: string) => readonly string[]>;
};

/** Opens the room. */
export const openNodesRoom = (here: Pick<Here, 'signal'>, _given: Given) => {
  const { links } = createLinks(here);
  return {
    links,
    /** By name, as recorded now. */
    all: async (_signal: AbortSignal): Promise<readonly NodeInfo[]> => [],
  };
};
export type NodesRoom = ReturnType<typeof openNodesRoom>;
