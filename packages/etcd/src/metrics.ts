import { Agent, get, type RequestOptions } from 'node:https';
import { AppError } from '@quorate/core/errors/app-error';
import { type EtcdMetrics, parseEtcdMetrics } from './parse-metrics';

/** About ten times the size of etcd 3.5's metrics response. */
const MAX_BYTES = 2 * 1024 * 1024;

export type MetricsTarget = {
  readonly url: string;
  readonly caPem: string;
  readonly certPem: string;
  readonly keyPem: string;
};

export type MetricsReader = {
  /** Fetches the current metrics. Throws ETCD_UNAVAILABLE, or `signal.reason` if the signal aborts. */
  readonly read: (signal: AbortSignal) => Promise<EtcdMetrics>;
  readonly close: () => void;
};

/**
 * Creates a reader for a member's Prometheus metrics, at `socketPath` or, if that is null, at the client URL. The
 * reader reuses its connection, because a TLS handshake costs more than the request.
 */
export const createMetricsReader = (
  { url, caPem, certPem, keyPem }: MetricsTarget,
  socketPath: string | null,
): MetricsReader => {
  const agent = new Agent({
    keepAlive: true,
    maxSockets: 1,
    ca: caPem,
    cert: certPem,
    key: keyPem,
    servername: 'localhost',
  });
  return {
    read: async (signal) => {
      try {
        return parseEtcdMetrics(
          await getText(new URL('/metrics', url), { agent, signal, ...(socketPath === null ? {} : { socketPath }) }),
        );
      } catch (error) {
        signal.throwIfAborted();
        throw new AppError('ETCD_UNAVAILABLE', {
          message: "failed to fetch metrics from this replica's etcd",
          cause: error,
        });
      }
    },
    close: () => agent.destroy(),
  };
};

const getText = (url: URL, options: RequestOptions): Promise<string> =>
  new Promise((resolve, reject) => {
    const request = get(url, options, (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('data', (chunk: Buffer) => {
        size += chunk.length;
        if (size > MAX_BYTES) request.destroy(new Error('the metrics response is too large'));
        chunks.push(chunk);
      });
      response.once('error', reject);
      response.once('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks).toString('utf8'));
        else reject(new Error(`status ${response.statusCode}`));
      });
    });
    request.once('error', reject);
  });
