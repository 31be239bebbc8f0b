/**
 * Controls the thread in which a replica's node agent runs. `agent-program.ts` is the thread's side.
 *
 * The agent is a thread instead of a process, so that it is killed, frozen and sandboxed together with the daemon. The
 * thread outlives a restart of the replica within the process. Without systemd, it is the parent of the QEMU
 * processes, and only it can collect their exit statuses.
 */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { MessageChannel, type MessagePort, SHARE_ENV, Worker } from 'node:worker_threads';
import type { StandaloneSettings } from '@quorate/agent/repositories/standalone';
import { AppError } from '@quorate/core/errors/app-error';
import type { Environment } from '@quorate/kit/environment';
import type { LogTail } from '@quorate/kit/log-tail';
import { fromPlainError, type PlainError } from '@quorate/kit/plain-error';
import type { StartRepositoryThread } from '../modules/vm-backups/trusted-hosts/links';
import type { AgentSettings, ReplicaInfo, RunAgent } from './local-agent';
import { createPortStream } from './port-stream';

/** The settings that stay the same for the lifetime of the process. */
export type AgentThreadData = {
  /** The variables from which the agent reads its proxy settings. */
  readonly proxyVariables: Environment;
  /** Where the agent's log goes. `journal` is standard output with priorities. */
  readonly logOutput: 'stdout' | 'journal' | 'none';
};

export type AgentCommand =
  | { readonly kind: 'start'; readonly settings: AgentSettings }
  | { readonly kind: 'connect'; readonly replica: ReplicaInfo }
  | { readonly kind: 'stop' }
  | { readonly kind: 'serve-repositories'; readonly settings: StandaloneSettings; readonly port: MessagePort }
  | { readonly kind: 'shorten-hang-timeouts' };

export type AgentReport =
  | { readonly kind: 'log'; readonly line: string; readonly isSevere: boolean }
  | { readonly kind: 'ready' }
  | { readonly kind: 'serving-repositories' }
  | { readonly kind: 'stopped'; readonly error: PlainError | null };

export type AgentThread = {
  /** Starts the thread if necessary. Rejects if the thread exits. Calls must not overlap. */
  readonly runAgent: RunAgent;
  /** Starts a separate thread with the same program, which runs only the repository service. */
  readonly startRepositoryThread: StartRepositoryThread;
  /** Calls `shortenHangTimeouts` in the thread, which has its own registry of directories. */
  readonly shortenHangTimeouts: () => void;
  /** Terminates the thread without any cleanup. An idle thread does not keep the process alive. */
  readonly terminate: () => Promise<void>;
};

/** The time in which the repository thread can stop restic and remove its locks. */
const REPOSITORY_THREAD_GRACE_MS = 10_000;

/** Creates the handle. A replica that is not a node never starts the thread. `logTail` receives the agent's log. */
export const createAgentThread = (workerData: AgentThreadData, logTail?: Pick<LogTail, 'add'>): AgentThread => {
  let worker: Worker | null = null;
  let finishRun: (error: AppError | null) => void = () => undefined;
  let reportReady = (): void => undefined;
  const send = (command: AgentCommand): void => worker?.postMessage(command);

  const startWorker = (program: string): Worker => {
    // With tracking, a thread that exits would close descriptors that it has given away, and whose numbers were reused.
    const started = new Worker(program, { eval: true, workerData, env: SHARE_ENV, trackUnmanagedFds: false });
    let cause: unknown;
    started.on('message', (report: AgentReport) => {
      if (report.kind === 'log') logTail?.add(report.line, report.isSevere);
      else if (report.kind === 'ready') reportReady();
      else if (report.kind === 'stopped') finishRun(report.error && fromPlainError(report.error));
    });
    started.on('error', (error) => {
      cause = error;
    });
    started.on('exit', () => {
      worker = null;
      finishRun(new AppError('INTERNAL', { message: 'the thread of the node agent exited unexpectedly', cause }));
    });
    return started;
  };

  const runAgent: RunAgent = async ({ settings, replica, signal, onReady }) => {
    // The program is embedded, so a thread that is restarted after an upgrade still runs this version.
    const { program } = await import('./agent-program.ts?program');
    signal.throwIfAborted();
    worker ??= startWorker(program);
    worker.ref();
    reportReady = onReady;
    const finished = new AbortController();
    const result = new Promise<AppError | null>((resolve) => {
      finishRun = resolve;
    });
    const stop = (): void => send({ kind: 'stop' });
    send({ kind: 'start', settings });
    signal.addEventListener('abort', stop, { once: true });
    const forwardReplica = async (): Promise<void> => {
      for await (const info of replica.watch(finished.signal))
        if (info !== null) send({ kind: 'connect', replica: info });
    };
    void forwardReplica();
    const error = await result;
    finished.abort();
    signal.removeEventListener('abort', stop);
    worker?.unref();
    if (error !== null) throw error;
  };

  return {
    runAgent,
    startRepositoryThread: (settings) => startRepositoryThread(workerData, settings),
    shortenHangTimeouts: () => send({ kind: 'shorten-hang-timeouts' }),
    terminate: async () => void (await worker?.terminate()),
  };
};

const startRepositoryThread = async (workerData: AgentThreadData, settings: StandaloneSettings): Promise<Duplex> => {
  const { program } = await import('./agent-program.ts?program');
  const worker = new Worker(program, { eval: true, workerData, env: SHARE_ENV });
  const { port1, port2: port } = new MessageChannel();
  const stream = createPortStream(port1).on('error', () => undefined);
  worker.on('error', (error) => stream.destroy(error));
  stream.once('close', () => setTimeout(() => void worker.terminate(), REPOSITORY_THREAD_GRACE_MS).unref());
  worker.postMessage({ kind: 'serve-repositories', settings, port } satisfies AgentCommand, [port]);
  // On a busy host, loading the program can take longer than the wire waits for a peer.
  await once(worker, 'message');
  worker.unref();
  return stream;
};
