import type { NodeInfo, NodeState } from '@quorate/core/nodes/node';
import { isBroadBlock } from '@quorate/core/nodes/node-trust';
import { getLabelFields } from '@quorate/core/resources/metadata';
import * as z from 'zod';
import type { NodeRecord } from '../resources/definitions/node';

const getNodeState = ({
  isDrained,
  isAlive,
  isCordoned,
}: Pick<NodeRecord, 'isDrained' | 'isAlive' | 'isCordoned'>): NodeState => {
  if (isDrained) return 'maintenance';
  if (!isAlive) return 'not-ready';
  return isCordoned ? 'cordoned' : 'ready';
};

const CidrSchema = z.cidrv4();
/** A record stores the addresses as the node has reported them. */
const isHostBlock = (text: string): boolean => CidrSchema.safeParse(text).success && !isBroadBlock(text);

/** Converts a node's stored record to the `NodeInfo` that the API and other services use. */
export const toNodeInfo = ({
  name,
  metadata,
  facts: { agentId: _, isShuttingDown = false, ...facts },
  isAlive,
  isDrained,
  isCordoned,
  sinceMs,
  publicKeyPem,
  joinedAtMs,
}: NodeRecord): NodeInfo => ({
  ...facts,
  ...(facts.addresses && { addresses: facts.addresses.filter(isHostBlock) }),
  name,
  ...getLabelFields(metadata),
  state: getNodeState({ isDrained: isDrained || (isAlive && isShuttingDown), isAlive, isCordoned }),
  ...(isCordoned ? { isCordoned } : {}),
  isAlive,
  since: new Date(sinceMs).toISOString(),
  isReplica: publicKeyPem === null,
  joinedAt: new Date(joinedAtMs).toISOString(),
});

/** An administrator's trust counts only in the generation in which it was set. */
export const getNodeTrust = ({ publicKeyPem, trustedInGeneration }: NodeRecord, generation: number) => ({
  isReplica: publicKeyPem === null,
  ...(trustedInGeneration !== undefined && trustedInGeneration === generation && { isTrusted: true }),
});

/** Like `toNodeInfo`, with `isTrusted`. */
export const toNodeInfoWithTrust = (record: NodeRecord, generation: number): NodeInfo => ({
  ...toNodeInfo(record),
  ...getNodeTrust(record, generation),
});
