import { randomBytes } from 'node:crypto';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { etcdctlFlags } from './etcdctl';
import { childEnv } from './paths';
import type { Replica } from './replica';
import { expectSuccess, runCommand } from './run-command';

/** The number of events per transaction. It stays below etcd's limit, `MAX_TXN_OPS`. */
const BATCH_SIZE = 120;
const SAMPLE_EVENTS: readonly (readonly [EventType, string])[] = [
  ['token.created', 'by the drill'],
  ['replica.started', 'Quorate version 0.1.0'],
  ['leader.changed', 'Elected in Raft term 7'],
  ['member.promoted', 'Member 8e9e05c52164694d was promoted to voter'],
  ['join.rolled-back', 'the host did not answer for 30 s'],
];

/**
 * Writes `count` past events directly into a replica's etcd, to simulate a cluster that has run for weeks. The events
 * are two minutes apart, and the newest is one hour old.
 */
export const fillEvents = async (replica: Replica, count: number): Promise<void> => {
  const newestMs = Date.now() - 3_600_000;
  for (let from = 0; from < count; from += BATCH_SIZE) {
    const puts = Array.from({ length: Math.min(BATCH_SIZE, count - from) }, (_, index) =>
      formatPutCommand(from + index, newestMs),
    );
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

const formatPutCommand = (index: number, newestMs: number): string => {
  const atMs = newestMs - index * 120_000;
  const [type, detail] = SAMPLE_EVENTS[index % SAMPLE_EVENTS.length] ?? ['leader.changed', ''];
  const id = atMs.toString(16).padStart(12, '0') + randomBytes(4).toString('hex');
  const event: QuorateEvent = {
    v: 1,
    id,
    type,
    event_src_id: `past-${index % 3}`,
    subjectId: null,
    project: null,
    at: new Date(atMs).toISOString(),
    subject: `past-${index % 7}`,
    detail,
  };
  // Invert the hex digits of the ID, as the event store does, so that the newest event sorts first.
  const key = [...id].map((digit) => (15 - Number.parseInt(digit, 16)).toString(16)).join('');
  // The JSON is quoted a second time because etcdctl expects a value with spaces as an escaped, double-quoted string.
  return `put /quorate/v1/events/${key} ${JSON.stringify(JSON.stringify(event))}`;
};
