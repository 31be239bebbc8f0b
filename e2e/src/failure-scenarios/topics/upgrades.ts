/** Failure scenarios for etcd upgrades: a new binary that fails to start, and a leader that crashes. */

import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { getCurrentStep } from '@quorate/core/api/tasks';
import { LOCAL_BINARIES, withEtcd } from '../../harness/binaries';
import { createEtcdInstallation, describeMissingEtcd } from '../../harness/installed-etcd';
import { findEtcdVersion } from '../../harness/other-etcd';
import { testDir } from '../../harness/paths';
import { expectSuccess } from '../../harness/run-command';
import { readUpgrade, startUpgrade, superviseUpgrade, waitForVersion } from '../../harness/upgradable-installation';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 120_000, everyMs: 200 };
const PANIC = 'panic: it was built for another host';
const etcd = createEtcdInstallation(testDir('scenarios-older-etcd'));

const findLeader = async ({ cluster }: ScenarioContext) => {
  const leader = (await cluster.members(cluster.replica(0))).members.find(({ isLeader }) => isLeader);
  return cluster.replica(cluster.replicas.findIndex(({ name }) => name === leader?.name));
};

/** Installs an etcd that fails only as a member, so that the backup before the upgrade can still be verified. */
const installBrokenEtcd = (): void => {
  const file = path.join(etcd.dir, 'etcd');
  const script = `#!/bin/sh
case "$*" in
  --version) echo "etcd Version: 3.5.99" ;;
  *--name?quorate-[0-9]*) echo "${PANIC}" >&2; exit 2 ;;
  *) exec "${findEtcdVersion('3.5').dir}/etcd" "$@" ;;
esac
`;
  rmSync(file);
  writeFileSync(file, script, { mode: 0o755 });
};

export const upgrades = defineClusterTopic({
  name: 'upgrades',
  title: 'Failed upgrades',
  needs: () => describeMissingEtcd('3.5') ?? describeMissingEtcd('3.6'),
  cluster: { block: 27, binaries: withEtcd(LOCAL_BINARIES, etcd.dir), prepare: () => void etcd.install('3.5') },
  scenarios: [
    {
      name: 'new-etcd-does-not-come-up',
      fault: 'During an upgrade, the new etcd binary exits immediately after it starts.',
      expected: 'One replica stays down, and the other replicas do not restart. The upgrade names that replica.',
      manualAction: 'Run "quorate task cancel host.upgrade", and reinstall the previous etcd on every replica.',
      execute: async (context) => {
        const leader = await findLeader(context);
        const listFailed = () => context.cluster.replicas.filter((replica) => replica.output().includes(PANIC));
        installBrokenEtcd();
        await startUpgrade(leader);
        const { name } = await waitFor(() => listFailed()[0], { ...WAIT, description: 'the new etcd to fail' });
        const isReported = async () => (await readUpgrade(leader)).detail === `${name} is unreachable.`;
        await waitFor(isReported, { ...WAIT, description: `the upgrade to wait for ${name}` });
        expectSuccess('quorate task cancel host.upgrade', await leader.quorate(['task', 'cancel', 'host.upgrade']));
        if (listFailed().length > 1) throw new Error('the upgrade restarted a second replica');
        etcd.install('3.5');
        return `The upgrade waited for ${name}.`;
      },
    },
    {
      name: 'killed-while-upgrading',
      fault: "The leader's host crashes while the replicas restart for an upgrade, and then reboots.",
      expected: 'The upgrade resumes, and all replicas finish on the new version.',
      manualAction: null,
      execute: async (context) => {
        const leader = await findLeader(context);
        const version = etcd.install('3.6');
        await startUpgrade(leader);
        const isRestarting = async () => getCurrentStep(await readUpgrade(leader))?.name === 'restart-replicas';
        await waitFor(isRestarting, { ...WAIT, description: 'the replicas to restart' });
        await leader.killAll();
        leader.start();
        await superviseUpgrade(context.cluster);
        await waitForVersion(context.cluster, 'etcdVersion', version);
        return `All replicas run etcd ${version}.`;
      },
    },
  ],
});
