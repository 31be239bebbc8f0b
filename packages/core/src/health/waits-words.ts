/** The words of the conditions about what waits for somebody. Part of the catalogue. */
import { type BoundWork, describeBoundWork } from '../jobs/waits-for';
import type { RejoinReason } from '../join/rejoin';
import type { Condition } from './condition';
import { ago, duration } from './spans';

export type WaitsFacts = {
  REJOIN_WAITING: { readonly name: string; readonly reason: RejoinReason; readonly agoMs: number };
  WORK_FOR_NOBODY: BoundWork;
  ALERTS_FAILING: { readonly channel: string; readonly failure: string };
  /** `now`: what it does or waits for; null: not known here. `isHeld`: somebody has to let it go on. */
  CA_ROTATION_RUNNING: { readonly phase: string; readonly now: string | null; readonly isHeld: boolean; readonly sinceMs: number };
};

/** A phase takes seconds; one that takes this long waits for somebody. */
const ROTATION_SLOW_MS = 10 * 60_000;
/** It may be held for as long as clients take; after a week somebody has forgotten it. */
const ROTATION_HELD_MS = 7 * 86_400_000;

export const aboutWaits = {
  REJOIN_WAITING: ({ name, reason, agoMs }) => ({
    severity: 'warning',
    title: `${name} asks to be let in again.`,
    why: {
      removed: 'Its member was removed while it was away, or by mistake.',
      fenced: 'The cluster went on without it, as a later generation.',
      damaged: 'Its data cannot be used any more: it goes on only as a new member, which copies them from the others.',
    }[reason],
    evidence: `it last asked ${ago(agoMs)}; nobody has decided`,
    remedy: `If it belongs here: "quorate cluster rejoin approve ${name}"; it joins as a learner, with its old data set aside. If not: "quorate cluster rejoin refuse ${name}".`,
    subject: name,
  }),
  WORK_FOR_NOBODY: ({ replica, kind, schedules, waitingJobs }) => ({
    severity: 'warning',
    evidence: describeBoundWork({ schedules, waitingJobs }),
    ...(kind === undefined
      ? {
          title: `Nobody can do what only ${replica} may do.`,
          why: 'Schedules and jobs may name the one replica that runs them, and no member has this name.',
          remedy: `Name another replica ("quorate schedule set NAME --replica …"), cancel the jobs ("quorate job list --phase queued"), or let a host join as ${replica}.`,
          subject: replica,
        }
      : {
          title: `No worker takes ${kind}.`,
          why: 'Quorate does not run this kind itself: jobs of it wait until a worker from outside asks for them.',
          remedy: `Start the program that runs ${kind}; or cancel the jobs ("quorate job list --phase queued --kind ${kind}").`,
          subject: kind,
        }),
  }),
  ALERTS_FAILING: ({ channel, failure }) => ({
    severity: 'warning',
    title: `Alerts do not reach ${channel}.`,
    why: 'Whoever relies on that channel hears nothing. What stands is sent again and again until it arrives.',
    evidence: failure,
    remedy: `Fix the receiver, or change the channel with "quorate alert channel set ${channel}". Then test the channel: "quorate alert channel test ${channel}".`,
    subject: channel,
  }),
  CA_ROTATION_RUNNING: ({ phase, now, isHeld, sinceMs }) => ({
    severity: sinceMs > (isHeld ? ROTATION_HELD_MS : ROTATION_SLOW_MS) ? 'warning' : 'info',
    title: isHeld ? 'The CA of the cluster is being replaced, and is held where all trust both.' : 'The CA of the cluster is being replaced.',
    why: isHeld
      ? 'Clients take the new CA meanwhile. Nobody can join until it is done, and it does not go on by itself.'
      : 'Replicas restart one after the other, and nobody can join until it is done. It goes on by itself, also after replicas were away.',
    evidence: `${phase}${now === null ? '' : `: ${now}`}; in this phase for ${duration(sinceMs)}`,
    remedy: isHeld
      ? 'Give clients both CAs ("quorate ca bundle"), then "quorate ca rotate resume".'
      : 'See "quorate ca rotate status". If it waits for a replica, bring that one up; if it is gone for good, remove it: "quorate cluster member remove".',
    subject: null,
  }),
} satisfies { [Code in keyof WaitsFacts]: (facts: WaitsFacts[Code]) => Omit<Condition, 'code'> };
