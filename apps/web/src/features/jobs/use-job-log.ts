'use client';

import { useEffect, useReducer, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { type ApiFailure, readFailure } from '../../lib/api-failure';
import { emptyLog, type LogView, withLines } from './log-lines';

/** Before a stream that was refused is opened again. */
const REOPEN_AFTER_MS = 5_000;

export type JobLog = {
  readonly view: LogView;
  /** The first message has come. */
  readonly isRead: boolean;
  readonly failure: ApiFailure | null;
};

/**
 * The log of a job as it is written. Moves to another replica by itself and goes on behind the last line; ends when the job is over, and begins again
 * when `epoch` changes: somebody has retried it.
 */
export const useJobLog = (
  id: string,
  { epoch, onOver }: { readonly epoch: string; readonly onOver: () => void },
): JobLog => {
  const { jobs } = useApi();
  const [view, setView] = useState(emptyLog);
  const [isRead, setIsRead] = useState(false);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  const [attempt, openAgain] = useReducer((count: number) => count + 1, 0);
  const lastSeq = useRef(0);
  const over = useRef(onOver);
  over.current = onOver;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `attempt` and `epoch` open it anew
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const subscription = jobs.watchLog.subscribe(
      { id, ...(lastSeq.current === 0 ? {} : { lastEventId: String(lastSeq.current) }) },
      {
        onData: ({ data }) => {
          lastSeq.current = Math.max(lastSeq.current, data.lines.at(-1)?.seq ?? 0);
          setView((known) => withLines(known, data));
          setIsRead(true);
          setFailure(null);
          if (data.isOver) {
            subscription.unsubscribe();
            over.current();
          }
        },
        onError: (error) => {
          setFailure(readFailure(error));
          timer = setTimeout(openAgain, REOPEN_AFTER_MS);
        },
      },
    );
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [jobs, id, attempt, epoch]);
  return { view, isRead, failure };
};
