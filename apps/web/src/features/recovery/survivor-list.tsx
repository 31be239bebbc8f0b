import type { RecoveryPlanOutput, Survivor } from '@quorate/core/api/recovery';
import { memberLabel } from '../../components/member-label';
import { TimeText } from '../../components/time-text';
import { formatCount } from '../../lib/format';
import { Fact } from '../../ui/fact';
import { ToneMark } from '../../ui/tone-mark';
import { describeSurvivor } from './describe-recovery';

/** Every member: whether it answers, and how far its log goes. */
export const SurvivorList = ({ plan }: { readonly plan: RecoveryPlanOutput }) => (
  <ul
    aria-label="Replica status"
    className="grid grid-cols-1 gap-px overflow-hidden rounded-lg border border-line bg-line md:grid-cols-2 xl:grid-cols-3"
  >
    {plan.members.map((survivor) => (
      <SurvivorItem key={survivor.id} survivor={survivor} plan={plan} />
    ))}
  </ul>
);

const SurvivorItem = ({ survivor, plan }: { readonly survivor: Survivor; readonly plan: RecoveryPlanOutput }) => {
  const { report, answersAt, role } = survivor;
  const look = describeSurvivor(survivor, plan);
  const behind = plan.survivors.find(({ memberId }) => memberId === survivor.id)?.entriesBehind ?? null;
  return (
    <li aria-label={memberLabel(survivor)} className="flex min-w-0 flex-col gap-2.5 bg-surface px-4 py-3">
      <div className="flex items-start justify-between gap-3">
        <span className="min-w-0 font-semibold wrap-anywhere">
          {memberLabel(survivor)}
          {role !== 'voter' && <span className="font-normal text-soft"> ({role})</span>}
        </span>
        <ToneMark tone={look.tone} pill>
          {look.words}
        </ToneMark>
      </div>
      {look.detail !== null && <p className="text-soft wrap-anywhere">{look.detail}</p>}
      {answersAt.length > 0 && look.tone === 'critical' && (
        <p className="font-mono text-xs text-soft wrap-anywhere">{answersAt.join(' ')}</p>
      )}
      {report === null ? (
        <p className="text-soft">The state of this replica's data is unknown.</p>
      ) : (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2 tabular-nums">
          <Fact name="Last log term and index">
            {report.lastTerm}, {formatCount(report.lastIndex)}
          </Fact>
          <Fact name="Log entries behind">{behind === null || behind === '0' ? '0' : formatCount(behind)}</Fact>
          <Fact name="Last write">
            <TimeText at={new Date(report.lastWriteAtMs).toISOString()} />
          </Fact>
          <Fact name="Commit index">{formatCount(report.commitIndex)}</Fact>
        </dl>
      )}
    </li>
  );
};
