/**
 * Live-migrates a real QEMU VM with a local disk back and forth, also while the replica that runs the migration job
 * crashes. The guest must never run twice, reboot, or lose data that it wrote. The simulator covers each crash for a
 * shared disk. It cannot copy disks, so the extended tests repeat the crashes that affect the copy.
 */
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { HistoryOutputSchema } from '@quorate/core/api/history';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { afterAll, describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu, sendQmpCommand } from '../harness/vm-processes';

type Crash = { readonly point: string; readonly to?: string; readonly isCanceled?: boolean };

const POLL = { timeout: 90_000, interval: 100 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { enabled: false } };
/** The index of the only replica that runs jobs, and therefore migrations. */
const JOB_RUNNER = 2;

describe.skipIf(!hasQemu())('VM migration', () => {
  const getCluster = useCluster('migration', { count: 3, founders: 3, block: 183, story: true, config });
  const replicaAt = (index: number) => getCluster().replica(index);
  const runCli = async (args: string) =>
    expectSuccess(args, await replicaAt(0).quorate(args.split(' '), { timeoutMs: 120_000 })).stdout;
  const getVmStatus = () => createVmHelpers(replicaAt(0)).vmStatus('web');
  const vmDirs = () => findNodeProcesses(getCluster().dir).flatMap(({ dir, isVm }) => (isVm ? [dir] : []));
  const nodesWithVmFiles = () =>
    [0, 1, 2].flatMap((index) =>
      ['vms', 'pools/local']
        .map((part) => path.join(replicaAt(index).dataDir, 'node', part))
        .flatMap((dir) => (existsSync(dir) ? readdirSync(dir) : []))
        .flatMap((name) => (/^web-|part|^[0-9a-f-]{36}$/.test(name) ? [replicaAt(index).name] : [])),
    );
  const restartJobRunner = async (failpoint?: string): Promise<void> => {
    await replicaAt(JOB_RUNNER).stop();
    replicaAt(JOB_RUNNER).start(failpoint === undefined ? {} : { env: { QUORATE_FAILPOINT: failpoint } });
    await replicaAt(JOB_RUNNER).waitReady({ timeoutMs: POLL.timeout });
  };

  let count = 0;
  /**
   * Asserts that the VM exists only on `node` and that the guest's counter is intact in memory and on disk. The keys D,
   * C and W make the test guest read the counter from disk, increment it and write it back.
   */
  const expectVmIntact = async (node: string): Promise<void> => {
    await expect
      .poll(async () => [await getVmStatus(), vmDirs().length, nodesWithVmFiles()], POLL)
      .toMatchObject([{ node, state: 'running', task: null }, 1, [node, node]]);
    const [dir = ''] = vmDirs();
    await typeOnConsole(dir, 'DCW', `disk ${count}\r\ncount ${count + 1}\r\ndisk ${count + 1}\r\n`);
    count += 1;
  };

  let isFinished = false;
  let overlaps = 0;
  let watched = Promise.resolve();
  /**
   * Counts the times when two QEMUs run the guest at once. The first is checked before and after the second, so a
   * switchover between two checks does not count.
   */
  const watchForOverlaps = async (): Promise<void> => {
    const isRunning = async (dir: string | undefined) =>
      dir !== undefined && (await sendQmpCommand(dir).catch(() => null)) === 'running';
    while (!isFinished) {
      const [firstDir, otherNode] = vmDirs();
      if (
        otherNode !== undefined &&
        (await isRunning(firstDir)) &&
        (await isRunning(otherNode)) &&
        (await isRunning(firstDir))
      )
        overlaps += 1;
      await new Promise((next) => setTimeout(next, 50));
    }
  };
  afterAll(() => {
    isFinished = true;
    return watched;
  });

  it('migrates a running VM to another node', async () => {
    await getCluster().bootstrap();
    writeFileSync(
      replicaAt(JOB_RUNNER).configFile,
      readFileSync(replicaAt(JOB_RUNNER).configFile, 'utf8').replace(
        'workers:\n  enabled: false',
        'workers:\n  enabled: true',
      ),
    );
    await restartJobRunner();
    await expect.poll(async () => (await runCli('node list')).match(/ ready/g)?.length, POLL).toBe(3);
    // The first migration starts from a process that has another name.
    await runCli('vm create web-draft --image tiny --memory 16M --node quorate-1');
    expect(await runCli('vm rename web-draft web')).toBe('Renamed VM web-draft to web.\n');
    await expect.poll(() => runCli('vm logs web'), POLL).toContain('button');
    watched = watchForOverlaps();
    await expectVmIntact('quorate-1');
    expect(await runCli('vm migrate web --node quorate-0')).toMatch(
      /^Migrated VM web to host quorate-0\. The guest was paused for [\d.]+ m?s\.\n$/,
    );
    expect(await runCli('vm show web')).toMatch(/Last migration:? +quorate-1 to quorate-0 in .*, guest paused for/);
    expect((await getVmStatus()).lastMigration?.relayReason).toBeNull();
    await expectVmIntact('quorate-0');
  });

  it('migrates a running VM right after a NIC was added', async () => {
    await runCli('network create backstage --mtu 1300 --dns 192.0.2.53 --search-domains corp.example');
    expect(await runCli('vm nic add web backstage --model e1000e')).toMatch(/^1 +backstage +10\.93\.0\.3 .* e1000e/m);
    await runCli('vm migrate web --node quorate-1 --live-only');
    await expectVmIntact('quorate-1');
    expect(await runCli('vm nic set web 1 --forward 18183:80')).not.toContain('pending changes');
    expect(await runCli('vm nic set web 1 --forward none')).not.toContain('18183');
    await runCli('vm migrate web --node quorate-0 --live-only');
    await expectVmIntact('quorate-0');
  });

  it('is started by a rebalance, but not by its preview', async () => {
    await runCli('host set quorate-1 --label disk=ssd');
    await runCli('vm set web --require-node disk=ssd');
    expect(await runCli('cluster rebalance --include-local-disks --dry-run')).toMatch(/web +quorate-0 +quorate-1/);
    await expectVmIntact('quorate-0');
    await runCli('cluster rebalance --include-local-disks --yes');
    expect(await getVmStatus()).toMatchObject({ node: 'quorate-1' });
    await expectVmIntact('quorate-1');
    expect(await runCli('cluster rebalance --include-local-disks --dry-run')).toContain('No migration would improve');
    await runCli('vm set web --require-node none');
  });

  const otherNode = (node: string): string => (node === 'quorate-0' ? 'quorate-1' : 'quorate-0');
  const migrateWithCrash = async ({ point, to, isCanceled }: Crash): Promise<void> => {
    const { node } = await getVmStatus();
    const target = to ?? otherNode(node);
    await restartJobRunner(`migration.${point}`);
    await expect.poll(async () => (await runCli('node list')).match(/ ready/g)?.length, POLL).toBe(3);
    const { jobId } = VmTaskSchema.parse(await replicaAt(0).mutate('vms.migrate', { name: 'web', node: target }));
    expect(await replicaAt(JOB_RUNNER).exited()).toMatchObject({ signal: 'SIGKILL' });
    if (isCanceled) await runCli(`job cancel ${jobId}`);
    // The restarted replica finishes the job or undoes it.
    await restartJobRunner();
    if (!isCanceled) await runCli(`job wait ${jobId}`);
    await expectVmIntact(isCanceled ? node : target);
  };

  it('is finished by the next attempt after a crash at "mirrored"', () => migrateWithCrash({ point: 'mirrored' }));

  it.each<Crash>([
    { point: 'prepared' },
    { point: 'decided' },
    { point: 'source-released' },
    { point: 'mirrored', isCanceled: true },
    // The daemon that crashes is also the target, and then the source.
    { point: 'transferred', to: 'quorate-2' },
    { point: 'transferred', to: 'quorate-0' },
  ])('leaves one intact disk after the crash %j', { tags: ['extended'] }, migrateWithCrash);

  it("keeps the VM's metrics history, and copies it to a replica that has lost its file", {
    tags: ['extended'],
    timeout: 360_000,
  }, async () => {
    const readHistory = async (index: number, until?: string) =>
      HistoryOutputSchema.parse(await replicaAt(index).query('history.vm', { name: 'web', span: '1h', until }));
    const listMeasured = async (index: number, until?: string) =>
      Object.entries((await readHistory(index, until)).series).flatMap(([id, { maximum }]) =>
        maximum.some((value) => value !== null) ? [id] : [],
      );
    if ((await readHistory(0)).offReason !== null) return expect(process.versions.node).toMatch(/^2[0-3]\./);
    const measured = expect.arrayContaining(['cpuPercent', 'diskReadBytesPerSecond', 'memoryTotalBytes']);
    await expect.poll(() => listMeasured(0), POLL).toEqual(measured);
    const until = new Date(Date.now() - (Date.now() % 60_000)).toISOString();
    const [host = ''] = (await readHistory(0)).hosts ?? [];
    expect(await runCli(`host history --by-vm ${host} --span 1h`)).toMatch(/^web /m);
    await replicaAt(JOB_RUNNER).stop();
    rmSync(path.join(replicaAt(JOB_RUNNER).dataDir, 'history'), { recursive: true });
    replicaAt(JOB_RUNNER).start();
    await replicaAt(JOB_RUNNER).waitReady({ timeoutMs: POLL.timeout });
    await expect.poll(() => listMeasured(JOB_RUNNER, until), { ...POLL, timeout: 200_000 }).toEqual(measured);
  });

  it('never ran the guest twice', () => {
    expect(overlaps).toBe(0);
  });
});

const typeOnConsole = async (dir: string, keys: string, expectedOutput: string): Promise<void> => {
  const log = () => readFileSync(path.join(dir, 'console.log'), 'utf8');
  const before = log().length;
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
  try {
    await once(socket, 'connect');
    socket.resume().write(keys);
    await expect.poll(() => log().slice(before), POLL).toBe(expectedOutput);
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};
