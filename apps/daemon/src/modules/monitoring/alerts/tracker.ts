/** Turns this replica's cluster status into steps that open, update and end incidents. */
import { createHash } from 'node:crypto';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { evaluatePublished } from '@quorate/core/health/evaluate';
import type { Part } from '@quorate/core/health/parts';
import { diagnose } from '@quorate/core/incidents/diagnose';
import type { Downtime } from '@quorate/core/incidents/downtime';
import { planSteps } from '@quorate/core/incidents/plan';
import type { PlanView } from '@quorate/core/incidents/plan-view';
import { type Evidence, listProblems, toChecks } from '@quorate/core/incidents/problems';
import {
  type IncidentRecord,
  type IncidentStep,
  isAboutInfrastructure,
  isRecovered,
  isWithin,
  sortIncidents,
} from '@quorate/core/incidents/record';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { Journal } from './journal';

export type TrackerContext = Pick<ServiceContext, 'clock' | 'clusterId' | 'events' | 'generation'> & {
  readonly getIncidentFacts: () => Omit<Evidence, 'checks' | 'isLeader' | 'members' | 'self'>;
};

/** The time alone can change an incident for this long after its last change. */
const UNSETTLED_MS = 65_000;
/** The restart of a frozen process counts as a symptom for this long, so that its alert is sent. */
const RESTART_SYMPTOM_MS = 20_000;
const RECENT_EVENTS = 20;
const EVENTS_TIMEOUT_MS = 1_000;
/** These events say what Quorate has done about a fault of a host or of the replicated storage. */
const ACTION_TEXTS: Partial<Record<EventType, (event: QuorateEvent) => string>> = {
  'host.fenced': ({ subject }) => `Quorate powered ${subject} off through its BMC.`,
  'host.fence-ended': ({ subject }) => `Quorate powered ${subject} on again.`,
  'host.fence-failed': ({ subject, detail }) => `Quorate cannot power-cycle ${subject}. ${detail}.`,
  'host.service-restarted': ({ subject, detail }) => `On ${subject}, ${detail}.`,
  'storage.bypassed': ({ subject }) => `Replicated storage stopped using ${subject}.`,
  'storage.returned': ({ subject }) => `Replicated storage uses ${subject} again.`,
  'storage.daemon-restarted': ({ subject, detail }) => `On ${subject}, ${detail}.`,
};

type Leadership = { readonly hasLeader: boolean; readonly downtime: Downtime | null };

export const createTracker = (context: TrackerContext, journal: Journal) => {
  const { clock } = context;
  const startedAtMs = clock.monotonic();
  /** When this replica first saw each part fail that still does. */
  let observedAtMs = new Map<Part, number>();
  let isUnsettled = false;
  let restarts: readonly QuorateEvent[] = [];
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
    /** Reads the latest events on the leader, and wherever an incident can use them. Throws the errors of etcd. */
    readActions: async ({ lastEventId, leaderId, servedBy }: ClusterStatus, signal: AbortSignal): Promise<void> => {
      const isNeeded =
        leaderId === servedBy.memberId ||
        journal.incidents().some((it) => it.untilMs === null && (isAboutInfrastructure(it) || it.vms.length > 0));
      if (!isNeeded || lastEventId === actions.eventId) return;
      const { events } = await context.events.list({ limit: RECENT_EVENTS }, withTimeout(signal, EVENTS_TIMEOUT_MS));
      const list = events.flatMap((event) => {
        const text = ACTION_TEXTS[event.type]?.(event);
        const host = event.type.startsWith('host.') ? event.subject : null;
        return text === undefined ? [] : { atMs: Date.parse(event.at), text, host };
      });
      actions = { eventId: lastEventId, list: list.reverse() };
      restarts = events.filter(({ type }) => type === 'host.service-restarted');
    },
    plan: (status: ClusterStatus, { hasLeader, downtime }: Leadership): IncidentStep[] => {
      const nowMs = clock.now();
      const incidents = journal.incidents();
      const facts = context.getIncidentFacts();
      const frozen = {
        HOST_PROCESS_FROZE: restarts.flatMap(({ at, subject: host, detail }) =>
          isWithin(RESTART_SYMPTOM_MS, Date.parse(at), nowMs) ? { host, detail } : [],
        ),
      };
      const evidence = {
        ...facts,
        published: { ...facts.published, ...frozen },
        // The etcd of a standby can have a leader while the other daemons do not respond.
        checks: [...status.healthChecks, ...evaluatePublished(frozen)].filter(
          ({ code, severity }) => severity !== 'info' && !(code === 'NO_QUORUM' && hasLeader),
        ),
        members: status.members,
        self: status.servedBy.name,
        isLeader: status.leaderId === status.servedBy.memberId,
      };
      const monotonicMs = clock.monotonic();
      const getObservedAtMs = (part: Part): number => observedAtMs.get(part) ?? monotonicMs;
      const problems = listProblems(evidence, (part) => nowMs - (monotonicMs - getObservedAtMs(part)));
      observedAtMs = new Map(problems.map(({ part }) => [part, getObservedAtMs(part)]));
      const diagnoses = diagnose({ problems, incidents, topology: evidence, downtime, nowMs });
      journal.setChecks(
        new Map(
          diagnoses.flatMap(({ incidents: [it], problems }) =>
            it && problems.length > 0 ? [[it.id, toChecks(problems)]] : [],
          ),
        ),
      );
      const view: PlanView = {
        nowMs,
        status,
        hasLeader,
        uptimeMs: clock.monotonic() - startedAtMs,
        incidents,
        restarts: evidence.restarts,
        actions: actions.list,
        published: evidence.published,
        createId: (key) => createId(key, incidents),
      };
      isUnsettled =
        diagnoses.some((diagnosis) => diagnosis.incidents.length === 0) ||
        incidents.some((it) => isRecovered(it) || isWithin(UNSETTLED_MS, it.updatedMs, nowMs));
      return planSteps(view, diagnoses);
    },
  };
};
