import type { NodeInfo, NodeState } from '@quorate/core/compute/node';
import { getLabelFields } from '@quorate/core/resources/metadata';
import type { NodeRecord } from '../definitions/node';

const getNodeState = ({
  isDrained,
  isAlive,
  isCordoned,
}: Pick<NodeRecord, 'isDrained' | 'isAlive' | 'isCordoned'>): NodeState => {
  if (isDrained) return 'maintenance';
  if (!isAlive) return 'not-ready';
  return isCordoned ? 'cordoned' : 'ready';
};

/** Converts a node's stored record to the `NodeInfo` that the API and other services use. */
export const toNodeInfo = ({
  name,
  metadata,
  facts: { agentId: _, ...facts },
  isAlive,
  isDrained,
  isCordoned,
  sinceMs,
  publicKeyPem,
  joinedAtMs,
}: NodeRecord): NodeInfo => ({
  ...facts,
  name,
  ...getLabelFields(metadata),
  state: getNodeState({ isDrained, isAlive, isCordoned }),
  ...(isCordoned ? { isCordoned } : {}),
  isAlive,
  since: new Date(sinceMs).toISOString(),
  isReplica: publicKeyPem === null,
  joinedAt: new Date(joinedAtMs).toISOString(),
});

/** Like `toNodeInfo`, with `isTrusted`, which counts only in the generation in which it was set. */
export const toNodeInfoWithTrust = (record: NodeRecord, generation: number): NodeInfo => ({
  ...toNodeInfo(record),
  ...(record.trustedInGeneration !== undefined && record.trustedInGeneration === generation && { isTrusted: true }),
});
