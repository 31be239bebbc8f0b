/**
 * Decides whether this cluster is suspended, and opens or closes the `ExternalGate` accordingly. A suspended cluster
 * has no external effects: it runs no jobs, sends no alerts and uploads nothing.
 *
 * The decision is stored in etcd (`store.ts`), so that all replicas follow it, and a restore on another host writes it
 * there. This file also checks whether the data has moved to another host, which only the host itself can tell. The
 * gate stays closed until these checks have finished. See DESIGN.md.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RecordEvent } from '@quorate/core/events/event';
import {
  formatLineage,
  type Suspension,
  type SuspensionRecord,
  withRecoveryLineage,
  withTakeover,
} from '@quorate/core/suspension/lineage';
import { type HostFingerprint, isDifferentHost } from '@quorate/host/host-fingerprint';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalGate } from '@quorate/kit/external-gate';
import { createFeed } from '@quorate/kit/feed';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { createLocalStateFile } from './local-state';
import type { MovedReplica, SuspensionState, SuspensionStore } from './store';

export type SuspensionDeps = {
  readonly store: Omit<SuspensionStore, 'marksAt' | 'addMark'>;
  readonly gate: ExternalGate;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly generation: number;
  readonly self: () => { readonly memberId: string; readonly name: string };
  /** Reads this host's fingerprint, or returns null if none is available. */
  readonly readFingerprint: () => Promise<HostFingerprint | null>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

/** How this replica obtained the data that it serves. */
export type DataOrigin = {
  /**
   * True if a full-cluster restore has just installed the data and no replica has served it yet. The data then belongs
   * to this same cluster.
   */
  readonly isRestoredInPlace: boolean;
  /** True if the data is the result of a quorum recovery. */
  readonly isRecovered: boolean;
};

/**
 * The suspension state as it is shown to users. `hold` is the reason for the suspension, or null if the cluster is not
 * suspended. `contested` is set if a newer clone writes to this cluster's backup location.
 */
export type SuspensionStatus = {
  readonly hold: (Omit<Suspension, 'reason'> & { readonly reason: Suspension['reason'] | 'moved' }) | null;
  readonly contested: SuspensionRecord['contested'];
};

/**
 * Another cluster with the same identity. `place` is the location it writes to, `message` describes it for users, and
 * `isOlder` is true if it has been running for longer than this cluster.
 */
type CompetingCluster = { readonly place: string; readonly message: string; readonly isOlder: boolean };

/**
 * Creates the suspension service of this replica. The gate stays closed until `initialize` has run and `follow` has
 * read the state.
 */
export const createSuspensionService = (deps: SuspensionDeps) => {
  const { store, gate, clock, logger, self } = deps;
  const stateFeed = createFeed<SuspensionState | null>(null);
  const localFile = createLocalStateFile(deps.dataDir, deps.clusterId, logger);
  let isInitialized = false;
  let fingerprint: HostFingerprint | null = null;
  let duplicateUrl: string | null = null;

  const currentState = (): SuspensionState | null => stateFeed.get();
  const isMoved = (moved: readonly MovedReplica[]): boolean =>
    moved.some(({ memberId }) => memberId === self().memberId);

  const status = (): SuspensionStatus => toStatus(currentState(), self().memberId);

  const applyState = async (state: SuspensionState, signal: AbortSignal): Promise<void> => {
    const before = currentState() === null ? true : gate.isOpen();
    stateFeed.set(state);
    const { row: record, moved } = state;
    const isOpen = isInitialized && record.hold === null && !isMoved(moved);
    gate.set(isOpen);
    if (before !== isOpen)
      logger.warn(
        { reason: status().hold?.message ?? null },
        isOpen
          ? 'jobs, schedules, alerts and uploads are enabled'
          : 'jobs, schedules, alerts and uploads are suspended, because this cluster may be a clone',
      );
    if (!isMoved(moved)) {
      await localFile.update({ row: record, ...(fingerprint === null ? {} : { fingerprint }) });
      // A replica that has not moved confirms that the moved replicas still belong to the original cluster.
      for (const entry of moved) await store.confirmMoved(entry, self().memberId, { signal });
    } else await localFile.update({ row: record });
  };

  const reportCompetingCluster = async (other: CompetingCluster, signal: AbortSignal): Promise<void> => {
    await store.change((record) => withCompetingCluster(record, other, clock.now()), { signal });
  };

  return {
    status,
    /** Returns the stored record, or null until this run has read it from etcd. */
    record: (): SuspensionRecord | null => currentState()?.row ?? null,
    /** Records, before etcd starts, that another host responds with this replica's identity at its previous address. */
    reportDuplicate: (url: string): void => {
      duplicateUrl = url;
    },
    /**
     * Returns the cluster's lineage, which identifies the restore or recovery that its data descends from. Waits until
     * the lineage is known.
     */
    lineage: async (signal: AbortSignal): Promise<Pick<SuspensionRecord, 'lineage' | 'former' | 'contested'>> => {
      for await (const entry of stateFeed.watch(signal)) if (entry !== null && isInitialized) return entry.row;
      throw signal.reason;
    },
    /**
     * Updates the stored state for this start: after a restore, a recovery, a move to another host or the discovery of
     * a clone. Call this before the replica does any work for the cluster. It can be retried.
     */
    initialize: async ({ isRestoredInPlace, isRecovered }: DataOrigin, signal: AbortSignal): Promise<void> => {
      const localState = await localFile.read();
      const localRecord = localState?.row ?? null;
      if (isRestoredInPlace && localRecord !== null)
        await store.change((record) => (isDeepStrictEqual(record, localRecord) ? undefined : localRecord), { signal });
      if (isRecovered)
        await store.change(
          (record) => withRecoveryLineage(record, { generation: deps.generation, random: randomHex(3) }),
          {
            signal,
          },
        );
      fingerprint = await deps.readFingerprint();
      const before = localState?.fingerprint ?? null;
      if (fingerprint !== null && before !== null && isDifferentHost(before, fingerprint))
        await store.recordMoved({ ...self(), atMs: clock.now() }, { signal });
      if (duplicateUrl !== null)
        await reportCompetingCluster(
          {
            place: '',
            message: `another host at ${duplicateUrl} has the same identity as this host`,
            isOlder: true,
          },
          signal,
        );
      isInitialized = true;
    },
    /** Watches the stored state and updates the gate until the signal aborts. Errors of the watch are passed on. */
    follow: async (signal: AbortSignal): Promise<void> => {
      for await (const entry of store.follow(signal)) await applyState(entry, signal);
    },
    /**
     * Ends the suspension, so that this cluster replaces the one that its data came from. Changes nothing if
     * `wasSuspended` is false.
     */
    takeOver: async (
      by: string,
      signal: AbortSignal,
    ): Promise<{ readonly wasSuspended: boolean; readonly before: SuspensionStatus }> => {
      const before = status();
      const takeover = { by, atMs: clock.now() };
      const wasSuspended = before.hold !== null || before.contested !== null;
      if (!wasSuspended) return { wasSuspended, before };
      await store.change(
        (record) =>
          withTakeover(record, { lineage: formatLineage(deps.generation, randomHex(3)), confirmation: takeover }),
        { signal },
        true,
      );
      const reason = before.hold?.message ?? before.contested?.message ?? 'unknown';
      const detail = `Resumed by ${by}. Reason for the suspension: ${reason}`.slice(0, 500);
      deps.recordEvent({ type: 'cluster.taken-over', subject: self().name, detail });
      return { wasSuspended, before };
    },
    /**
     * Records that another cluster writes to this cluster's backup location. If the other cluster is older, this
     * cluster is the clone and is suspended. Otherwise this cluster only stops writing to that location, because a file
     * in an object store must not stop the original cluster.
     */
    reportCompetingCluster,
  };
};

export type SuspensionService = ReturnType<typeof createSuspensionService>;

/** Computes the status of the replica `localId`. A replica that has moved to another host is suspended on its own. */
const toStatus = (state: SuspensionState | null, localId: string): SuspensionStatus => {
  const { row: record, moved = [] } = state ?? {};
  const localMove = moved.find(({ memberId }) => memberId === localId);
  const moveHold = localMove && {
    reason: 'moved' as const,
    message: `host ${localMove.name} is running on different hardware than before`,
    sinceMs: localMove.atMs,
  };
  return { hold: record?.hold ?? moveHold ?? null, contested: record?.contested ?? null };
};

const withCompetingCluster = (
  record: SuspensionRecord,
  { place, message, isOlder }: CompetingCluster,
  sinceMs: number,
): SuspensionRecord =>
  isOlder
    ? { ...record, hold: record.hold ?? { reason: 'cloned', message, sinceMs } }
    : { ...record, contested: { place, message, sinceMs } };
