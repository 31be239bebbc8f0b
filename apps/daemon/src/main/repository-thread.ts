/** Starts the thread in which a replica maintains and serves the repositories of VM backups. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import type { StandaloneSettings } from '@quorate/agent/repositories/standalone';
import type { Environment } from '@quorate/kit/environment';
import { createPortStream } from './port-stream';
import type { RunOptions } from './run-options';

export type RepositoryThreadData = { readonly settings: StandaloneSettings; readonly port: MessagePort };

type ThreadDeps = {
  /** The thread's environment, from which it reads the proxy settings. */
  readonly env: Environment;
  readonly readProgram: RunOptions['readProgram'];
};

/** The time in which the thread can stop restic and remove its locks. */
const GRACE_MS = 10_000;

/**
 * Returns the connection to a new thread, which exits when the connection closes.
 */
export const startRepositoryThread = async (
  settings: StandaloneSettings,
  { env, readProgram }: ThreadDeps,
): Promise<Duplex> => {
  const program = await readProgram('repository');
  const { port1, port2: port } = new MessageChannel();
  const workerData: RepositoryThreadData = { settings, port };
  const worker = new Worker(program, { eval: true, workerData, transferList: [port], env });
  const stream = createPortStream(port1).on('error', () => undefined);
  worker.on('error', (error: Error) => stream.destroy(error));
  stream.once('close', () => setTimeout(() => void worker.terminate(), GRACE_MS).unref());
  // On a busy host, loading the program can take longer than the wire waits for a peer.
  await once(worker, 'message');
  worker.unref();
  return stream;
};
