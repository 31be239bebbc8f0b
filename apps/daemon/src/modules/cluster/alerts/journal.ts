/** The incidents as this replica knows them: what is stored, and over it the steps that it has noted and could not write yet. */
import {
  afterBeingCutOff,
  applyStep,
  findingKey,
  type Incident,
  type Step,
  type StepEvent,
} from '@quorate/core/alerts/incident';
import type { QuorateEvent } from '@quorate/core/events/event';
import { withTimeout } from '@quorate/kit/abort';
import { createEventId } from '@quorate/kit/ids';
import type { Here } from '../../../platform/context';
import type { AlertsStore, StoredAlerts } from './store';

export type JournalHere = Pick<Here, 'observer' | 'self' | 'stores'>;

/** A write that meets the loss of the quorum must not keep that from being told. */
const WRITE_MS = 2_000;
/** A replica that flaps beside a lost quorum for days: the rest is not noted. */
const MOST_STEPS = 2_000;

export const createJournal = ({ observer, self, stores }: JournalHere, store: AlertsStore) => {
  let stored: StoredAlerts | null = null;
  let steps: readonly Step[] = [];
  /** What was true when there last was a leader, and since when steps are noted without one. */
  let before: { readonly term: bigint; readonly ownLosses: number } | null = null;
  let isNotedAlone = false;

  const ownLosses = (): number =>
    stored?.incidents.get(findingKey({ code: 'MEMBER_UNREACHABLE', subject: self().name }))?.episode ?? 0;
  const keep = (read: StoredAlerts): StoredAlerts => {
    if (stored === null || read.revision >= stored.revision) stored = read;
    return stored;
  };
  const eventOf = ({ atMs, ...event }: StepEvent): QuorateEvent => ({
    v: 1,
    id: createEventId(atMs),
    event_src_id: self().name,
    at: new Date(atMs).toISOString(),
    ...event,
  });

  /** A leader steps down when it loses its majority; and who has said that this replica was lost could write. Under maintenance nobody says so. */
  const wasCutOff = (term: bigint): boolean =>
    term === before?.term ||
    ownLosses() !== before?.ownLosses ||
    observer.feed.get().members.some(({ isSelf, maintenance }) => isSelf && maintenance !== null);

  const write = (step: Step, signal: AbortSignal): Promise<void> => {
    const options = { signal: withTimeout(signal, WRITE_MS) };
    const decide = async (incident: Incident | undefined) => {
      const value = applyStep(incident, step);
      return (
        value && {
          value,
          besides: step.event === undefined ? [] : [await stores.events.toPut(eventOf(step.event), options)],
        }
      );
    };
    return store.changeIncident(step.key, decide, options);
  };

  return {
    /** Null until it was read. */
    stored: () => stored,
    keep,
    incidents: (): ReadonlyMap<string, Incident> => {
      const incidents = new Map(stored?.incidents);
      for (const step of steps) {
        const next = applyStep(incidents.get(step.key), step);
        if (next !== null) incidents.set(step.key, next);
      }
      return incidents;
    },
    /** Whether it may still turn out that another replica was first with what happened to this finding. */
    isUnsure: (key: string): boolean => steps.some((step) => step.key === key && step.kind !== 'tell'),
    isBehind: (): boolean => steps.length > 0,
    note: (more: readonly Step[], hasLeader: boolean): void => {
      isNotedAlone ||= !hasLeader && more.length > 0;
      steps = [...steps, ...more].slice(0, MOST_STEPS);
    },
    /** Writes the steps in their order, each with its event. For when the own etcd knows a leader of this term. Throws what etcd does; the rest stays noted. */
    flush: async (term: bigint, signal: AbortSignal): Promise<void> => {
      if (isNotedAlone) {
        keep(await store.read({ signal: withTimeout(signal, WRITE_MS) }));
        if (before !== null && wasCutOff(term)) steps = afterBeingCutOff(steps);
        isNotedAlone = false;
      }
      for (let step = steps[0]; step !== undefined; step = steps[0]) {
        await write(step, signal);
        keep(await store.read({ signal, serializable: true }));
        steps = steps.slice(1);
      }
      before = { term, ownLosses: ownLosses() };
    },
  };
};
export type Journal = ReturnType<typeof createJournal>;
