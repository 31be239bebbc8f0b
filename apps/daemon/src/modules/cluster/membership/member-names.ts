/**
 * Names of members that etcd itself may not know: one that served before an etcd could record names stands in the list of a newer one without any, until it
 * has started again. Its replica has written a row under its id, with its name. So whoever looks a caller up by name finds it all the same.
 * Nor does etcd know which learners are standbys.
 */
import type { EtcdClient } from '@quorate/etcd/api';
import { createDutiesStore } from '../duties/store';
import { createReplicasStore } from './replicas-store';

/** The same client, whose `memberList` names every voter that has a row, and marks standbys. */
export const withMemberNames = (etcd: EtcdClient): EtcdClient => {
  const replicas = createReplicasStore(etcd);
  const duties = createDutiesStore(etcd);
  const listed: EtcdClient['memberList'] = async (call) => {
    const members = await etcd.memberList(call);
    if (!members.some(({ isLearner }) => isLearner)) return members;
    const { standbys = [] } = (await duties.known(call?.signal ?? new AbortController().signal)).duties;
    return members.map((one) =>
      one.isLearner && standbys.some(({ memberId }) => memberId === one.id.toString(16))
        ? { ...one, isStandby: true }
        : one,
    );
  };
  return {
    ...etcd,
    memberList: async (call) => {
      const members = await listed(call);
      // A learner without a name has not started yet: that is told by it.
      if (members.every(({ name, isLearner }) => name !== '' || isLearner)) return members;
      const rows = await replicas.list({ serializable: true, ...(call?.signal ? { signal: call.signal } : {}) });
      const nameOf = (id: bigint): string => rows.find(({ memberId }) => memberId === id.toString(16))?.name ?? '';
      return members.map((member) =>
        member.name !== '' || member.isLearner ? member : { ...member, name: nameOf(member.id) },
      );
    },
  };
};
