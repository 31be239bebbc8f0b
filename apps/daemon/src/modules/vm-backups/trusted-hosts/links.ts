/** Makes this replica reachable like a node, under the name `THIS_REPLICA`. See DESIGN.md. */

import type { Duplex } from 'node:stream';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { createLinks, type NodeLinks } from '@quorate/agent/client/links';
import type { StandaloneSettings } from '@quorate/agent/repositories/standalone';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { raceAbort } from '@quorate/kit/abort';
import type { Wire } from '@quorate/kit/wire';
import type { ServiceContext } from '../../../platform/context';
import { THIS_REPLICA } from './choose-host';

/** Starts a thread that runs `serveRepositories`, and returns the connection to it. Closing that stops the thread. */
export type StartRepositoryThread = (settings: StandaloneSettings) => Promise<Duplex>;

type LinksContext = Pick<ServiceContext, 'config' | 'gate' | 'paths' | 'searchPath' | 'self' | 'signal'>;

/** The thread is stopped after this time without a call or a stream. */
const IDLE_MS = 60_000;

const getSettings = ({ config, paths, searchPath, self }: LinksContext): StandaloneSettings => ({
  dir: getAgentDir(paths.dataDir),
  searchPath,
  host: config.node.transfer_address || new URL(self().replicaUrl).hostname.replace(/^\[|\]$/g, ''),
  transferPorts: config.node.transfer_ports,
});

const resticMissingError = ({ self }: LinksContext): AppError =>
  new AppError('RESTIC_MISSING', {
    message: `this operation requires restic on a trusted host, and neither host ${self().name} nor a trusted host has it`,
    hint: advice`Run "apt install restic" on every control plane host, or trust a host that has restic with ${step('trust-host', null, 'NAME')}.`,
    data: { isFinal: true },
  });

/** Returns links that also reach `THIS_REPLICA`. Its thread runs only while it is needed. */
export const withThisReplica = (
  context: LinksContext,
  { links, startThread }: { readonly links: NodeLinks; readonly startThread: StartRepositoryThread },
): NodeLinks => {
  const local = createLinks(context);
  let thread: Promise<Wire> | null = null;
  let users = 0;
  let idleTimer: NodeJS.Timeout | undefined;
  const start = (): Promise<Wire> => {
    const started = startThread(getSettings(context)).then((socket) => {
      const wire = local.attach(THIS_REPLICA, socket);
      // Like the link to a node, this link closes when the cluster is suspended or the replica stops.
      context.gate.during(context.signal, (pass) => raceAbort(wire.closed, pass)).catch(wire.close);
      return wire;
    });
    const forget = (): void => {
      if (thread === started) thread = null;
    };
    started.then(({ closed }) => closed).then(forget, forget);
    return started;
  };
  const stop = (): void => {
    thread?.then(({ close }) => close()).catch(() => undefined);
    thread = null;
  };
  const release = (): void => {
    users -= 1;
    if (users === 0) idleTimer = setTimeout(stop, IDLE_MS).unref();
  };
  /** The caller must call `release`, even if this function throws. */
  const acquire = async (signal: AbortSignal): Promise<void> => {
    users += 1;
    clearTimeout(idleTimer);
    context.signal.throwIfAborted();
    const pass = context.gate.pass(signal);
    thread ??= start();
    await raceAbort(thread, pass);
  };
  return {
    ...links,
    call: async (to, input, options) => {
      if (to.node !== THIS_REPLICA) return links.call(to, input, options);
      try {
        await acquire(options.signal);
        return await local.links.call(to, input, options);
      } catch (error) {
        throw isAppError(error, 'RESTIC_MISSING') ? resticMissingError(context) : error;
      } finally {
        release();
      }
    },
    open: async (to, input, signal) => {
      if (to.node !== THIS_REPLICA) return links.open(to, input, signal);
      try {
        await acquire(signal);
        const stream = await local.links.open(to, input, signal);
        if (stream.closed) release();
        else stream.once('close', release);
        return stream;
      } catch (error) {
        release();
        throw error;
      }
    },
  };
};
