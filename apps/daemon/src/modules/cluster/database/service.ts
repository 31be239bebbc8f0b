/**
 * The database maintenance service reports what fills the etcd database and frees space: on request, when the database
 * is nearly full, and when it is full.
 */

import type { BudgetUsage, DatabaseUsage } from '@quorate/core/api/database';
import type { Task } from '@quorate/core/api/tasks';
import type { DefragmentResult } from '@quorate/core/cluster/defragmentation';
import type { Member } from '@quorate/core/cluster/member';
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import { getDatabaseBudgets, getReservedBytes, getStartupQuota } from '@quorate/core/health/database-space';
import { type DefragmentRequest, type DefragmentResponse, DefragmentResponseSchema } from '@quorate/core/join/wire';
import type { CallOptions } from '@quorate/etcd/api';
import { requireVoter } from '@quorate/etcd/require-voter';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/types';
import type { AuditDraft } from '../../../platform/audit/records';
import type { ServiceContext } from '../../../platform/context';
import { actAs } from '../../../platform/operations/definition';
import type { CommitOptions } from '../../../platform/store/txn';
import type { WithClusterStores } from '../stores';
import { createAutoDefragment } from './auto-defragment';
import { createBudgetReader } from './budget-usage';
import { beginDefragmentation, type DefragmentationDeps, defineDefragmentation } from './defragmentation';
import { createFamilySizes, type FamilySizes } from './family-sizes';
import { createFullDatabaseRecovery } from './full-database-recovery';
import { createLocalDefragmenter } from './local-defragment';

const AUTO_DEFRAGMENT_INTERVAL_MS = 60_000;
/** Long enough for the audit entry to wait out an election. */
const AUDIT_TIMEOUT_MS = 10_000;
/** The other replica responds within 15 seconds, even if it has not finished. */
const REQUEST_TIMEOUT_MS = 40_000;
const POLL_DELAY_MS = 500;
const MAX_CONNECTION_FAILURES = 5;
const LOCK_TTL_SECONDS = 600;
const READY_POLL_INTERVAL_MS = 100;
const READY_TIMEOUT_MS = 500;

type MaintenanceContext = Pick<
  ServiceContext,
  'client' | 'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'operations' | 'self' | 'signal'
> &
  WithClusterStores & {
    /**
     * Returns the estimated time until the database is full, or null if that is unknown or the database is not growing.
     */
    readonly fullInMs: () => number | null;
  };

type MaintenanceDeps = {
  readonly restartLocalEtcd: (reason: EtcdStopReason) => void;
  /** Returns the running etcd process. The value is only compared, to detect a restart. */
  readonly etcdProcess: () => unknown;
  /** Appends an entry to the audit log. */
  readonly appendAudit: (
    record: Omit<AuditDraft, 'at' | 'code' | 'replica'> & { readonly code: ErrorCode | null },
    write: CommitOptions,
  ) => Promise<unknown>;
};

/**
 * The origin of a defragmentation request. The audit entry is written afterwards, because the database may be full at
 * first.
 */
export type DefragmentRequester = {
  readonly actor: AuditDraft['actor'];
  readonly from: string;
  readonly requestId: string;
};

export const createMaintenanceService = (context: MaintenanceContext, deps: MaintenanceDeps) => {
  const { clock, config, etcd, observer, self, signal } = context;
  const { quota_backend_bytes: quotaBytes } = config.etcd;
  const logger = context.logger.child({ component: 'database-maintenance' });
  const members = () => observer.feed.get().members;
  const localDefragmenter = createLocalDefragmenter({
    etcd: { ...etcd, defragment: (call) => defragmentLocalMember(context, deps, call) },
    clock,
    raiseQuotaIfFull: (bytes) => raiseQuotaIfFull(context, deps, bytes),
  });
  const defragmentation: DefragmentationDeps = {
    etcd,
    members,
    defragment: (member, run, callSignal) =>
      pollUntilDone(
        () =>
          member.isSelf ? localDefragmenter.poll(run, callSignal) : pollPeer(context, { member, run }, callSignal),
        callSignal,
      ),
    acquireLock: (callSignal) =>
      context.stores.maintenance.acquireLock(
        { ttlSeconds: LOCK_TTL_SECONDS, by: `defragment ${self().name}` },
        callSignal,
      ),
  };
  const runs = context.operations.register(defineDefragmentation(defragmentation));
  const fullRecovery = createFullDatabaseRecovery({ ...context, logger }, defragmentation);
  /** Starts the operation, or returns the one in progress. Throws `OPERATION_IN_PROGRESS` or `MEMBERSHIP_NOT_STABLE`. */
  const startOperation = async (by: string, callSignal: AbortSignal): Promise<Task> => {
    const [open] = await runs.listOpen({ signal: callSignal });
    return runs.toTask(
      open ?? (await runs.start({ mutation: actAs(by, callSignal) }, async () => beginDefragmentation(members()))),
    );
  };
  return {
    startOperation,
    reportedState: fullRecovery.reportedState,
    /** Returns the latest attempt to free the space of a full database, which has no record in etcd. */
    describeReclaim: fullRecovery.describe,
    /**
     * Reports the database usage by key family. This scans the local member, and returns a partial result on timeout.
     */
    usage: createUsageReader(context),
    /**
     * Starts a cluster-wide defragmentation, or returns the state of the one in progress. Works while the database is
     * full.
     */
    startDefragmentation: async (requester: DefragmentRequester, callSignal: AbortSignal): Promise<Task> => {
      const audit = (error: AppError | null) =>
        deps.appendAudit(toAuditRecord(requester, error), { signal, totalMs: AUDIT_TIMEOUT_MS });
      if ((await etcd.alarms({ signal: callSignal })).some(({ kind }) => kind === 'NOSPACE'))
        return fullRecovery.begin(audit);
      const task = await startOperation(requester.actor.name, callSignal);
      await audit(null);
      return task;
    },
    /**
     * Called after a write was rejected because the database is full. Resolves to true when the write can be retried.
     */
    waitForSpace: async (callSignal: AbortSignal): Promise<boolean> =>
      config.maintenance.auto_defragment && (await fullRecovery.waitForSpace(callSignal)),
    /** Starts automatic defragmentation, if the configuration enables it. */
    startAutoDefragment: (): void => {
      if (!config.maintenance.auto_defragment) return;
      fullRecovery.start();
      const inUseBytes = () => observer.etcdStatus()?.dbInUseBytes ?? null;
      const start = (callSignal: AbortSignal) => startOperation('quorate', callSignal);
      const run = createAutoDefragment({ clock, logger, members, quotaBytes, inUseBytes, start });
      runLoop({ name: 'automatic defragmentation', everyMs: AUTO_DEFRAGMENT_INTERVAL_MS, signal, logger, run });
    },
    /**
     * Defragments the local member at the request of another replica.
     * @throws AppError `FORBIDDEN` if the caller is not a voter.
     */
    defragment: async (
      { run }: DefragmentRequest,
      peer: PeerIdentity,
      callSignal: AbortSignal,
    ): Promise<DefragmentResponse> => {
      await requireVoter(etcd, peer.memberName, callSignal);
      return { done: await localDefragmenter.poll(run, callSignal) };
    },
  };
};
export type MaintenanceService = ReturnType<typeof createMaintenanceService>;

/**
 * Restarts etcd if the database is still full after defragmentation, because etcd gets a larger quota at startup in
 * that case (`getStartupQuota`).
 */
const raiseQuotaIfFull = async (
  context: MaintenanceContext,
  deps: MaintenanceDeps,
  databaseBytes: number,
): Promise<void> => {
  const { config, etcd, signal } = context;
  const { quota_backend_bytes: quotaBytes } = config.etcd;
  if (
    getStartupQuota(quotaBytes, databaseBytes) === quotaBytes ||
    !(await etcd.alarms({ signal })).some(({ kind }) => kind === 'NOSPACE')
  )
    return;
  await restartEtcdAndWait(context, deps, 'database-full');
};

/**
 * Defragments the local member. A standby's etcd rejects the request while it runs, but defragments at startup, so it
 * is restarted instead.
 */
const defragmentLocalMember = (
  context: MaintenanceContext,
  deps: MaintenanceDeps,
  call: CallOptions | undefined,
): Promise<void> =>
  context.observer.feed.get().servedBy.role === 'standby'
    ? restartEtcdAndWait(context, deps, 'standby-defragments')
    : context.etcd.defragment(call);

const restartEtcdAndWait = async (
  { etcd, signal }: MaintenanceContext,
  { etcdProcess, restartLocalEtcd }: MaintenanceDeps,
  reason: EtcdStopReason,
): Promise<void> => {
  const before = etcdProcess();
  restartLocalEtcd(reason);
  const isReady = async () =>
    etcdProcess() !== before && (await etcd.status({ signal, timeoutMs: READY_TIMEOUT_MS }).catch(() => null)) !== null;
  while (!(await isReady())) await systemClock.sleep(READY_POLL_INTERVAL_MS, signal);
};

const pollPeer = async (
  { client }: MaintenanceContext,
  { member, run }: { member: Member; run: string },
  signal: AbortSignal,
): Promise<DefragmentResult | null> => {
  const response = await client().call({
    url: member.replicaUrl ?? '',
    method: 'POST',
    path: '/v1/replica/defragment',
    body: { run },
    schema: DefragmentResponseSchema,
    signal,
    timeoutMs: REQUEST_TIMEOUT_MS,
  });
  return response.done;
};

/** Polls until the defragmentation has finished. A few connection failures are tolerated. */
const pollUntilDone = async (
  poll: () => Promise<DefragmentResult | null>,
  signal: AbortSignal,
): Promise<DefragmentResult> => {
  for (let failed = 0; ;) {
    try {
      const done = await poll();
      if (done !== null) return done;
    } catch (error) {
      failed += 1;
      if (!isAppError(error, 'DAEMON_UNREACHABLE') || failed >= MAX_CONNECTION_FAILURES) throw error;
    }
    await systemClock.sleep(POLL_DELAY_MS, signal);
  }
};

const createUsageReader = (context: MaintenanceContext): ((signal: AbortSignal) => Promise<DatabaseUsage>) => {
  const sizes = createFamilySizes({ etcd: context.etcd, clock: systemClock, signal: context.signal });
  // The used share of the quota, in tenths, is the cache version. A large change in usage thus invalidates the cached
  // scan.
  const usedTenths = (): number =>
    Math.floor(
      (10 * Number(context.observer.etcdStatus()?.dbInUseBytes ?? 0n)) / context.config.etcd.quota_backend_bytes,
    );
  const readBudgets = createBudgetReader(context.etcd, getDatabaseBudgets(context.config.etcd.quota_backend_bytes));
  return async (signal) => {
    const scan = await sizes(usedTenths(), signal);
    return toDatabaseUsage(context, scan, await readBudgets(scan.families, signal));
  };
};

const toDatabaseUsage = (
  { config, fullInMs, observer, self }: MaintenanceContext,
  { families, isComplete, ageMs }: FamilySizes,
  budgets: BudgetUsage[],
): DatabaseUsage => {
  const { members, healthChecks } = observer.feed.get();
  const status = observer.etcdStatus();
  const recordBytes = families.reduce((sum, { bytes }) => sum + bytes, 0);
  return {
    replica: self().name,
    quotaBytes: config.etcd.quota_backend_bytes,
    members: members.map(({ id, name, dbSizeBytes }) => ({ id, name, sizeBytes: dbSizeBytes })),
    inUseBytes: status === null ? null : Number(status.dbInUseBytes),
    oldRevisionBytes: status === null || !isComplete ? null : Math.max(0, Number(status.dbInUseBytes) - recordBytes),
    freePageBytes: status === null ? null : Number(status.dbSizeBytes - status.dbInUseBytes),
    reservedBytes: getReservedBytes(config.etcd.quota_backend_bytes),
    budgets,
    fullInMs: fullInMs(),
    isFull: healthChecks.some(({ code }) => code === 'ALARM_NOSPACE'),
    families: [...families],
    isComplete,
    countedAgoMs: ageMs,
  };
};

const toAuditRecord = (
  { actor: { kind, name, id, role }, from, requestId }: DefragmentRequester,
  error: AppError | null,
) => ({
  actor: { kind, name, id, role },
  from,
  action: 'database.defragment',
  target: '',
  input: '{}',
  requestId,
  before: null,
  after: null,
  result: error === null ? ('done' as const) : ('failed' as const),
  code: error?.code ?? null,
});
