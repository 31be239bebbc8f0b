import { silentLogger } from '@quorate/kit/logger';
import type { TcpServer } from '../http/tcp-server';
import { createReplicaServer } from '../replica-server';
import { createTestPki } from './certificates';

/** Creates a replica listener that has no services and is not listening, so that tests can inspect its routes. */
export const idleReplicaServer = async (): Promise<TcpServer> => {
  const pki = await createTestPki();
  const certificate = await pki.server();
  const generation = { clusterId: pki.ca.clusterId, generation: 1 };
  return createReplicaServer({
    ...generation,
    replica: () => null,
    restore: () => null,
    recovery: () => null,
    identify: () => null,
    revokedAt: () => null,
    describeGeneration: () => ({
      ...generation,
      isEtcdRunning: true,
      sinceMs: null,
      ageMs: null,
      hasQuorum: true,
      outlived: [],
    }),
    describeMember: () => ({ index: null, hasQuorum: true, hasStaleData: false }),
    certificate: () => certificate,
    caCertPem: () => pki.ca.certPem,
    install: { programDir: '/nowhere', caPem: () => pki.ca.certPem },
    logger: silentLogger,
  });
};
