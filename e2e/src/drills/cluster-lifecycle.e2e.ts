/**
 * Takes one real cluster through a restore, an undo, a CA rotation, a quorum recovery and
 * another restore. Throughout, a VM runs, an external worker holds a job, a client watches keys and a file is stored.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { ListKvOutputSchema, PutKvOutputSchema } from '@quorate/core/api/kv';
import { ClaimJobsOutputSchema, WorkerSchema } from '@quorate/core/api/workers';
import type { AppRouter } from '@quorate/daemon/router';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { acceptRestore, restoreStatus, waitForRestoreOutcome, waitUntilHoldEnds } from './restore-helpers';

const WAIT = { timeoutMs: 120_000, everyMs: 200 };
const POLL = { timeout: 60_000, interval: 200 };
const NODE = 'node-1';
const JOB_KIND = 'drill.held';
const FILE = randomBytes(1_000_000);

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

describe.runIf(hasQemu())('a VM, a job, a key watch and a file', { timeout: 240_000 }, () => {
  const config = { node: { heartbeat: '2s' }, workers: { backup: { enabled: false, copies: false } } };
  const getCluster = useCluster('lifecycle', { count: 3, founders: 3, block: 191, story: true, config });
  const hosts = createNodeHosts();
  const first = () => getCluster().replica(0);
  const vms = () => createVmHelpers(first());
  const quorate = async (args: string) =>
    expectSuccess(args, await first().quorate(args.split(' '), { timeoutMs: 200_000 })).stdout;
  const recover = async (args: string) =>
    expectSuccess(
      args,
      await first().quorated(['recover', ...args.split(' '), '--config', first().configFile], { timeoutMs: 120_000 }),
    );

  /** The PID of each VM, and the highest fencing token and key version that any client has seen. */
  const pids = new Map<string, number>();
  const highest = { fence: 0n, keyVersion: 0 };
  /** The keys as the watching client sees them. */
  const watched = new Map<string, string>();
  let stopWatching = (): void => undefined;
  let snapshot = '';
  let workerId = '';

  afterAll(async () => {
    stopWatching();
    await hosts.close();
  });

  const createVm = async (name: string): Promise<void> => {
    await vms().createVm(name, { ...TINY_GUEST, node: NODE, nics: [] });
    pids.set(name, (await vms().vmStatus(name)).pid ?? 0);
  };
  const fenceOnNode = async (name: string): Promise<bigint> => {
    const record = path.join(getCluster().dir, NODE, 'node/vms', (await vms().vm(name)).metadata.id, 'record.json');
    return BigInt(JSON.parse(readFileSync(record, 'utf8')).fence);
  };

  /**
   * Claims the job with an empty `holding` list, like a worker that has lost its state. The job is never completed
   * here.
   */
  const claimJob = () =>
    waitFor(
      async () => {
        const isKnown = await first()
          .mutate('workers.heartbeat', { id: workerId })
          .then(Boolean, () => false);
        if (!isKnown)
          workerId = WorkerSchema.parse(await first().mutate('workers.register', { name: 'holder', lease: 300 })).id;
        return ClaimJobsOutputSchema.parse(
          await first().mutate('workers.claim', { id: workerId, kinds: [JOB_KIND], wait: 5, holding: [] }),
        ).jobs[0];
      },
      { ...WAIT, description: 'the worker to receive its job' },
    );

  const watchKeys = (): void => {
    const endpoints = getCluster().replicas.map(({ publicUrl }) => publicUrl);
    const { api } = createQuorateClient<AppRouter>({ endpoints, credentials: getCluster().adminToken() });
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
    const { version } = PutKvOutputSchema.parse(await first().mutate('kv.put', { key: `step/${step}`, value: step }));
    expect(version).toBeGreaterThan(highest.keyVersion);
    highest.keyVersion = version;
    const { entries } = ListKvOutputSchema.parse(await first().query('kv.list', { prefix: 'step/' }));
    await expect
      .poll(() => Object.fromEntries(watched), POLL)
      .toEqual(Object.fromEntries(entries.map(({ key, value }) => [key, value])));

    const response = await fetch(`${first().publicUrl}/v1/files/kept/content`, {
      headers: { authorization: `Bearer ${getCluster().adminToken()}` },
    });
    expect(sha256(new Uint8Array(await response.arrayBuffer()))).toBe(sha256(FILE));
  };

  const waitForRunningVms = async (): Promise<void> => {
    for (const [name, pid] of pids)
      await expect.poll(() => vms().vmStatus(name), POLL).toMatchObject({ state: 'running', pid });
    // A VM task's job can run on any replica, and the node connects to each replica separately. The console log comes
    // from the node, so it is available once the node has connected.
    for (const replica of getCluster().replicas.filter((candidate) => candidate.isRunning())) {
      await expect.poll(() => replica.query('vms.consoleLog', { name: 'web' }), POLL).toHaveProperty('text');
      await expect.poll(() => createVmHelpers(replica).vmStatus('web'), POLL).toMatchObject({ state: 'running' });
    }
  };

  const checkEverything = async (step: string): Promise<void> => {
    const jobFence = BigInt((await claimJob()).fence);
    expect(jobFence).toBeGreaterThan(highest.fence);
    highest.fence = jobFence;

    await waitForRunningVms();
    for (const [name, pid] of pids) {
      await vms().task('reset', { name });
      const vmFence = await fenceOnNode(name);
      expect(vmFence).toBeGreaterThan(highest.fence);
      highest.fence = vmFence;
      expect(await vms().vmStatus(name)).toMatchObject({ state: 'running', pid });
    }
    await checkKeysAndFile(step);
  };

  const waitForRestoreDone = async (): Promise<void> => {
    const id = (await restoreStatus(first()))?.id ?? '';
    const running = getCluster().replicas.filter((replica) => replica.isRunning());
    expect(await waitForRestoreOutcome(running, id)).toEqual(running.map(() => 'done'));
    await getCluster().waitVoters(
      first(),
      running.map(({ name }) => name),
      WAIT.timeoutMs,
    );
    await waitUntilHoldEnds(first());
  };
  const restore = () => quorate(`cluster restore apply ${snapshot} --yes`).then(waitForRestoreDone);
  const undoRestore = async () =>
    quorate(`cluster restore undo ${(await restoreStatus(first()))?.id} --yes`).then(waitForRestoreDone);
  const takeSnapshot = async (): Promise<void> => {
    await quorate('cluster backup create --replica quorate-0 --wait');
    snapshot = JSON.parse(await quorate('cluster backup list --json')).snapshots[0].name;
  };

  it('are set up', async () => {
    await getCluster().bootstrap();
    await hosts.add(getCluster(), NODE);
    await vms().waitForNodeState(NODE, 'ready');
    await createVm('web');
    writeFileSync(path.join(getCluster().dir, 'kept'), FILE);
    await quorate(`file put ${path.join(getCluster().dir, 'kept')}`);
    await quorate(`job enqueue ${JOB_KIND}`);
    watchKeys();
    await checkEverything('start');
    await takeSnapshot();
  });

  it('survive a restore', async () => {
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
    await quorate('cluster rotate --ca --yes');
    await checkEverything('rotation');
  });

  it('survive a quorum recovery', async () => {
    await Promise.all([1, 2].map((index) => getCluster().replica(index).killAll()));
    await first().stop();
    await recover('apply --confirm quorate-0-g4');
    first().start();
    await first().waitReady();
    await vms().waitForNodeState(NODE, 'ready');
    await acceptRestore(first());
    await waitUntilHoldEnds(first());
    await waitForRunningVms();
    await createVm('created-after-recovery');
    await vms().task('snapshot', { name: 'web', snapshot: 'after-recovery' });
    await checkEverything('recovery');
  });

  it('survive a restore after that, which does not reuse the generation of the recovery', async () => {
    await restore();
    expect((await getCluster().status(first())).generation).toBe(5);
    await checkEverything('last-restore');
    expect((await vms().vmStatus('web')).snapshots).toMatchObject([{ name: 'after-recovery' }]);
  });

  it('end with the job completed and the VMs stopped and deleted', async () => {
    const { job, fence } = await claimJob();
    await first().mutate('workers.complete', { id: workerId, jobId: job.id, fence });
    expect(await first().query('jobs.show', { id: job.id })).toMatchObject({ phase: 'succeeded' });
    for (const [name, pid] of pids) {
      await quorate(`vm stop ${name} --force`);
      await quorate(`vm delete ${name} --yes`);
      await expect.poll(() => isAlive(pid), POLL).toBe(false);
    }
    expect(await vms().listVms()).toEqual([]);
  });
});
