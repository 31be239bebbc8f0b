/** A replica's edge on a real etcd, with the rooms that run changes once and record them: several on one etcd stand for several replicas. */

import type { EtcdClient } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openClusterKey } from '@quorate/pki/seal';
import { createJoinTokens } from '../../modules/cluster/join/tokens';
import { createJoinTokensStore } from '../../modules/cluster/join/tokens-store';
import { type AuditLog, createAuditLog } from '../../platform/audit/audit-log';
import { auditText } from '../../platform/audit/redact-input';
import { createRefusals } from '../../platform/audit/refusals';
import { type AuditStore, createAuditStore } from '../../platform/audit/store';
import type { OnceDeps } from '../../platform/idempotency/mutation';
import { createOnce } from '../../platform/idempotency/service';
import { createOnceStore } from '../../platform/idempotency/store';
import { createSweep } from '../../platform/idempotency/sweep';
import { type ApiContext, t } from '../../platform/rpc/init';
import type { ApiServices } from '../../platform/rpc/services';
import { createEventToPut } from '../../platform/store/testing/event-to-put';
import { appRouter } from '../router';
import { actor } from './fake-access';
import { fakeServices } from './fake-services';

/** The same on all replicas, as in a cluster. */
const CLUSTER_KEY = openClusterKey(Buffer.alloc(32, 5));

export type RecordingReplica = {
  readonly services: ApiServices;
  readonly log: AuditLog;
  readonly auditStore: AuditStore;
  readonly sweep: (signal: AbortSignal) => Promise<number>;
  /** Calls procedures as this person, with this idempotency key. */
  readonly as: (name: string, key?: string | null) => ReturnType<typeof callerOf>;
  readonly context: (part?: Partial<ApiContext>) => ApiContext;
};

type Options = Partial<Pick<OnceDeps, 'clusterKey' | 'failpoint'>> & {
  readonly name?: string;
  readonly clock?: Clock;
  readonly services?: (own: ApiServices) => Partial<ApiServices>;
};

export const createRecordingReplica = (etcd: EtcdClient, options: Options = {}): RecordingReplica => {
  const { name = 'n1', clock = systemClock } = options;
  const auditStore = createAuditStore(etcd);
  const log = createAuditLog({ store: auditStore, clock, replica: name });
  const onceStore = createOnceStore(etcd, clock);
  const once = createOnce({
    store: onceStore,
    appendAudit: log.append,
    oweAudit: log.owe,
    onAuditOwed: () => undefined,
    clusterKey: options.clusterKey ?? (() => CLUSTER_KEY),
    clock,
    logger: silentLogger,
    replica: name,
    failpoint: options.failpoint ?? (() => undefined),
  });
  const refusals = createRefusals({ clock, append: (record) => log.append(record) });
  const tokens = createJoinTokens({
    handsOn: () => null,
    store: createJoinTokensStore(etcd),
    clock,
    eventToPut: createEventToPut(etcd),
    caFingerprint: `sha256:${'ab'.repeat(32)}`,
    clusterToken: 'quorate-cluster',
    replicaUrls: () => ['https://n1.example:8443'],
  });
  const own = fakeServices({
    tokens,
    audit: { list: log.list, export: log.export, verify: log.verify },
    mutations: { run: once.run, refused: refusals.note, auditText: (_procedure, value) => auditText(value) },
  });
  const services = { ...own, ...options.services?.(own) };
  const closing = new AbortController();
  const context = (part: Partial<ApiContext> = {}): ApiContext => ({
    services,
    actor: actor({ kind: 'admin-socket', name: 'ada', id: null, from: 'admin-socket' }),
    refusal: null,
    recheck: () => null,
    cookie: { actor: () => null, set: () => undefined, clear: () => undefined },
    isLocal: true,
    ownAddress: 'http://localhost',
    agent: '',
    requestId: 'request-1',
    idempotencyKey: null,
    from: 'admin-socket',
    closing: closing.signal,
    ...part,
  });
  return {
    services,
    log,
    auditStore,
    context,
    sweep: createSweep({ store: onceStore, appendAudit: log.append, clock, isAtWork: once.isAtWork }),
    as: (person, key = null) =>
      callerOf(
        context({
          actor: actor({ kind: 'admin-socket', name: person, id: null, from: 'admin-socket' }),
          idempotencyKey: key,
        }),
      ),
  };
};

const callerOf = (context: ApiContext) => t.createCallerFactory(appRouter)(context);
