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
import { createLinks } from '../client/links';
import type { AgentHere } from '../here';
import { createSwitchboard } from '../switchboard';

type Options = {
  /** Default: `n1`. */
  readonly node?: string;
  /** Default: a new one, which `close` removes. */
  readonly dir?: string;
  readonly searchPath?: string;
  readonly clock?: Clock;
  /** Of another node: both are then linked with the same replica. */
  readonly replica?: ReturnType<typeof createLinks>;
};

/** An agent without parts and a replica's end of its link, over the real wire and through the real schemas. `close` ends the agent as a stop does. */
export const linkInMemory = ({ node = 'n1', clock = systemClock, searchPath = testPath(), ...given }: Options = {}) => {
  const dir = given.dir ?? mkdtempSync(join(tmpdir(), 'quorate-node-'));
  const ending = new AbortController();
  const { signal } = ending;
  setMaxListeners(0, signal);
  const closer = createCloser();
  const replica = given.replica ?? createLinks({ signal: new AbortController().signal });
  const { handle, serve, answer } = createSwitchboard({ clock, logger: silentLogger, signal });
  const dial = (): Wire => {
    const [near, far] = socketPair();
    const dialled = openWire(near, {
      hasDialled: true,
      serve: answer,
      broken: () => new AppError('DAEMON_UNREACHABLE', { message: 'the link is broken' }),
    });
    replica.attach(node, far);
    return dialled;
  };
  let wire = dial();
  const ask: AgentHere['ask'] = async ({ name, output }, input, at) =>
    parseMessage(output, await wire.request({ name, input }, { signal: at }), name);
  const here: AgentHere = { dir, searchPath, logger: silentLogger, clock, signal, closer, handle, serve, ask };
  return {
    here,
    links: replica.links,
    node,
    replica,
    /** Breaks the link, as the death of a replica does. */
    cut: async (): Promise<void> => {
      wire.close();
      await wire.closed;
    },
    mend: (): void => {
      wire = dial();
    },
    close: async (): Promise<void> => {
      ending.abort(new AppError('STOPPING', { message: 'this agent is stopping' }));
      wire.close();
      await closer.close();
      if (given.dir === undefined) await rm(dir, { recursive: true, force: true });
    },
  };
};

/** Two ends of a connection. */
export const socketPair = (): readonly [Duplex, Duplex] => {
  const end = (other: () => Duplex): Duplex =>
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
  const near: Duplex = end(() => far);
  const far: Duplex = end(() => near);
  return [near, far];
};
