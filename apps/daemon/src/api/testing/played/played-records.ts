/** What happened and who asked for it: the rooms `events`, `audit` and the join tokens, over stores in memory. */
import { randomBytes } from 'node:crypto';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createJoinTokens } from '../../../modules/cluster/join/tokens';
import { createAuditLog } from '../../../platform/audit/audit-log';
import { auditText } from '../../../platform/audit/redact-input';
import { createRefusals } from '../../../platform/audit/refusals';
import { createEventLog } from '../../../platform/events/event-log';
import { followEvents } from '../../../platform/events/follow-events';
import { entryOf } from '../../../platform/idempotency/mutation';
import type { ApiServices } from '../../../platform/rpc/services';
import {
  createMemoryAuditStore,
  createMemoryEventsStore,
  createMemoryJoinTokensStore,
} from '../../../platform/store/testing/memory-log-stores';
import { SELF } from './played-cluster';

const MINUTE_MS = 60_000;

type Given = {
  readonly hasPast: boolean;
  readonly clusterId: string;
  readonly caFingerprint: string;
  readonly replicaUrls: () => readonly string[];
  readonly mustWrite: () => void;
};

export type PlayedRecords = {
  readonly ports: Pick<ApiServices, 'events' | 'audit' | 'mutations' | 'tokens'>;
  readonly recordEvent: RecordEvent;
};

export const playRecords = ({ hasPast, clusterId, caFingerprint, replicaUrls, mustWrite }: Given): PlayedRecords => {
  const store = createMemoryEventsStore();
  for (const event of past(clusterId).slice(0, hasPast ? undefined : 1)) void store.append(event);
  const events = createEventLog({
    store,
    clock: systemClock,
    logger: silentLogger,
    memberName: SELF,
    signal: new AbortController().signal,
  });
  const audit = createAuditLog({ store: createMemoryAuditStore(), clock: systemClock, replica: SELF });
  const refusals = createRefusals({ clock: systemClock, append: (record) => audit.append(record) });
  const { create, list, revoke } = createJoinTokens({
    handsOn: () => null,
    store: createMemoryJoinTokensStore(),
    clock: systemClock,
    eventToPut: events.toPut,
    caFingerprint,
    clusterToken: 'quorate-cluster',
    replicaUrls,
  });
  return {
    recordEvent: events.record,
    ports: {
      events: { list: events.list, follow: (lastEventId, signal) => followEvents(store, lastEventId, signal) },
      audit: { list: audit.list, export: audit.export, verify: audit.verify },
      tokens: { create, list, revoke },
      mutations: {
        run: async (mutation, run) => {
          mustWrite();
          const ran = await run({ once: { seed: () => randomBytes(32), isRepeat: false } });
          await audit.append(entryOf(mutation, ran));
          return ran.outcome;
        },
        refused: refusals.note,
        auditText: (_procedure, value) => auditText(value),
      },
    },
  };
};

/** How a cluster of three came about, oldest first. */
const past = (clusterId: string): readonly QuorateEvent[] =>
  (
    [
      [190, 'cluster.created', clusterId, 'by quorate-0'],
      [180, 'leader.changed', 'quorate-0', 'Elected in Raft term 2'],
      [170, 'token.created', 'k7f2m9x4qa', 'by ada, 2 use(s)'],
      [168, 'join.admitted', 'quorate-1', 'from 10.4.0.12, token k7f2m9x4qa'],
      [167, 'member.promoted', 'quorate-1', 'Member 8e9e05c57e8fa49a was promoted to voter'],
      [160, 'join.admitted', 'quorate-2', 'from 10.4.0.13, token k7f2m9x4qa'],
      [159, 'member.promoted', 'quorate-2', 'Member 8e9e05c598bae0e7 was promoted to voter'],
      [62, 'backup.created', 'quorate-20261121T031500Z.db', 'Created on quorate-1 in 84 ms (3 MiB)'],
      [31, 'leader.transferred', 'quorate-0', 'from quorate-1; by ada'],
    ] as const
  ).map(([minutesAgo, type, subject, detail]) => {
    const atMs = Date.now() - minutesAgo * MINUTE_MS;
    return {
      v: 1,
      id: createEventId(atMs),
      type,
      event_src_id: SELF,
      at: new Date(atMs).toISOString(),
      subject,
      detail,
    };
  });
