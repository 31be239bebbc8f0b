import { Agent, get, type RequestOptions } from 'node:https';
import { AppError } from '@quorate/core/errors/app-error';
import { type EtcdMetrics, parseEtcdMetrics } from './parse-metrics';

/** About ten times what etcd 3.5 writes. */
const MAX_BYTES = 2 * 1024 * 1024;

export type MetricsTarget = {
  readonly url: string;
  readonly caPem: string;
  readonly certPem: string;
  readonly keyPem: string;
};

export type MetricsReader = {
  /** What the member says now. Throws ETCD_UNAVAILABLE; rejects with `signal.reason` when cancelled. */
  readonly read: (signal: AbortSignal) => Promise<EtcdMetrics>;
  readonly close: () => void;
};

/** For the metrics of the member behind its client listener, or at `socketPath` where it serves them there. Keeps its connection: a handshake costs more than the answer. */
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
    const request = get(url, options, (answer) => {
      const chunks: Buffer[] = [];
      let size = 0;
      answer.on('data', (chunk: Buffer) => {
        size += chunk.length;
        if (size > MAX_BYTES) request.destroy(new Error('the metrics response is too large'));
        chunks.push(chunk);
      });
      answer.once('error', reject);
      answer.once('end', () => {
        if (answer.statusCode === 200) resolve(Buffer.concat(chunks).toString('utf8'));
        else reject(new Error(`status ${answer.statusCode}`));
      });
    });
    request.once('error', reject);
  });
