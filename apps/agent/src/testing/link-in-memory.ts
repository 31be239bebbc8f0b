import { setMaxListeners } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { silentLogger } from '@quorate/kit/logger';
import { openWire, parseMessage, type Wire } from '@quorate/kit/wire';
import { createChannelService } from '../channels/service';
import { createLinks } from '../client/links';
import type { AgentContext } from '../context';
import { createDispatcher } from '../dispatcher';

type Options = {
  /** The node's name. Default: `n1`. */
  readonly node?: string;
  /** The agent's directory. Default: a temporary directory, which `close` removes. */
  readonly dir?: string;
  readonly searchPath?: string;
  readonly clock?: Clock;
  readonly etcdDir?: string | undefined;
  /** The setting `node.transfer_ports`. */
  readonly transferPorts?: string | undefined;
  /** The replica of another test node, to link both nodes to the same replica. */
  readonly replica?: ReturnType<typeof createLinks>;
};

/**
 * Creates an agent context without services and links it to a replica in memory, with the real wire protocol and
 * schemas. `close` stops the agent gracefully.
 */
export const linkInMemory = ({
  node = 'n1',
  clock = systemClock,
  searchPath = testPath(),
  transferPorts = '61000-61099',
  ...options
}: Options = {}) => {
  const dir = options.dir ?? mkdtempSync(join(tmpdir(), 'quorate-node-'));
  const stopping = new AbortController();
  const { signal } = stopping;
  setMaxListeners(0, signal);
  const closer = createCloser();
  const replica = options.replica ?? createLinks({ signal: new AbortController().signal });
  const { handle, serve, dispatch } = createDispatcher({ clock, logger: silentLogger, signal });
  let linkBytes = 0;
  const dial = (): Wire => {
    const [near, far] = socketPair();
    const agentWire = openWire(near, {
      isInitiator: true,
      serve: dispatch,
      toConnectionError: () => new AppError('DAEMON_UNREACHABLE', { message: 'the link is broken' }),
    });
    replica.attach(node, far);
    for (const end of [near, far]) end.on('data', (chunk: Buffer) => (linkBytes += chunk.length));
    return agentWire;
  };
  let wire = dial();
  const callReplica: AgentContext['callReplica'] = async ({ name, output }, input, requestSignal) =>
    parseMessage(output, await wire.request({ name, input }, { signal: requestSignal }), name);
  const context: AgentContext = {
    dir,
    etcdDir: options.etcdDir,
    searchPath,
    logger: silentLogger,
    clock,
    signal,
    closer,
    handle,
    serve,
    callReplica,
    getHost: () => '127.0.0.1',
    isRemoved: () => false,
    channels: createChannelService({ handle, serve, dispatch }, { getHost: () => '127.0.0.1', ports: transferPorts }),
  };
  return {
    context,
    links: replica.links,
    node,
    replica,
    /** Returns the number of bytes that the node and the replica have exchanged. */
    getLinkBytes: () => linkBytes,
    /** Breaks the link, as if the replica had died. */
    disconnect: async (): Promise<void> => {
      wire.close();
      await wire.closed;
    },
    reconnect: (): void => {
      wire = dial();
    },
    close: async (): Promise<void> => {
      stopping.abort(new AppError('STOPPING', { message: 'this agent is stopping' }));
      wire.close();
      await closer.close();
      if (options.dir === undefined) await rm(dir, { recursive: true, force: true });
    },
  };
};

/** Creates the two ends of an in-memory connection. */
export const socketPair = (): readonly [Duplex, Duplex] => {
  const createEnd = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write: (chunk, _encoding, done) => {
        setImmediate(() => other().push(chunk));
        done();
      },
      destroy: (error, done) => {
        other().destroy();
        done(error);
      },
    });
  const near: Duplex = createEnd(() => far);
  const far: Duplex = createEnd(() => near);
  return [near, far];
};
