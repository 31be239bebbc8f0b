/** The agent within a replica. It begins before etcd and needs none; it dials this replica like any other, with the replica's own certificate. */
import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Membership } from '@quorate/agent/dial';
import { agentDirOf, lockAgentDir, startAgent } from '@quorate/agent/run-agent';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { type Closer, createCloser } from '@quorate/kit/closer';
import { runLoop } from '@quorate/kit/loop';
import { parseClusterCa } from '@quorate/pki/ca';
import { readTrust } from '@quorate/pki/ca-trust';
import { leafFiles } from '@quorate/pki/leaf-files';
import type { RunOptions } from './run-options';

/** Where the certificates of this replica lie, and whom to dial first. */
type Prepared = {
  readonly pkiDir: string;
  readonly identity: { readonly generation: number };
  readonly known: readonly { readonly replicaUrl: string | null }[];
};

const AGAIN_MS = 5_000;
const CLOSE_MS = 55_000;

/** Never holds up the replica, nor fails it: what goes wrong is tried again. Gives what tells it that the replica has its certificates. */
export const openOwnNode = (
  options: RunOptions,
  run: { readonly closer: Closer; readonly signal: AbortSignal },
): ((prepared: Prepared) => void) => {
  const { config, paths, searchPath } = options;
  const logger = options.logger.child({ component: 'agent' });
  const prepared = createLatch<Prepared>();
  const membership: Membership = {
    credentials: async () => {
      const { pkiDir, identity } = await prepared.wait(run.signal);
      const { certFile, keyFile } = leafFiles(pkiDir).replica;
      const trust = await readTrust(
        paths.caCertFile,
        parseClusterCa({ certPem: await readFile(paths.caCertFile, 'utf8'), keyPem: null }),
      );
      return {
        certPem: await readFile(certFile, 'utf8'),
        keyPem: await readFile(keyFile, 'utf8'),
        trustPem: trust.pem,
        generation: identity.generation,
      };
    },
    // The replica keeps all that, and its certificate opens no other generation.
    obey: async () => undefined,
    returnTo: async () => undefined,
    hear: async () => undefined,
  };
  const live = async (outer: AbortSignal): Promise<void> => {
    const closer = createCloser();
    const over = new AbortController();
    const end = (): void => over.abort(new AppError('STOPPING', { message: 'the node agent is shutting down' }));
    outer.addEventListener('abort', end, { once: true });
    setMaxListeners(0, over.signal);
    try {
      const given = { dir: agentDirOf(paths.dataDir), searchPath, logger, clock, closer, signal: over.signal };
      await lockAgentDir(given);
      const dial = await startAgent(given, { config: config.node, membership });
      dial((await prepared.wait(outer)).known.flatMap(({ replicaUrl }) => replicaUrl ?? []));
      await untilAborted(outer);
    } finally {
      outer.removeEventListener('abort', end);
      end();
      for (const { name, error } of await closer.close())
        logger.warn({ step: name, chain: errorChain(error) }, 'a shutdown step failed');
    }
  };
  const loop = runLoop({ name: 'agent', everyMs: AGAIN_MS, signal: run.signal, logger, run: live });
  run.closer.push('agent', () => loop.done, { deadlineMs: CLOSE_MS });
  return prepared.resolve;
};
