/** What this host holds, for the comparison of survivors. Reads the disk only; works while the daemon runs and while it does not. */
import { AppError } from '@quorate/core/errors/app-error';
import type { SurvivorReport } from '@quorate/core/recovery/survivor-report';
import type { WalFacts } from '@quorate/etcd/wal';

export type SurvivorSources = {
  readonly identity: { readonly clusterId: string; readonly memberName: string; readonly generation: number } | null;
  readonly wal: Omit<WalFacts, 'end'>;
  readonly hasCaKey: boolean;
  readonly members: readonly SurvivorReport['members'][number][];
  readonly nowMs: number;
};

/** Throws DATA_DIR_CORRUPT for data without an identity. */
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
