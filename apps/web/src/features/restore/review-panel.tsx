import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import {
  describeChangeCounts,
  describeReviewState,
  HOLD_EFFECTS,
} from '@quorate/core/cluster-restore/restore/review-text';
import { Check, PowerOff } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ConfirmOffDialog } from '../../components/confirm-off-dialog';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ChangeList, type RollBackSelection } from './change-list';

type ReviewProps = { readonly review: RestoreReview };

/** Shows the review of the latest restore or recovery, and what the hold is waiting for. */
export const ReviewPanel = ({ review }: ReviewProps) => {
  const { disabledReasonFor } = usePageContext();
  const [isConfirming, setIsConfirming] = useState(false);
  const [rollBack, setRollBack] = useState<RollBackSelection['ids']>([]);
  const isPending = review.state === 'pending';
  const canDecide = isPending && review.counts.decisions > 0 && disabledReasonFor('admin') === null;
  const selection = canDecide ? { ids: rollBack, onChange: setRollBack } : undefined;
  const list = (
    <ChangeList key={`${review.id} ${review.counts.total}`} summary={review} source={{}} selection={selection} />
  );
  return (
    <Panel
      title="Review of the latest restore or recovery"
      note={<RelativeTime at={review.createdAt} />}
      actions={
        isPending && (
          <Button
            size="small"
            icon={Check}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => setIsConfirming(true)}
          >
            Accept review…
          </Button>
        )
      }
    >
      <div className="flex flex-col gap-3">
        <p role="status" className="flex flex-wrap items-center gap-x-3 gap-y-1">
          {review.isOnHold && (
            <StatusLabel tone="critical" pill>
              On hold
            </StatusLabel>
          )}
          <span>{review.isOnHold ? HOLD_EFFECTS : String(describeReviewState(review))}</span>
        </p>
        {review.awaitedNodes.length > 0 && <AwaitedNodes names={review.awaitedNodes} />}
        {isPending ? (
          list
        ) : (
          <details>
            <summary className="cursor-pointer text-soft">List of changes</summary>
            <div className="pt-2">{list}</div>
          </details>
        )}
        {canDecide && (
          <Checkbox checked={rollBack === 'all'} onChange={(checked) => setRollBack(checked ? 'all' : [])}>
            Roll back everything that needs a decision
          </Checkbox>
        )}
      </div>
      {isConfirming && isPending && (
        <AcceptDialog review={review} rollBack={rollBack} onClose={() => setIsConfirming(false)} />
      )}
    </Panel>
  );
};

const AwaitedNodes = ({ names }: { readonly names: readonly string[] }) => {
  const { disabledReasonFor } = usePageContext();
  const [confirmed, setConfirmed] = useState<string | null>(null);
  return (
    <Notice tone="warning" title="These hosts have not reported their VMs">
      <p>Reconnect each host, or power it off and confirm that.</p>
      <div className="flex flex-wrap gap-2 pt-1">
        {names.map((name) => (
          <Button
            key={name}
            size="small"
            icon={PowerOff}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => setConfirmed(name)}
          >
            {`Confirm that ${name} is off…`}
          </Button>
        ))}
      </div>
      {confirmed !== null && <ConfirmOffDialog name={confirmed} onClose={() => setConfirmed(null)} />}
    </Notice>
  );
};

type AcceptProps = ReviewProps & { readonly rollBack: RollBackSelection['ids']; readonly onClose: () => void };

const AcceptDialog = ({ review, rollBack, onClose }: AcceptProps) => {
  const rolledBack = rollBack === 'all' ? review.counts.decisions : rollBack.length;
  return (
    <ConfirmDialog
      title="Accept the review?"
      verb="Accept review"
      icon={Check}
      variant="primary"
      rule="admin"
      request={(api) => api.restore.accept.mutate}
      input={{ id: review.id, rollBack: rollBack === 'all' ? rollBack : [...rollBack] }}
      refresh={(trpc) => [trpc.restore.status.queryFilter()]}
      errorTitle="Failed to accept the review"
      onClose={onClose}
    >
      <p>{describeChangeCounts(review)}</p>
      {review.counts.decisions > 0 && (
        <p>{`You roll back ${rolledBack} of ${review.counts.decisions}. The others keep their newer state.`}</p>
      )}
      <p>
        When all hosts have reported, the hold ends. Hosts then apply the recorded network rules, and failover,
        schedules and jobs resume.
      </p>
    </ConfirmDialog>
  );
};
