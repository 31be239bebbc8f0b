/**
 * One cluster goes through an upgrade, a restore, an undo, a CA rotation, a quorum recovery, the undo of that recovery and
 * another restore. Meanwhile a VM runs, an external worker holds a job, a client watches keys and a file is stored.
 * The cluster begins on the earlier release, whose undo leaves a node with a higher fencing token than the cluster issues.
 */
import { createHash, randomBytes } from 'node:crypto';
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { ListKvOutputSchema, PutKvOutputSchema } from '@quorate/core/api/kv';
import { UpgradeOutputSchema } from '@quorate/core/api/upgrade';
import { ClaimJobsOutputSchema, WorkerSchema } from '@quorate/core/api/workers';
import { QUORATE_VERSION } from '@quorate/core/version';
import { withCurrentResponseNames } from '@quorate/core/versions/legacy-names';
import type { AppRouter } from '@quorate/daemon/router';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildEarlierRelease, EARLIER_RELEASE } from '../harness/earlier-release';
import { hasQemu } from '../harness/machines';
import { createNodeHosts, machinesAt } from '../harness/node-host';
import { childEnv, executable, testDir } from '../harness/paths';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { restoreStatus, waitOver } from './restore-story';

const PATIENCE = { timeoutMs: 120_000, everyMs: 200 };
const SOON = { timeout: 60_000, interval: 200 };
const NODE = 'node-1';
const JOB_KIND = 'drill.held';
const TINY_VM = { node: NODE, image: 'tiny', memoryBytes: 2 ** 24, nics: [] };
const FILE = randomBytes(1_000_000);
/** The status with which a daemon asks systemd to start its new program. */
const EXIT_RENEW = 75;

const installed = testDir('crossing-installed');
const programs = {
  executable: (name: 'quorated' | 'quorate') =>
    name === 'quorated' ? path.join(installed, 'quorated.mjs') : executable(name),
  childEnv,
  translateResponse: withCurrentResponseNames,
};
const install = (dist: string): void => {
  rmSync(path.join(installed, 'dist'), { recursive: true, force: true });
  cpSync(dist, path.join(installed, 'dist'), { recursive: true });
};
const sha256Of = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

if (!hasQemu()) process.stderr.write('skipped: the crossing drill needs QEMU\n');

describe.runIf(hasQemu())('a VM, a job, a key watch and a file', { timeout: 240_000 }, () => {
  const config = { node: { heartbeat: '2s' }, workers: { backup: { enabled: false, copies: false } } };
  const present = useCluster('crossing', { count: 3, founders: 3, block: 191, story: true, programs, config });
  const hosts = createNodeHosts();
  const first = () => present().replica(0);
  const vms = () => machinesAt(first());
  const quorate = async (args: string) =>
    expectSuccess(args, await first().quorate(args.split(' '), { timeoutMs: 200_000 })).stdout;
  const recover = async (args: string) =>
    expectSuccess(
      args,
      await first().quorated(['recover', ...args.split(' '), '--config', first().configFile], { timeoutMs: 120_000 }),
    );

  /** The process of each VM, and the highest values that anybody outside of the cluster has seen. */
  const pids = new Map<string, number>();
  const highest = { fence: 0n, keyVersion: 0 };
  /** What the watching client believes the keys to be. */
  const watched = new Map<string, string>();
  let stopWatching = (): void => undefined;
  let snapshot = '';
  let workerId = '';

  beforeAll(async () => {
    install(await buildEarlierRelease(path.join(installed, 'earlier')));
    // The daemon exits for an upgrade only if systemd started it.
    const program = JSON.stringify(path.join(installed, 'dist/quorated.mjs'));
    writeFileSync(
      path.join(installed, 'quorated.mjs'),
      `process.env.SYSTEMD_EXEC_PID = String(process.pid);\nawait import(${program});\n`,
    );
  }, 240_000);
  afterAll(async () => {
    stopWatching();
    await hosts.close();
    rmSync(installed, { recursive: true, force: true });
  });

  const createVm = async (name: string): Promise<void> => {
    await vms().task('create', { name, ...TINY_VM });
    pids.set(name, (await vms().vm(name)).pid ?? 0);
  };
  const fenceOnNode = async (name: string): Promise<bigint> => {
    const record = path.join(present().dir, NODE, 'node/machines', (await vms().vm(name)).id, 'machine.json');
    return BigInt(JSON.parse(readFileSync(record, 'utf8')).fence);
  };

  /** The worker asks for everything that it holds, as a worker does that has lost its memory. It never ends the job. */
  const claimJob = () =>
    waitFor(
      async () => {
        const isKnown = await first()
          .tell('workers.heartbeat', { id: workerId })
          .then(Boolean, () => false);
        if (!isKnown)
          workerId = WorkerSchema.parse(await first().tell('workers.register', { name: 'holder', lease: 300 })).id;
        return ClaimJobsOutputSchema.parse(
          await first().tell('workers.claim', { id: workerId, kinds: [JOB_KIND], wait: 5, holding: [] }),
        ).jobs[0];
      },
      { ...PATIENCE, what: 'the worker to get its job' },
    );

  const watchKeys = (): void => {
    const endpoints = present().replicas.map(({ publicUrl }) => publicUrl);
    const { api } = createQuorateClient<AppRouter>({ endpoints, credentials: present().adminToken() });
    const watch = api.kv.watch.subscribe(
      { prefix: 'step/' },
      {
        onData: ({ data }) => {
          if (data.kind === 'reset') watched.clear();
          if (data.kind === 'delete') watched.delete(data.key);
          else
            for (const { key, value } of data.kind === 'reset' ? data.entries : [data.entry]) watched.set(key, value);
        },
      },
    );
    stopWatching = () => watch.unsubscribe();
  };

  /** Each step writes a key, so a watch that skipped a change or missed a restore differs from the stored keys. */
  const checkKeysAndFile = async (step: string): Promise<void> => {
    const { version } = PutKvOutputSchema.parse(await first().tell('kv.put', { key: `step/${step}`, value: step }));
    expect(version).toBeGreaterThan(highest.keyVersion);
    highest.keyVersion = version;
    const { entries } = ListKvOutputSchema.parse(await first().ask('kv.list', { prefix: 'step/' }));
    await expect
      .poll(() => Object.fromEntries(watched), SOON)
      .toEqual(Object.fromEntries(entries.map(({ key, value }) => [key, value])));

    const answer = await fetch(`${first().publicUrl}/v1/files/kept/content`, {
      headers: { authorization: `Bearer ${present().adminToken()}` },
    });
    expect(sha256Of(new Uint8Array(await answer.arrayBuffer()))).toBe(sha256Of(FILE));
  };

  const untilVmsRun = async (): Promise<void> => {
    for (const [name, pid] of pids)
      await expect.poll(() => vms().vm(name), SOON).toMatchObject({ state: 'running', pid });
    // The job of a task can run on any replica, and the node links with each of them separately.
    for (const replica of present().replicas.filter((one) => one.isRunning())) {
      await expect.poll(() => machinesAt(replica).vm('web'), SOON).toMatchObject({ state: 'running' });
    }
  };

  const checkEverything = async (step: string): Promise<void> => {
    const jobFence = BigInt((await claimJob()).fence);
    expect(jobFence).toBeGreaterThan(highest.fence);
    highest.fence = jobFence;

    await untilVmsRun();
    for (const [name, pid] of pids) {
      await vms().task('reset', { name });
      const vmFence = await fenceOnNode(name);
      expect(vmFence).toBeGreaterThan(highest.fence);
      highest.fence = vmFence;
      expect(await vms().vm(name)).toMatchObject({ state: 'running', pid });
    }
    await checkKeysAndFile(step);
  };

  const untilRestoreIsDone = async (): Promise<void> => {
    const id = (await restoreStatus(first()))?.id ?? '';
    expect(await waitOver(present().replicas, id)).toEqual(['done', 'done', 'done']);
    await present().waitVoters(first(), ['quorate-0', 'quorate-1', 'quorate-2'], PATIENCE.timeoutMs);
  };
  const restore = () => quorate(`restore apply ${snapshot} --yes`).then(untilRestoreIsDone);
  const undoRestore = async () =>
    quorate(`restore undo ${(await restoreStatus(first()))?.id} --yes`).then(untilRestoreIsDone);
  const takeSnapshot = async (): Promise<void> => {
    await quorate('backup create --replica quorate-0 --wait');
    snapshot = JSON.parse(await quorate('backup list --json')).snapshots[0].name;
  };

  it(`are set up on ${EARLIER_RELEASE.version}`, async () => {
    await present().found();
    await hosts.add(present(), NODE);
    await vms().untilNode(NODE, 'ready');
    await createVm('web');
    writeFileSync(path.join(present().dir, 'kept'), FILE);
    await quorate(`file put ${path.join(present().dir, 'kept')}`);
    await quorate(`job enqueue ${JOB_KIND}`);
    watchKeys();
    await checkEverything('start');
    await takeSnapshot();
  });

  it(`are left with fencing tokens that went back by an undo on ${EARLIER_RELEASE.version}`, async () => {
    await restore();
    await untilVmsRun();
    await vms().task('reset', { name: 'web' });
    highest.fence = await fenceOnNode('web');
    await checkKeysAndFile('old-restore');
    await undoRestore();
    await untilVmsRun();
    await checkKeysAndFile('old-undo');
    const { job, fence } = await claimJob();
    // The cluster still runs the earlier release, in which `workers.release` had this name.
    await first().tell('workers.handBack', { id: workerId, jobId: job.id, fence });
    expect(BigInt((await claimJob()).fence)).toBeLessThan(highest.fence);
  });

  it('survive the upgrade, which makes the VM controllable again', async () => {
    install(path.dirname(executable('quorated')));
    await quorate('upgrade start --yes --no-wait');
    const status = async () => {
      for (const replica of present().replicas)
        if (!replica.isRunning() && replica.exit()?.code === EXIT_RENEW) replica.start();
      const { upgrade } = UpgradeOutputSchema.parse(await first().ask('upgrade.status'));
      return upgrade?.state === 'done' || upgrade?.state === 'stopped' ? upgrade : null;
    };
    const upgrade = await waitFor(status, { ...PATIENCE, what: 'the upgrade to end' });
    expect(upgrade).toMatchObject({ state: 'done', replicas: Array(3).fill({ quorate: QUORATE_VERSION }) });
    // The replicas raise the fencing offset when they hear that the last one is upgraded.
    await expect.poll(() => existsSync(path.join(first().dataDir, 'fence-floor')), SOON).toBe(true);
    await checkEverything('upgrade');
  });

  it('survive the restore of a snapshot from before the upgrade', async () => {
    await restore();
    await createVm('created-after-restore');
    await checkEverything('restore');
  });

  it('survive the undo of the restore, as does a VM that was created in between', async () => {
    await undoRestore();
    await checkEverything('undo');
    await takeSnapshot();
  });

  it('survive a CA rotation', async () => {
    await quorate('ca rotate start --yes');
    await checkEverything('rotation');
  });

  it('survive a quorum recovery', async () => {
    await Promise.all([1, 2].map((index) => present().replica(index).killAll()));
    await first().stop();
    await recover('apply --confirm quorate-0-g6');
    first().start();
    await first().waitReady();
    await vms().untilNode(NODE, 'ready');
    await untilVmsRun();
    await createVm('created-after-recovery');
    await vms().task('snapshot', { name: 'web', snapshot: 'after-recovery' });
    await checkEverything('recovery');
  });

  it('survive the undo of the recovery, although the lost replicas return first', async () => {
    await first().stop();
    await recover('undo --confirm quorate-0-g6');
    const lost = [1, 2].map((index) => present().replica(index));
    for (const replica of lost) replica.start();
    await Promise.all(lost.map((replica) => replica.waitReady({ timeoutMs: PATIENCE.timeoutMs })));
    // These two replicas know nothing of the recovery.
    const claim = { id: workerId, kinds: [JOB_KIND], wait: 5, holding: [] };
    const claimed = async () =>
      ClaimJobsOutputSchema.parse(await present().replica(1).tell('workers.claim', claim)).jobs[0];
    const { job, fence } = await waitFor(claimed, { ...PATIENCE, what: 'a lost replica to hand out the job' });
    expect(BigInt(fence)).toBeGreaterThan(highest.fence);
    highest.fence = BigInt(fence);
    await present().replica(1).tell('workers.release', { id: workerId, jobId: job.id, fence });

    first().start();
    await first().waitReady();
    await checkEverything('recovery-undo');
    expect((await vms().vm('web')).snapshots).toMatchObject([{ name: 'after-recovery' }]);
  });

  it('survive a restore after that, which does not reuse the generation of the recovery', async () => {
    await restore();
    expect((await present().status(first())).generation).toBe(7);
    await checkEverything('last-restore');
  });

  it('end with the job completed and the VMs stopped and deleted', async () => {
    const { job, fence } = await claimJob();
    await first().tell('workers.complete', { id: workerId, jobId: job.id, fence });
    expect(await first().ask('jobs.show', { id: job.id })).toMatchObject({ phase: 'succeeded' });
    for (const [name, pid] of pids) {
      await quorate(`vm stop ${name} --force`);
      await quorate(`vm delete ${name} --yes`);
      await expect.poll(() => isAlive(pid), SOON).toBe(false);
    }
    expect(await first().ask('vms.list', {})).toMatchObject({ vms: [] });
  });
});
