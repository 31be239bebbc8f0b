'use client';

import type { RestoreReview } from '@quorate/core/cluster-backups/restore/review';
import { describeChangeCounts, describeReviewState } from '@quorate/core/cluster-backups/restore/review-text';
import { Check } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ChangeList } from './change-list';

type ReviewProps = { readonly review: RestoreReview };

/** Shows what the latest restore or undo has changed, and lets an administrator accept it. */
export const ReviewPanel = ({ review }: ReviewProps) => {
  const { disabledReasonFor } = usePageContext();
  const [isConfirming, setIsConfirming] = useState(false);
  const isPending = review.state === 'pending';
  const list = <ChangeList key={`${review.id} ${review.counts.total}`} summary={review} source={{}} />;
  return (
    <Panel
      title="Changes of the latest restore"
      note={<RelativeTime at={review.createdAt} />}
      actions={
        isPending && (
          <Button
            size="small"
            icon={Check}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => setIsConfirming(true)}
          >
            Accept changes…
          </Button>
        )
      }
    >
      <div className="flex flex-col gap-3">
        <p role="status" className="flex flex-wrap items-center gap-x-3 gap-y-1">
          {isPending && (
            <StatusLabel tone="warning" pill>
              Waiting for acceptance
            </StatusLabel>
          )}
          <span>{describeReviewState(review)}</span>
        </p>
        {isPending ? (
          list
        ) : (
          <details>
            <summary className="cursor-pointer text-soft">List of changes</summary>
            <div className="pt-2">{list}</div>
          </details>
        )}
      </div>
      {isConfirming && isPending && <AcceptDialog review={review} onClose={() => setIsConfirming(false)} />}
    </Panel>
  );
};

const AcceptDialog = ({ review, onClose }: ReviewProps & { readonly onClose: () => void }) => {
  return (
    <ConfirmDialog
      title="Accept the changes?"
      verb="Accept changes"
      icon={Check}
      variant="primary"
      rule="admin"
      request={(api) => api.restore.accept.mutate}
      input={{ id: review.id }}
      refresh={(trpc) => [trpc.restore.status.queryFilter()]}
      errorTitle="Failed to accept the changes"
      onClose={onClose}
    >
      <p>{describeChangeCounts(review)}</p>
      <p>
        Nodes will replace their last filters with the current security groups, network rules and load balancers.
        Correct any rule that must not change before you accept.
      </p>
    </ConfirmDialog>
  );
};
