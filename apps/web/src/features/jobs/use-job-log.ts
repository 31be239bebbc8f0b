import { useEffect, useReducer, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { appendLogMessage, emptyLog, type LogView } from './log-lines';

/** The delay before a failed stream is reopened. */
const REOPEN_AFTER_MS = 5_000;

export type JobLog = {
  readonly view: LogView;
  /** True after the first message has arrived. */
  readonly isLoaded: boolean;
  readonly failure: ApiFailure | null;
};

/**
 * Streams a job's log. After a failover to another replica, the stream resumes after the last received line. The stream
 * closes when the job finishes, and reopens when `restartKey` changes, for example because the job was retried.
 */
export const useJobLog = (
  id: string,
  { restartKey, onFinished }: { readonly restartKey: string; readonly onFinished: () => void },
): JobLog => {
  const { jobs } = useApi();
  const [view, setView] = useState(emptyLog);
  const [isLoaded, setIsLoaded] = useState(false);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  const [attempt, reopen] = useReducer((count: number) => count + 1, 0);
  const lastSeq = useRef(0);
  const onFinishedRef = useRef(onFinished);
  onFinishedRef.current = onFinished;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `attempt` and `restartKey` reopen the stream
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const subscription = jobs.watchLog.subscribe(
      { id, ...(lastSeq.current === 0 ? {} : { lastEventId: String(lastSeq.current) }) },
      {
        onData: ({ data }) => {
          lastSeq.current = Math.max(lastSeq.current, data.lines.at(-1)?.seq ?? 0);
          setView((previous) => appendLogMessage(previous, data));
          setIsLoaded(true);
          setFailure(null);
          if (data.isFinished) {
            subscription.unsubscribe();
            onFinishedRef.current();
          }
        },
        onError: (error) => {
          setFailure(toApiFailure(error));
          timer = setTimeout(reopen, REOPEN_AFTER_MS);
        },
      },
    );
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [jobs, id, attempt, restartKey]);
  return { view, isLoaded, failure };
};
