/** Stores the suspension of HA, and which nodes may be disarmed. See ../../vms/ha-suspension/DESIGN.md. */
import { HaHoldSchema } from '@quorate/core/api/ha';
import { ProcessRefSchema } from '@quorate/core/vms/claims';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, readAll, tryDecode } from '../../../platform/store/records';

export const HA_STATE_KEY = keysForKind('compute/ha-suspension').getKey('state');
export const HA_PERMITS = keysForKind('compute/ha-permits');
export const HA_REPORTS = keysForKind('compute/ha-reports');
/** The common prefix of the three kinds. */
export const HA_PREFIX = HA_PERMITS.prefix.replace(/permits\/$/, '');

/** `id` changes with the first hold of each suspension. `by` distinguishes one write from another. */
// @stored etcd/compute/ha-suspension
export const StateSchema = z.object({ v: z.literal(1), id: z.string(), holds: z.array(HaHoldSchema), by: z.string() });
/** The node may be disarmed, unless an administrator has confirmed that it is off. */
// @stored etcd/compute/ha-permits
export const PermitSchema = z.object({
  v: z.literal(1),
  offInGeneration: z.number().int().nullable(),
  /** The agent that may be disarmed, or null if it is not known. */
  agentId: z.string().nullable(),
  /** True if another agent has reported under the node's name. */
  isReplaced: z.boolean(),
  /** True if the review of a restore wrote the permit without knowing of a suspension. */
  isAssumed: z.boolean().optional(),
  by: z.string(),
});
// @stored etcd/compute/ha-reports
export const ReportSchema = z.object({
  v: z.literal(1),
  /** Changes with every write. The node's next report must contain it. */
  token: z.string(),
  /** The agent that sent the report, or null if an administrator's confirmation replaced the report. */
  agentId: z.string().nullable(),
  generation: z.number().int(),
  /** True if every disarmed process of the node has a pin. */
  isComplete: z.boolean(),
  /** The last suspension that the node has confirmed. */
  confirmedId: z.string().nullable(),
  isDisarmed: z.boolean(),
  pins: z.array(ProcessRefSchema),
});
export type HaState = z.infer<typeof StateSchema>;
export type HaPermit = z.infer<typeof PermitSchema>;
export type HaReport = z.infer<typeof ReportSchema>;
export const haStateCodec = createCodec(StateSchema);
export const haPermitCodec = createCodec(PermitSchema);
export const haReportCodec = createCodec(ReportSchema);

/** The records of one node. `unchanged` compares both, and the suspension. */
export type NodeFencing = {
  readonly state: HaState | null;
  readonly permit: HaPermit | null;
  readonly report: HaReport | null;
  readonly unchanged: readonly Compare[];
};

/** Returns the ID of the suspension, or null if HA is not suspended. */
export const getSuspensionId = (state: HaState | null): string | null => (state?.holds.length ? state.id : null);

export const mayBeDisarmed = ({ permit }: Pick<NodeFencing, 'permit'>): boolean => permit?.offInGeneration === null;

/** A confirmation from another generation is void, because the node may have returned since. */
export const isConfirmedOff = ({ permit }: Pick<NodeFencing, 'permit'>, generation: number): boolean =>
  permit?.offInGeneration === generation;

/** Returns true if the host that may be disarmed is not the host that uses the node's name now. */
export const isReplaced = (node: Pick<NodeFencing, 'permit'>): boolean =>
  mayBeDisarmed(node) && node.permit?.isReplaced === true;

/** Returns true if the node has a report of this generation. Unless `agentId` is null, that agent must have sent it. */
export const hasReported = (
  { report }: Pick<NodeFencing, 'report'>,
  generation: number,
  agentId: string | null,
): boolean => report?.generation === generation && (agentId === null || report.agentId === agentId);

/** Returns true if the node may run HA VMs that have neither a claim nor a pin in this data. */
export const mayRunUnpinned = (node: Pick<NodeFencing, 'permit' | 'report'>, generation: number): boolean =>
  mayBeDisarmed(node) && !(hasReported(node, generation, node.permit?.agentId ?? null) && node.report?.isComplete);

/** An unreadable permit must still block failover. */
const decodePermit = (kv: KeyValue): HaPermit =>
  tryDecode(haPermitCodec, kv) ?? { v: 1, offInGeneration: null, agentId: null, isReplaced: false, by: '' };

const toFencing = (node: string, [state, permit, report]: readonly (KeyValue | null | undefined)[]): NodeFencing => {
  const compare = (key: string, kv?: KeyValue | null): Compare => ({
    kind: 'mod-revision',
    key,
    equals: kv?.modRevision ?? 0n,
  });
  return {
    state: state ? tryDecode(haStateCodec, state) : null,
    permit: permit ? decodePermit(permit) : null,
    report: report ? tryDecode(haReportCodec, report) : null,
    unchanged: [
      compare(HA_STATE_KEY, state),
      compare(HA_PERMITS.getKey(node), permit),
      compare(HA_REPORTS.getKey(node), report),
    ],
  };
};

/** Creates the store. Its reads are linearizable unless stated otherwise, and throw the errors of `confirmedRead`. */
export const createHaSuspensionStore = (etcd: RecordsEtcd) => {
  /** Reads all records at one revision. `serializable` reads the local member, which works without a quorum. */
  const readCluster = async (signal: AbortSignal, serializable = false) => {
    const kvs = await readAll(etcd, { prefix: HA_PREFIX, pageSize: 200, serializable, signal });
    const byKey = new Map(kvs.map((kv) => [kv.key, kv]));
    const stateKv = byKey.get(HA_STATE_KEY);
    return {
      state: stateKv === undefined ? null : tryDecode(haStateCodec, stateKv),
      stateUnchanged: { kind: 'mod-revision', key: HA_STATE_KEY, equals: stateKv?.modRevision ?? 0n } as Compare,
      /** The nodes that have a permit. */
      names: kvs.flatMap(({ key }) => (key.startsWith(HA_PERMITS.prefix) ? [key.slice(HA_PERMITS.prefix.length)] : [])),
      getNode: (node: string): NodeFencing =>
        toFencing(node, [stateKv, byKey.get(HA_PERMITS.getKey(node)), byKey.get(HA_REPORTS.getKey(node))]),
    };
  };
  return {
    readCluster,
    readNode: async (node: string, signal: AbortSignal): Promise<NodeFencing> => {
      const then = [HA_STATE_KEY, HA_PERMITS.getKey(node), HA_REPORTS.getKey(node)].map(
        (key): Op => ({ kind: 'get', key }),
      );
      return toFencing(node, (await confirmedRead(etcd, () => etcd.txn({ compares: [], then }, { signal }))).gets);
    },
    /** Returns the permits by node name, as the local member has them. */
    listPermits: async (signal: AbortSignal): Promise<ReadonlyMap<string, HaPermit>> => {
      const kvs = await readAll(etcd, { prefix: HA_PERMITS.prefix, pageSize: 1_000, serializable: true, signal });
      return new Map(kvs.map((kv) => [kv.key.slice(HA_PERMITS.prefix.length), decodePermit(kv)]));
    },
    /** Returns the nodes that may run any HA VM without this cluster knowing it. */
    listUnknownNodes: async (generation: number, signal: AbortSignal): Promise<string[]> => {
      const permits = { prefix: HA_PERMITS.prefix, limit: 1, keysOnly: true };
      if ((await confirmedRead(etcd, () => etcd.range(permits, { signal }))).kvs.length === 0) return [];
      const { names, getNode } = await readCluster(signal);
      return names.filter((name) => mayRunUnpinned(getNode(name), generation));
    },
  };
};
export type HaSuspensionStore = ReturnType<typeof createHaSuspensionStore>;
export type ClusterFencing = Awaited<ReturnType<HaSuspensionStore['readCluster']>>;

/** Returns true if the VMs of this node must not fail over. */
export const isFailoverSuspended = (node: NodeFencing, generation: number): boolean =>
  !isConfirmedOff(node, generation) && (getSuspensionId(node.state) !== null || mayBeDisarmed(node));
