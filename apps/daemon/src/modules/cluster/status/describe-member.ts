import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdMember } from '@quorate/etcd/api';
import type { ReplicaRecord } from '../definitions/replica';
import type { CachedMember } from './member-cache';

type MemberSources = {
  readonly self: Pick<CachedMember, 'replicaUrl' | 'publicUrl'> & { readonly memberId: string };
  readonly replicaRecords: readonly Pick<ReplicaRecord, 'memberId' | 'replicaUrl' | 'publicUrl'>[];
  readonly joins: readonly JoinRecord[];
  /** The members that this replica knew before, possibly from before a restart. */
  readonly previous: readonly CachedMember[];
};

/**
 * Combines an etcd member with the URLs of its replica.
 *
 * A cluster restore gives every member a new ID and deletes the replica records, so a replica that is down has none. Its
 * public URL is then the last known one, because dashboard pages that it served must still be allowed to fail over.
 */
export const describeMember = (
  member: EtcdMember,
  { self, replicaRecords, joins, previous }: MemberSources,
): CachedMember => {
  const id = member.id.toString(16);
  const replicaRecord = replicaRecords.find((candidate) => candidate.memberId === id);
  const join = joins.find(({ memberId }) => memberId === id)?.joiner;
  const local = self.memberId === id ? self : null;
  const lastKnown =
    replicaRecord || join ? undefined : previous.find(({ name }) => name !== '' && name === member.name);
  return {
    id,
    name: member.name || join?.name || '',
    peerUrls: [...member.peerUrls],
    role: member.isStandby ? 'standby' : member.isLearner ? 'learner' : 'voter',
    replicaUrl: local?.replicaUrl ?? replicaRecord?.replicaUrl ?? join?.replicaUrl ?? null,
    publicUrl: local?.publicUrl ?? replicaRecord?.publicUrl ?? join?.publicUrl ?? lastKnown?.publicUrl ?? null,
  };
};
