/** The dependencies and the writes that the files of the HA suspension share. */
import { randomUUID } from 'node:crypto';
import type { NodeInfo } from '@quorate/core/compute/node';
import type { Op } from '@quorate/etcd/api';
import type { ServiceContext } from '../../../platform/context';
import {
  HA_PERMITS,
  HA_REPORTS,
  HA_STATE_KEY,
  type HaReport,
  type HaState,
  type HaSuspensionStore,
  haPermitCodec,
  haReportCodec,
  haStateCodec,
} from '../definitions/ha-suspension';

export type HaContext = Pick<ServiceContext, 'clock' | 'etcd' | 'generation' | 'logger' | 'signal' | 'untilServing'> & {
  readonly events: Pick<ServiceContext['events'], 'toPut'>;
};
export type HaDeps = HaContext & {
  readonly store: HaSuspensionStore;
  /** Returns all nodes. The result includes every acknowledged write. */
  readonly nodes: (signal: AbortSignal) => Promise<readonly Pick<NodeInfo, 'name' | 'isAlive'>[]>;
};

export const putState = ({ id, holds }: Pick<HaState, 'id' | 'holds'>): Op => ({
  kind: 'put',
  key: HA_STATE_KEY,
  value: haStateCodec.encode({ v: 1, id, holds, by: randomUUID() }),
});

export const putPermit = (node: string, offInGeneration: number | null = null): Op => ({
  kind: 'put',
  key: HA_PERMITS.getKey(node),
  value: haPermitCodec.encode({ v: 1, offInGeneration, by: randomUUID() }),
});

export const removePermit = (node: string): Op => ({ kind: 'delete', key: HA_PERMITS.getKey(node) });

export const putReport = (node: string, report: Omit<HaReport, 'v'>): Op => ({
  kind: 'put',
  key: HA_REPORTS.getKey(node),
  value: haReportCodec.encode({ ...report, v: 1 }),
});
