/**
 * Failure scenarios in which an operator restores or recovers one replica while the other replicas are still running or
 * return later. Each restore or recovery starts a new generation of the cluster.
 */
import path from 'node:path';
import { testDir } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const BACKUPS = testDir('scenarios-backups');
const WAIT = { timeoutMs: 60_000 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];

const hasHealthCheck = async ({ cluster }: ScenarioContext, replica: Replica, code: string) =>
  (await cluster.status(replica)).healthChecks.some((check) => check.code === code);

/** Creates a cluster backup with `quorate cluster backup create` and returns its path. */
const takeSnapshot = async ({ cluster }: ScenarioContext): Promise<string> => {
  const replica = cluster.replica(0);
  const result = await replica.quorate(['cluster', 'backup', 'create', '--replica', replica.name, '--wait', '--json'], {
    timeoutMs: 60_000,
  });
  expectSuccess('quorate cluster backup create', result);
  const name = /quorate-[\w-]+\.db/.exec(result.stdout)?.[0];
  if (name === undefined) throw new Error(`the output contains no snapshot name: ${result.stdout}`);
  return path.join(BACKUPS, name);
};

const restoreOnThirdReplica = async (context: ScenarioContext, ...args: string[]) => {
  const replica = context.cluster.replica(2);
  return replica.quorated(
    ['restore', '--config', replica.configFile, '--from', await takeSnapshot(context), '--force', ...args],
    { timeoutMs: 120_000 },
  );
};

export const generations = defineClusterTopic({
  name: 'generations',
  title: 'Restores and recoveries that conflict with other replicas',
  cluster: { block: 20, config: { rejoin: 'approval', workers: { backup: { dir: BACKUPS } } } },
  scenarios: [
    {
      name: 'one-replica-restored',
      fault: 'An operator tries to repair one of three replicas by restoring a cluster backup on that replica.',
      expected:
        'The restore is rejected while the other replicas have a quorum. The error explains how to repair a single replica.',
      manualAction: null,
      execute: async (context) => {
        const replica = context.cluster.replica(2);
        await replica.stop();
        const rejected = await restoreOnThirdReplica(context);
        if (rejected.code === 0 || !rejected.stderr.includes('quorated join --invite'))
          throw new Error(`the restore was not rejected: ${rejected.stdout}${rejected.stderr}`);
        replica.start();
        await replica.waitReady(WAIT);
        return `The restore failed with exit status ${rejected.code}. After a restart, the replica resumed as a voter.`;
      },
    },
    {
      name: 'restored-beside-the-living',
      fault:
        'An operator forces a restore on one replica with `--drill` and starts that replica. The other two replicas then restart.',
      expected:
        'The other two replicas continue as the original cluster, even after their restart. Both sides report that two clusters are running.',
      manualAction: 'Run "quorated join --invite … --force" on the host whose data you want to discard.',
      execute: async (context) => {
        const { cluster } = context;
        const first = cluster.replica(0);
        const second = cluster.replica(1);
        const restored = cluster.replica(2);
        await restored.stop();
        expectSuccess('quorated restore --drill', await restoreOnThirdReplica(context, '--drill'));
        restored.start();
        await restored.waitReady(WAIT);
        const waitOptions = { ...WAIT, description: 'both sides to report GENERATIONS_DIVERGED' };
        await waitFor(
          async () =>
            (await hasHealthCheck(context, first, 'GENERATIONS_DIVERGED')) &&
            (await hasHealthCheck(context, restored, 'GENERATIONS_DIVERGED')),
          waitOptions,
        );
        for (const replica of [first, second]) {
          await replica.stop();
          replica.start();
          await replica.waitReady(WAIT);
        }
        const written = await context.writes.write(first);
        if (written.kind !== 'acknowledged')
          throw new Error(`a write after the restarts was ${JSON.stringify(written)}`);
        await waitFor(async () => (await cluster.status(first)).quorum.reachable === 2, {
          ...WAIT,
          description: `${first.name} to reach ${second.name} again`,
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
      fault:
        'Two of three replicas are lost, and the cluster is recovered from the third replica. The two lost replicas then return with their old data.',
      expected: 'The two returning replicas do not form a quorum of their own. Both wait for approval to rejoin.',
      manualAction: 'Run "quorate cluster member rejoin --approve NAME" on the recovered replica.',
      needsNewCluster: true,
      execute: async (context) => {
        const { cluster } = context;
        const survivor = cluster.replica(0);
        const lost = [cluster.replica(1), cluster.replica(2)] as const;
        await Promise.all(lost.map((replica) => replica.killAll()));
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
        expectSuccess(
          'quorate cluster restore accept',
          await survivor.quorate(['cluster', 'restore', 'accept', '--yes']),
        );
        for (const replica of lost) replica.start();
        for (const replica of lost)
          await waitFor(() => replica.output().includes('GENERATION_FENCED'), {
            ...WAIT,
            description: `${replica.name} to report GENERATION_FENCED`,
          });
        const startedEtcd = lost.filter((replica) => replica.log().some((line) => line['from'] === 'etcd'));
        if (startedEtcd.length > 0)
          throw new Error(`${startedEtcd.map(({ name }) => name).join(' and ')} started etcd with the old data`);
        for (const replica of lost) {
          const approve = () => survivor.quorate(['cluster', 'member', 'rejoin', '--approve', replica.name]);
          await waitFor(async () => (await approve()).code === 0, {
            ...WAIT,
            description: `${replica.name} to request a rejoin`,
            everyMs: 500,
          });
        }
        await cluster.waitVoters(survivor, ALL, 90_000);
        await context.settle();
        return 'Both replicas waited without starting etcd. After approval, they rejoined as voters with all acknowledged writes.';
      },
    },
  ],
});
