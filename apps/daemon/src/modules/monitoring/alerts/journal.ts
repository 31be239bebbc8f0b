/**
 * Tracks the incidents as this replica knows them: the state stored in etcd, plus the pending steps that it has not
 * written yet, for example because the cluster has no leader.
 */
import type { QuorateEvent } from '@quorate/core/events/event';
import type { HealthCheck } from '@quorate/core/health/health-check';
import { hasRecorded } from '@quorate/core/incidents/diagnose';
import type { Downtime } from '@quorate/core/incidents/downtime';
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

export type JournalContext = Pick<ServiceContext, 'self' | 'stores'>;

/** The write timeout is short, so that a write that hangs on lost quorum does not delay the alert about that loss. */
const WRITE_TIMEOUT_MS = 2_000;
/** Further steps are dropped. The limit matters if a replica flaps for days while the cluster has no quorum. */
const MAX_PENDING_STEPS = 2_000;

export const createJournal = ({ self, stores }: JournalContext, store: AlertsStore) => {
  let stored: StoredAlerts | null = null;
  let steps: readonly IncidentStep[] = [];
  let hasStepsWithoutLeader = false;
  /** The stored incidents when a pending step opened another one. */
  let openedBeside: StoredAlerts['incidents'] | undefined;
  let latestChecks = new Map<string, readonly HealthCheck[]>();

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

  /** The steps are wrong if the others had a quorum, and duplicates if the others have recorded the outage. */
  const areObsolete = (downtime: Downtime | null, { incidents }: StoredAlerts): boolean =>
    downtime === null ||
    steps.every((step) => step.kind !== 'put' || step.record.updatedMs > downtime.untilMs + WRITE_TIMEOUT_MS) ||
    [...incidents.values()].some((it) => hasRecorded(it, downtime) && steps.every(({ id }) => id !== it.id));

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
    /** Returns the current text of an incident's checks, which is stored only with other changes. */
    getChecks: ({ id, checks, untilMs }: IncidentRecord) => (untilMs === null ? (latestChecks.get(id) ?? checks) : []),
    setChecks: (checks: typeof latestChecks): void => {
      latestChecks = checks;
    },
    hasPendingSteps: (): boolean => steps.length > 0,
    /** Drops the steps that can be planned again from the current facts. */
    discardChanges: (): void => {
      steps = filterStepsWithoutLeader(steps, false);
    },
    enqueue: (newSteps: readonly IncidentStep[], hasLeader: boolean): void => {
      hasStepsWithoutLeader ||= !hasLeader && newSteps.length > 0;
      if (newSteps.some((step) => step.kind === 'put' && step.record.revision === 1))
        openedBeside ??= stored?.incidents;
      steps = [...steps, ...newSteps].slice(0, MAX_PENDING_STEPS);
    },
    /**
     * Writes the pending steps in order, each with its events. Call it when the local etcd has a leader. If a
     * write fails, the function throws and the remaining steps stay pending.
     */
    flush: async (downtime: Downtime | null, signal: AbortSignal): Promise<void> => {
      if (hasStepsWithoutLeader || openedBeside !== undefined) {
        const state = updateStored(await store.read({ signal: withTimeout(signal, WRITE_TIMEOUT_MS) }));
        // A replica whose etcd lags behind has not seen the incident that already covers its problem.
        const isOutdated = [...state.incidents.keys()].some((id) => openedBeside?.has(id) === false);
        if (hasStepsWithoutLeader || isOutdated)
          steps = filterStepsWithoutLeader(steps, hasStepsWithoutLeader && areObsolete(downtime, state));
        hasStepsWithoutLeader = false;
        openedBeside = undefined;
      }
      for (let step = steps[0]; step !== undefined; step = steps[0]) {
        await write(step, signal);
        const options = { signal: withTimeout(signal, WRITE_TIMEOUT_MS) };
        const { incidents } = updateStored(await store.read({ ...options, serializable: true }));
        steps = steps.slice(1);
        for (const { id } of findExcessIncidents(incidents.values()))
          await store.changeIncident(id, (current) => (current === undefined ? null : { value: null }), options);
      }
    },
  };
};
export type Journal = ReturnType<typeof createJournal>;
