/**
 * The "checks" benchmark measures how quickly the leader answers a load balancer's health checks, each on a new
 * connection. It tests an idle cluster, a cluster under writes, and a host with competing CPU-bound processes.
 */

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
import { withCpuWeight } from './cpu-weight';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs, median } from './stats';

/**
 * HAProxy's `timeout check 300` starts with the request. The connection and TLS handshake are limited by `inter 1s`.
 */
const LIMIT_MS = 300;
const CONNECT_MS = 1_000;
const CHECKS = 40;
const EVERY_MS = 200;
const WRITERS = 32;
const BUSY_PROCESSES_PER_CPU = 4;
/** The `CPUWeight` of deploy/quorated.service. */
const UNIT_WEIGHT = 1_000;

/**
 * A script that runs concurrent writers, each sending its next request as soon as it has a response. The script prints
 * a line for every 100 acknowledged writes.
 */
const WRITER_SCRIPT = `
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

type CheckResult = { readonly handshakeMs: number; readonly responseMs: number; readonly isValid: boolean };

/**
 * Sends one check as HAProxy does. Leadership can move on an overloaded host, so a response that names another leader
 * is also valid.
 */
const timeCheck = async ({ address }: Replica): Promise<CheckResult> => {
  const startedAt = performance.now();
  const socket = connect({ host: address.host, port: address.publicPort, rejectUnauthorized: false });
  const isOpen = await once(socket, 'secureConnect').then(Boolean, () => false);
  const requestedAt = performance.now();
  socket.write('GET /api/leader-check HTTP/1.0\r\n\r\n');
  const [response = ''] = isOpen ? await once(socket, 'data').catch(() => []) : [];
  socket.destroy();
  return {
    handshakeMs: requestedAt - startedAt,
    responseMs: performance.now() - requestedAt,
    isValid: /^HTTP\S+ 200 |another replica is the leader/.test(String(response)),
  };
};

/** Sends checks at a fixed rate, without waiting for earlier responses. */
const timeChecks = async (leader: Replica): Promise<CheckResult[]> => {
  const checks: Promise<CheckResult>[] = [];
  for (let count = 0; count < CHECKS; count += 1) {
    checks.push(timeCheck(leader));
    await sleep(EVERY_MS);
  }
  return Promise.all(checks);
};

const responseTimes = (checks: readonly CheckResult[]): number[] => checks.map(({ responseMs }) => responseMs);
const countLate = (checks: readonly CheckResult[]): number =>
  checks.filter(({ handshakeMs, responseMs, isValid }) => !isValid || responseMs > LIMIT_MS || handshakeMs > CONNECT_MS)
    .length;
const latencyMetric = (label: string, limit = LIMIT_MS) => ({ label, format: formatMs, limit });

export const leaderCheckBenchmark = defineInterleavedBenchmark({
  name: 'checks',
  metrics: {
    idle: latencyMetric(`Leader check, idle cluster, p50 of ${CHECKS}`),
    writes: latencyMetric(`Leader check with ${WRITERS} writers, p50`),
    writesWorst: latencyMetric('Slowest check with writers'),
    rate: { label: 'Writes per second during the checks', format: (count: number) => count.toFixed(0) },
    contended: latencyMetric(
      `Leader check with writers and ${BUSY_PROCESSES_PER_CPU} busy processes per CPU, with CPUWeight if run as root, p50`,
    ),
    contendedWorst: latencyMetric('Slowest check with busy processes'),
    handshake: latencyMetric('Slowest TLS handshake', CONNECT_MS),
    late: { label: `Failed or late checks out of ${3 * CHECKS}`, format: String, limit: 0 },
    unweighted: { label: 'Leader check with busy processes and the default CPU weight, p50', format: formatMs },
    unweightedWorst: { label: 'Slowest check with the default CPU weight', format: formatMs },
    unweightedLate: { label: `Failed or late checks out of ${CHECKS} with the default CPU weight`, format: String },
  },
  measure: (environment) =>
    withBenchCluster(
      environment,
      { voters: 0, count: 3, founders: 3, config: { advertiseUrl: 'https://quorate.example.net:443' } },
      async (cluster) => {
        await cluster.bootstrap();
        const leader = await cluster.leader(cluster.replicas);
        const group = createProcessGroup();
        const start = (...command: string[]) =>
          group.start({
            command,
            env: childEnv(),
            logFile: path.join(environment.dir, 'load.log'),
            deathSignal: 'SIGKILL',
          });
        try {
          const idle = await timeChecks(leader);
          const load = start(
            process.execPath,
            '--eval',
            WRITER_SCRIPT,
            leader.address.host,
            String(leader.address.publicPort),
            cluster.adminToken(),
          );
          await waitFor(() => load.output().includes('writing'), {
            timeoutMs: 30_000,
            description: 'writes to be acknowledged',
          });
          const countProgressLines = () => load.output().split('writing').length;
          const before = countProgressLines();
          const writes = await timeChecks(leader);
          const rate = (100_000 * (countProgressLines() - before)) / (CHECKS * EVERY_MS);
          for (let count = 0; count < BUSY_PROCESSES_PER_CPU * availableParallelism(); count += 1)
            start('sh', '-c', 'while :; do :; done');
          const pids = cluster.replicas.flatMap((replica) => replica.pid() ?? []);
          const weighted = await withCpuWeight(pids, UNIT_WEIGHT, () => timeChecks(leader));
          const unweighted = await timeChecks(leader);
          const contended = weighted ?? unweighted;
          const all = [...idle, ...writes, ...contended];
          return {
            rate,
            idle: median(responseTimes(idle)),
            writes: median(responseTimes(writes)),
            writesWorst: Math.max(...responseTimes(writes)),
            contended: median(responseTimes(contended)),
            contendedWorst: Math.max(...responseTimes(contended)),
            handshake: Math.max(...all.map(({ handshakeMs }) => handshakeMs)),
            late: countLate(all),
            unweighted: median(responseTimes(unweighted)),
            unweightedWorst: Math.max(...responseTimes(unweighted)),
            unweightedLate: countLate(unweighted),
          };
        } finally {
          await group.killAll();
        }
      },
    ),
});
