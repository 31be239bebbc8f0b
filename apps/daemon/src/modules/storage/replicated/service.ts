/** Runs a Ceph cluster on the hosts' own disks. See DESIGN.md. */

import type { PlanStorageInput, StoragePlan } from '@quorate/core/api/storage';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';
import type { CephChange, CephState } from '@quorate/core/storage/ceph';
import { getMajorVersion } from '@quorate/core/storage/release';
import { findHostRemovalRisk, findRemovalRisk, requireNoRisk } from '@quorate/core/storage/removal';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import { findStorageProblems, NO_STORAGE_PROBLEMS } from '@quorate/core/storage/status';
import type { ReplicatedPool } from '@quorate/core/storage/stop';
import { runLoop } from '@quorate/kit/loop';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { defineAddDisks } from './add-disks';
import { attachStorage } from './attach';
import { createBypassRound } from './bypass';
import { createConfirmation } from './confirmation';
import {
  findOpenChange,
  isLeader,
  isTrusted,
  listNodes,
  notEnabledError,
  readRecord,
  type StorageContext,
  type StorageDeps,
  type StorageServices,
  updateRecord,
} from './deps';
import { createHostKeys } from './keys';
import { renderStorageMetrics } from './metrics';
import { planMove, watchNodeAddresses } from './moves';
import { type CephObserver, changeCeph, createObserver, readCeph } from './observe';
import { planStorage } from './plan';
import { findStoragePool } from './pool';
import { createReconciler } from './reconciler';
import { addStorageDisks, enableStorage, findOsd, requireReplaceable } from './requests';
import { createRestartCollector, restartDaemon } from './restarts';
import { defineRotateKeys } from './rotate-keys';
import { describeStorage, findPoolProblems, toCephView } from './status';
import type { StorageReader } from './store';

type Mutation = AuditedMutationContext;

const TICK_MS = 20_000;
const URGENT_TICK_MS = 1_000;
/** How often Ceph is read. The leader acts on the result, and the other replicas only report it. */
const READ_EVERY_MS = { leader: 5_000, follower: 8_000 };
/** A shorter silence is usually an election of the monitors, or a replica that is still connecting to the hosts. */
const SILENCE_MS = 15_000;
const STATUS_WAIT_MS = 8_000;

/** Starts the loops. `read` and `checkStop` are for other features. */
export const startHostStorage = (context: StorageContext, services: StorageServices) => {
  const deps: StorageDeps = { ...context, ...services };
  const observer = createObserver(deps);
  deps.operations.register(defineRotateKeys(deps, observer));
  const loops = startLoops(deps, observer);
  const reader: StorageReader = {
    read: async (signal) => {
      const observation = await observer.readFresh(signal);
      if (observation === null || observation.isAbsent) return null;
      return { record: observation.record, state: observation.ceph?.state ?? null };
    },
    checkStop: async (host, signal) => {
      const observation = await observer.readRecent(signal);
      if (observation === null || observation.isAbsent) return true;
      if (observation.ceph === null) return false;
      const { fsid, source } = observation.ceph;
      const response = await deps
        .calls(source)
        .call('checkCephStop', { fsid, host }, signal)
        .catch((error: unknown) => {
          signal.throwIfAborted();
          deps.logger.warn({ host, chain: errorChain(error) }, 'failed to ask Ceph whether a host can stop');
          return null;
        });
      return response?.isSafe === true;
    },
    probeDetached: async (host, signal) => {
      const fsid = (await deps.readRecords(signal)).get(host)?.report?.ceph?.fsid;
      if (fsid === undefined) return false;
      const trusted = (await listNodes(deps, signal)).filter(isTrusted).map(({ name }) => name);
      return (await readCeph(deps, { fsid, hosts: [host, ...trusted] }, signal)).ceph !== null;
    },
  };
  return {
    ...reader,
    /** Returns the storage pool with the state that the health checks last saw, or null if there is no such pool. */
    readPool: async (signal: AbortSignal): Promise<ReplicatedPool | null> => {
      const record = (await readRecord(deps, signal))?.value;
      const pool = record && (await findStoragePool(deps, record.fsid, signal));
      if (pool === undefined) return null;
      const reading = observer.getLast() ?? (await observer.readWithin(STATUS_WAIT_MS, signal));
      return { name: pool.place.name, state: reading?.ceph?.state ?? null };
    },
    readHostKey: loops.readHostKey,
    planMove: planMove.bind(null, deps),
    /** Returns the metrics of the latest observation, or an empty text without replicated storage. */
    metricsText: async (): Promise<string> => {
      const last = loops.isObserving() ? observer.getLast() : null;
      return last === null ? '' : renderStorageMetrics(last.ceph?.state ?? null);
    },
    api: createApi(deps, { observer, wake: loops.wake }),
  };
};
export type HostStorage = ReturnType<typeof startHostStorage>;

/** The loops are separate, so that a slow change does not delay the health checks. They share their reads of Ceph. */
const startLoops = (deps: StorageDeps, observer: CephObserver) => {
  const { gate, logger, publishProblems } = deps;
  let hasRecord = false;
  let isObserving = false;
  let silentSinceMs: number | null = null;
  const isConfirmed = createConfirmation();
  const collectRestarts = createRestartCollector(deps);
  const publish = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    const isOpen = gate.isOpen();
    const startedAtMs = deps.clock.monotonic();
    const observation = await observer.readRecent(signal);
    hasRecord = observation !== null;
    deps.setIncidentFacts({
      storageHosts: observation?.record.hosts ?? [],
      storagePools: observation ? [observation.record.pool] : [],
    });
    if (hasRecord && isLeader(deps)) bypass.wake();
    isObserving = observation !== null && !observation.isAbsent && isOpen;
    if (observation?.ceph && isLeader(deps)) collectRestarts(observation.ceph);
    silentSinceMs = isObserving && observation?.ceph === null ? (silentSinceMs ?? startedAtMs) : null;
    if (silentSinceMs !== null && deps.clock.monotonic() - silentSinceMs < SILENCE_MS) return;
    const poolProblems = isOpen ? await findPoolProblems(deps, observation, signal) : {};
    // A running set-up passes through states that would raise alerts.
    const isSilent =
      !observation || !isObserving || (observation.record.setUp && (await findOpenChange(deps, signal)) !== null);
    const facts = isSilent
      ? NO_STORAGE_PROBLEMS
      : findStorageProblems(toCephView(deps, observation, await listNodes(deps, signal)));
    if (isConfirmed(facts, deps.clock.monotonic())) publishProblems({ ...facts, ...poolProblems });
  };
  const reconcile = createReconciler(deps, observer);
  // Ceph changes without a write to etcd, so the loops can pause only while there is no record.
  const pause = { until: deps.observer.changes, unless: () => hasRecord };
  const options = { everyMs: TICK_MS, pause, signal: deps.signal, logger };
  const bypassRound = createBypassRound(deps, observer);
  const bypass = runLoop({
    ...options,
    name: 'storage-bypass',
    everyMs: () => (bypassRound.isUrgent() ? URGENT_TICK_MS : TICK_MS),
    backoff: { baseMs: 1_000, maxMs: READ_EVERY_MS.leader },
    run: async (signal): Promise<void> => {
      if (hasRecord && (await bypassRound.run(signal))) health.wake();
    },
  });
  const getReadIntervalMs = () => (hasRecord ? READ_EVERY_MS[isLeader(deps) ? 'leader' : 'follower'] : TICK_MS);
  const health = runLoop({ ...options, name: 'storage-health', everyMs: getReadIntervalMs, run: publish });
  const changes = runLoop({
    ...options,
    name: 'storage-changes',
    run: async (signal): Promise<void> => {
      await deps.untilServing(signal);
      if (await reconcile(signal)) wake();
    },
  });
  const keys = createHostKeys(deps, observer);
  runLoop({ ...options, name: 'storage-keys', run: keys.reconcile });
  const wake = (): void => {
    health.wake();
    changes.wake();
  };
  watchNodeAddresses(deps, { isActive: () => isObserving && isLeader(deps), onChange: wake });
  return { wake, isObserving: () => isObserving, readHostKey: keys.read };
};

/** The functions that change Ceph throw `STORAGE_NOT_ENABLED`, `STORAGE_UNAVAILABLE` and `CLONE_SUSPENDED`. */
const createApi = (deps: StorageDeps, { observer, wake }: { readonly observer: CephObserver; wake: () => void }) => {
  const requestDeps = { ...deps, changes: deps.operations.register(defineAddDisks(deps)) };
  const status = async (signal: AbortSignal): Promise<StorageStatus> =>
    describeStorage(deps, await observer.readWithin(STATUS_WAIT_MS, signal), signal);
  const afterChange = async (signal: AbortSignal): Promise<StorageStatus> => {
    observer.invalidate();
    wake();
    return describeStorage(deps, await observer.readRecent(signal), signal);
  };
  const apply = async ({ signal }: Mutation, plan: (state: CephState) => readonly CephChange[]) => {
    const ceph = await observer.require(signal);
    for (const change of plan(ceph.state)) await changeCeph(deps, { ceph, change }, signal);
    return afterChange(signal);
  };
  return {
    status,
    plan: async (input: PlanStorageInput, signal: AbortSignal): Promise<StoragePlan> => {
      const observation = await observer.readRecent(signal);
      const { plan } = await planStorage(deps, { ...input, observation }, signal);
      // Failed checks explain more than the lack of space that follows from them.
      if (input.replaces !== undefined && listBlockingChecks(plan.checks, true).length === 0)
        requireReplaceable(observation, input.replaces, plan);
      return plan;
    },
    enable: enableStorage.bind(null, requestDeps),
    addDisks: addStorageDisks.bind(null, requestDeps),
    /** Starts the removal, which the leader finishes. Throws `NOT_FOUND` or `STORAGE_AT_RISK`. */
    removeDisk: ({ osd }: { readonly osd: number }, mutation: Mutation) =>
      apply(mutation, (state) => {
        if (mutation.idempotency.isRetry && !state.osds.some(({ id }) => id === osd)) return [];
        const { uuid, host, diskId } = findOsd(state, osd);
        mutation.audit.change({ target: `osd.${osd}`, before: { host, diskId }, after: null });
        requireNoRisk(`OSD ${osd}`, findRemovalRisk(state, { uuids: [uuid] }));
        return [{ kind: 'startRemoval', uuid }];
      }),
    keepDisk: ({ osd }: { readonly osd: number }, mutation: Mutation) =>
      apply(mutation, (state) => {
        const { uuid, host, diskId, isRemoving } = findOsd(state, osd);
        mutation.audit.change({ target: `osd.${osd}`, after: { host, diskId } });
        return isRemoving ? [{ kind: 'cancelRemoval', uuid }] : [];
      }),
    /** Like `removeDisk` for all disks of a host. The host need not respond, or even be in the cluster. */
    removeHost: ({ name }: { readonly name: string }, mutation: Mutation) =>
      apply(mutation, (state) => {
        const osds = state.osds.filter(({ host }) => host === name);
        mutation.audit.change({ target: name, before: { osds: osds.map(({ id }) => id) }, after: null });
        const isKnown = osds.length > 0 || state.monitors.some((monitor) => monitor.name === name);
        if (!isKnown && !mutation.idempotency.isRetry)
          throw new AppError('NOT_FOUND', { message: `${name} is not a host of the replicated storage` });
        requireNoRisk(`host ${name}`, findHostRemovalRisk(state, name));
        return osds.map(({ uuid }) => ({ kind: 'startRemoval', uuid }));
      }),
    restartDaemon: async ({ daemon }: { readonly daemon: string }, mutation: Mutation) => {
      await restartDaemon(deps, { observer, daemon }, mutation);
      observer.invalidate();
      return status(mutation.signal);
    },
    attach: ({ pool }: { readonly pool: string }, mutation: Mutation) =>
      attachStorage(deps, pool, mutation).then(() => afterChange(mutation.signal)),
    setReserve: ({ isReleased }: { readonly isReleased: boolean }, mutation: Mutation) => {
      mutation.audit.change({ target: 'storage', after: { isReserveReleased: isReleased } });
      return apply(mutation, () => [{ kind: 'setReserve', isReleased }]);
    },
    /** Throws `INVALID_INPUT` if no host runs the version. */
    acknowledgeRelease: async ({ version }: { readonly version: string }, { audit, signal }: Mutation) => {
      audit.change({ target: 'storage', after: { acknowledgedVersion: version } });
      const observation = await observer.readWithin(STATUS_WAIT_MS, signal);
      if (observation === null) throw notEnabledError();
      const majors =
        observation.ceph?.state.osds.flatMap((osd) => (osd.version ? getMajorVersion(osd.version) : [])) ?? [];
      if (!/^\d+\.\d/.test(version) || (majors.length > 0 && !majors.includes(getMajorVersion(version))))
        throw new AppError('INVALID_INPUT', { message: 'the replicated storage does not run this version of Ceph' });
      await updateRecord(
        deps,
        { fsid: observation.record.fsid, edit: () => ({ acknowledgedVersion: version }) },
        signal,
      );
      wake();
      return status(signal);
    },
  };
};
