/**
 * Adds information to etcd's member list that etcd does not have. After an upgrade from an etcd version that did not
 * record names, a member is listed without a name until it restarts. Its name is taken from its replica record, so that
 * callers can still be looked up by name. etcd also does not know which learners are standbys.
 */
import type { EtcdClient } from '@quorate/etcd/api';
import { createDutiesStore } from '../definitions/duties';
import { createReplicasStore } from '../definitions/replica';

/** Wraps an etcd client so that `memberList` fills in missing voter names and sets `isStandby` on standbys. */
export const withMemberNames = (etcd: EtcdClient): EtcdClient => {
  const replicas = createReplicasStore(etcd);
  const duties = createDutiesStore(etcd);
  const listWithStandbys: EtcdClient['memberList'] = async (call) => {
    const members = await etcd.memberList(call);
    if (!members.some(({ isLearner }) => isLearner)) return members;
    const { standbys = [] } = (await duties.readLocal(call?.signal ?? new AbortController().signal)).duties;
    return members.map((member) =>
      member.isLearner && standbys.some(({ memberId }) => memberId === member.id.toString(16))
        ? { ...member, isStandby: true }
        : member,
    );
  };
  return {
    ...etcd,
    memberList: async (call) => {
      const members = await listWithStandbys(call);
      // Learners stay unnamed, because an empty name is how callers recognize a learner that has not started.
      if (members.every(({ name, isLearner }) => name !== '' || isLearner)) return members;
      const records = await replicas.list({ serializable: true, ...(call?.signal ? { signal: call.signal } : {}) });
      const findName = (id: bigint): string => records.find(({ memberId }) => memberId === id.toString(16))?.name ?? '';
      return members.map((member) =>
        member.name !== '' || member.isLearner ? member : { ...member, name: findName(member.id) },
      );
    },
  };
};
