/**
 * Builds the report with which surviving voters are compared before a quorum recovery. All inputs come from disk, so
 * the report is available whether or not the daemon runs.
 */

import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { AppError } from '@quorate/core/errors/app-error';
import type { WalSummary } from '@quorate/etcd/wal';

export type SurvivorSources = {
  readonly identity: { readonly clusterId: string; readonly memberName: string; readonly generation: number } | null;
  readonly wal: Omit<WalSummary, 'end'>;
  readonly hasCaKey: boolean;
  readonly members: readonly SurvivorReport['members'][number][];
  readonly nowMs: number;
};

/**
 * Summarizes this host's identity and Raft log.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the host has etcd data but no identity.
 */
export const reportSurvivor = ({ identity, wal, hasCaKey, members, nowMs }: SurvivorSources): SurvivorReport => {
  if (identity === null)
    throw new AppError('DATA_DIR_CORRUPT', {
      message: 'this host has etcd data but no identity.json, so the replica that owns the data is unknown',
      hint: 'Restore identity.json from a backup of this host.',
    });
  return {
    v: 1,
    clusterId: identity.clusterId,
    generation: identity.generation,
    memberName: identity.memberName,
    memberId: wal.memberId.toString(16),
    raftTerm: wal.term.toString(),
    lastTerm: wal.lastTerm.toString(),
    lastIndex: wal.lastIndex.toString(),
    commitIndex: wal.commitIndex.toString(),
    lastWriteAtMs: wal.lastWriteAtMs,
    takenAtMs: nowMs,
    hasCaKey,
    members: members.map(({ id, name, role }) => ({ id, name, role })),
  };
};
