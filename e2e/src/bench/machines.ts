/** Virtual machines on the first of three replicas, beside the same done by hand. The guest is the tiny one, emulated, with a card in the network `default`. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { JobSchema } from '@quorate/core/api/jobs';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { PoolScanResultSchema } from '@quorate/core/api/pools';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { z } from 'zod';
import type { Cluster } from '../harness/cluster';
import { askMachine, hasQemu, nodeProcessesBelow } from '../harness/machines';
import { residentBytes } from '../harness/process-tree';
import { ownProcessorMs } from '../harness/processor-time';
import type { Replica } from '../harness/replica';
import { GaveUp, waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { turns } from './in-turn';
import { type BenchContext, type BenchPart, type Figure, figureBelow, notMeasured } from './part';
import { formatMs, median } from './stats';

const IDLE = 50;
const ADOPTED = 20;
const IMAGES = 1_000;
const SETTLE_MS = 20_000;
const IDLE_MS = 30_000;
/** Both sides are watched alike, from outside. */
const CLOSELY = { timeoutMs: 60_000, everyMs: 2 };
const run = promisify(execFile);

const partOnNodes = (
  name: string,
  measure: (cluster: Cluster, context: BenchContext) => Promise<Figure[]>,
): BenchPart => ({
  name,
  run: async (context) => {
    if (!hasQemu()) return [notMeasured(name, 'needs QEMU')];
    return withBenchCluster(
      context,
      { voters: 3, config: { node: { enabled: true, accel: 'tcg' } } },
      async (cluster) => {
        const home = cluster.replica(0);
        const isNode = async () =>
          ListNodesOutputSchema.parse(await home.ask('nodes.list', {})).nodes.filter(({ state }) => state === 'ready')
            .length === 3;
        await waitFor(isNode, { timeoutMs: 60_000, what: 'the replicas to register as nodes' });
        // The first one brings the image to the node.
        await done(home, await home.tell('vms.create', wishFor(home, 'first')));
        return measure(cluster, context);
      },
    );
  },
});

export const machineStart = partOnNodes('machine-start', (cluster, context) => starts(cluster.replica(0), context));

export const machines = partOnNodes('machines', async (cluster, context) => {
  const home = cluster.replica(0);
  return [await scan(home, context), ...(await idle(home, context)), await adoption(cluster, context)];
});

const wishFor = (home: Replica, name: string) => ({ name, image: 'tiny', memoryBytes: 16 * 2 ** 20, node: home.name });
const listed = async (home: Replica) => ListVmsOutputSchema.parse(await home.ask('vms.list', {})).vms;

/** Resolves to the result of the job that a call has answered with. */
const done = async (home: Replica, answer: unknown, everyMs = 50): Promise<unknown> => {
  const { jobId: id } = z.object({ jobId: z.string() }).parse(answer);
  const over = async () => {
    const job = JobSchema.parse(await home.ask('jobs.show', { id }));
    if (job.phase === 'failed') throw new GaveUp(`${job.kind} failed: ${JSON.stringify(job)}`);
    return job.phase === 'succeeded' && { result: job.result };
  };
  return ((await waitFor(over, { timeoutMs: 120_000, everyMs, what: `the job ${id}` })) as { readonly result: unknown })
    .result;
};
const remove = async (home: Replica, name: string) =>
  done(home, await home.tell('vms.delete', { name, confirm: name }));

const beside = (
  what: string,
  [own, other]: readonly [readonly number[], readonly number[]],
  against: { readonly words: string; readonly most: number },
): Figure => {
  const ratio = median(own) / median(other);
  return {
    what: `${what}, median of ${own.length}`,
    measured: formatMs(median(own)),
    against: `${against.words} ${formatMs(median(other))}, ratio ${ratio.toFixed(2)} (≤ ${against.most})`,
    verdict: ratio <= against.most ? 'met' : 'missed',
  };
};

type Start = { readonly runsMs: number; readonly greetsMs: number };

/** `dirOf` tells where QEMU runs, as soon as that is known. */
const watchStart = async (sinceMs: number, dirOf: () => string | undefined): Promise<Start> => {
  const dir = await waitFor(dirOf, { ...CLOSELY, what: 'the directory of the machine' });
  await waitFor(async () => (await askMachine(dir)) === 'running', { ...CLOSELY, what: 'QEMU to run its guest' });
  const runsMs = performance.now() - sinceMs;
  await waitFor(() => readFileSync(path.join(dir, 'console.log'), 'utf8').includes('\n'), {
    ...CLOSELY,
    what: 'the first line of the guest',
  });
  return { runsMs, greetsMs: performance.now() - sinceMs };
};

const starts = async (home: Replica, { rounds, dir, say }: BenchContext): Promise<Figure[]> => {
  // The command line of the first one is what is typed by hand.
  const [system = '', ...args] = readFileSync(`/proc/${(await listed(home))[0]?.pid}/cmdline`, 'utf8')
    .split('\0')
    .slice(0, -1);
  const disk = /"filename":"([^"]+)"/.exec(args.join(' '))?.[1] ?? '';
  const info = JSON.parse((await run('qemu-img', ['info', '-U', '--output=json', disk])).stdout) as Record<
    string,
    string
  >;
  const machinesDir = path.join(home.dataDir, 'node/machines');

  const byQuorate = async (round: number): Promise<Start> => {
    const before = readdirSync(machinesDir);
    const isNew = (name: string) => !before.includes(name);
    const watched = watchStart(
      performance.now(),
      () => readdirSync(machinesDir).flatMap((name) => (isNew(name) ? [path.join(machinesDir, name)] : []))[0],
    );
    const [start, answer] = await Promise.all([watched, home.tell('vms.create', wishFor(home, `timed-${round}`))]);
    await done(home, answer);
    await remove(home, `timed-${round}`);
    return start;
  };
  const byHand = async (round: number): Promise<Start> => {
    const cwd = path.join(dir, `by-hand-${round}`);
    mkdirSync(cwd);
    const own = args.flatMap((arg) =>
      arg === '-S' ? [] : [arg.endsWith('qemu.pid') ? 'qemu.pid' : arg.replace(disk, 'disk.qcow2')],
    );
    const sinceMs = performance.now();
    await run(
      'qemu-img',
      [
        'create',
        '-f',
        'qcow2',
        '-F',
        info['backing-filename-format'] ?? '',
        '-b',
        info['full-backing-filename'] ?? '',
        'disk.qcow2',
      ],
      {
        cwd,
      },
    );
    const qemu = spawn(system, own, { cwd, stdio: 'ignore' });
    const ended = once(qemu, 'exit');
    return watchStart(sinceMs, () => cwd).finally(() => qemu.kill('SIGKILL') && ended);
  };
  const own: Start[] = [];
  const other: Start[] = [];
  for (const [round, side] of turns([own, other], rounds).entries()) {
    await sleep(300);
    const start = await (side === own ? byQuorate : byHand)(round);
    side.push(start);
    say(
      `machine, ${side === own ? 'Quorate' : 'manual'}: runs after ${formatMs(start.runsMs)}, first line after ${formatMs(start.greetsMs)}`,
    );
  }
  const figureOf = (what: string, key: keyof Start) =>
    beside(what, [own.map((one) => one[key]), other.map((one) => one[key])], {
      words: '"qemu-img create" and the same QEMU by hand',
      most: 1.25,
    });
  return [
    figureOf('call that creates a machine → its QEMU says that it runs', 'runsMs'),
    figureOf('the same call → first line of the guest', 'greetsMs'),
  ];
};

/** Each round has a pool of its own, so that every image is new to it. */
const scan = async (home: Replica, { rounds, dir, say }: BenchContext): Promise<Figure> => {
  const model = path.join(dir, 'model.qcow2');
  await run('qemu-img', ['create', '-f', 'qcow2', model, '1G']);
  const own: number[] = [];
  const other: number[] = [];
  for (let round = 0; round < Math.min(rounds, 3); round += 1) {
    const name = `scanned-${round}`;
    const pool = path.join(dir, `scanned-${round}`);
    mkdirSync(pool);
    await home.tell('pools.create', { name, path: pool, nodes: [home.name] });
    for (let image = 0; image < IMAGES; image += 1) copyFileSync(model, path.join(pool, `${image}.qcow2`));
    const byHandAt = performance.now();
    await run('sh', ['-c', 'ls *.qcow2 | xargs -n 1 -P 4 qemu-img info -U --output=json >/dev/null'], { cwd: pool });
    other.push(performance.now() - byHandAt);
    const askedAt = performance.now();
    const { volumes } = PoolScanResultSchema.parse(await done(home, await home.tell('pools.scan', { name }), 25));
    own.push(performance.now() - askedAt);
    if (volumes !== IMAGES) throw new Error(`the scan found ${volumes} of ${IMAGES} images`);
    say(`scan: ${formatMs(own.at(-1) ?? 0)}, by hand ${formatMs(other.at(-1) ?? 0)}`);
  }
  return beside(`scan of ${IMAGES} images, from the call to the end of its job`, [own, other], {
    words: '"qemu-img info" on each, four at a time',
    most: 1.5,
  });
};

/** Against the same daemon with one machine. */
const idle = async (home: Replica, { say }: BenchContext): Promise<Figure[]> => {
  const pid = home.pid() ?? Number.NaN;
  const mibOf = (of: number) => (residentBytes(of) ?? Number.NaN) / 2 ** 20;
  const rest = async () => {
    await sleep(SETTLE_MS);
    const beforeMs = ownProcessorMs(pid);
    await sleep(IDLE_MS);
    return { percent: (100 * (ownProcessorMs(pid) - beforeMs)) / IDLE_MS, mib: mibOf(pid) };
  };
  const one = await rest();
  for (let count = 1; count < IDLE; count += 1)
    await done(home, await home.tell('vms.create', wishFor(home, `idle-${count}`)));
  const many = await rest();
  if ((await listed(home)).filter(({ state }) => state === 'running').length !== IDLE)
    throw new Error(`not all ${IDLE} machines run`);
  const helpersMib = nodeProcessesBelow(home.dataDir).reduce(
    (sum, { pid: helper, isMachine }) => sum + (isMachine ? 0 : mibOf(helper)),
    0,
  );
  say(`daemon with one machine: ${JSON.stringify(one)}, with ${IDLE}: ${JSON.stringify(many)}`);
  return [
    figureBelow('resident memory of the daemon for each running machine', (many.mib - one.mib) / (IDLE - 1), {
      limit: 0.3,
      format: (mib) => `${mib.toFixed(2)} MiB`,
      note: `${one.mib.toFixed(0)} MiB with one, ${many.mib.toFixed(0)} with ${IDLE}; the node's switch ${helpersMib.toFixed(0)}`,
    }),
    figureBelow(`the daemon's share of one processor with ${IDLE} idle machines`, many.percent, {
      limit: 5,
      format: (percent) => `${percent.toFixed(1)} %`,
      note: `${one.percent.toFixed(1)} % with one`,
    }),
  ];
};

/** The other replicas are stopped: no etcd has a quorum meanwhile. */
const adoption = async (cluster: Cluster, { rounds, say }: BenchContext): Promise<Figure> => {
  const home = cluster.replica(0);
  for (const { name } of (await listed(home)).slice(ADOPTED)) await remove(home, name);
  const pids = async () => (await listed(home)).flatMap(({ state, pid }) => (state === 'running' ? [pid] : [])).join();
  const before = await pids();
  for (const other of cluster.replicas.slice(1)) await other.stop();
  const times: number[] = [];
  while (times.length < Math.min(rounds, 5)) {
    await home.kill();
    const sinceMs = performance.now();
    home.start();
    const isAdopted = () => home.output().includes(`"adopted":${ADOPTED},`);
    await waitFor(isAdopted, { ...CLOSELY, everyMs: 10, what: 'the machines to be adopted' });
    times.push(performance.now() - sinceMs);
    say(`adoption: ${formatMs(times.at(-1) ?? 0)}`);
    await sleep(2_000);
  }
  for (const other of cluster.replicas.slice(1)) other.start();
  await waitFor(async () => (await pids()) === before, {
    timeoutMs: 60_000,
    what: 'the same processes to be listed as running',
  });
  const what = `daemon started after kill -9, without a quorum → ${ADOPTED} machines adopted, slowest of ${times.length}`;
  return figureBelow(what, Math.max(...times), {
    limit: 2_000,
    format: formatMs,
    note: `median ${formatMs(median(times))}`,
  });
};
