'use client';

import type { VmSummary } from '@quorate/core/api/vm-summary';
import { ListChecks, LoaderCircle } from 'lucide-react';
import { useId, useRef, useState } from 'react';
import { LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { useVmSummary } from '../../lib/compute-queries';
import { formatCount } from '../../lib/format';
import { describeRunningJob } from './describe-vm';

/**
 * The header button with the number of running VM tasks. It opens the list of these tasks in a native popover. A phone
 * shows the button only while a task is running, because the header has little space.
 */
export const RunningTasks = () => {
  const query = useVmSummary();
  const summary = query.isError || !query.isEnabled ? undefined : query.data;
  const count = summary?.taskCount ?? 0;
  const id = useId();
  const popup = useRef<HTMLDivElement>(null);
  const [isOpen, setIsOpen] = useState(false);
  const close = (): void => popup.current?.hidePopover();
  return (
    <>
      <button
        type="button"
        popoverTarget={id}
        aria-haspopup="dialog"
        aria-label={summary ? `Tasks: ${formatCount(count)} running` : 'Tasks'}
        className={`flex h-8 shrink-0 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-soft hover:bg-raised hover:text-ink ${count === 0 ? 'max-sm:hidden' : ''}`}
      >
        {count === 0 ? (
          <ListChecks aria-hidden className="size-4 shrink-0" />
        ) : (
          <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
        )}
        <span className="max-md:hidden">Tasks</span>
        {count > 0 && <span className="font-semibold text-ink tabular-nums max-sm:hidden">{formatCount(count)}</span>}
      </button>
      <div
        ref={popup}
        id={id}
        popover="auto"
        role="dialog"
        aria-label="Running VM tasks"
        onBeforeToggle={({ newState }) => setIsOpen(newState === 'open')}
        className="fixed inset-auto top-13 right-4 m-0 max-h-[70dvh] w-96 max-w-[calc(100vw-2rem)] overflow-y-auto rounded-xl border border-line bg-surface p-0 text-ink shadow-float"
      >
        {isOpen && (
          <>
            {summary ? (
              <TaskList summary={summary} onNavigate={close} />
            ) : (
              <p className="px-4 py-3 text-soft">{query.isLoading ? 'Loading…' : 'The tasks cannot be loaded now.'}</p>
            )}
            <p className="border-t border-line px-4 py-3">
              <PageLink href="/jobs?phase=running" onClick={close} className={LINK_CLASSES}>
                View all running jobs
              </PageLink>
            </p>
          </>
        )}
      </div>
    </>
  );
};

type TaskListProps = { readonly summary: VmSummary; readonly onNavigate: () => void };

const TaskList = ({ summary: { tasks, taskCount }, onNavigate }: TaskListProps) => {
  if (taskCount === 0) return <p className="px-4 py-3 text-soft">No VM tasks are running.</p>;
  return (
    <ul className="divide-y divide-line">
      {tasks.map(({ name, node, jobId, kind }) => (
        <li key={name} className="flex items-center justify-between gap-3 px-4 py-2">
          <span className="min-w-0 wrap-anywhere">
            <PageLink href={vmPagePath(name)} onClick={onNavigate} className={LINK_CLASSES}>
              {name}
            </PageLink>{' '}
            <span className="block text-xs text-soft">
              {describeRunningJob(kind)} (node {node})
            </span>
          </span>
          {jobId !== null && (
            <PageLink
              href={`/jobs?id=${jobId}`}
              aria-label={`View job of ${name}`}
              onClick={onNavigate}
              className="shrink-0 rounded-sm py-1 text-xs text-soft underline underline-offset-4"
            >
              View job
            </PageLink>
          )}
        </li>
      ))}
      {taskCount > tasks.length && (
        <li className="px-4 py-2 text-xs text-soft">and {formatCount(taskCount - tasks.length)} more</li>
      )}
    </ul>
  );
};
