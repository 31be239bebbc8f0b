/** Turns this replica's cluster status into steps that open, update and end incidents. */
import { createHash } from 'node:crypto';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import type { Evidence } from '@quorate/core/incidents/causes';
import { diagnose } from '@quorate/core/incidents/diagnose';
import { type PlanView, planSteps } from '@quorate/core/incidents/plan';
import {
  type IncidentRecord,
  type IncidentStep,
  isWithin,
  SETTLE_MS,
  sortIncidents,
} from '@quorate/core/incidents/record';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { Journal } from './journal';

export type TrackerContext = Pick<ServiceContext, 'clock' | 'clusterId' | 'events' | 'generation'> & {
  readonly getIncidentFacts: () => Omit<Evidence, 'checks' | 'isLeader' | 'self'>;
};

const RECENT_EVENTS = 20;
const EVENTS_TIMEOUT_MS = 1_000;
/** These events say what Quorate has done about a fault of a host or of the replicated storage. */
const ACTION_TEXTS: Partial<Record<EventType, (event: QuorateEvent) => string>> = {
  'host.fenced': ({ subject }) => `Quorate powered ${subject} off through its BMC.`,
  'host.fence-ended': ({ subject }) => `Quorate powered ${subject} on again.`,
  'host.fence-failed': ({ subject, detail }) => `Quorate cannot power-cycle ${subject}. ${detail}.`,
  'storage.bypassed': ({ subject }) => `Replicated storage stopped using ${subject}.`,
  'storage.returned': ({ subject }) => `Replicated storage uses ${subject} again.`,
  'storage.daemon-restarted': ({ subject, detail }) => `On ${subject}, ${detail}.`,
};

export const createTracker = (context: TrackerContext, journal: Journal) => {
  const { clock } = context;
  const startedAtMs = clock.monotonic();
  /** When this replica first had each of its current diagnoses. */
  let observedAtMs = new Map<string, number>();
  let isUnsettled = false;
  let actions: { readonly eventId: string | null; readonly list: PlanView['actions'] } = {
    eventId: null,
    list: [],
  };

  /** The ID of the oldest record keeps an ID from returning after its incident was deleted. */
  const createId = (key: string, incidents: readonly IncidentRecord[]): string => {
    const oldest = sortIncidents(journal.stored()?.incidents.values() ?? []).findLast(
      ({ untilMs }) => untilMs !== null,
    );
    let id = `${context.clusterId} ${context.generation} ${key} ${oldest?.id}`;
    do id = createHash('sha256').update(id).digest('hex').slice(0, 12);
    while (incidents.some((incident) => incident.id === id));
    return id;
  };

  return {
    /** Returns true while the passing of time alone can change an incident or make an alert due. */
    isUnsettled: (): boolean => isUnsettled,
    /** Reads the latest events if an incident can use them. Throws the errors of etcd. */
    readActions: async ({ lastEventId }: ClusterStatus, signal: AbortSignal): Promise<void> => {
      const isNeeded = journal
        .incidents()
        .some(({ untilMs, scope }) => untilMs === null && (scope.areas.includes('storage') || scope.hosts.length > 0));
      if (!isNeeded || lastEventId === actions.eventId) return;
      const { events } = await context.events.list({ limit: RECENT_EVENTS }, withTimeout(signal, EVENTS_TIMEOUT_MS));
      const list = events.flatMap((event) => {
        const text = ACTION_TEXTS[event.type]?.(event);
        const host = event.type.startsWith('host.') ? event.subject : null;
        return text === undefined ? [] : { atMs: Date.parse(event.at), text, host };
      });
      actions = { eventId: lastEventId, list: list.reverse() };
    },
    plan: (status: ClusterStatus, hasLeader: boolean): IncidentStep[] => {
      const nowMs = clock.now();
      const incidents = journal.incidents();
      const evidence = {
        ...context.getIncidentFacts(),
        // The etcd of a standby can have a leader while the other daemons do not respond.
        checks: status.healthChecks.filter(
          ({ code, severity }) => severity !== 'info' && !(code === 'NO_QUORUM' && hasLeader),
        ),
        self: status.servedBy.name,
        isLeader: status.leaderId === status.servedBy.memberId,
      };
      const diagnoses = diagnose(evidence, incidents, nowMs);
      observedAtMs = new Map(diagnoses.map(({ scope: { key } }) => [key, observedAtMs.get(key) ?? clock.monotonic()]));
      const view: PlanView = {
        nowMs,
        status,
        hasLeader,
        uptimeMs: clock.monotonic() - startedAtMs,
        incidents,
        restarts: evidence.restarts,
        actions: actions.list,
        getObservedMs: (key) => clock.monotonic() - (observedAtMs.get(key) ?? clock.monotonic()),
        createId: (key) => createId(key, incidents),
      };
      isUnsettled =
        diagnoses.some((diagnosis) => diagnosis.incidents.length === 0) ||
        incidents.some(({ updatedMs }) => isWithin(2 * SETTLE_MS, updatedMs, nowMs));
      return planSteps(view, diagnoses);
    },
  };
};
