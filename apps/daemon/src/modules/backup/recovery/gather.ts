/** What is left of a cluster without quorum, as one survivor sees it, and what follows from that for going on alone. */
import type { RecoveryPlanOutput, RecoveryReport, Survivor } from '@quorate/core/api/recovery';
import { AppError } from '@quorate/core/errors/app-error';
import { planRecovery } from '@quorate/core/recovery/recovery-plan';
import type { SurvivorReport } from '@quorate/core/recovery/survivor-report';

/** A member beside this one. */
export type Other = Omit<Survivor, 'isSelf'> & { readonly replicaUrl: string | null };

export type Gathered = {
  readonly own: SurvivorReport;
  readonly others: readonly Other[];
  readonly usedGeneration: number;
};

/** Whether it runs, and would stop for this one. */
const standsAside = (own: SurvivorReport) => (other: Other) =>
  other.report !== null &&
  other.refusal === null &&
  other.report.generation === own.generation &&
  other.report.clusterId === own.clusterId;

/** Those that run, and are asked to stop. */
export const whoStandsAside = ({ own, others }: Gathered): Other[] => others.filter(standsAside(own));

export const listMembers = ({ own, others }: Gathered): RecoveryReport => ({
  members: [
    {
      id: own.memberId,
      name: own.memberName,
      isSelf: true,
      role: own.members.find(({ id }) => id === own.memberId)?.role ?? 'voter',
      report: own,
      answersAt: [],
      generation: own.generation,
      refusal: null,
    },
    ...others.map(({ replicaUrl: _, ...other }) => ({ ...other, isSelf: false })),
  ],
});

/** The plan of `quorated recover plan`, but that those who stand aside by themselves are in nobody's way. */
export const planFrom = (gathered: Gathered): RecoveryPlanOutput => {
  const { own, others, usedGeneration } = gathered;
  const aside = new Set(whoStandsAside(gathered));
  const plan = planRecovery({
    own,
    reports: others.flatMap(({ report }) => (report === null ? [] : [report])),
    others: others.map((other) => (aside.has(other) ? { ...other, answersAt: [] } : other)),
    usedGeneration,
  });
  return {
    ...plan,
    members: listMembers(gathered).members,
    survivors: plan.survivors.map((one) => ({ ...one, members: [...one.members] })),
    missing: [...plan.missing],
    losses: [...plan.losses],
    blockers: [...plan.blockers],
    replicasToStop: [...aside].map(({ name, id }) => name || id),
  };
};

/** Throws RECOVERY_REFUSED for what is in the way and was not accepted, CONFIRMATION_REQUIRED. */
export const refuseBlocked = (
  plan: RecoveryPlanOutput,
  { confirm, acceptLoss }: { readonly confirm: string; readonly acceptLoss: boolean },
): void => {
  const blockers = plan.blockers.filter(({ canAccept }) => !(canAccept && acceptLoss));
  if (blockers.length > 0)
    throw new AppError('RECOVERY_REFUSED', {
      message: blockers.map(({ text }) => text).join('; '),
      hint: `${blockers.map(({ fix }) => fix).join(' ')}${blockers.every(({ canAccept }) => canAccept) ? ' Alternatively, set "acceptLoss" to accept the data loss.' : ''}`,
      data: { blockers },
    });
  refuseUnconfirmed(confirm, plan.confirmation);
};

/** Throws CONFIRMATION_REQUIRED. */
export const refuseUnconfirmed = (typed: string, word: string): void => {
  if (typed.trim() === word) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message:
      typed === ''
        ? 'this operation requires confirmation'
        : `${JSON.stringify(typed)} is not the expected confirmation text`,
    hint: `Review the consequences, then send "confirm": ${JSON.stringify(word)}.`,
    data: { confirmation: word },
  });
};
