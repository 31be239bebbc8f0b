/**
 * Tracks the incidents as this replica knows them: the state stored in etcd, plus the pending steps that it has not
 * written yet, for example because the cluster has no leader.
 */
import type { QuorateEvent } from '@quorate/core/events/event';
import { filterStepsWithoutLeader } from '@quorate/core/incidents/plan';
import {
  applyStep,
  findExcessIncidents,
  type IncidentRecord,
  type IncidentStep,
  type StepEvent,
} from '@quorate/core/incidents/record';
import { withTimeout } from '@quorate/kit/abort';
import { createEventId } from '@quorate/kit/ids';
import type { ServiceContext } from '../../../platform/context';
import type { AlertsStore, StoredAlerts } from './store';

export type JournalContext = Pick<ServiceContext, 'observer' | 'self' | 'stores'>;

/** The write timeout is short, so that a write that hangs on lost quorum does not delay the alert about that loss. */
const WRITE_TIMEOUT_MS = 2_000;
/** Further steps are dropped. The limit matters if a replica flaps for days while the cluster has no quorum. */
const MAX_PENDING_STEPS = 2_000;

export const createJournal = ({ observer, self, stores }: JournalContext, store: AlertsStore) => {
  let stored: StoredAlerts | null = null;
  let steps: readonly IncidentStep[] = [];
  /** The Raft term and the stored incidents, as of the last flush with a leader. */
  let lastFlush: { readonly term: bigint; readonly incidents: StoredAlerts['incidents'] | undefined } | null = null;
  let hasStepsWithoutLeader = false;

  const updateStored = (state: StoredAlerts): StoredAlerts => {
    if (stored === null || state.revision >= stored.revision) stored = state;
    return stored;
  };
  const toEvent = ({ atMs, ...event }: StepEvent): QuorateEvent => ({
    v: 1,
    id: createEventId(atMs),
    event_src_id: self().name,
    subjectId: null,
    project: null,
    at: new Date(atMs).toISOString(),
    ...event,
  });

  /**
   * Returns whether this replica was the one that was partitioned. An unchanged term means that the leader kept its
   * majority, because it would otherwise have stepped down. A new change of an incident about this replica means that
   * the others could still write. A replica in maintenance mode gets no such incident, so it assumes the same.
   */
  const wasPartitioned = (term: bigint, { incidents }: StoredAlerts): boolean =>
    term === lastFlush?.term ||
    [...incidents.values()].some(
      ({ id, revision, scope }) =>
        scope.hosts.includes(self().name) && revision !== lastFlush?.incidents?.get(id)?.revision,
    ) ||
    observer.feed.get().members.some(({ isSelf, maintenance }) => isSelf && maintenance !== null);

  const write = (step: IncidentStep, signal: AbortSignal): Promise<void> => {
    const options = { signal: withTimeout(signal, WRITE_TIMEOUT_MS) };
    const events = step.kind === 'put' ? step.events : [];
    const decide = async (incident: IncidentRecord | undefined) => {
      const value = applyStep(incident, step);
      return (
        value && { value, extraOps: await Promise.all(events.map((it) => stores.events.toPut(toEvent(it), options))) }
      );
    };
    return store.changeIncident(step.id, decide, options);
  };

  return {
    /** Returns the stored alert state, or null until it has been read. */
    stored: () => stored,
    updateStored,
    incidents: (): IncidentRecord[] => {
      const incidents = new Map(stored?.incidents);
      for (const step of steps) {
        const next = applyStep(incidents.get(step.id), step);
        if (next !== null) incidents.set(step.id, next);
      }
      return [...incidents.values()];
    },
    /**
     * Returns whether a pending step changes this incident. If so, another replica may turn out to have written that
     * change first.
     */
    hasPendingChange: (id: string): boolean => steps.some((step) => step.id === id && step.kind === 'put'),
    hasPendingSteps: (): boolean => steps.length > 0,
    /** Drops the steps that can be planned again from the current facts. */
    discardChanges: (): void => {
      steps = filterStepsWithoutLeader(steps, false);
    },
    enqueue: (newSteps: readonly IncidentStep[], hasLeader: boolean): void => {
      hasStepsWithoutLeader ||= !hasLeader && newSteps.length > 0;
      steps = [...steps, ...newSteps].slice(0, MAX_PENDING_STEPS);
    },
    /**
     * Writes the pending steps in order, each with its events. Call it when the local etcd has a leader in `term`. If a
     * write fails, the function throws and the remaining steps stay pending.
     */
    flush: async (term: bigint, signal: AbortSignal): Promise<void> => {
      if (hasStepsWithoutLeader) {
        const state = updateStored(await store.read({ signal: withTimeout(signal, WRITE_TIMEOUT_MS) }));
        steps = filterStepsWithoutLeader(steps, lastFlush !== null && wasPartitioned(term, state));
        hasStepsWithoutLeader = false;
      }
      for (let step = steps[0]; step !== undefined; step = steps[0]) {
        await write(step, signal);
        const options = { signal: withTimeout(signal, WRITE_TIMEOUT_MS) };
        const { incidents } = updateStored(await store.read({ ...options, serializable: true }));
        steps = steps.slice(1);
        for (const { id } of findExcessIncidents(incidents.values()))
          await store.changeIncident(id, (current) => (current === undefined ? null : { value: null }), options);
      }
      lastFlush = { term, incidents: stored?.incidents };
    },
  };
};
export type Journal = ReturnType<typeof createJournal>;
