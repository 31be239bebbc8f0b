/**
 * The entry point of the agent's thread, which `agent-thread.ts` starts. Once it has connected, the agent needs nothing
 * from the main thread but a new address. It also writes its log itself, so that its lines appear while the main thread is blocked.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { serveRepositories } from '@quorate/agent/repositories/standalone';
import { createFeed } from '@quorate/kit/feed';
import { shortenHangTimeouts } from '@quorate/kit/isolated-directories';
import { createLogger } from '@quorate/kit/logger';
import { toPlainError } from '@quorate/kit/plain-error';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import type { AgentCommand, AgentReport, AgentThreadData } from './agent-thread';
import type { AgentSettings, ReplicaInfo } from './local-agent';
import { createPortStream } from './port-stream';
import { runLocalAgent } from './run-local-agent';

const report = (message: AgentReport): void => parentPort?.postMessage(message);

const startRun = (settings: AgentSettings, { proxyVariables, logOutput }: AgentThreadData) => {
  const logger = createLogger({
    level: logOutput === 'none' ? 'silent' : settings.config.log.level,
    forJournal: logOutput === 'journal',
    tail: { add: (line, isSevere) => report({ kind: 'log', line, isSevere }) },
  }).child({ component: 'agent' });
  const stop = new AbortController();
  const replica = createFeed<ReplicaInfo | null>(null);
  runLocalAgent(
    { settings, replica, signal: stop.signal, onReady: () => report({ kind: 'ready' }) },
    { logger, proxySettings: parseProxySettings(proxyVariables) },
  ).then(
    () => report({ kind: 'stopped', error: null }),
    (error: unknown) => report({ kind: 'stopped', error: toPlainError(error) }),
  );
  return { stop, replica };
};

const serveCommands = (): void => {
  let run: ReturnType<typeof startRun> | null = null;
  parentPort?.on('message', (command: AgentCommand) => {
    if (command.kind === 'start') run = startRun(command.settings, workerData);
    else if (command.kind === 'connect') run?.replica.set(command.replica);
    else if (command.kind === 'stop') run?.stop.abort();
    else if (command.kind === 'shorten-hang-timeouts') shortenHangTimeouts();
    else {
      const { proxyVariables }: AgentThreadData = workerData;
      serveRepositories(createPortStream(command.port), command.settings, parseProxySettings(proxyVariables));
      report({ kind: 'serving-repositories' });
    }
  });
};

serveCommands();
