/**
 * Repairs the member records in etcd's own database. Before 3.5.20, etcd wrote a record only when the member was added
 * as a learner, and relied on a separate list. Newer versions rely on the records, so outdated records make them refuse
 * to start or lose member names.
 */
import { type EtcdData, isRecommendedEtcd, toMinorVersion } from '@quorate/core/cluster/etcd-change';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Logger } from '@quorate/kit/logger';

export type MemberRecordsDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'memberList' | 'memberUpdate'>;
  readonly logger: Pick<Logger, 'info'>;
};

/** Raft drops a membership change that is proposed while another is being applied, so waiting longer does not help. */
const CHANGE_TIMEOUT_MS = 2_000;

/**
 * Rewrites the member records that have `flaws`. Setting a member's peer URL to its current value changes nothing, but
 * makes every sufficiently new etcd rewrite the whole record. Version 3.5 also deletes the records of removed members
 * at that point. After a failure, the next check tries again.
 */
export const repairMemberRecords = async (
  { etcd, logger }: MemberRecordsDeps,
  flaws: EtcdData['flaws'],
  signal: AbortSignal,
): Promise<void> => {
  if (flaws.length === 0) return;
  const { version, isLearner } = await etcd.status({ signal });
  if (isLearner || !isRecommendedEtcd(version)) return;
  // Skip learners, because some etcd versions would promote them during the update. Also skip members without client
  // URLs, because etcd knows no more about them than their record contains.
  const candidates = (await etcd.memberList({ signal })).filter(
    (member) => !member.isLearner && member.clientUrls.length > 0,
  );
  const flawed = candidates.filter(({ id }) => flaws.some((flaw) => flaw.id === id.toString(16)));
  const hasRemovedRecords = toMinorVersion(version) === '3.5' && flaws.some(({ flaw }) => flaw === 'removed');
  const rewritten = flawed.length === 0 && hasRemovedRecords ? candidates.slice(0, 1) : flawed;
  for (const { id, peerUrls } of rewritten)
    await etcd.memberUpdate(id, peerUrls[0] ?? '', { signal, timeoutMs: CHANGE_TIMEOUT_MS });
  if (rewritten.length > 0) logger.info({ problems: flaws }, 'rewrote outdated etcd member records');
};
