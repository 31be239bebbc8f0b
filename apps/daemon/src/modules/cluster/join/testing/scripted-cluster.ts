import { once } from 'node:events';
import { createServer } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { ClusterCa, KeyAndCert } from '@quorate/pki/types';

/** A request that a scripted replica received. */
export type ReceivedRequest = {
  /** The method and path, such as `POST /v1/cluster/join`. */
  readonly route: string;
  readonly body: unknown;
  /** The common name of the client certificate, or null if the client sent none. */
  readonly clientName: string | null;
};

/** A scripted response: a JSON body, an error, or `cut`, which closes the connection without a response. */
export type ScriptedResponse = AppError | 'cut' | { readonly [key: string]: unknown };

export type ScriptedReplica = {
  readonly url: string;
  readonly requests: readonly ReceivedRequest[];
  /** Clears the recorded requests and the script. */
  readonly reset: () => void;
  /**
   * Sets the function that produces responses. `count` is the number of requests to this route so far, starting at 1.
   */
  readonly script: (
    scripted: (request: ReceivedRequest, count: number) => ScriptedResponse | Promise<ScriptedResponse>,
  ) => void;
  readonly close: () => Promise<void>;
};

export type ScriptedCluster = {
  readonly ca: ClusterCa;
  /** Starts a replica listener that has a certificate from this CA and sends scripted responses. */
  readonly replica: (address: string) => Promise<ScriptedReplica>;
  /** Creates a client with the certificate of the named replica. The caller must close the client. */
  readonly client: (memberName: string) => Promise<ReplicaClient>;
};

/**
 * Creates a fake cluster for tests of the joining host. TLS, certificates and HTTP are real, and the test scripts the
 * responses of the replicas.
 */
export const createScriptedCluster = async (): Promise<ScriptedCluster> => {
  const ca = await createClusterCa({ now: Date.now });
  const leaf = (kind: 'server' | 'replica', memberName: string, hosts: readonly string[]): Promise<KeyAndCert> =>
    createLeaf(ca, { kind, clusterId: ca.clusterId, generation: 1, memberName, hosts });
  return {
    ca,
    replica: async (address) => listen(ca, await leaf('server', 'n0', [address]), address),
    client: async (memberName) => {
      const { certPem, keyPem } = await leaf('replica', memberName, []);
      return createReplicaClient({ ...pinnedTlsOptions(ca.certPem), cert: certPem, key: keyPem });
    },
  };
};

const listen = async (ca: ClusterCa, pair: KeyAndCert, address: string): Promise<ScriptedReplica> => {
  const requests: ReceivedRequest[] = [];
  const unscripted = () => new AppError('INTERNAL', { message: 'nothing is scripted' });
  let respond: (requests: ReceivedRequest, count: number) => ScriptedResponse | Promise<ScriptedResponse> = unscripted;
  const tls = {
    key: pair.keyPem,
    cert: `${pair.certPem}\n${ca.certPem}`,
    ca: ca.certPem,
    requestCert: true,
    rejectUnauthorized: false,
    minVersion: 'TLSv1.3',
  };
  const server = createServer(tls as object, (request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', async () => {
      const text = Buffer.concat(chunks).toString('utf8');
      const clientName = (request.socket as TLSSocket).getPeerCertificate().subject?.CN ?? null;
      const received: ReceivedRequest = {
        route: `${request.method} ${request.url}`,
        body: text === '' ? null : JSON.parse(text),
        clientName: clientName as string | null,
      };
      requests.push(received);
      const scripted = await respond(received, requests.filter(({ route }) => route === received.route).length);
      if (scripted === 'cut') return request.socket.destroy();
      const problem = scripted instanceof AppError ? toProblem(scripted, 'request-1') : null;
      response.writeHead(problem?.status ?? 200, {
        'content-type': problem ? 'application/problem+json' : 'application/json',
      });
      response.end(JSON.stringify(problem ?? scripted));
    });
  });
  server.listen(0, address);
  await once(server, 'listening');
  const bound = server.address();
  if (bound === null || typeof bound === 'string') throw new Error('expected the server to listen on a TCP port');
  return {
    url: `https://${address}:${bound.port}`,
    requests,
    reset: () => {
      requests.length = 0;
      respond = unscripted;
    },
    script: (next) => {
      respond = next;
    },
    close: async () => {
      server.closeAllConnections();
      server.close();
      await once(server, 'close');
    },
  };
};
