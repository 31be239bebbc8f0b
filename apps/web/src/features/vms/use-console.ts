import { parseCloseError } from '@quorate/client/console-socket';
import { platformPorts } from '@quorate/client/ports';
import { createSameVmCheck, type VmConsoleInput } from '@quorate/core/api/vm-console';
import type { Vm } from '@quorate/core/api/vms';
import { useEffect, useEffectEvent, useState } from 'react';
import { useApi, useServing } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';

const INITIAL_BACKOFF_MS = 300;
const MAX_BACKOFF_MS = 15_000;
/** A connection that stayed open for this long does not count as a failed attempt. */
const STABLE_CONNECTION_MS = 3_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * The state of a console connection. `failures` counts consecutive failed attempts. `failure` is the error that ended
 * the last attempt, or null if no reason was given.
 */
export type ConsoleConnection = {
  readonly isOpen: boolean;
  readonly failures: number;
  readonly failure: ApiFailure | null;
};

/** The props that the serial console and the VNC console have in common. */
export type ConsoleProps = {
  readonly vm: Vm;
  /** False if the console is known to be unavailable. A connection that is already open is not closed. */
  readonly canConnect: boolean;
  readonly onConnectionChange: (connection: ConsoleConnection) => void;
};

/** Attaches a terminal or viewer to a socket that is still connecting. Returns a function that detaches it. */
type Attach = (socket: WebSocket) => () => void;

/**
 * Keeps a WebSocket to a VM's console open, and reconnects with exponential backoff when the socket closes. The socket
 * connects to the replica that serves the dashboard, which relays it to the VM's node.
 */
export const useConsole = (
  { vm, canConnect, onConnectionChange }: ConsoleProps,
  kind: VmConsoleInput['kind'],
  attach: Attach,
): void => {
  const name = vm.metadata.fullName;
  const { node } = vm.status;
  const api = useApi();
  const { url } = useServing();
  const [isConnected, setIsConnected] = useState(false);
  const [requireSameVm] = useState(() => createSameVmCheck(name, vm.metadata.id));
  const notify = useEffectEvent(onConnectionChange);
  const attachSocket = useEffectEvent(attach);
  const shouldConnect = canConnect || isConnected;
  // biome-ignore lint/correctness/useExhaustiveDependencies: the console must reconnect when the node changes
  useEffect(() => {
    if (!shouldConnect) return;
    const controller = new AbortController();
    const { signal } = controller;
    let openedMs = 0;
    const runConnection = async (): Promise<ApiFailure | null> => {
      const { path, protocols } = requireSameVm(await api.vms.console.mutate({ name, kind }, { signal }));
      signal.throwIfAborted();
      const socket = new WebSocket(url.replace(/^http/, 'ws') + path, protocols);
      socket.binaryType = 'arraybuffer';
      const onOpen = (): void => {
        openedMs = performance.now();
        reportState({ isOpen: true, failures: 0, failure: null });
      };
      return waitForClose(socket, { signal, release: attachSocket(socket), onOpen });
    };
    const reportState = (connection: ConsoleConnection): void => {
      setIsConnected(connection.isOpen);
      notify(connection);
    };
    const reconnectLoop = async (): Promise<void> => {
      for (let failures = 0; ;) {
        openedMs = Number.POSITIVE_INFINITY;
        const failure = await runConnection().catch(toApiFailure);
        signal.throwIfAborted();
        failures = performance.now() - openedMs > STABLE_CONNECTION_MS ? 0 : failures + 1;
        reportState({ isOpen: false, failures, failure });
        await platformPorts.sleep(Math.min(MAX_BACKOFF_MS, INITIAL_BACKOFF_MS * 2 ** failures), signal);
      }
    };
    // The loop rejects only when it is aborted.
    reconnectLoop().catch(() => undefined);
    return () => {
      controller.abort();
      reportState({ isOpen: false, failures: 0, failure: null });
    };
  }, [api, url, name, node, kind, shouldConnect, requireSameVm]);
};

type WaitOptions = { readonly signal: AbortSignal; readonly release: () => void; readonly onOpen: () => void };

/**
 * Resolves when the socket closes, the handshake times out or `signal` aborts. The result is the error from the close
 * frame, or null if there is none.
 */
const waitForClose = (socket: WebSocket, { signal, release, onOpen }: WaitOptions): Promise<ApiFailure | null> =>
  new Promise((resolve) => {
    const listeners = new AbortController();
    const finish = (error: unknown): void => {
      listeners.abort();
      clearTimeout(handshakeTimer);
      release();
      socket.close();
      resolve(error === null ? null : toApiFailure(error));
    };
    const handshakeTimer = setTimeout(
      () => socket.readyState === WebSocket.CONNECTING && finish(null),
      HANDSHAKE_TIMEOUT_MS,
    );
    const listenerOptions = { signal: listeners.signal };
    socket.addEventListener('open', onOpen, listenerOptions);
    socket.addEventListener('close', ({ code, reason }) => finish(parseCloseError(code, reason)), listenerOptions);
    signal.addEventListener('abort', () => finish(null), listenerOptions);
  });
