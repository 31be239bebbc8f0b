import type { QuorateEvent } from '@quorate/core/events/event';
import { useEffect, useReducer, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { applyMessage } from './event-feed';

/** The delay before a rejected stream is reopened. */
const REOPEN_AFTER_MS = 5_000;

export type EventStream = {
  /** The events received so far, newest first. */
  readonly events: readonly QuorateEvent[];
  readonly isLive: boolean;
  /** The error that ended the stream, or null while it is running or failing over. */
  readonly error: unknown;
};

/**
 * Subscribes to the new events of one project, or of all projects.
 * After a failover, the stream resumes after the last received event. If the server cannot
 * resume there, `onGap` is called, because the pages loaded earlier may be missing events.
 */
export const useEventStream = (onGap: () => void, project?: string): EventStream => {
  const api = useApi();
  const [events, setEvents] = useState<readonly QuorateEvent[]>([]);
  const [isLive, setIsLive] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const [attempt, reopen] = useReducer((count: number) => count + 1, 0);
  const lastId = useRef<string | null>(null);
  const onGapRef = useRef(onGap);
  onGapRef.current = onGap;
  // biome-ignore lint/correctness/useExhaustiveDependencies: incrementing `attempt` reopens the stream
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const scheduleReopen = (): void => {
      setIsLive(false);
      timer = setTimeout(reopen, REOPEN_AFTER_MS);
    };
    const subscription = api.events.watch.subscribe(
      lastId.current === null ? undefined : { lastEventId: lastId.current },
      {
        context: { project },
        onData: ({ id, data }) => {
          if (data.kind === 'reset' && lastId.current !== null) onGapRef.current();
          lastId.current = id;
          setEvents((known) => applyMessage(known, data));
          setError(null);
          setIsLive(true);
        },
        onConnectionStateChange: ({ state, error: cause }) => {
          if (state === 'connecting' && cause) setIsLive(false);
          if (state === 'pending') setIsLive(true);
        },
        onError: (thrown) => {
          setError(thrown);
          scheduleReopen();
        },
        onComplete: scheduleReopen,
      },
    );
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [api, attempt, project]);
  return { events, isLive, error };
};
