/**
 * Runs the node agent inside a replica. The agent starts before etcd and does not depend on it. It connects to this
 * replica as it would to any other, and authenticates with the replica's certificate.
 */
import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Membership } from '@quorate/agent/dialer';
import { getAgentDir, lockAgentDir, startAgent } from '@quorate/agent/run-agent';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { type Closer, createCloser } from '@quorate/kit/closer';
import { runLoop } from '@quorate/kit/loop';
import { parseClusterCa } from '@quorate/pki/ca';
import { readTrust } from '@quorate/pki/ca-trust';
import { leafFiles } from '@quorate/pki/leaf-files';
import type { RunOptions } from './run-options';

/** The location of this replica's certificates, its generation, and the replicas that the agent dials first. */
type ReplicaInfo = {
  readonly pkiDir: string;
  readonly identity: { readonly generation: number };
  readonly replicas: readonly { readonly replicaUrl: string | null }[];
};

const RETRY_INTERVAL_MS = 5_000;
const SHUTDOWN_TIMEOUT_MS = 55_000;

/**
 * Starts the agent in the background. The agent never delays or fails the replica, and is restarted after an error.
 *
 * @returns A function that the replica calls once its certificates exist.
 */
export const startLocalAgent = (
  options: RunOptions,
  run: { readonly closer: Closer; readonly signal: AbortSignal },
): ((replicaInfo: ReplicaInfo) => void) => {
  const { config, paths, searchPath } = options;
  const logger = options.logger.child({ component: 'agent' });
  const replicaInfo = createLatch<ReplicaInfo>();
  const membership: Membership = {
    credentials: async () => {
      const { pkiDir, identity } = await replicaInfo.wait(run.signal);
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
    // These callbacks have nothing to store. The replica keeps that state itself, and its certificate is valid only for
    // its own generation.
    acceptGeneration: async () => undefined,
    revertGeneration: async () => undefined,
    onClusterInfo: async () => undefined,
  };
  const runAgent = async (loopSignal: AbortSignal): Promise<void> => {
    const closer = createCloser();
    const controller = new AbortController();
    const abort = (): void =>
      controller.abort(new AppError('STOPPING', { message: 'the node agent is shutting down' }));
    loopSignal.addEventListener('abort', abort, { once: true });
    setMaxListeners(0, controller.signal);
    try {
      const agentContext = {
        dir: getAgentDir(paths.dataDir),
        dataDir: paths.dataDir,
        searchPath,
        logger,
        clock,
        closer,
        signal: controller.signal,
      };
      await lockAgentDir(agentContext);
      const dial = await startAgent(agentContext, {
        config: config.node,
        membership,
        proxySettings: options.proxySettings,
      });
      dial((await replicaInfo.wait(loopSignal)).replicas.flatMap(({ replicaUrl }) => replicaUrl ?? []));
      await untilAborted(loopSignal);
    } finally {
      loopSignal.removeEventListener('abort', abort);
      abort();
      for (const { name, error } of await closer.close())
        logger.warn({ step: name, chain: errorChain(error) }, 'a shutdown step failed');
    }
  };
  const loop = runLoop({ name: 'agent', everyMs: RETRY_INTERVAL_MS, signal: run.signal, logger, run: runAgent });
  run.closer.push('agent', () => loop.done, { deadlineMs: SHUTDOWN_TIMEOUT_MS });
  return replicaInfo.resolve;
};
