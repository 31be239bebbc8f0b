/** The dependencies and the writes that the files of the cluster shutdown share. */

import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import type { HostFacts } from '@quorate/core/health/compute-messages';
import type { ClusterShutdown } from '@quorate/core/hosts/shutdown';
import { describeShutdown, listShutdownProblems } from '@quorate/core/hosts/shutdown-plan';
import type { Compare } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import { commit, type Txn } from '../../../platform/store/txn';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostLockStore } from '../../nodes/host-service/lock';
import type { HostRecord } from '../../nodes/host-service/reports';
import type { ShutdownRecord, ShutdownStore } from '../../resources/definitions/shutdown';
import type { GuestShutdown } from '../../vms/lifecycle/cluster-shutdown';

export type ShutdownContext = Pick<
  ServiceContext,
  | 'clock'
  | 'config'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'self'
  | 'signal'
  | 'untilServing'
>;
export type ShutdownServices = {
  readonly calls: HostCalls;
  readonly guests: GuestShutdown;
  readonly listHosts: ListClusterHosts;
  readonly lock: HostLockStore;
  readonly readReports: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  readonly publishProblems: (problems: Partial<HostFacts>) => void;
};
export type ShutdownDeps = ShutdownContext &
  ShutdownServices & {
    readonly store: ShutdownStore;
    /** Returns true if this process was already running when the shutdown was requested. */
    readonly isWitness: (shutdown: ShutdownRecord) => boolean;
  };
/** A record, and the comparison that fails once it has changed. */
export type Found = { readonly shutdown: ShutdownRecord; readonly unchanged: Compare };

/** The ID with which every shutdown holds the host lock. */
export const LOCK_ID = 'cluster-shutdown';
/** Two calls in a row must take less time than another replica waits for the coordinator. */
export const HOST_TIMEOUT_MS = 3_000;
const MAX_ERROR_LENGTH = 200;

const PHASE_EVENTS: Partial<Record<ClusterShutdown['phase'], EventType>> = {
  'stopping-replicas': 'cluster.powered-off',
  'starting-vms': 'cluster.resumed',
};

/** Writes changes with the event of a new phase. Returns the new record, or null after a conflict. */
export const updateShutdown = async (
  deps: ShutdownDeps,
  { shutdown, unchanged, changes, also }: Found & { readonly changes: Partial<ShutdownRecord>; readonly also?: Txn },
  signal: AbortSignal,
): Promise<ShutdownRecord | null> => {
  const nowMs = deps.clock.now();
  const isNewPhase = changes.phase !== undefined && changes.phase !== shutdown.phase;
  const phaseFields = isNewPhase && { phaseSince: new Date(nowMs).toISOString(), currentGroup: null };
  const record = { ...shutdown, updatedAtMs: nowMs, ...changes, ...phaseFields };
  const then = [deps.store.put(record), ...(also?.then ?? [])];
  const type = isNewPhase ? PHASE_EVENTS[record.phase] : undefined;
  if (type !== undefined) {
    const detail = [describeShutdown(record), ...listShutdownProblems(record)].join(' ').slice(0, 1_000);
    then.push(await deps.events.toPut({ type, subject: record.id, detail }, signal));
  }
  const { ok } = await commit(deps, { compares: [unchanged, ...(also?.compares ?? [])], then }, { signal });
  return ok ? record : null;
};

/** Returns the message of a host's error, short enough for the record. */
export const describeHostError = (error: unknown): string => toAppError(error).message.slice(0, MAX_ERROR_LENGTH);

/** Asks hosts for their boot IDs. The stored report counts for a host whose service is slow. */
export const findBoots = async (deps: ShutdownDeps, names: readonly string[], signal: AbortSignal) => {
  const reports = await deps.readReports(signal);
  const findBoot = async (name: string) => {
    try {
      const { system } = await deps.calls(name).call('observe', {}, withTimeout(signal, HOST_TIMEOUT_MS));
      return { name, bootId: system.bootId, error: null };
    } catch (error) {
      signal.throwIfAborted();
      const stored = isAppError(error, 'HOST_NOT_MANAGED') ? undefined : reports.get(name);
      const bootId = stored?.problem === null ? stored.report?.system.bootId : undefined;
      return bootId === undefined
        ? { name, bootId: null, error: describeHostError(error) }
        : { name, bootId, error: null };
    }
  };
  return Promise.all(names.map(findBoot));
};
