import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import { getAgentDir } from '@quorate/agent/agent-dir';
import type { Membership } from '@quorate/agent/dialer';
import { startAgent } from '@quorate/agent/run-agent';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { systemClock as clock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { parseClusterCa } from '@quorate/pki/ca';
import { readTrust } from '@quorate/pki/ca-trust';
import { leafFiles } from '@quorate/pki/leaf-files';
import type { AgentRun, ReplicaInfo } from './local-agent';

/**
 * Runs a replica's agent in the calling thread until the signal aborts. The agent connects to its own replica as it
 * would to any other. It reads the replica's certificate from disk, so it can reconnect while the replica is busy.
 */
export const runLocalAgent = async (
  run: AgentRun,
  { logger, proxySettings }: { readonly logger: Logger; readonly proxySettings: ProxySettings },
): Promise<void> => {
  const { config, paths, searchPath } = run.settings;
  run.signal.throwIfAborted();
  const closer = createCloser();
  const controller = new AbortController();
  const abort = (): void => controller.abort(new AppError('STOPPING', { message: 'the node agent is shutting down' }));
  run.signal.addEventListener('abort', abort, { once: true });
  setMaxListeners(0, controller.signal);
  try {
    const { dataDir, etcdDataDir: etcdDir } = paths;
    const dial = await startAgent(
      { dir: getAgentDir(dataDir), dataDir, etcdDir, searchPath, logger, clock, closer, signal: controller.signal },
      { config: config.node, membership: createReplicaMembership(run), proxySettings, onReady: run.onReady },
    );
    for await (const replica of run.replica.watch(run.signal)) dial(replica?.replicaUrls ?? []);
  } finally {
    run.signal.removeEventListener('abort', abort);
    abort();
    for (const { name, error } of await closer.close())
      logger.warn({ step: name, chain: errorChain(error) }, 'a shutdown step failed');
  }
};

const waitForReplica = async ({ replica, signal }: AgentRun): Promise<ReplicaInfo> => {
  for await (const info of replica.watch(signal)) if (info !== null) return info;
  throw signal.reason;
};

const createReplicaMembership = (run: AgentRun): Membership => ({
  credentials: async () => {
    const { paths } = run.settings;
    const { pkiDir, generation } = await waitForReplica(run);
    const { certFile, keyFile } = leafFiles(pkiDir).replica;
    const trust = await readTrust(
      paths.caCertFile,
      parseClusterCa({ certPem: await readFile(paths.caCertFile, 'utf8'), keyPem: null }),
    );
    return {
      certPem: await readFile(certFile, 'utf8'),
      keyPem: await readFile(keyFile, 'utf8'),
      trustPem: trust.pem,
      generation,
    };
  },
  // These callbacks have nothing to store. The replica keeps that state itself, and its certificate is valid only for
  // its own generation.
  acceptGeneration: async () => undefined,
  onClusterInfo: async () => undefined,
});
