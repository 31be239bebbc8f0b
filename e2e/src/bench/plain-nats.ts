/**
 * Runs three NATS servers with one replicated, file-based JetStream stream, for comparison with Quorate in benchmarks.
 * By default, NATS does not sync each write to disk.
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { FIRST_HOST, type ReplicaAddress, replicaAddress } from '../harness/addresses';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { waitFor } from '../harness/wait-for';

const BLOCK = 43;
const STREAM = JSON.stringify({ name: 'bench', subjects: ['bench'], storage: 'file', num_replicas: 3 });
/** A value of the size of a join token record. */
const VALUE = 'x'.repeat(400);
const FAST_POLLING = { timeoutMs: 30_000, everyMs: 10 };

/** Starts the servers and creates the stream. Resolves after the first acknowledged write. */
export const startPlainNats = async ({
  dir,
  wholeLoopback,
}: {
  readonly dir: string;
  readonly wholeLoopback: boolean;
}) => {
  rmSync(dir, { recursive: true, force: true });
  const group = createProcessGroup();
  const serverAddress = (index: number) => replicaAddress({ block: BLOCK, first: FIRST_HOST, wholeLoopback }, index);
  const routeUrl = (index: number) => `nats://${serverAddress(index).host}:${serverAddress(index).peerPort}`;
  const pids = [0, 1, 2].map((index) => {
    const { host, clientPort } = serverAddress(index);
    const name = `n${index}`;
    const clusterFlags = [
      '--cluster_name',
      'bench',
      '--cluster',
      routeUrl(index),
      '--routes',
      [0, 1, 2].map(routeUrl).join(','),
    ];
    const command = [
      'nats-server',
      '--name',
      name,
      '--addr',
      host,
      '--port',
      String(clientPort),
      '--jetstream',
      '--store_dir',
      path.join(dir, name),
    ];
    return group.start({
      command: [...command, ...clusterFlags],
      env: childEnv(),
      logFile: path.join(dir, `${name}.log`),
      deathSignal: 'SIGKILL',
    }).pid;
  });
  const client = await waitFor(() => connectClient(serverAddress(0)), {
    ...FAST_POLLING,
    description: 'NATS to listen',
  });
  const tryRequest = (subject: string, body: string) =>
    Promise.race([client.request(subject, body), sleep(100, false)]);
  await waitFor(() => tryRequest('$JS.API.STREAM.CREATE.bench', STREAM), {
    ...FAST_POLLING,
    description: 'the NATS stream to be created',
  });
  await waitFor(() => tryRequest('bench', VALUE), { ...FAST_POLLING, description: 'NATS to accept writes' });
  return {
    pids,
    write: () => client.request('bench', VALUE),
    close: async () => {
      client.close();
      await group.killAll();
      rmSync(dir, { recursive: true, force: true });
    },
  };
};

/**
 * Connects a minimal client for the NATS text protocol. Its `request` resolves to true if the one-line JSON reply
 * contains no error.
 */
const connectClient = async ({ host, clientPort }: ReplicaAddress) => {
  const socket = connect({ host, port: clientPort, noDelay: true });
  await once(socket, 'connect');
  socket.write('CONNECT {"verbose":false}\r\nSUB answers.* 1\r\n');
  const pendingReplies = new Map<string, (succeeded: boolean) => void>();
  let requestCount = 0;
  let replySubject = '';
  createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY }).on('line', (line) => {
    pendingReplies.get(replySubject)?.(!line.includes('"error"'));
    pendingReplies.delete(replySubject);
    replySubject = /^MSG (\S+)/.exec(line)?.[1] ?? '';
    if (line === 'PING') socket.write('PONG\r\n');
  });
  return {
    request: (subject: string, body: string) =>
      new Promise<boolean>((resolve) => {
        requestCount += 1;
        pendingReplies.set(`answers.${requestCount}`, resolve);
        socket.write(`PUB ${subject} answers.${requestCount} ${body.length}\r\n${body}\r\n`);
      }),
    close: () => socket.destroy(),
  };
};
