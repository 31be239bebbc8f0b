/** A machine is moved to and fro while the replica that moves it dies at each step: it never runs twice, never boots anew, and loses nothing that it wrote. */
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { VmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { afterAll, describe, expect, it } from 'vitest';
import { askMachine, hasQemu, nodeProcessesBelow } from '../harness/machines';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const SOON = { timeout: 90_000, interval: 100 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { enabled: false } };
/** The only one that runs jobs. */
const MOVER = 2;

describe.skipIf(!hasQemu())('a move', () => {
  const present = useCluster('move', { count: 3, founders: 3, block: 183, story: true, config });
  const at = (index: number) => present().replica(index);
  const said = async (args: string) =>
    expectSuccess(args, await at(0).quorate(args.split(' '), { timeoutMs: 120_000 })).stdout;
  const show = async () => VmSchema.parse(await at(0).ask('vms.get', { name: 'web' }));
  const dirs = () => nodeProcessesBelow(present().dir).flatMap(({ dir, isMachine }) => (isMachine ? [dir] : []));
  const traces = () =>
    [0, 1, 2].flatMap((index) =>
      ['machines', 'pools/local']
        .map((part) => path.join(at(index).dataDir, 'node', part))
        .flatMap((dir) => (existsSync(dir) ? readdirSync(dir) : []))
        .flatMap((name) => (/^web-|part|^[0-9a-f-]{36}$/.test(name) ? [at(index).name] : [])),
    );
  const restartMover = async (failpoint?: string): Promise<void> => {
    await at(MOVER).stop();
    at(MOVER).start(failpoint === undefined ? {} : { env: { QUORATE_FAILPOINT: failpoint } });
    await at(MOVER).waitReady({ timeoutMs: SOON.timeout });
  };

  let count = 0;
  /** The guest still has the count in its memory and on its disk; it counts on, and writes that down. */
  const expectWhole = async (node: string): Promise<void> => {
    await expect
      .poll(async () => [await show(), dirs().length, traces()], SOON)
      .toMatchObject([{ node, state: 'running', task: null }, 1, [node, node]]);
    const [dir = ''] = dirs();
    await type(dir, 'DCW', `disk ${count}\r\ncount ${count + 1}\r\ndisk ${count + 1}\r\n`);
    count += 1;
  };

  let isOver = false;
  let overlaps = 0;
  let watched = Promise.resolve();
  /** One runs before and after a look at the other: a hand-over between two looks is no overlap. */
  const watch = async (): Promise<void> => {
    const runs = async (dir: string | undefined) =>
      dir !== undefined && (await askMachine(dir).catch(() => null)) === 'running';
    while (!isOver) {
      const [one, other] = dirs();
      if (other !== undefined && (await runs(one)) && (await runs(other)) && (await runs(one))) overlaps += 1;
      await new Promise((next) => setTimeout(next, 50));
    }
  };
  afterAll(() => {
    isOver = true;
    return watched;
  });

  it('takes a running machine to another node', async () => {
    await present().found();
    writeFileSync(
      at(MOVER).configFile,
      readFileSync(at(MOVER).configFile, 'utf8').replace('workers:\n  enabled: false', 'workers:\n  enabled: true'),
    );
    await restartMover();
    await expect.poll(async () => (await said('node list')).match(/ ready/g)?.length, SOON).toBe(3);
    await said('vm create web --image tiny --memory 16M --node quorate-1');
    await expect.poll(() => said('vm logs web'), SOON).toContain('button');
    watched = watch();
    await expectWhole('quorate-1');
    expect(await said('vm migrate web --node quorate-0')).toBe('Migrated VM web to node quorate-0.\n');
    await expectWhole('quorate-0');
  });

  const dieAt = async (point: string, to: string) => {
    await restartMover(`move.${point}`);
    await expect.poll(async () => (await said('node list')).match(/ ready/g)?.length, SOON).toBe(3);
    const { jobId } = VmTaskSchema.parse(await at(0).tell('vms.migrate', { name: 'web', node: to }));
    expect(await at(MOVER).exited()).toMatchObject({ signal: 'SIGKILL' });
    return jobId;
  };
  const other = (node: string): string => (node === 'quorate-0' ? 'quorate-1' : 'quorate-0');

  it.each(['marked', 'prepared', 'mirrored', 'brought', 'decided', 'let-go'])(
    'is finished by the next attempt after a death at "%s"',
    async (point) => {
      const to = other((await show()).node);
      const jobId = await dieAt(point, to);
      await restartMover();
      await said(`job wait ${jobId}`);
      await expectWhole(to);
    },
  );

  it.each([
    ['mirrored', false],
    ['brought', false],
    ['decided', true],
  ])('is settled by the nodes alone when its job is cancelled after a death at "%s"', async (point, isMoved) => {
    const { node } = await show();
    const jobId = await dieAt(point, other(node));
    await said(`job cancel ${jobId}`);
    // It ends the job without running it.
    await restartMover();
    await expectWhole(isMoved ? other(node) : node);
  });

  it.each([
    ['the target', 'quorate-2'],
    ['the source', 'quorate-0'],
  ])('is finished when the daemon that dies with all of it brought is also %s', async (_, to) => {
    const jobId = await dieAt('brought', to);
    await restartMover();
    await said(`job wait ${jobId}`);
    await expectWhole(to);
  });

  it('never had the guest running twice', () => {
    expect(overlaps).toBe(0);
  });
});

const type = async (dir: string, keys: string, answer: string): Promise<void> => {
  const log = () => readFileSync(path.join(dir, 'console.log'), 'utf8');
  const before = log().length;
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
  try {
    await once(socket, 'connect');
    socket.resume().write(keys);
    await expect.poll(() => log().slice(before), SOON).toBe(answer);
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};
