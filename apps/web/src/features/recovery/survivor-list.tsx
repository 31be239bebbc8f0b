import type { RecoveryPlanOutput, Survivor } from '@quorate/core/api/recovery';
import { memberLabel } from '../../components/member-label';
import { TimeText } from '../../components/time-text';
import { formatCount } from '../../lib/format';
import { Fact } from '../../ui/fact';
import { StatusLabel } from '../../ui/status-label';
import { describeSurvivor } from './describe-recovery';

/** Lists every member for the quorum recovery wizard, with its reachability and the position of its Raft log. */
export const SurvivorList = ({ plan }: { readonly plan: RecoveryPlanOutput }) => (
  <ul
    aria-label="Host status"
    className="grid grid-cols-1 gap-px overflow-hidden rounded-lg border border-line bg-line md:grid-cols-2 xl:grid-cols-3"
  >
    {plan.members.map((survivor) => (
      <SurvivorItem key={survivor.id} survivor={survivor} plan={plan} />
    ))}
  </ul>
);

const SurvivorItem = ({ survivor, plan }: { readonly survivor: Survivor; readonly plan: RecoveryPlanOutput }) => {
  const { report, reachableAddresses, role } = survivor;
  const description = describeSurvivor(survivor, plan);
  const entriesBehind = plan.survivors.find(({ memberId }) => memberId === survivor.id)?.entriesBehind ?? null;
  return (
    <li aria-label={memberLabel(survivor)} className="flex min-w-0 flex-col gap-2.5 bg-surface px-4 py-3">
      <div className="flex items-start justify-between gap-3">
        <span className="min-w-0 font-semibold wrap-anywhere">
          {memberLabel(survivor)}
          {role !== 'voter' && <span className="font-normal text-soft"> ({role})</span>}
        </span>
        <StatusLabel tone={description.tone} pill>
          {description.label}
        </StatusLabel>
      </div>
      {description.detail !== null && <p className="text-soft wrap-anywhere">{description.detail}</p>}
      {reachableAddresses.length > 0 && description.tone === 'critical' && (
        <p className="font-mono text-xs text-soft wrap-anywhere">{reachableAddresses.join(' ')}</p>
      )}
      {report === null ? (
        <p className="text-soft">The state of this host's data is unknown.</p>
      ) : (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2 tabular-nums">
          <Fact name="Last log term and index">
            {report.lastTerm}, {formatCount(report.lastIndex)}
          </Fact>
          <Fact name="Log entries behind">
            {entriesBehind === null || entriesBehind === '0' ? '0' : formatCount(entriesBehind)}
          </Fact>
          <Fact name="Last write">
            <TimeText at={new Date(report.lastWriteAtMs).toISOString()} />
          </Fact>
          <Fact name="Commit index">{formatCount(report.commitIndex)}</Fact>
        </dl>
      )}
    </li>
  );
};
