import { randomBytes } from 'node:crypto';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { etcdctlFlags } from './etcdctl';
import { childEnv } from './paths';
import type { Replica } from './replica';
import { expectSuccess, runCommand } from './run-command';

/** etcd takes 128 operations a transaction. */
const BATCH = 120;
const KINDS: readonly (readonly [EventType, string])[] = [
  ['token.created', 'by the drill'],
  ['replica.started', 'Quorate version 0.1.0'],
  ['leader.changed', 'Elected in Raft term 7'],
  ['member.promoted', 'Member 8e9e05c52164694d was promoted to voter'],
  ['join.rolled-back', 'the host did not answer for 30 s'],
];

/** Writes events of the past into a replica's etcd, as a cluster that has lived for weeks has them: one every two minutes, the newest an hour ago. */
export const fillEvents = async (replica: Replica, count: number): Promise<void> => {
  const newestMs = Date.now() - 3_600_000;
  for (let from = 0; from < count; from += BATCH) {
    const puts = Array.from({ length: Math.min(BATCH, count - from) }, (_, index) => putOf(from + index, newestMs));
    const input = `\n${puts.join('\n')}\n\n\n`;
    expectSuccess(
      'etcdctl txn',
      await runCommand(['etcdctl', ...etcdctlFlags(replica), 'txn'], {
        env: childEnv({ ETCDCTL_API: '3' }),
        stdin: input,
      }),
    );
  }
};

const putOf = (index: number, newestMs: number): string => {
  const atMs = newestMs - index * 120_000;
  const [type, detail] = KINDS[index % KINDS.length] ?? ['leader.changed', ''];
  const id = atMs.toString(16).padStart(12, '0') + randomBytes(4).toString('hex');
  const event: QuorateEvent = {
    v: 1,
    id,
    type,
    event_src_id: `past-${index % 3}`,
    at: new Date(atMs).toISOString(),
    subject: `past-${index % 7}`,
    detail,
  };
  // As the store keeps them: what is newest sorts first.
  const key = [...id].map((digit) => (15 - Number.parseInt(digit, 16)).toString(16)).join('');
  // Quoted once more: etcdctl takes a value with blanks in double quotes, with backslashes inside.
  return `put /quorate/v1/events/${key} ${JSON.stringify(JSON.stringify(event))}`;
};
