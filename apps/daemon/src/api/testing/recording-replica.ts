/**
 * A test replica that runs the API router with the real idempotency, audit and join token services on a real etcd.
 * Several instances on one etcd simulate a cluster.
 */

import type { EtcdClient } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { createJoinTokens } from '../../modules/cluster/join/tokens';
import { createJoinTokensStore } from '../../modules/cluster/join/tokens-store';
import { type AuditLog, createAuditLog } from '../../platform/audit/audit-log';
import { mapAuditClasses } from '../../platform/audit/classes';
import { toAuditJson } from '../../platform/audit/redact-input';
import { createRejectionRecorder } from '../../platform/audit/rejections';
import { createAuditStore } from '../../platform/audit/store';
import type { IdempotencyDeps } from '../../platform/idempotency/mutation';
import { createMutationRunner } from '../../platform/idempotency/service';
import { createIdempotencyStore } from '../../platform/idempotency/store';
import { createSweep } from '../../platform/idempotency/sweep';
import { type ApiContext, t } from '../../platform/rpc/init';
import type { ApiServices } from '../../platform/rpc/services';
import { createEventToPut } from '../../platform/store/testing/event-to-put';
import { appRouter } from '../router';
import { actor } from './actor';
import { type SomeServices, withMiddleware } from './with-middleware';

/** All test replicas share this key, as in a real cluster. */
const CLUSTER_KEY = clusterKeyFromBytes(Buffer.alloc(32, 5));

export type RecordingReplica = {
  readonly services: ApiServices;
  readonly log: AuditLog;
  readonly sweep: (signal: AbortSignal) => Promise<number>;
  /** Returns a tRPC caller for a user, with an optional idempotency key. */
  readonly as: (name: string, key?: string | null) => ReturnType<typeof createCaller>;
  readonly context: (overrides?: Partial<ApiContext>) => ApiContext;
};

type Options = Partial<Pick<IdempotencyDeps, 'clusterKey' | 'failpoint'>> & {
  readonly name?: string;
  readonly clock?: Clock;
  readonly services?: (defaults: ApiServices) => SomeServices;
};

/** Creates a test replica. `options.services` replaces individual services. */
export const createRecordingReplica = (etcd: EtcdClient, options: Options = {}): RecordingReplica => {
  const { name = 'n1', clock = systemClock } = options;
  const stores = mapAuditClasses((auditClass) => createAuditStore(etcd, auditClass));
  const log = createAuditLog({ stores, clock, replica: name });
  const idempotencyStore = createIdempotencyStore(etcd, clock);
  const runner = createMutationRunner({
    store: idempotencyStore,
    appendAudit: log.append,
    toPendingAuditPut: log.toPendingPut,
    onPendingAuditWritten: () => undefined,
    clusterKey: options.clusterKey ?? (() => CLUSTER_KEY),
    clock,
    logger: silentLogger,
    replica: name,
    failpoint: options.failpoint ?? (() => undefined),
  });
  const rejections = createRejectionRecorder({ clock, append: (record) => log.append(record) });
  const tokens = createJoinTokens({
    installerCaSha256: () => null,
    store: createJoinTokensStore(etcd),
    clock,
    eventToPut: createEventToPut(etcd),
    caFingerprint: `sha256:${'ab'.repeat(32)}`,
    clusterToken: 'quorate-cluster',
    replicaUrls: () => ['https://n1.example:8443'],
  });
  const defaults = withMiddleware({
    tokens,
    audit: { list: log.list, export: log.export, verify: log.verify },
    mutations: {
      run: runner.run,
      recordRejection: rejections.note,
      auditText: (_procedure, value) => toAuditJson(value),
    },
  });
  const services = withMiddleware({ ...defaults, ...options.services?.(defaults) });
  const closing = new AbortController();
  const context = (overrides: Partial<ApiContext> = {}): ApiContext => ({
    services,
    actor: actor({ kind: 'admin-socket', name: 'ada', id: null, from: 'admin-socket' }),
    authError: null,
    recheck: () => null,
    cookie: { actor: () => null, set: () => undefined, clear: () => undefined },
    isLocal: true,
    ownAddress: 'http://localhost',
    agent: '',
    requestId: 'request-1',
    idempotencyKey: null,
    from: 'admin-socket',
    closing: closing.signal,
    ...overrides,
  });
  return {
    services,
    log,
    context,
    sweep: createSweep({ store: idempotencyStore, appendAudit: log.append, clock, isRunning: runner.isRunning }),
    as: (userName, key = null) =>
      createCaller(
        context({
          actor: actor({ kind: 'admin-socket', name: userName, id: null, from: 'admin-socket' }),
          idempotencyKey: key,
        }),
      ),
  };
};

const createCaller = (context: ApiContext) => t.createCallerFactory(appRouter)(context);
