'use client';

import { readClose } from '@quorate/client/console-socket';
import { platformPorts } from '@quorate/client/ports';
import type { VmConsoleInput } from '@quorate/core/api/vm-console';
import type { Vm } from '@quorate/core/api/vms';
import { useEffect, useEffectEvent, useState } from 'react';
import { useApi, useServing } from '../../lib/api-context';
import { type ApiFailure, readFailure } from '../../lib/api-failure';

const FIRST_PAUSE_MS = 300;
const LONGEST_PAUSE_MS = 15_000;
/** One that stood for so long was no failed attempt. */
const STOOD_MS = 3_000;
const HANDSHAKE_MS = 10_000;

/** `failures`: attempts in a row. `failure` null: nobody said why. */
export type ConsoleLine = { readonly isOpen: boolean; readonly failures: number; readonly failure: ApiFailure | null };

export type ConsoleProps = {
  readonly vm: Vm;
  /** False: it is known that it cannot be had now. One that is open stays so. */
  readonly mayDial: boolean;
  readonly onLine: (line: ConsoleLine) => void;
};

/** Takes a socket that is about to open; gives how to let go of it. */
type Attach = (socket: WebSocket) => () => void;

/** Keeps a console open: anew when it ends, at the replica that serves the page, to the host that has the machine. */
export const useConsole = (
  { vm: { name, node }, mayDial, onLine }: ConsoleProps,
  kind: VmConsoleInput['kind'],
  attach: Attach,
): void => {
  const api = useApi();
  const { url } = useServing();
  const [held, setHeld] = useState(false);
  const tell = useEffectEvent(onLine);
  const take = useEffectEvent(attach);
  const isWanted = mayDial || held;
  // biome-ignore lint/correctness/useExhaustiveDependencies: on another host it is another console
  useEffect(() => {
    if (!isWanted) return;
    const stop = new AbortController();
    const { signal } = stop;
    let openedMs = 0;
    const attend = async (): Promise<ApiFailure | null> => {
      const { path, protocols } = await api.vms.console.mutate({ name, kind }, { signal });
      signal.throwIfAborted();
      const socket = new WebSocket(url.replace(/^http/, 'ws') + path, protocols);
      socket.binaryType = 'arraybuffer';
      const onOpen = (): void => {
        openedMs = performance.now();
        say({ isOpen: true, failures: 0, failure: null });
      };
      return hold(socket, { signal, release: take(socket), onOpen });
    };
    const say = (line: ConsoleLine): void => {
      setHeld(line.isOpen);
      tell(line);
    };
    const keep = async (): Promise<void> => {
      for (let failures = 0; ; ) {
        openedMs = Number.POSITIVE_INFINITY;
        const failure = await attend().catch(readFailure);
        signal.throwIfAborted();
        failures = performance.now() - openedMs > STOOD_MS ? 0 : failures + 1;
        say({ isOpen: false, failures, failure });
        await platformPorts.sleep(Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** failures), signal);
      }
    };
    // Its only failure is that it was stopped.
    keep().catch(() => undefined);
    return () => {
      stop.abort();
      say({ isOpen: false, failures: 0, failure: null });
    };
  }, [api, url, name, node, kind, isWanted]);
};

type Holding = { readonly signal: AbortSignal; readonly release: () => void; readonly onOpen: () => void };

/** Resolves when it has ended, to the reason that was given. */
const hold = (socket: WebSocket, { signal, release, onOpen }: Holding): Promise<ApiFailure | null> =>
  new Promise((resolve) => {
    const over = new AbortController();
    const end = (refusal: unknown): void => {
      over.abort();
      clearTimeout(late);
      release();
      socket.close();
      resolve(refusal === null ? null : readFailure(refusal));
    };
    const late = setTimeout(() => socket.readyState === WebSocket.CONNECTING && end(null), HANDSHAKE_MS);
    const until = { signal: over.signal };
    socket.addEventListener('open', onOpen, until);
    socket.addEventListener('close', ({ code, reason }) => end(readClose(code, reason)), until);
    signal.addEventListener('abort', () => end(null), until);
  });
