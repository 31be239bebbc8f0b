/**
 * Tests the code behind `npm start` without its command line: creating a three-voter lab, and restarting it however the
 * last run ended. It then runs the commands and API examples from the documentation against that lab.
 */
import { PassThrough } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { RUNNABLE_DOCUMENTS, runDocument, sendApiExamples } from '../documents/run-document';
import { FIRST_HOST } from '../harness/addresses';
import { createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { bringUp } from '../lab/bring-up';
import { powerOffHost, watchHostKeys } from '../lab/host-keys';
import { LAB_CONFIG } from '../lab/lab-options';
import { buildLinux, enableNodes, powerOffVms, provisionVmResources } from '../lab/lab-vms';
import { createProgress } from '../lab/progress';
import { createSpareHost, SPARE } from '../lab/spare-host';

const QUICK_START = 'docs/getting-started/quick-start.md';
const NETWORK_TOUR = 'docs/getting-started/network-tour.md';
/** The drill `manifests` runs this tutorial. */
const MANIFEST_TOUR = 'docs/getting-started/manifest-tour.md';

describe('the lab', () => {
  const overlay = hasQemu() && canRunOverlay();
  const getCluster = useCluster('lab', {
    count: 3,
    block: 37,
    story: true,
    overlay,
    config: LAB_CONFIG,
  });
  const lines: string[] = [];
  const progress = createProgress((text) => lines.push(text.trim()), { color: false });
  const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];

  it('finishes starting on the next run after it was killed during a join', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    if (hasQemu()) enableNodes(cluster, 'tcg');
    const killing = new AbortController();
    const killed = bringUp({ cluster, progress, signal: killing.signal }).catch((error: unknown) => error);
    await waitFor(
      () =>
        cluster
          .replica(1)
          .log()
          .some((line) => line.msg === 'joined as learner'),
      { timeoutMs: 40_000, everyMs: 5, description: 'the first joining replica to be a learner' },
    );
    killing.abort();
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    expect(await killed).toBeInstanceOf(Error);
    await bringUp({ cluster, progress });
    await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES);
  });

  it('rejoins a host that was removed, also if the host exits during that join', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const host = cluster.replica(2);
    await cluster.remove(cluster.replica(0), host.name);
    await Promise.all(cluster.replicas.map((replica) => replica.stop()));
    const started = bringUp({ cluster, progress });
    await waitFor(() => host.log().some((line) => line.msg === 'joined as learner'), {
      timeoutMs: 60_000,
      everyMs: 5,
      description: 'the removed replica to be a learner',
    });
    await host.killAll();
    await started;
    await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES);
  });

  it('restarts with its existing data without rejoining, and prints each step', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const tokens = await cluster.tokens(cluster.replica(0));
    await Promise.all(cluster.replicas.map((replica) => replica.stop()));
    lines.length = 0;
    await bringUp({ cluster, progress });
    expect(await cluster.tokens(cluster.replica(0))).toHaveLength(tokens.length);
    expect(lines.filter((line) => line.includes('starting with existing data'))).toHaveLength(3);
    expect(lines.at(-1)).toContain('all 3 voters are reachable');
  });

  it.skipIf(!hasQemu())(
    'leaves no VM processes behind, and restarts the VMs that were running',
    { timeout: 240_000 },
    async () => {
      const cluster = getCluster();
      const quorate = async (line: string) => expectSuccess(line, await cluster.replica(0).quorate(line.split(' ')));
      const states = async () =>
        (await createVmHelpers(cluster.replica(0)).listVms()).map(
          ({ metadata, status }) => `${metadata.name} ${status.state}`,
        );
      const { signal } = new AbortController();
      await provisionVmResources({ cluster, progress }, buildLinux(signal));
      for (const name of ['off', 'on']) await quorate(`vm create ${name} --image tiny --pool shared`);
      await quorate('vm stop off');
      await Promise.all(cluster.replicas.map((replica) => replica.stop()));
      expect(findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm)).toHaveLength(1);
      await powerOffVms(cluster, progress);
      expect(findNodeProcesses(cluster.dir)).toEqual([]);
      await bringUp({ cluster, progress });
      await provisionVmResources({ cluster, progress }, Promise.resolve('it is not built twice'));
      await expect.poll(() => findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm)).toHaveLength(1);
      await expect.poll(states).toEqual(['off stopped', 'on running']);
      for (const name of ['off', 'on']) await cluster.replica(0).mutate('vms.delete', { name, confirm: name });
      await expect.poll(states).toEqual([]);
    },
  );

  it.skipIf(!overlay)('runs the network tutorial without a failed request', { timeout: 240_000 }, async () => {
    const { stdout } = expectSuccess(NETWORK_TOUR, await runDocument(getCluster(), NETWORK_TOUR));
    expect(stdout).toMatch(/\d Hello from web1\n +\d+ Hello from web2/);
    expect(stdout).not.toContain('ERROR');
  });

  it.skipIf(!hasQemu())('runs the quick start guide, and recovers as it describes', { timeout: 480_000 }, async () => {
    const cluster = getCluster();
    const block = Number(cluster.replica(0).address.host.split('.')[2]);
    const spare = createSpareHost(cluster, { block, first: FIRST_HOST, wholeLoopback: true }, {});
    const input = new PassThrough();
    const ended = new AbortController();
    onTestFinished(async () => {
      ended.abort();
      await powerOffHost(spare.replica);
    });
    watchHostKeys({ replicas: cluster.replicas, spare, input }, progress, ended.signal);
    const pressKey = (key: string) => {
      lines.length = 0;
      input.write(`${key}\n`);
      const description = `the lab to respond to the key ${key}`;
      return waitFor(() => lines.some((line) => / (ready|is off)/.test(line)), { timeoutMs: 60_000, description });
    };
    const { stdout } = expectSuccess(QUICK_START, await runDocument(cluster, QUICK_START, { pressKey }));
    expect(stdout).toMatch(/spare .*standby[\s\S]*Hello[\s\S]*2 VMs are not protected[\s\S]*quorate-2 is down/);
    const vms = await createVmHelpers(cluster.replica(0)).listVms();
    expect(vms.map(({ metadata, status }) => `${metadata.name} ${status.state} on ${status.node}`)).toEqual([
      expect.stringMatching(/^demo-web running on quorate-[01]$/),
      expect.stringMatching(/^demo-web-restored running on (quorate-[01]|spare)$/),
      'demo-worker running on quorate-1',
    ]);
    for (const line of [
      'vm wait --restore demo-web-restored',
      'backup policy delete demo-nightly --yes',
      ...vms.map(({ metadata }) => `vm delete ${metadata.name} --yes`),
      `host remove ${SPARE} --yes`,
    ])
      expectSuccess(line, await cluster.replica(0).quorate(line.split(' ')));
    await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES, 30_000);
  });

  it('runs every runnable command in the documentation', { timeout: 600_000 }, async () => {
    const cluster = getCluster();
    // The guide to restoring records needs a backup that contains this schedule.
    for (const line of [
      'job schedule set nightly --every 24h --kind report.make',
      'cluster backup create --replica quorate-0 --wait',
    ])
      expectSuccess(line, await cluster.replica(0).quorate(line.split(' ')));
    const { stdout } = expectSuccess(
      'quorate cluster backup list',
      await cluster.replica(0).quorate(['cluster', 'backup', 'list']),
    );
    const snapshots = stdout.match(/quorate-\d\S*\.db/g) ?? [];
    const failed: string[] = [];
    for (const file of RUNNABLE_DOCUMENTS.filter(
      (document) => ![QUICK_START, NETWORK_TOUR, MANIFEST_TOUR].includes(document),
    )) {
      const { code, stdout: out, stderr } = await runDocument(cluster, file, { snapshots });
      if (code !== 0) failed.push(`${file} exited with status ${code}\n${out.slice(-1_000)}\n${stderr.slice(-2_000)}`);
    }
    expect(failed.join('\n\n')).toBe('');
    expect(RUNNABLE_DOCUMENTS.length).toBeGreaterThan(8);
  });

  it('accepts the format of every example in the API reference', { timeout: 180_000 }, async () => {
    const responses = await sendApiExamples(getCluster());
    // The examples use fake IDs and secrets, so many are rejected. Only four get the status 400: one requires a
    // browser, two require TLS, and one requires hosts with systemd.
    const malformed = responses.filter(({ status }) => [0, 400, 405, 415, 500].includes(status));
    expect(malformed).toMatchObject(
      ['only in a browser', 'listeners.public.tls is off', 'cannot serve a certificate', 'its own systemd unit'].map(
        (message) => ({
          body: expect.stringContaining(message),
        }),
      ),
    );
    expect(responses.filter(({ status }) => status < 300).length).toBeGreaterThan(50);
  });
});
