import type { JobLogLine } from '@quorate/core/api/job-log';
import { ArrowDownToLine, Pause } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { formatClock, formatCount, formatPlural } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { formatLogText } from './log-lines';
import { useJobLog } from './use-job-log';

type JobLogProps = {
  readonly id: string;
  readonly restartKey: string;
  readonly isFinished: boolean;
  readonly onFinished: () => void;
};

/** Streams a job's log and scrolls to new lines. While the log is paused, new lines are received but not displayed. */
export const JobLog = ({ id, restartKey, isFinished, onFinished }: JobLogProps) => {
  const { readBlockedReason } = usePageContext();
  const { view, isLoaded, failure } = useJobLog(id, { restartKey, onFinished });
  const [pausedAtSeq, setPausedAtSeq] = useState<number | null>(null);
  const visibleLines = pausedAtSeq === null ? view.lines : view.lines.filter(({ seq }) => seq <= pausedAtSeq);
  const pendingCount = view.lines.length - visibleLines.length;
  const lastSeq = view.lines.at(-1)?.seq ?? 0;
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <span role="status" aria-label="Log status" className="text-xs">
          <StatusLabel tone={isFinished || pausedAtSeq !== null ? 'neutral' : 'ok'}>
            {isFinished ? 'Complete' : pausedAtSeq === null ? 'Live' : 'Paused'}
          </StatusLabel>
          {pendingCount > 0 && (
            <span className="pl-2 text-soft">{formatPlural(pendingCount, 'new line')} available</span>
          )}
        </span>
        <div className="ml-auto flex items-center gap-1">
          {(!isFinished || pausedAtSeq !== null) && (
            <Button
              size="small"
              icon={pausedAtSeq === null ? Pause : ArrowDownToLine}
              onClick={() => setPausedAtSeq(pausedAtSeq === null ? lastSeq : null)}
            >
              {pausedAtSeq === null ? 'Pause' : 'Follow'}
            </Button>
          )}
          {view.lines.length > 0 && <CopyButton text={formatLogText(view.lines)} description="log" />}
        </div>
      </div>
      {failure && (
        <FailureNotice
          tone="warning"
          hint={readBlockedReason}
          failure={failure}
          errorTitle="Failed to load the job log"
        />
      )}
      {!isLoaded && failure === null && <Skeleton className="h-24" />}
      {isLoaded && <LogBox lines={visibleLines} dropped={view.dropped} isFinished={isFinished} />}
    </div>
  );
};

type LogBoxProps = { readonly lines: readonly JobLogLine[]; readonly dropped: number; readonly isFinished: boolean };

const LogBox = ({ lines, dropped, isFinished }: LogBoxProps) => {
  const zone = usePreference(timeZonePreference);
  const container = useRef<HTMLElement>(null);
  const isAtEnd = useRef(true);
  // Scroll to the new lines only if the user was already at the bottom.
  // biome-ignore lint/correctness/useExhaustiveDependencies: the effect must run for every new line
  useEffect(() => {
    if (isAtEnd.current && container.current) container.current.scrollTop = container.current.scrollHeight;
  }, [lines]);
  if (lines.length === 0)
    return <p className="text-soft">{isFinished ? 'The job produced no log output.' : 'No log output yet.'}</p>;
  return (
    <section
      ref={container}
      aria-label="Log output"
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable with the keyboard
      tabIndex={0}
      onScroll={({ currentTarget: { scrollTop, clientHeight, scrollHeight } }) => {
        isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 8;
      }}
      className="max-h-80 overflow-y-auto rounded-md border border-line bg-raised py-2 font-mono text-xs leading-5"
    >
      {dropped > 0 && (
        <p className="px-3 pb-1 text-faint italic">{formatCount(dropped)} earlier lines were truncated</p>
      )}
      <ol>
        {lines.map((line, index) => (
          <li key={line.seq}>
            {line.attempt !== lines[index - 1]?.attempt && (
              <p className="px-3 pt-1 font-sans font-medium text-faint first:pt-0">Attempt {line.attempt}</p>
            )}
            <LogLine line={line} clock={formatClock(Date.parse(line.at), zone)} />
          </li>
        ))}
      </ol>
    </section>
  );
};

const LogLine = ({ line, clock }: { readonly line: JobLogLine; readonly clock: string }) => (
  <p className="flex gap-2.5 px-3 hover:bg-surface">
    <span className="shrink-0 text-faint tabular-nums">{clock}</span>
    {line.stream === 'err' && <span className="shrink-0 font-semibold text-warning">stderr</span>}
    <span className={`min-w-0 whitespace-pre-wrap wrap-anywhere ${line.stream === 'note' ? 'text-soft italic' : ''}`}>
      {line.text === '' ? ' ' : line.text}
    </span>
  </p>
);
