import type { NodeInfo, NodeState } from '@quorate/core/compute/node';
import type { NodeRow } from './store';

const stateOf = ({
  isDrained,
  isAlive,
  isCordoned,
}: Pick<NodeRow, 'isDrained' | 'isAlive' | 'isCordoned'>): NodeState => {
  if (isDrained) return 'maintenance';
  if (!isAlive) return 'not-ready';
  return isCordoned ? 'cordoned' : 'ready';
};

export const infoOf = ({
  name,
  facts,
  isAlive,
  isDrained,
  isCordoned,
  sinceMs,
  publicKeyPem,
  joinedAtMs,
}: NodeRow): NodeInfo => ({
  ...facts,
  name,
  state: stateOf({ isDrained, isAlive, isCordoned }),
  ...(isCordoned ? { isCordoned } : {}),
  isAlive,
  since: new Date(sinceMs).toISOString(),
  isReplica: publicKeyPem === null,
  joinedAt: new Date(joinedAtMs).toISOString(),
});
