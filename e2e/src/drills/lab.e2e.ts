/**
 * What `npm start` does, below its command line: from nothing to three voters, and back to the same three after a stop, however the last
 * run ended. Then everything that the documents tell people to type there.
 */
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { RUNNABLE, runDocument, sendApiExamples } from '../documents/run-document';
import { hasQemu, nodeProcessesBelow } from '../harness/machines';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { bringUp } from '../lab/bring-up';
import { buildLinux, furnish, makeNodes, powerOffMachines } from '../lab/lab-machines';
import { createProgress } from '../lab/progress';

describe('the lab', () => {
  const present = useCluster('lab', { count: 3, block: 37, story: true, config: { isAsShipped: true } });
  const lines: string[] = [];
  const progress = createProgress((text) => lines.push(text.trim()), { color: false });
  const three = ['quorate-0', 'quorate-1', 'quorate-2'];

  it('that is killed while it grows leaves nothing that the next start cannot finish', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    if (hasQemu()) makeNodes(cluster, 'tcg');
    const killed = bringUp({ cluster, progress }).catch((error: unknown) => error);
    await waitFor(
      () =>
        cluster
          .replica(1)
          .log()
          .some((line) => line.msg === 'joined as learner'),
      { timeoutMs: 40_000, everyMs: 5, what: 'the first joiner to be a learner' },
    );
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    expect(await killed).toBeInstanceOf(Error);
    await bringUp({ cluster, progress });
    await cluster.waitVoters(cluster.replica(0), three);
  });

  it('comes back as it was, without joining again, and says each step', { timeout: 60_000 }, async () => {
    const cluster = present();
    const tokens = await cluster.tokens(cluster.replica(0));
    await Promise.all(cluster.replicas.map((replica) => replica.stop()));
    lines.length = 0;
    await bringUp({ cluster, progress });
    expect(await cluster.tokens(cluster.replica(0))).toHaveLength(tokens.length);
    expect(lines.filter((line) => line.includes('starting with existing data'))).toHaveLength(3);
    expect(lines.at(-1)).toContain('all 3 voters are reachable');
  });

  it.skipIf(!hasQemu())(
    'leaves no process of its machines behind, and brings back those that ran',
    { timeout: 240_000 },
    async () => {
      const cluster = present();
      const quorate = async (line: string) => expectSuccess(line, await cluster.replica(0).quorate(line.split(' ')));
      const states = async () =>
        ListVmsOutputSchema.parse(await cluster.replica(0).ask('vms.list', {})).vms.map(
          ({ name, state }) => `${name} ${state}`,
        );
      const { signal } = new AbortController();
      await furnish(cluster, buildLinux(signal), signal);
      for (const name of ['off', 'on']) await quorate(`vm create ${name} --image tiny --pool shared`);
      await quorate('vm stop off');
      await Promise.all(cluster.replicas.map((replica) => replica.stop()));
      expect(nodeProcessesBelow(cluster.dir).filter(({ isMachine }) => isMachine)).toHaveLength(1);
      await powerOffMachines(cluster, progress);
      expect(nodeProcessesBelow(cluster.dir)).toEqual([]);
      await bringUp({ cluster, progress });
      await furnish(cluster, Promise.resolve('it is not built twice'), signal);
      await expect.poll(states).toEqual(['off stopped', 'on running']);
      for (const name of ['off', 'on']) await cluster.replica(0).tell('vms.delete', { name, confirm: name });
      await expect.poll(states).toEqual([]);
    },
  );

  it('does what the tour says, and comes back as it says', { timeout: 120_000 }, async () => {
    const cluster = present();
    const { stdout } = expectSuccess(
      'docs/getting-started/quick-start.md',
      await runDocument(cluster, 'docs/getting-started/quick-start.md'),
    );
    expect(stdout).toMatch(/3 of 3 voters reachable[\s\S]*nightly/);
    await waitFor(async () => (await cluster.status(cluster.replica(0))).quorum.reachable === 2, {
      timeoutMs: 15_000,
      what: 'the killed replica to be missed',
    });
    cluster.replica(2).start();
    await cluster.waitVoters(cluster.replica(0), three, 30_000);
  });

  it('takes every command of the documents that can be tried on it', { timeout: 600_000 }, async () => {
    const cluster = present();
    const { stdout } = expectSuccess('quorate backup list', await cluster.replica(0).quorate(['backup', 'list']));
    const snapshots = stdout.match(/quorate-\d\S*\.db/g) ?? [];
    const failed: string[] = [];
    for (const file of RUNNABLE.filter((one) => one !== 'docs/getting-started/quick-start.md')) {
      const { code, stdout: out, stderr } = await runDocument(cluster, file, snapshots);
      if (code !== 0) failed.push(`${file} ended with ${code}\n${out.slice(-1_000)}\n${stderr.slice(-2_000)}`);
    }
    expect(failed.join('\n\n')).toBe('');
    expect(RUNNABLE.length).toBeGreaterThan(8);
  });

  it('understands every example of the reference of the API', { timeout: 180_000 }, async () => {
    const answers = await sendApiExamples(present());
    // Their ids and secrets are nobody's, so many are refused; none for its form, but the one that takes a browser, and the one whose archive is cut short.
    const malformed = answers.filter(({ status }) => [0, 400, 405, 415, 500].includes(status));
    expect(malformed).toMatchObject(
      ['only in a browser', 'not a valid Quorate package'].map((words) => ({ body: expect.stringContaining(words) })),
    );
    expect(answers.filter(({ status }) => status < 300).length).toBeGreaterThan(50);
  });
});
