/** Keeps the suspension of HA across a switch of the data, because a restore does not re-arm a node. */
import { randomUUID } from 'node:crypto';
import type { KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { type RecordsEtcd, readAll } from '../../../platform/store/records';
import { type DataSet, parseRecord } from './data-sets';
import type { RecordWrite } from './keep-revocations';

const PERMITS = keysForKind('compute/ha-permits').prefix;
const STATE = keysForKind('compute/ha-suspension').getKey('state');
const NODES = keysForKind('compute/nodes').prefix;
const VMS = keysForKind('compute/vms').prefix;
const HaVmSchema = z.object({ spec: z.object({ ha: z.literal(true) }) });
const AgentSchema = z.object({ facts: z.object({ agentId: z.string() }) });
const ConfirmationSchema = z.object({ offInGeneration: z.number() });

/** A confirmation that a node is off is void in other data, so it must not replace a permit there. */
const isPermit = (kv: KeyValue | undefined): boolean =>
  kv?.key.startsWith(PERMITS) === true && parseRecord(ConfirmationSchema, kv) === null;

/**
 * Returns the writes that copy the permits and holds of the replaced data.
 *
 * @param only - For a later voter, the keys that it has changed. It adds only permits, because the holds may have changed.
 */
export const keepHaSuspension = (previous: DataSet, only: ReadonlySet<string> | null): RecordWrite[] => {
  const permits = [...previous.values()].filter((kv) => isPermit(kv) && (only?.has(kv.key) ?? true));
  const state = only === null ? previous.get(STATE) : undefined;
  return [...permits, ...(state === undefined ? [] : [state])].map(({ key, value }) => ({ key, value }));
};

/**
 * Returns the writes that give every node a permit, because the lost data may have contained a suspension. Only the agent
 * that the node's record names can remove the permit, by reporting. Without an HA VM, nothing is written. Throws the errors of an etcd read.
 *
 * @param latest - The most recent data that is available.
 */
export const assumeLostSuspension = async (
  etcd: RecordsEtcd,
  latest: DataSet,
  signal: AbortSignal,
): Promise<RecordWrite[]> => {
  const records = [...latest.values()];
  if (!records.some((kv) => kv.key.startsWith(VMS) && parseRecord(HaVmSchema, kv) !== null)) return [];
  const stored = await readAll(etcd, { prefix: PERMITS, pageSize: 1_000, signal });
  const permitted = new Set(stored.filter(isPermit).map(({ key }) => key));
  const permit = { v: 1, offInGeneration: null, isReplaced: false, isAssumed: true, by: randomUUID() };
  return records
    .filter(({ key }) => key.startsWith(NODES))
    .map((node) => {
      const agentId = parseRecord(AgentSchema, node)?.facts.agentId ?? null;
      const key = `${PERMITS}${node.key.slice(NODES.length)}`;
      return { key, value: Buffer.from(JSON.stringify({ ...permit, agentId })) };
    })
    .filter(({ key }) => !permitted.has(key));
};
