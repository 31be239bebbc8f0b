/** A newer etcd on the hosts that does not come up, and hosts that die while they go over to one. */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { otherEtcd } from '../../harness/other-etcd';
import { testDir } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const POINT = 'upgrade:chosen';

const statusAt = async (replica: Replica): Promise<UpgradeStatus | null> =>
  UpgradeOutputSchema.parse(await replica.ask('upgrade.status')).upgrade;

const start = async ({ cluster }: Stage, etcd: string, ...args: string[]) =>
  expectSuccess(
    'quorate upgrade start',
    await cluster
      .replica(0)
      .quorate(['upgrade', 'start', '--etcd', etcd, '--no-snapshot', '--yes', '--no-wait', ...args]),
  );

/** Resolves to how it stands once it is over, or waits for somebody. */
const untilStill = ({ cluster }: Stage): Promise<UpgradeStatus> =>
  waitFor(
    async () => {
      const all = await Promise.all(cluster.replicas.map((replica) => statusAt(replica).catch(() => null)));
      return all.find((one) => one?.state === 'done' || one?.state === 'stopped') ?? null;
    },
    { timeoutMs: 180_000, everyMs: 500, what: 'the upgrade to be over, or to stop' },
  );

const versionsOf = ({ replicas }: UpgradeStatus): string =>
  replicas.map(({ name, etcd }) => `${name} ${etcd}`).join(', ');

export const upgrades = clusterTopic({
  name: 'upgrades',
  about: 'Failed upgrades',
  cluster: { block: 27 },
  days: [
    {
      name: 'new-etcd-does-not-come-up',
      injected: 'During an upgrade, the new etcd binary exits immediately after it starts.',
      promised:
        'The replica rolls back to its previous etcd binary, and the other replicas are not upgraded. The upgrade status shows why the upgrade stopped.',
      by: 'nobody',
      play: async (stage) => {
        const broken = path.join(testDir('badday-broken-etcd'), 'etcd');
        mkdirSync(path.dirname(broken), { recursive: true });
        writeFileSync(
          broken,
          '#!/bin/sh\n[ "$1" = --version ] && echo "etcd Version: 3.5.99" && exit 0\necho "panic: it was built for another host" >&2\nexit 2\n',
        );
        chmodSync(broken, 0o755);
        await start(stage, broken);
        const seen = await untilStill(stage);
        if (seen.state !== 'stopped' || !seen.now?.includes('failed to start'))
          throw new Error(`it did not stop: ${JSON.stringify(seen)}`);
        return `${seen.now}; ${versionsOf(seen)}`;
      },
    },
    {
      name: 'killed-while-upgrading',
      injected: 'A host crashes just after its replica has switched to the new etcd binary, and then reboots.',
      promised: 'The upgrade resumes, and all replicas finish on the new version.',
      by: 'nobody',
      play: async (stage) => {
        const { cluster } = stage;
        const { version, dir } = otherEtcd('3.6');
        const victim = cluster.replica(2);
        await victim.stop();
        victim.start({ env: { QUORATE_FAILPOINT: POINT } });
        await victim.waitReady({ timeoutMs: 60_000 });
        await stage.settle();
        await start(stage, path.join(dir, 'etcd'));
        await waitFor(() => !victim.isRunning(), { timeoutMs: 120_000, what: `${victim.name} to die at ${POINT}` });
        victim.start();
        const seen = await untilStill(stage);
        if (seen.state !== 'done' || seen.replicas.some(({ etcd }) => etcd !== version))
          throw new Error(`it is not there: ${JSON.stringify(seen)}`);
        return `The upgrade completed: ${versionsOf(seen)}`;
      },
    },
    {
      name: 'back-to-the-older-etcd',
      injected: 'An operator wants to return to the previous etcd version after all replicas were upgraded.',
      promised: 'The cluster is downgraded without data loss.',
      by: 'Run "quorate upgrade start --downgrade --etcd FILE".',
      usesUp: true,
      play: async (stage) => {
        const { version, dir } = otherEtcd('3.5');
        await start(stage, path.join(dir, 'etcd'), '--downgrade');
        const seen = await untilStill(stage);
        if (seen.state !== 'done' || seen.replicas.some(({ etcd }) => etcd !== version))
          throw new Error(`it is not there: ${JSON.stringify(seen)}`);
        await stage.settle();
        return `The upgrade completed: ${versionsOf(seen)}`;
      },
    },
  ],
});
