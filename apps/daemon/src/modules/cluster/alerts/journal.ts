/**
 * Tracks the incidents as this replica knows them: the state stored in etcd, plus the pending steps that it has not
 * written yet, for example because the cluster has no leader.
 */
import {
  applyStep,
  filterStepsAfterPartition,
  findExcessIncidents,
  type Incident,
  type IncidentStep,
  type StepEvent,
  toAlertKey,
} from '@quorate/core/alerts/incident';
import type { QuorateEvent } from '@quorate/core/events/event';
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
  /**
   * The Raft term and the number of incidents about this replica being unreachable, as of the last flush with a leader.
   */
  let lastFlush: { readonly term: bigint; readonly selfOutages: number } | null = null;
  let hasStepsWithoutLeader = false;

  const countSelfOutages = (): number =>
    stored?.incidents.get(toAlertKey({ code: 'MEMBER_UNREACHABLE', subject: self().name }))?.episode ?? 0;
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
   * majority, because it would otherwise have stepped down. A new incident about this replica means that the others
   * could still write. A replica in maintenance mode gets no such incident, so it assumes that it was partitioned.
   */
  const wasPartitioned = (term: bigint): boolean =>
    term === lastFlush?.term ||
    countSelfOutages() !== lastFlush?.selfOutages ||
    observer.feed.get().members.some(({ isSelf, maintenance }) => isSelf && maintenance !== null);

  const write = (step: IncidentStep, signal: AbortSignal): Promise<void> => {
    const options = { signal: withTimeout(signal, WRITE_TIMEOUT_MS) };
    const decide = async (incident: Incident | undefined) => {
      const value = applyStep(incident, step);
      return (
        value && {
          value,
          extraOps: step.event === undefined ? [] : [await stores.events.toPut(toEvent(step.event), options)],
        }
      );
    };
    return store.changeIncident(step.key, decide, options);
  };
  const deleteExcessIncidents = async ({ incidents }: StoredAlerts, signal: AbortSignal): Promise<void> => {
    for (const [key, { untilMs }] of findExcessIncidents(incidents))
      await store.changeIncident(key, (current) => (current?.untilMs === untilMs ? { value: null } : null), {
        signal: withTimeout(signal, WRITE_TIMEOUT_MS),
      });
  };

  return {
    /** Returns the stored alert state, or null until it has been read. */
    stored: () => stored,
    updateStored,
    incidents: (): ReadonlyMap<string, Incident> => {
      const incidents = new Map(stored?.incidents);
      for (const step of steps) {
        const next = applyStep(incidents.get(step.key), step);
        if (next !== null) incidents.set(step.key, next);
      }
      return incidents;
    },
    /**
     * Returns whether a pending step changes this incident. If so, another replica may turn out to have written that
     * change first.
     */
    hasPendingChange: (key: string): boolean => steps.some((step) => step.key === key && step.kind !== 'tell'),
    hasPendingSteps: (): boolean => steps.length > 0,
    enqueue: (newSteps: readonly IncidentStep[], hasLeader: boolean): void => {
      hasStepsWithoutLeader ||= !hasLeader && newSteps.length > 0;
      steps = [...steps, ...newSteps].slice(0, MAX_PENDING_STEPS);
    },
    /**
     * Writes the pending steps in order, each with its event. Call it when the local etcd has a leader in `term`. If a
     * write fails, the function throws and the remaining steps stay pending.
     */
    flush: async (term: bigint, signal: AbortSignal): Promise<void> => {
      if (hasStepsWithoutLeader) {
        updateStored(await store.read({ signal: withTimeout(signal, WRITE_TIMEOUT_MS) }));
        if (lastFlush !== null && wasPartitioned(term)) steps = filterStepsAfterPartition(steps);
        hasStepsWithoutLeader = false;
      }
      for (let step = steps[0]; step !== undefined; step = steps[0]) {
        await write(step, signal);
        const state = updateStored(await store.read({ signal, serializable: true }));
        steps = steps.slice(1);
        if (step.kind === 'resolve') await deleteExcessIncidents(state, signal);
      }
      lastFlush = { term, selfOutages: countSelfOutages() };
    },
  };
};
export type Journal = ReturnType<typeof createJournal>;
