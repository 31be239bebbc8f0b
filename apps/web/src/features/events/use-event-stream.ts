'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useEffect, useReducer, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { withMessage } from './event-feed';

/** Before a stream that was refused is opened again. */
const REOPEN_AFTER_MS = 5_000;

export type EventStream = {
  /** What it has brought, newest first. */
  readonly events: readonly QuorateEvent[];
  readonly isLive: boolean;
  /** Why it was refused; null while it runs or looks for another replica by itself. */
  readonly error: unknown;
};

/**
 * The events as they happen. Moves to another replica by itself and goes on there behind the last event it has seen; when it cannot (what was missed is
 * forgotten), `onGap` is called: pages that were read before may then lack some.
 */
export const useEventStream = (onGap: () => void): EventStream => {
  const api = useApi();
  const [events, setEvents] = useState<readonly QuorateEvent[]>([]);
  const [isLive, setIsLive] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const [attempt, openAgain] = useReducer((count: number) => count + 1, 0);
  const lastId = useRef<string | null>(null);
  const gap = useRef(onGap);
  gap.current = onGap;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `attempt` opens it anew
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const end = (): void => {
      setIsLive(false);
      timer = setTimeout(openAgain, REOPEN_AFTER_MS);
    };
    const subscription = api.events.watch.subscribe(
      lastId.current === null ? undefined : { lastEventId: lastId.current },
      {
        onData: ({ id, data }) => {
          if (data.kind === 'reset' && lastId.current !== null) gap.current();
          lastId.current = id;
          setEvents((known) => withMessage(known, data));
          setError(null);
          setIsLive(true);
        },
        onConnectionStateChange: ({ state, error: cause }) => {
          if (state === 'connecting' && cause) setIsLive(false);
          if (state === 'pending') setIsLive(true);
        },
        onError: (thrown) => {
          setError(thrown);
          end();
        },
        onComplete: end,
      },
    );
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [api, attempt]);
  return { events, isLive, error };
};
