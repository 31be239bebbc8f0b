/**
 * Tests the code behind `npm start` without its command line: creating a three-voter lab, and restarting it however the
 * last run ended. It then runs the commands and API examples from the documentation against that lab.
 */
import { describe, expect, it } from 'vitest';
import { RUNNABLE_DOCUMENTS, runDocument, sendApiExamples } from '../documents/run-document';
import { createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { bringUp } from '../lab/bring-up';
import { buildLinux, enableNodes, powerOffVms, provisionVmResources } from '../lab/lab-vms';
import { createProgress } from '../lab/progress';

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
    config: { hasAutomaticBackups: true },
  });
  const lines: string[] = [];
  const progress = createProgress((text) => lines.push(text.trim()), { color: false });
  const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];

  it('finishes starting on the next run after it was killed during a join', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    if (hasQemu()) enableNodes(cluster, 'tcg');
    const killed = bringUp({ cluster, progress }).catch((error: unknown) => error);
    await waitFor(
      () =>
        cluster
          .replica(1)
          .log()
          .some((line) => line.msg === 'joined as learner'),
      { timeoutMs: 40_000, everyMs: 5, description: 'the first joining replica to be a learner' },
    );
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    expect(await killed).toBeInstanceOf(Error);
    await bringUp({ cluster, progress });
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
      await provisionVmResources(cluster, buildLinux(signal), signal);
      for (const name of ['off', 'on']) await quorate(`vm create ${name} --image tiny --pool shared`);
      await quorate('vm stop off');
      await Promise.all(cluster.replicas.map((replica) => replica.stop()));
      expect(findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm)).toHaveLength(1);
      await powerOffVms(cluster, progress);
      expect(findNodeProcesses(cluster.dir)).toEqual([]);
      await bringUp({ cluster, progress });
      await provisionVmResources(cluster, Promise.resolve('it is not built twice'), signal);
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
    const { stdout } = expectSuccess(
      'docs/getting-started/quick-start.md',
      await runDocument(cluster, 'docs/getting-started/quick-start.md'),
    );
    expect(stdout).toMatch(/2 VMs are not protected[\s\S]*quorate-2 is down/);
    const vms = await createVmHelpers(cluster.replica(0)).listVms();
    expect(vms.map(({ metadata, status }) => `${metadata.name} ${status.state} on ${status.node}`)).toEqual([
      expect.stringMatching(/^demo-web running on quorate-[01]$/),
      expect.stringMatching(/^demo-web-restored running on quorate-[01]$/),
      'demo-worker running on quorate-1',
    ]);
    await waitFor(async () => (await cluster.status(cluster.replica(0))).quorum.reachable === 2, {
      timeoutMs: 15_000,
      description: 'the killed replica to be reported as unreachable',
    });
    cluster.replica(2).start();
    await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES, 30_000);
    for (const line of [
      'vm wait --restore demo-web-restored',
      'backup policy delete demo-nightly --yes',
      ...vms.map(({ metadata }) => `vm delete ${metadata.name} --yes`),
    ])
      expectSuccess(line, await cluster.replica(0).quorate(line.split(' ')));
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
      (document) => !['docs/getting-started/quick-start.md', NETWORK_TOUR, MANIFEST_TOUR].includes(document),
    )) {
      const { code, stdout: out, stderr } = await runDocument(cluster, file, snapshots);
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
