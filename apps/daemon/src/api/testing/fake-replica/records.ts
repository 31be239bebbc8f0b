/** The fake replica's event log, audit log and join tokens. These are the real services with in-memory stores. */
import { randomBytes } from 'node:crypto';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createJoinTokens } from '../../../modules/cluster/join/tokens';
import { createAuditLog } from '../../../platform/audit/audit-log';
import { mapAuditClasses } from '../../../platform/audit/classes';
import { toAuditJson } from '../../../platform/audit/redact-input';
import { createRejectionRecorder } from '../../../platform/audit/rejections';
import { createEventLog } from '../../../platform/events/event-log';
import { followEvents } from '../../../platform/events/follow-events';
import { toAuditRecord } from '../../../platform/idempotency/mutation';
import type { ApiServices } from '../../../platform/rpc/services';
import {
  createMemoryAuditStore,
  createMemoryEventsStore,
  createMemoryJoinTokensStore,
} from '../../../platform/store/testing/memory-log-stores';
import { SELF } from './cluster';

const MINUTE_MS = 60_000;

type FakeRecordsOptions = {
  readonly hasSampleData: boolean;
  readonly clusterId: string;
  readonly caFingerprint: string;
  readonly replicaUrls: () => readonly string[];
  readonly requireQuorum: () => void;
};

export type FakeRecords = {
  readonly ports: Pick<ApiServices, 'events' | 'audit' | 'mutations' | 'tokens'>;
  readonly recordEvent: RecordEvent;
};

/** Creates the services. Every mutation requires quorum and is audited, but idempotency keys are ignored. */
export const createFakeRecords = ({
  hasSampleData,
  clusterId,
  caFingerprint,
  replicaUrls,
  requireQuorum,
}: FakeRecordsOptions): FakeRecords => {
  const store = createMemoryEventsStore();
  for (const event of sampleEvents(clusterId).slice(0, hasSampleData ? undefined : 1)) void store.append(event);
  const events = createEventLog({
    store,
    clock: systemClock,
    logger: silentLogger,
    memberName: SELF,
    signal: new AbortController().signal,
  });
  const audit = createAuditLog({ stores: mapAuditClasses(createMemoryAuditStore), clock: systemClock, replica: SELF });
  const rejections = createRejectionRecorder({ clock: systemClock, append: (record) => audit.append(record) });
  const { create, list, revoke } = createJoinTokens({
    installerCaSha256: () => null,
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
          requireQuorum();
          const result = await run({ idempotency: { seed: () => randomBytes(32), isRetry: false } });
          await audit.append(toAuditRecord(mutation, result));
          return result.outcome;
        },
        recordRejection: rejections.note,
        auditText: (_procedure, value) => toAuditJson(value),
      },
    },
  };
};

/** Builds the events of a cluster that grew to three replicas, oldest first. */
const sampleEvents = (clusterId: string): readonly QuorateEvent[] =>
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
      subjectId: null,
      project: null,
      at: new Date(atMs).toISOString(),
      subject,
      detail,
    };
  });
