'use client';

// The hooks with which the VM list and the page of one VM follow `vms.watch`.

import type { ResourceChanges } from '@quorate/core/api/resources';
import type { Vm } from '@quorate/core/api/vms';
import { focusManager } from '@tanstack/react-query';
import { useEffect, useEffectEvent, useReducer, useRef, useState, useSyncExternalStore } from 'react';
import { useApi } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';

/** The delay before a rejected stream is reopened. */
const REOPEN_AFTER_MS = 5_000;

/** Returns a function that schedules `onDue` within a delay. Until `onDue` runs, only the earliest deadline counts. */
export const useDeadline = (onDue: () => void): ((delayMs: number) => void) => {
  const latestOnDue = useRef(onDue);
  latestOnDue.current = onDue;
  const pending = useRef<{ readonly atMs: number; readonly timer: ReturnType<typeof setTimeout> } | null>(null);
  const cancel = (): void => {
    clearTimeout(pending.current?.timer);
    pending.current = null;
  };
  const onUnmount = useEffectEvent(cancel);
  useEffect(() => () => onUnmount(), []);
  return (delayMs) => {
    const atMs = performance.now() + delayMs;
    if (pending.current !== null && pending.current.atMs <= atMs) return;
    cancel();
    const timer = setTimeout(() => {
      pending.current = null;
      latestOnDue.current();
    }, delayMs);
    pending.current = { atMs, timer };
  };
};

/**
 * Subscribes to the changes of the project's VMs, or of the named VM, and returns whether the stream is live. A hidden
 * tab closes its stream, because a browser allows only six connections to a replica for all tabs together.
 */
export const useVmStream = (onMessage: (message: ResourceChanges<Vm>) => void, name?: string): boolean => {
  const api = useApi();
  const { project } = useProjectOptions().trpc.context;
  const isVisible = useSyncExternalStore(focusManager.subscribe, isTabVisible, isTabVisible);
  const [isLive, setIsLive] = useState(false);
  const [attempt, reopen] = useReducer((count: number) => count + 1, 0);
  const handleMessage = useEffectEvent(onMessage);
  // biome-ignore lint/correctness/useExhaustiveDependencies: incrementing `attempt` reopens the stream
  useEffect(() => {
    if (!isVisible) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const scheduleReopen = (): void => {
      setIsLive(false);
      timer = setTimeout(reopen, REOPEN_AFTER_MS);
    };
    const subscription = api.vms.watch.subscribe(
      { changesOnly: true, name },
      {
        context: { project },
        onData: (data) => {
          setIsLive(true);
          handleMessage(data);
        },
        onConnectionStateChange: ({ state, error }) => {
          if (state === 'connecting' && error) setIsLive(false);
        },
        onError: scheduleReopen,
        onComplete: scheduleReopen,
      },
    );
    return () => {
      subscription.unsubscribe();
      clearTimeout(timer);
      setIsLive(false);
    };
  }, [api, attempt, isVisible, name, project]);
  return isLive;
};

const isTabVisible = (): boolean => focusManager.isFocused();
