/** What the wizard decides from what the replica tells: where it is, and the words for each member. Pure. */
import type { RecoveryPlanOutput, RecoveryStatus, Survivor } from '@quorate/core/api/recovery';
import type { Tone } from '../../ui/tone';

/**
 * `calm`: there is a quorum. `lost`: there is none, and nothing was asked of this loss. `under-way`. `recovered`: this replica is what goes on, and can be
 * taken back or has not grown yet. `taken-back`: the old data are in place again. What was recovered from an earlier loss counts for nothing in the next.
 */
export type RecoveryStage = 'calm' | 'lost' | 'under-way' | 'recovered' | 'taken-back';

export const stageOf = ({ recovery, lostForMs, generation, undoRefusal }: RecoveryStatus): RecoveryStage => {
  if (recovery?.outcome === 'open') return 'under-way';
  const isDone = recovery?.outcome === 'done';
  const isOfThisLoss = lostForMs !== null && recovery?.isPast === false;
  if (
    isDone &&
    recovery.kind === 'recover' &&
    recovery.toGeneration === generation &&
    (undoRefusal === null || isOfThisLoss)
  )
    return 'recovered';
  if (isDone && recovery.kind === 'undo' && isOfThisLoss) return 'taken-back';
  return lostForMs === null ? 'calm' : 'lost';
};

/** Seconds until one may begin; null: that is not what it waits for. */
export const secondsToWait = ({
  lostForMs,
  neededMs,
}: Pick<RecoveryStatus, 'lostForMs' | 'neededMs'>): number | null =>
  lostForMs === null || lostForMs >= neededMs ? null : Math.ceil((neededMs - lostForMs) / 1_000);

export type SurvivorLook = { readonly tone: Tone; readonly words: string; readonly detail: string | null };

/** What is known of a member that may be left. */
export const describeSurvivor = (
  survivor: Survivor,
  plan: Pick<RecoveryPlanOutput, 'fromGeneration' | 'freshest'>,
): SurvivorLook => {
  const { isSelf, report, answersAt, generation, refusal, name } = survivor;
  if (isSelf)
    return {
      tone: 'info',
      words: 'This replica',
      detail: name === plan.freshest ? null : `${plan.freshest} has a more recent Raft log.`,
    };
  if (generation !== null && generation > plan.fromGeneration)
    return {
      tone: 'critical',
      words: `Generation ${generation}`,
      detail: 'The cluster has already been recovered without this replica.',
    };
  if (report !== null && refusal === null)
    return {
      tone: 'warning',
      words: 'Running',
      detail: 'This replica will be stopped and must rejoin after the recovery.',
    };
  if (answersAt.length > 0)
    return {
      tone: 'critical',
      words: 'Reachable',
      detail: refusal ?? 'Stop this replica before you start the recovery.',
    };
  return { tone: 'neutral', words: 'Unreachable', detail: null };
};

/** Why the button cannot be pressed; null: it can. */
export const applyObstacle = (
  status: Pick<RecoveryStatus, 'refusal' | 'lostForMs' | 'neededMs'>,
  {
    plan,
    acceptLoss,
    typed,
  }: { readonly plan: RecoveryPlanOutput; readonly acceptLoss: boolean; readonly typed: string },
): string | null => {
  const wait = secondsToWait(status);
  if (wait !== null) return `Quorum may still return automatically. You can start the recovery in ${wait} s.`;
  if (status.refusal !== null) return `The recovery cannot start: ${status.refusal}.`;
  const blocker = plan.blockers.find(({ canAccept }) => !(canAccept && acceptLoss));
  if (blocker !== undefined) return `The recovery is blocked: ${blocker.text}.`;
  return typed.trim() === plan.confirmation ? null : `Type ${plan.confirmation} to confirm.`;
};
