/** The entry point of the thread that `repository-thread.ts` starts. */
import { parentPort, workerData } from 'node:worker_threads';
import { serveRepositories } from '@quorate/agent/repositories/standalone';
import { readEnvironment } from '@quorate/kit/environment';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { createPortStream } from './port-stream';
import type { RepositoryThreadData } from './repository-thread';

const { port, settings }: RepositoryThreadData = workerData;
serveRepositories(createPortStream(port), settings, parseProxySettings(readEnvironment()));
parentPort?.postMessage('serving');
