/**
 * The etcd client's maintenance methods: status, alarms, leadership transfer, compaction and
 * defragmentation.
 */
import type { Alarm, EtcdClient } from './api';
import { readCall, writeCall } from './call';
import { isEtcdFailure } from './errors';
import { AlarmRequest_AlarmAction, AlarmType, KV, Maintenance } from './gen/rpc_pb';
import type { Transport } from './transport';

type MaintenanceCalls = Pick<
  EtcdClient,
  'status' | 'alarms' | 'disarm' | 'hashKv' | 'moveLeader' | 'compact' | 'defragment'
>;

export const createMaintenance = (deps: { readonly transport: Pick<Transport, 'unary'> }): MaintenanceCalls => ({
  // This call is not retried, because callers use it to detect that etcd is down. It needs no leader.
  status: async (call) => {
    const response = await deps.transport.unary(
      Maintenance.method.status,
      {},
      readCall({ ...call, requireLeader: false }),
    );
    return {
      version: response.version,
      memberId: response.header?.memberId ?? 0n,
      clusterId: response.header?.clusterId ?? 0n,
      revision: response.header?.revision ?? 0n,
      dbSizeBytes: response.dbSize,
      dbInUseBytes: response.dbSizeInUse,
      leaderId: response.leader,
      raftIndex: response.raftIndex,
      raftTerm: response.raftTerm,
      raftAppliedIndex: response.raftAppliedIndex,
      isLearner: response.isLearner,
      errors: response.errors,
    };
  },

  alarms: async (call) => {
    const response = await deps.transport.unary(
      Maintenance.method.alarm,
      {},
      readCall({ ...call, requireLeader: true }),
    );
    return response.alarms.flatMap(({ memberID, alarm }): Alarm[] => {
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
    const response = await deps.transport.unary(
      Maintenance.method.hashKV,
      { revision },
      readCall({ ...call, requireLeader: false }),
    );
    return {
      memberId: response.header?.memberId ?? 0n,
      hash: response.hash,
      compactRevision: response.compactRevision,
    };
  },

  moveLeader: async (to, call) => {
    await deps.transport.unary(Maintenance.method.moveLeader, { targetID: to }, writeCall(call));
  },

  compact: async (revision, call) => {
    try {
      await deps.transport.unary(KV.method.compact, { revision, physical: true }, writeCall(call));
    } catch (error) {
      // Another caller or etcd's auto-compaction has already compacted this revision.
      if (!isEtcdFailure(error, 'compacted')) throw error;
    }
  },

  // Defragmentation is local to the member and needs no leader.
  defragment: async (call) => {
    await deps.transport.unary(Maintenance.method.defragment, {}, { ...writeCall(call), requireLeader: false });
  },
});
