/**
 * Whether the leader should hand over by itself, and why. Only the leader asks. Pure.
 *
 * A leader that is slow but alive never yields: it still sends its heartbeats, and every write of the cluster waits for its disk. So it compares its own times
 * with those of the others, and goes only where somebody is clearly better: where all are slow, another leader would not help.
 */
import type { Duties } from './duties';
import type { Member } from './member';
import { chooseSuccessor, reluctanceOf } from './member-actions';

/** Milliseconds: the mean of etcd's latest writes to its log, and what it took to answer a question that needs no disk and no other member. */
export type Pace = { readonly fsyncMs: number; readonly answerMs: number };

export type LeaderView = {
  readonly nowMs: number;
  readonly self: Member;
  readonly members: readonly Member[];
  readonly duties: Pick<Duties, 'slow'>;
  /** For how long this replica has led while the preferred one was well; 0: it is not, or something else restarts replicas. */
  readonly preferredSteadyMs: number;
  /** In the latest looks in a row that were slow, oldest first. */
  readonly ownPaces: readonly Pace[];
  /** Of the other voters, by id, where they told it. */
  readonly paces: ReadonlyMap<string, Pace>;
};

/** `to` null: whoever is best at that moment. */
export type HandOver = { readonly to: string | null; readonly reason: string; readonly wasSlow: boolean };

/** One that has only just come back may go again; one that stops has handed over and is still heard for three seconds. */
export const PREFERRED_STEADY_MS = 10_000;
/** One slow look is a moment of the machine. */
export const SLOW_LOOKS = 3;
/** How many times quicker a successor has to be. */
const CLEARLY = 5;
/** After a hand-over for slowness nobody makes another: what makes a leader slow may be the leading. */
export const COOL_DOWN_MS = 60_000;
/** For so long one that was slow is not handed leadership again, preferred or not. */
export const SLOW_REMEMBERED_MS = 600_000;

/** `limitMs`: membership.slow_leader. */
export const isSlow = ({ fsyncMs, answerMs }: Pace, limitMs: number): boolean => Math.max(fsyncMs, answerMs) >= limitMs;

/** Null: it stays. */
export const planHandOver = (view: LeaderView): HandOver | null =>
  leaveByDuty(view) ?? leaveAsSlow(view) ?? leaveToPreferred(view);

const leaveByDuty = ({ self, members }: LeaderView): HandOver | null => {
  const successor = chooseSuccessor(members);
  if (successor === null || reluctanceOf(self) <= Math.max(0, reluctanceOf(successor))) return null;
  return {
    to: null,
    reason: self.leadership === 'never' ? `${self.name} is a witness` : `${self.name} is in maintenance mode`,
    wasSlow: false,
  };
};

const leaveAsSlow = (view: LeaderView): HandOver | null => {
  const { self, members, duties, nowMs, ownPaces, paces } = view;
  if (ownPaces.length < SLOW_LOOKS || duties.slow.some(({ atMs }) => nowMs - atMs < COOL_DOWN_MS)) return null;
  const ownMs = Math.min(...ownPaces.map(worstOf));
  const quick = members.filter((member) => {
    const pace = paces.get(member.id);
    return (
      pace !== undefined && worstOf(pace) * CLEARLY <= ownMs && reluctanceOf(member) <= 0 && !wasSlow(view, member)
    );
  });
  const successor = chooseSuccessor(quick);
  const own = ownPaces.at(-1);
  const other = paces.get(successor?.id ?? '');
  if (successor === null || own === undefined || other === undefined) return null;
  const times = `fsync latency ${ms(own.fsyncMs)} and etcd latency ${ms(own.answerMs)}`;
  return {
    to: successor.id,
    reason: `${self.name} is slow: ${times}, compared with ${ms(other.fsyncMs)} and ${ms(other.answerMs)} on ${successor.name}`,
    wasSlow: true,
  };
};

const leaveToPreferred = (view: LeaderView): HandOver | null => {
  const preferred = view.members.find(
    (member) => reluctanceOf(member) < 0 && member.role === 'voter' && member.phase === 'ready' && !member.isLeader,
  );
  if (preferred === undefined || view.preferredSteadyMs < PREFERRED_STEADY_MS || wasSlow(view, preferred)) return null;
  return { to: preferred.id, reason: `${preferred.name} is the preferred leader`, wasSlow: false };
};

const wasSlow = ({ duties, nowMs }: LeaderView, { name }: Member): boolean =>
  duties.slow.some((one) => one.name === name && nowMs - one.atMs < SLOW_REMEMBERED_MS);
const worstOf = ({ fsyncMs, answerMs }: Pace): number => Math.max(fsyncMs, answerMs);
const ms = (figure: number): string => `${figure < 10 ? figure.toFixed(1) : Math.round(figure)} ms`;
