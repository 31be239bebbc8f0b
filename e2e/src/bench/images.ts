/**
 * The "images" benchmark imports a VMDK with 1 GiB of random data through the CLI, on one replica that is also a node.
 * It compares the time with `qemu-img convert` of the same file, and reports the daemon's peak memory.
 */

import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, readFileSync, rmSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { pipeline } from 'node:stream';
import { promisify } from 'node:util';
import { MIB } from '@quorate/core/units';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow } from './benchmark';
import { formatMs, median } from './stats';

const IMAGE_MIB = 1_024;
const MAX_ROUNDS = 3;
const CLI_TIMEOUT_MS = 900_000;
const run = promisify(execFile);

export const imagesBenchmark: Benchmark = {
  name: 'images',
  run: async (context) => {
    if (!hasQemu()) return [notMeasured('images', 'needs QEMU')];
    const config = { node: { enabled: true, accel: 'tcg' }, workers: { http_allow_local: true } };
    return withBenchCluster(context, { voters: 1, config }, (cluster) => measureImports(cluster.replica(0), context));
  },
};

const createSource = async (dir: string) => {
  const raw = path.join(dir, 'source.raw');
  const file = path.join(dir, 'source.vmdk');
  const randomData = function* (): Generator<Buffer> {
    for (let count = 0; count < IMAGE_MIB; count += 1) yield randomBytes(MIB);
  };
  await writeFile(raw, randomData());
  await run('qemu-img', ['convert', '-t', 'writeback', '-f', 'raw', '-O', 'vmdk', raw, file]);
  rmSync(raw);
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(file)) hash.update(chunk);
  return { file, sha256: hash.digest('hex') };
};

const measureMs = async (work: () => Promise<unknown>): Promise<number> => {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
};

const readPeakMib = (replica: Replica): string =>
  (Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${replica.pid()}/status`, 'utf8'))?.[1]) / 1_024).toFixed(0);

const measureImports = async (replica: Replica, { dir, rounds, log }: BenchContext): Promise<ResultRow[]> => {
  const quorate = async (...args: string[]) =>
    expectSuccess(args.join(' '), await replica.quorate(args, { timeoutMs: CLI_TIMEOUT_MS })).stdout;
  const isReady = async () => (await quorate('node', 'list')).includes(' ready');
  await waitFor(isReady, { timeoutMs: 60_000, description: 'the replica to register as a node' });
  const { file, sha256 } = await createSource(dir);
  const server = createServer((_request, response) => {
    response.setHeader('content-length', statSync(file).size);
    pipeline(createReadStream(file, { highWaterMark: MIB }), response, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/source.vmdk`;
  const imports = [
    { label: 'from a URL', args: ['--url', url, '--sha256', sha256], times: [] as number[] },
    { label: 'from a local file', args: ['--file', file], times: [] as number[] },
  ];
  const converted = path.join(dir, 'converted.qcow2');
  const convertTimes: number[] = [];
  const peakBefore = readPeakMib(replica);
  try {
    while (convertTimes.length < Math.min(rounds, MAX_ROUNDS)) {
      // With "-t writeback", qemu-img flushes its output, as an import does.
      const args = ['convert', '-t', 'writeback', '-f', 'vmdk', '-O', 'qcow2', file, converted];
      convertTimes.push(await measureMs(() => run('qemu-img', args)));
      rmSync(converted);
      for (const { label, args: source, times } of imports) {
        times.push(await measureMs(() => quorate('image', 'create', 'timed', ...source)));
        await quorate('image', 'delete', 'timed', '--yes');
        log(`import ${label}: ${formatMs(times.at(-1) ?? 0)}, qemu-img ${formatMs(convertTimes.at(-1) ?? 0)}`);
      }
    }
  } finally {
    server.close();
    rmSync(file);
  }
  const convertMs = median(convertTimes);
  const rows = imports.map(({ label, times }) => ({
    label: `Import of a 1 GiB VMDK ${label}, median of ${times.length}`,
    measured: formatMs(median(times)),
    comparison: `"qemu-img convert" ${formatMs(convertMs)}, ratio ${(median(times) / convertMs).toFixed(2)}`,
  }));
  const memory = {
    label: "The daemon's peak memory during the imports",
    measured: `${readPeakMib(replica)} MiB`,
    comparison: `${peakBefore} MiB before the imports`,
  };
  return [...rows, memory].map((row) => ({ ...row, verdict: 'informs' }));
};
