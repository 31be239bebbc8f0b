'use client';

import type { JobLogLine } from '@quorate/core/api/job-log';
import { ArrowDownToLine, Pause } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { formatClock, formatCount, formatPlural } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { logText } from './log-lines';
import { useJobLog } from './use-job-log';

type JobLogProps = {
  readonly id: string;
  readonly epoch: string;
  readonly isOver: boolean;
  readonly onOver: () => void;
};

/** What a job says, as it says it. Following scrolls along; pausing holds new lines back. */
export const JobLog = ({ id, epoch, isOver, onOver }: JobLogProps) => {
  const { readObstacle } = useFrame();
  const { view, isRead, failure } = useJobLog(id, { epoch, onOver });
  const [heldSeq, setHeldSeq] = useState<number | null>(null);
  const shown = heldSeq === null ? view.lines : view.lines.filter(({ seq }) => seq <= heldSeq);
  const waiting = view.lines.length - shown.length;
  const newest = view.lines.at(-1)?.seq ?? 0;
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <span role="status" aria-label="Log status" className="text-xs">
          <ToneMark tone={isOver || heldSeq !== null ? 'neutral' : 'ok'}>
            {isOver ? 'Complete' : heldSeq === null ? 'Live' : 'Paused'}
          </ToneMark>
          {waiting > 0 && <span className="pl-2 text-soft">{formatPlural(waiting, 'new line')} available</span>}
        </span>
        <div className="ml-auto flex items-center gap-1">
          {(!isOver || heldSeq !== null) && (
            <Button
              size="small"
              icon={heldSeq === null ? Pause : ArrowDownToLine}
              onClick={() => setHeldSeq(heldSeq === null ? newest : null)}
            >
              {heldSeq === null ? 'Pause' : 'Follow'}
            </Button>
          )}
          {view.lines.length > 0 && <CopyButton text={logText(view.lines)} what="log" />}
        </div>
      </div>
      {failure && (
        <FailureNotice tone="warning" hint={readObstacle} failure={failure} what="Failed to load the job log" />
      )}
      {!isRead && failure === null && <Skeleton className="h-24" />}
      {isRead && <LogBox lines={shown} dropped={view.dropped} isOver={isOver} />}
    </div>
  );
};

type LogBoxProps = { readonly lines: readonly JobLogLine[]; readonly dropped: number; readonly isOver: boolean };

const LogBox = ({ lines, dropped, isOver }: LogBoxProps) => {
  const zone = usePreference(timeZonePreference);
  const box = useRef<HTMLElement>(null);
  const isAtEnd = useRef(true);
  // Stays at the end only for a reader who is there.
  // biome-ignore lint/correctness/useExhaustiveDependencies: with every new line
  useEffect(() => {
    if (isAtEnd.current && box.current) box.current.scrollTop = box.current.scrollHeight;
  }, [lines]);
  if (lines.length === 0)
    return <p className="text-soft">{isOver ? 'The job produced no log output.' : 'No log output yet.'}</p>;
  return (
    <section
      ref={box}
      aria-label="Log output"
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard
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
