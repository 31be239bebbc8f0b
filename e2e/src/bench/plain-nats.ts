/** Three servers of NATS with one JetStream stream in files, replicated to all; spoken to in its text protocol. By default it does not sync each write. */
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
/** As large as the record that a minted join token leaves. */
const VALUE = 'x'.repeat(400);
const CLOSELY = { timeoutMs: 30_000, everyMs: 10 };

/** Resolves when a write was acknowledged. */
export const startPlainNats = async ({
  dir,
  wholeLoopback,
}: {
  readonly dir: string;
  readonly wholeLoopback: boolean;
}) => {
  rmSync(dir, { recursive: true, force: true });
  const group = createProcessGroup();
  const addressOf = (index: number) => replicaAddress({ block: BLOCK, first: FIRST_HOST, wholeLoopback }, index);
  const routeOf = (index: number) => `nats://${addressOf(index).host}:${addressOf(index).peerPort}`;
  const pids = [0, 1, 2].map((index) => {
    const { host, clientPort } = addressOf(index);
    const name = `n${index}`;
    const together = [
      '--cluster_name',
      'bench',
      '--cluster',
      routeOf(index),
      '--routes',
      [0, 1, 2].map(routeOf).join(','),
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
      command: [...command, ...together],
      env: childEnv(),
      logFile: path.join(dir, `${name}.log`),
      deathSignal: 'SIGKILL',
    }).pid;
  });
  const client = await waitFor(() => dial(addressOf(0)), { ...CLOSELY, what: 'NATS to listen' });
  const ask = (subject: string, body: string) => Promise.race([client.request(subject, body), sleep(100, false)]);
  await waitFor(() => ask('$JS.API.STREAM.CREATE.bench', STREAM), { ...CLOSELY, what: 'a stream of NATS' });
  await waitFor(() => ask('bench', VALUE), { ...CLOSELY, what: 'NATS to take writes' });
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

/** `request` resolves to whether the answer, a line of JSON, tells of no error. */
const dial = async ({ host, clientPort }: ReplicaAddress) => {
  const socket = connect({ host, port: clientPort, noDelay: true });
  await once(socket, 'connect');
  socket.write('CONNECT {"verbose":false}\r\nSUB answers.* 1\r\n');
  const waiting = new Map<string, (isGood: boolean) => void>();
  let asked = 0;
  let answering = '';
  createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY }).on('line', (line) => {
    waiting.get(answering)?.(!line.includes('"error"'));
    waiting.delete(answering);
    answering = /^MSG (\S+)/.exec(line)?.[1] ?? '';
    if (line === 'PING') socket.write('PONG\r\n');
  });
  return {
    request: (subject: string, body: string) =>
      new Promise<boolean>((resolve) => {
        asked += 1;
        waiting.set(`answers.${asked}`, resolve);
        socket.write(`PUB ${subject} answers.${asked} ${body.length}\r\n${body}\r\n`);
      }),
    close: () => socket.destroy(),
  };
};
