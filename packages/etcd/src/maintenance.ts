/** What one member says about itself, the hand-over of leadership, and what keeps the database small. */
import type { Alarm, EtcdClient } from './api';
import { readCall, writeCall } from './call';
import { isEtcdFailure } from './errors';
import { AlarmRequest_AlarmAction, AlarmType, DowngradeRequest_DowngradeAction, KV, Maintenance } from './gen/rpc_pb';
import type { Transport } from './transport';

type MaintenanceCalls = Pick<
  EtcdClient,
  'status' | 'alarms' | 'disarm' | 'hashKv' | 'moveLeader' | 'compact' | 'defragment' | 'downgrade'
>;

export const createMaintenance = (deps: { readonly transport: Pick<Transport, 'unary'> }): MaintenanceCalls => ({
  // Not repeated: it is the probe by which others learn that etcd is away. Needs no leader.
  status: async (call) => {
    const answer = await deps.transport.unary(
      Maintenance.method.status,
      {},
      readCall({ ...call, requireLeader: false }),
    );
    return {
      version: answer.version,
      memberId: answer.header?.memberId ?? 0n,
      clusterId: answer.header?.clusterId ?? 0n,
      revision: answer.header?.revision ?? 0n,
      dbSizeBytes: answer.dbSize,
      dbInUseBytes: answer.dbSizeInUse,
      leaderId: answer.leader,
      raftIndex: answer.raftIndex,
      raftTerm: answer.raftTerm,
      raftAppliedIndex: answer.raftAppliedIndex,
      isLearner: answer.isLearner,
      errors: answer.errors,
    };
  },

  alarms: async (call) => {
    const answer = await deps.transport.unary(Maintenance.method.alarm, {}, readCall({ ...call, requireLeader: true }));
    return answer.alarms.flatMap(({ memberID, alarm }): Alarm[] => {
      if (alarm === AlarmType.NOSPACE) return [{ memberId: memberID, kind: 'NOSPACE' }];
      if (alarm === AlarmType.CORRUPT) return [{ memberId: memberID, kind: 'CORRUPT' }];
      return [];
    });
  },

  disarm: async ({ memberId, kind }, call) => {
    const request = { action: AlarmRequest_AlarmAction.DEACTIVATE, memberID: memberId, alarm: AlarmType[kind] };
    await deps.transport.unary(Maintenance.method.alarm, request, writeCall(call));
  },

  hashKv: async (revision, call) => {
    const answer = await deps.transport.unary(
      Maintenance.method.hashKV,
      { revision },
      readCall({ ...call, requireLeader: false }),
    );
    return { memberId: answer.header?.memberId ?? 0n, hash: answer.hash, compactRevision: answer.compactRevision };
  },

  moveLeader: async (to, call) => {
    await deps.transport.unary(Maintenance.method.moveLeader, { targetID: to }, writeCall(call));
  },

  downgrade: async (version, call) => {
    try {
      await deps.transport.unary(
        Maintenance.method.downgrade,
        { action: DowngradeRequest_DowngradeAction.ENABLE, version },
        writeCall(call),
      );
    } catch (error) {
      if (!isEtcdFailure(error, 'downgrading')) throw error;
    }
  },

  compact: async (revision, call) => {
    try {
      await deps.transport.unary(KV.method.compact, { revision, physical: true }, writeCall(call));
    } catch (error) {
      // Somebody, or etcd itself, has compacted as far already.
      if (!isEtcdFailure(error, 'compacted')) throw error;
    }
  },

  // The member's own affair: needs no leader.
  defragment: async (call) => {
    await deps.transport.unary(Maintenance.method.defragment, {}, { ...writeCall(call), requireLeader: false });
  },
});
