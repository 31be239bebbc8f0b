'use client';

import { useState } from 'react';
import { LINK_CLASSES } from '../../../components/compute-components';
import { PageLink } from '../../../components/page-link';
import { RelativeTime } from '../../../components/time-text';
import { useApi } from '../../../lib/api-context';
import { useComputeMutation } from '../../../lib/compute-queries';
import { Button } from '../../../ui/button';
import { ProgressBar } from '../../../ui/progress-bar';
import type { TaskItem } from './task-items';

type TaskRowProps = { readonly item: TaskItem; readonly onNavigate: () => void; readonly onDismiss: () => void };

/** One operation in the task list, with its progress or the reason why it failed. */
export const TaskRow = ({ item, onNavigate, onDismiss }: TaskRowProps) => {
  const { title, isFailed, subject, detail, percent = null, at, job } = item;
  const label = subject === null ? title : `${title}: ${subject.name}`;
  return (
    <li aria-label={label} className="flex flex-col gap-1 px-4 py-2.5 wrap-anywhere">
      <div className="flex items-baseline justify-between gap-3">
        <p className="min-w-0">
          <span className={`mr-1 font-medium ${isFailed ? 'text-critical' : ''}`}>{title}</span>{' '}
          {subject?.href ? (
            <PageLink href={subject.href} onClick={onNavigate} className={LINK_CLASSES}>
              {subject.name}
            </PageLink>
          ) : (
            subject?.name
          )}
        </p>
        {!isFailed && percent !== null && (
          <span className="shrink-0 text-xs text-soft tabular-nums">{Math.floor(percent)}%</span>
        )}
      </div>
      {!isFailed && percent !== null && <ProgressBar label={label} percent={percent} />}
      {detail !== null && <p className="text-xs text-soft">{detail}</p>}
      <div className="flex flex-wrap items-center gap-x-3 text-xs text-soft empty:hidden">
        {at !== undefined && <RelativeTime at={at} />}
        {job && (
          <PageLink
            href={`/jobs?id=${job.id}`}
            onClick={onNavigate}
            className="rounded-sm py-1 underline underline-offset-4"
          >
            View job
          </PageLink>
        )}
        {job?.canCancel && <CancelJob id={job.id} />}
        {isFailed && (
          <span className="ml-auto">
            <Button size="small" variant="quiet" onClick={onDismiss}>
              Dismiss
            </Button>
          </span>
        )}
      </div>
    </li>
  );
};

/** Cancels a job after a second click, because the rows can move under the pointer. */
const CancelJob = ({ id }: { readonly id: string }) => {
  const api = useApi();
  const [isConfirming, setIsConfirming] = useState(false);
  const cancel = useComputeMutation({
    run: (_input: undefined, idempotency) => api.jobs.cancel.mutate({ id }, idempotency),
  });
  return (
    <>
      <span className="ml-auto">
        <Button
          size="small"
          variant={isConfirming ? 'danger' : 'quiet'}
          busy={cancel.isPending}
          onBlur={() => setIsConfirming(false)}
          onClick={() => {
            if (isConfirming) cancel.mutate(undefined);
            setIsConfirming(!isConfirming);
          }}
        >
          {isConfirming ? 'Confirm cancellation' : 'Cancel job'}
        </Button>
      </span>
      {cancel.failure && (
        <p role="alert" className="basis-full text-critical">
          {cancel.failure.message}
        </p>
      )}
    </>
  );
};
