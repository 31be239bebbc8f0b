/**
 * Keeps the records of members in etcd's database right. Before 3.5.20 etcd wrote each once, when the member was added as a learner, and went by a list of its
 * own. Newer versions go by the records: they would refuse to start, or not know their members by name.
 */
import { type EtcdData, isSoundEtcd, minorOf } from '@quorate/core/cluster/etcd-change';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Logger } from '@quorate/kit/logger';

export type MemberRecordsDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'memberList' | 'memberUpdate'>;
  readonly logger: Pick<Logger, 'info'>;
};

/** raft drops a change of membership that is proposed while another one is being applied: an answer that does not come soon never comes. */
const CHANGE_TIMEOUT_MS = 2_000;

/**
 * `flaws`: as the database has them now. To give a member the peer URL that it has changes nothing, but each etcd that is new enough writes the whole record anew on the way, as it knows
 * the member; 3.5 also forgets who was removed. What fails is tried with the next look.
 */
export const mendMemberRecords = async (
  { etcd, logger }: MemberRecordsDeps,
  flaws: EtcdData['flaws'],
  signal: AbortSignal,
): Promise<void> => {
  if (flaws.length === 0) return;
  const { version, isLearner } = await etcd.status({ signal });
  if (isLearner || !isSoundEtcd(version)) return;
  // A learner is left alone: some versions would promote it on the way. Of a member without client URLs etcd knows no more than its record does.
  const known = (await etcd.memberList({ signal })).filter(
    (member) => !member.isLearner && member.clientUrls.length > 0,
  );
  const flawed = known.filter(({ id }) => flaws.some((one) => one.id === id.toString(16)));
  const isLeft = minorOf(version) === '3.5' && flaws.some(({ flaw }) => flaw === 'removed');
  const rewritten = flawed.length === 0 && isLeft ? known.slice(0, 1) : flawed;
  for (const { id, peerUrls } of rewritten)
    await etcd.memberUpdate(id, peerUrls[0] ?? '', { signal, timeoutMs: CHANGE_TIMEOUT_MS });
  if (rewritten.length > 0) logger.info({ problems: flaws }, 'rewrote outdated etcd member records');
};
