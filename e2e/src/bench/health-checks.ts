/** How long the leader takes over a balancer's check, each on a new connection: at rest, under writes, and on a host that others crowd. */

import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { withWeight } from './cpu-weight';
import { partInTurn } from './in-turn';
import { formatMs, median } from './stats';

/** `timeout check 300` counts from the request on; connection and handshake have `inter 1s`. */
const LIMIT_MS = 300;
const CONNECT_MS = 1_000;
const CHECKS = 40;
const EVERY_MS = 200;
const WRITERS = 32;
const SPINNERS_EACH = 4;
/** As in deploy/quorated.service. */
const UNIT_WEIGHT = 1_000;

/** Each writes again as soon as it is answered. A line for every hundred that are acknowledged. */
const LOAD = `
const https = require('node:https');
const [host, port, token] = process.argv.slice(1);
const agent = new https.Agent({ keepAlive: true, rejectUnauthorized: false });
const headers = { authorization: 'Bearer ' + token, 'content-type': 'application/json' };
let done = 0;
const write = () =>
  https
    .request({ host, port, agent, headers, method: 'POST', path: '/v1/jobs' }, (answer) => answer.resume().statusCode < 300 && ++done % 100 === 0 && console.log('writing'))
    .on('error', () => {})
    .on('close', write)
    .end('{"kind":"bench.nobody","payload":{}}');
for (let count = 0; count < ${WRITERS}; count += 1) write();`;

type Timed = { readonly handshakeMs: number; readonly answerMs: number; readonly isRight: boolean };

/** As HAProxy sends it. Leadership may move on a crowded host: then to say so is the right answer. */
const timeCheck = async ({ address }: Replica): Promise<Timed> => {
  const startedAt = performance.now();
  const socket = connect({ host: address.host, port: address.publicPort, rejectUnauthorized: false });
  const isOpen = await once(socket, 'secureConnect').then(Boolean, () => false);
  const askedAt = performance.now();
  socket.write('GET /api/leader-check HTTP/1.0\r\n\r\n');
  const [answer = ''] = isOpen ? await once(socket, 'data').catch(() => []) : [];
  socket.destroy();
  return {
    handshakeMs: askedAt - startedAt,
    answerMs: performance.now() - askedAt,
    isRight: /^HTTP\S+ 200 |another replica is the leader/.test(String(answer)),
  };
};

/** At a fixed pace, whether the one before is answered or not. */
const timeChecks = async (leader: Replica): Promise<Timed[]> => {
  const checks: Promise<Timed>[] = [];
  for (let count = 0; count < CHECKS; count += 1) {
    checks.push(timeCheck(leader));
    await sleep(EVERY_MS);
  }
  return Promise.all(checks);
};

const answers = (checks: readonly Timed[]): number[] => checks.map(({ answerMs }) => answerMs);
const late = (checks: readonly Timed[]): number =>
  checks.filter(({ handshakeMs, answerMs, isRight }) => !isRight || answerMs > LIMIT_MS || handshakeMs > CONNECT_MS)
    .length;
const figure = (what: string, limit = LIMIT_MS) => ({ what, format: formatMs, limit });

export const healthChecks = partInTurn({
  name: 'checks',
  figures: {
    rest: figure(`leader check, request → answer, at rest, p50 of ${CHECKS}`),
    writes: figure(`… beside ${WRITERS} writers at that replica, p50`),
    writesWorst: figure('… the slowest'),
    rate: { what: '… writes a second meanwhile', format: (count: number) => count.toFixed(0) },
    crowded: figure(
      `… and ${SPINNERS_EACH} spinning processes for each processor, with the weight of the unit where root can give it, p50`,
    ),
    crowdedWorst: figure('… the slowest'),
    handshake: figure('… the slowest TLS handshake before one', CONNECT_MS),
    late: { what: `… checks of ${3 * CHECKS} that failed or took longer`, format: String, limit: 0 },
    plain: { what: 'the last row without that weight, p50', format: formatMs },
    plainWorst: { what: '… the slowest', format: formatMs },
    plainLate: { what: `… checks of ${CHECKS} that failed or took longer`, format: String },
  },
  measure: (scene) =>
    withBenchCluster(
      scene,
      { voters: 0, count: 3, founders: 3, config: { advertiseUrl: 'https://quorate.example.net:443' } },
      async (cluster) => {
        await cluster.found();
        const leader = await cluster.leader(cluster.replicas);
        const group = createProcessGroup();
        const start = (...command: string[]) =>
          group.start({ command, env: childEnv(), logFile: path.join(scene.dir, 'load.log'), deathSignal: 'SIGKILL' });
        try {
          const rest = await timeChecks(leader);
          const load = start(
            process.execPath,
            '--eval',
            LOAD,
            leader.address.host,
            String(leader.address.publicPort),
            cluster.adminToken(),
          );
          await waitFor(() => load.output().includes('writing'), {
            timeoutMs: 30_000,
            what: 'writes to be acknowledged',
          });
          const hundreds = () => load.output().split('writing').length;
          const before = hundreds();
          const writes = await timeChecks(leader);
          const rate = (100_000 * (hundreds() - before)) / (CHECKS * EVERY_MS);
          for (let count = 0; count < SPINNERS_EACH * availableParallelism(); count += 1)
            start('sh', '-c', 'while :; do :; done');
          const pids = cluster.replicas.flatMap((one) => one.pid() ?? []);
          const weighted = await withWeight(pids, UNIT_WEIGHT, () => timeChecks(leader));
          const plain = await timeChecks(leader);
          const crowded = weighted ?? plain;
          const all = [...rest, ...writes, ...crowded];
          return {
            rate,
            rest: median(answers(rest)),
            writes: median(answers(writes)),
            writesWorst: Math.max(...answers(writes)),
            crowded: median(answers(crowded)),
            crowdedWorst: Math.max(...answers(crowded)),
            handshake: Math.max(...all.map(({ handshakeMs }) => handshakeMs)),
            late: late(all),
            plain: median(answers(plain)),
            plainWorst: Math.max(...answers(plain)),
            plainLate: late(plain),
          };
        } finally {
          await group.killAll();
        }
      },
    ),
});
