/** Somebody restores, or recovers, beside a cluster that lives; and beside one that does not. */
import path from 'node:path';
import { testDir } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const BACKUPS = testDir('badday-backups');
const WAIT = { timeoutMs: 60_000 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];

const hasCondition = async ({ cluster }: Stage, at: Replica, code: string) =>
  (await cluster.status(at)).healthChecks.some((one) => one.code === code);

/** A snapshot of etcd, taken by the product. */
const takeSnapshot = async ({ cluster }: Stage): Promise<string> => {
  const at = cluster.replica(0);
  const taken = await at.quorate(['backup', 'create', '--replica', at.name, '--wait', '--json'], { timeoutMs: 60_000 });
  expectSuccess('quorate backup create', taken);
  const name = /quorate-[\w-]+\.db/.exec(taken.stdout)?.[0];
  if (name === undefined) throw new Error(`no snapshot is named in ${taken.stdout}`);
  return path.join(BACKUPS, name);
};

const restoreOne = async (stage: Stage, ...args: string[]) => {
  const one = stage.cluster.replica(2);
  return one.quorated(
    ['restore', '--config', one.configFile, '--from', await takeSnapshot(stage), '--force', ...args],
    { timeoutMs: 120_000 },
  );
};

export const generations = clusterTopic({
  name: 'generations',
  about: 'Restores and recoveries that conflict with other replicas',
  cluster: { block: 20, config: { rejoin: 'approval', workers: { backup: { dir: BACKUPS } } } },
  days: [
    {
      name: 'one-replica-restored',
      injected: 'An operator tries to repair one of three replicas by restoring a cluster backup on that replica.',
      promised:
        'The restore is rejected while the other replicas have a quorum. The error explains how to repair a single replica.',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        await one.stop();
        const refused = await restoreOne(stage);
        if (refused.code === 0 || !refused.stderr.includes('quorated join --invite'))
          throw new Error(`not refused: ${refused.stdout}${refused.stderr}`);
        one.start();
        await one.waitReady(WAIT);
        return `The restore failed with exit status ${refused.code}. After a restart, the replica resumed as a voter.`;
      },
    },
    {
      name: 'restored-beside-the-living',
      injected:
        'An operator forces a restore on one replica with `--drill` and starts that replica. The other two replicas then restart.',
      promised:
        'The other two replicas continue as the original cluster, even after their restart. Both sides report that two clusters are running.',
      by: 'Run "quorated join --invite … --force" on the host whose data you want to discard.',
      play: async (stage) => {
        const { cluster } = stage;
        const first = cluster.replica(0);
        const second = cluster.replica(1);
        const restored = cluster.replica(2);
        await restored.stop();
        expectSuccess('quorated restore --drill', await restoreOne(stage, '--drill'));
        restored.start();
        await restored.waitReady(WAIT);
        const told = { ...WAIT, what: 'both sides to say that they run side by side' };
        await waitFor(
          async () =>
            (await hasCondition(stage, first, 'GENERATIONS_DIVERGED')) &&
            (await hasCondition(stage, restored, 'GENERATIONS_DIVERGED')),
          told,
        );
        for (const one of [first, second]) {
          await one.stop();
          one.start();
          await one.waitReady(WAIT);
        }
        const written = await stage.writes.write(first);
        if (written.kind !== 'acknowledged')
          throw new Error(`a write after the restarts was ${JSON.stringify(written)}`);
        await waitFor(async () => (await cluster.status(first)).quorum.reachable === 2, {
          ...WAIT,
          what: `${first.name} to hear of ${second.name} again`,
        });
        await cluster.remove(first, restored.name);
        await restored.stop();
        expectSuccess('quorated join --force', await cluster.join(restored, { extraArgs: ['--force'] }));
        restored.start();
        await cluster.waitVoters(first, ALL, 60_000);
        return 'Both sides reported the conflict, and writes continued through two restarts. The restored host rejoined as a voter.';
      },
    },
    {
      name: 'left-behind',
      injected:
        'Two of three replicas are lost, and the cluster is recovered from the third replica. The two lost replicas then return with their old data.',
      promised: 'The two returning replicas do not form a quorum of their own. Both wait for approval to rejoin.',
      by: 'Run "quorate cluster rejoin approve NAME" on the recovered replica.',
      usesUp: true,
      play: async (stage) => {
        const { cluster } = stage;
        const survivor = cluster.replica(0);
        const lost = [cluster.replica(1), cluster.replica(2)] as const;
        await Promise.all(lost.map((one) => one.killAll()));
        await survivor.stop();
        const recover = (...args: string[]) =>
          survivor.quorated(['recover', ...args, '--config', survivor.configFile], WAIT);
        const planned = JSON.parse(expectSuccess('quorated recover plan', await recover('plan', '--json')).stdout) as {
          readonly toGeneration: number;
        };
        const recovered = await recover(
          'apply',
          '--accept-loss',
          '--confirm',
          `${survivor.name}-g${planned.toGeneration}`,
        );
        expectSuccess('quorated recover apply', recovered);
        survivor.start();
        await survivor.waitReady(WAIT);
        for (const one of lost) one.start();
        for (const one of lost)
          await waitFor(() => one.output().includes('GENERATION_FENCED'), { ...WAIT, what: `${one.name} to notice` });
        const served = lost.filter((one) => one.log().some((line) => line['from'] === 'etcd'));
        if (served.length > 0)
          throw new Error(`${served.map(({ name }) => name).join(' and ')} started etcd on the data of before`);
        for (const one of lost) {
          const approve = () => survivor.quorate(['cluster', 'rejoin', 'approve', one.name]);
          await waitFor(async () => (await approve()).code === 0, {
            ...WAIT,
            what: `${one.name} to ask`,
            everyMs: 500,
          });
        }
        await cluster.waitVoters(survivor, ALL, 90_000);
        await stage.settle();
        return 'Both replicas waited without starting etcd. After approval, they rejoined as voters with all acknowledged writes.';
      },
    },
  ],
});
