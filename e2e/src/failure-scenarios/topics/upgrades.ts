/**
 * Failure scenarios for etcd upgrades: a new binary that fails to start, a host that crashes during the upgrade, and a
 * downgrade.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { LOCAL_BINARIES, withEtcd } from '../../harness/binaries';
import { createEtcdInstallation, describeMissingEtcd } from '../../harness/installed-etcd';
import { findEtcdVersion } from '../../harness/other-etcd';
import { testDir } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const FAILPOINT = 'upgrade:chosen';
const olderEtcd = createEtcdInstallation(testDir('scenarios-older-etcd'));

const getUpgradeStatus = async (replica: Replica): Promise<UpgradeStatus | null> =>
  UpgradeOutputSchema.parse(await replica.query('upgrade.status')).upgrade;

const startUpgrade = async ({ cluster }: ScenarioContext, etcd: string, ...args: string[]) =>
  expectSuccess(
    'quorate upgrade start',
    await cluster
      .replica(0)
      .quorate(['upgrade', 'start', '--etcd', etcd, '--no-snapshot', '--yes', '--no-wait', ...args]),
  );

/** Waits until the upgrade has finished or has stopped for an operator, and returns its status. */
const waitForUpgradeEnd = ({ cluster }: ScenarioContext): Promise<UpgradeStatus> =>
  waitFor(
    async () => {
      const statuses = await Promise.all(
        cluster.replicas.map((replica) => getUpgradeStatus(replica).catch(() => null)),
      );
      return statuses.find((status) => status?.state === 'done' || status?.state === 'stopped') ?? null;
    },
    { timeoutMs: 180_000, everyMs: 500, description: 'the upgrade to finish or stop' },
  );

const formatVersions = ({ replicas }: UpgradeStatus): string =>
  replicas.map(({ name, etcd }) => `${name} ${etcd}`).join(', ');

export const upgrades = defineClusterTopic({
  name: 'upgrades',
  title: 'Failed upgrades',
  needs: () => describeMissingEtcd('3.5') ?? describeMissingEtcd('3.6'),
  // The scenarios upgrade to the etcd that Quorate ships.
  cluster: {
    block: 27,
    binaries: withEtcd(LOCAL_BINARIES, olderEtcd.dir),
    prepare: () => void olderEtcd.install('3.5'),
  },
  scenarios: [
    {
      name: 'new-etcd-does-not-come-up',
      fault: 'During an upgrade, the new etcd binary exits immediately after it starts.',
      expected:
        'The replica rolls back to its previous etcd binary, and the other replicas are not upgraded. The upgrade status shows why the upgrade stopped.',
      manualAction: null,
      execute: async (context) => {
        const broken = path.join(testDir('scenarios-broken-etcd'), 'etcd');
        mkdirSync(path.dirname(broken), { recursive: true });
        writeFileSync(
          broken,
          '#!/bin/sh\n[ "$1" = --version ] && echo "etcd Version: 3.5.99" && exit 0\necho "panic: it was built for another host" >&2\nexit 2\n',
        );
        chmodSync(broken, 0o755);
        await startUpgrade(context, broken);
        const status = await waitForUpgradeEnd(context);
        if (status.state !== 'stopped' || !status.now?.includes('failed to start'))
          throw new Error(`the upgrade did not stop: ${JSON.stringify(status)}`);
        return `${status.now}; ${formatVersions(status)}`;
      },
    },
    {
      name: 'killed-while-upgrading',
      fault: 'A host crashes just after its replica has switched to the new etcd binary, and then reboots.',
      expected: 'The upgrade resumes, and all replicas finish on the new version.',
      manualAction: null,
      execute: async (context) => {
        const { cluster } = context;
        const { version, dir } = findEtcdVersion('3.6');
        const victim = cluster.replica(2);
        await victim.stop();
        victim.start({ env: { QUORATE_FAILPOINT: FAILPOINT } });
        await victim.waitReady({ timeoutMs: 60_000 });
        await context.settle();
        await startUpgrade(context, path.join(dir, 'etcd'));
        await waitFor(() => !victim.isRunning(), {
          timeoutMs: 120_000,
          description: `${victim.name} to crash at ${FAILPOINT}`,
        });
        victim.start();
        const status = await waitForUpgradeEnd(context);
        if (status.state !== 'done' || status.replicas.some(({ etcd }) => etcd !== version))
          throw new Error(`the upgrade is incomplete: ${JSON.stringify(status)}`);
        return `The upgrade completed: ${formatVersions(status)}`;
      },
    },
    {
      name: 'back-to-the-older-etcd',
      fault: 'An operator wants to return to the previous etcd version after all replicas were upgraded.',
      expected: 'The cluster is downgraded without data loss.',
      manualAction: 'Run "quorate upgrade start --downgrade --etcd FILE".',
      needsNewCluster: true,
      execute: async (context) => {
        const { version, dir } = findEtcdVersion('3.5');
        await startUpgrade(context, path.join(dir, 'etcd'), '--downgrade');
        const status = await waitForUpgradeEnd(context);
        if (status.state !== 'done' || status.replicas.some(({ etcd }) => etcd !== version))
          throw new Error(`the downgrade is incomplete: ${JSON.stringify(status)}`);
        await context.settle();
        return `The upgrade completed: ${formatVersions(status)}`;
      },
    },
  ],
});
