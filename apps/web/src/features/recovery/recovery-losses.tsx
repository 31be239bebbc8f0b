// The "Review possible data loss" step of the quorum recovery wizard.

import type { RecoveryPlanOutput } from '@quorate/core/api/recovery';
import { CheckList } from '../../components/check-list';
import { TextWithTimes } from '../../components/text-with-times';
import { capitalizeSentence, formatList } from '../../lib/format';
import { Notice } from '../../ui/notice';

/**
 * Shows which acknowledged writes the recovery could lose according to the Raft rules, which replicas will be stopped,
 * and any blocking issues.
 */
export const RecoveryLosses = ({ plan }: { readonly plan: RecoveryPlanOutput }) => (
  <>
    {plan.losses.length === 0 ? (
      <Notice tone="ok" title="No acknowledged writes will be lost">
        <p className="text-soft">The missing voters could not have committed a write without the surviving hosts.</p>
      </Notice>
    ) : (
      <Notice tone="warning" title="Possible data loss">
        {plan.losses.map((loss) => (
          <p key={loss} className="wrap-anywhere">
            <TextWithTimes text={capitalizeSentence(loss)} />
          </p>
        ))}
        <p className="text-soft">All writes that {plan.memberName} has are preserved.</p>
      </Notice>
    )}
    {plan.replicasToStop.length > 0 && (
      <Notice tone="warning" title={`${formatList(plan.replicasToStop)} will be stopped`}>
        <p className="text-soft">
          Each of these hosts confirms that there is no quorum before it stops. Its data will be moved to the set-aside
          directory. After the recovery, join each host to the cluster again.
        </p>
      </Notice>
    )}
    {plan.pauseWarning !== null && (
      <Notice tone="warning" title="Running VMs can be paused">
        <p className="wrap-anywhere">{capitalizeSentence(plan.pauseWarning)}</p>
      </Notice>
    )}
    {plan.blockers.length > 0 && (
      <Notice tone="critical" title="Blocking issues">
        <CheckList label="Blocking issues" checks={plan.blockers} />
      </Notice>
    )}
  </>
);

/** Shows the possible data loss that was accepted when the recovery was confirmed. */
export const ConfirmedLosses = ({ losses }: { readonly losses: readonly string[] }) =>
  losses.length === 0 ? (
    <p className="text-soft">No acknowledged writes were lost.</p>
  ) : (
    <Notice tone="warning" title="Accepted risk of data loss">
      {losses.map((loss) => (
        <p key={loss} className="wrap-anywhere">
          <TextWithTimes text={capitalizeSentence(loss)} />
        </p>
      ))}
    </Notice>
  );
