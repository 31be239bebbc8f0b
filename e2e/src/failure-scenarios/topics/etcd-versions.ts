/** Failure scenarios in which an image or package update replaces etcd with another version. */

import { LOCAL_BINARIES, withEtcd } from '../../harness/binaries';
import { createEtcdInstallation, describeMissingEtcd } from '../../harness/installed-etcd';
import { testDir } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 90_000, everyMs: 500 };
const etcd = createEtcdInstallation(testDir('scenarios-etcd'));

const waitForEtcdRejection = (replica: Replica) =>
  waitFor(() => replica.output().includes('ETCD_CHANGE_REFUSED'), {
    ...WAIT,
    description: `${replica.name} to report ETCD_CHANGE_REFUSED`,
  });
const powerCycle = async ({ cluster }: ScenarioContext): Promise<void> => {
  await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
  for (const replica of cluster.replicas) replica.start();
};
const listEtcdVersions = async ({ cluster }: ScenarioContext): Promise<string> =>
  [...new Set((await cluster.members(cluster.replica(0))).members.map(({ etcdVersion }) => etcdVersion))].join(', ');

export const etcdVersions = defineClusterTopic({
  name: 'etcd-versions',
  title: 'Unexpected etcd version changes',
  needs: () => describeMissingEtcd('3.5') ?? describeMissingEtcd('3.6') ?? describeMissingEtcd('3.7'),
  cluster: { block: 28, binaries: withEtcd(LOCAL_BINARIES, etcd.dir), prepare: () => void etcd.install('3.5') },
  scenarios: [
    {
      name: 'newer-etcd-after-power-cut',
      fault: 'After a power failure, all hosts boot with the next minor version of etcd.',
      expected: 'The cluster resumes with all data.',
      manualAction: null,
      execute: async (context) => {
        etcd.install('3.6');
        await powerCycle(context);
        await context.settle();
        return `All replicas run etcd ${await listEtcdVersions(context)}.`;
      },
    },
    {
      name: 'older-etcd-on-one-host',
      fault: 'One host is reinstalled with an etcd version that is older than the version that wrote its data.',
      expected:
        'The replica leaves its data unchanged and reports the etcd version that it requires. The other replicas keep working.',
      manualAction:
        'Run "quorate status" on that host, and install the etcd version that the command reports. The replica then resumes automatically.',
      execute: async (context) => {
        const replica = context.cluster.replica(2);
        etcd.install('3.5');
        // etcd 3.5 can read the data until the cluster has migrated it to the 3.6 format, which takes a few seconds.
        const isIncompatible = async () =>
          (await context.cluster.status(replica)).healthChecks.some(({ code }) => code === 'ETCD_BINARY_INCOMPATIBLE');
        await waitFor(isIncompatible, { ...WAIT, description: 'the health check ETCD_BINARY_INCOMPATIBLE' });
        await replica.stop();
        replica.start();
        await waitForEtcdRejection(replica);
        for (let count = 0; count < 20; count += 1) {
          const { kind } = await context.writes.write(context.cluster.replica(count % 2));
          if (kind !== 'acknowledged') throw new Error(`a write through the other replicas was ${kind}`);
        }
        etcd.install('3.6');
        await context.settle();
        return 'The replica waited while the other replicas accepted 20 writes, and then resumed without a restart.';
      },
    },
    {
      name: 'newest-etcd-one-by-one',
      fault: 'A package update restarts the replicas one at a time with a newer etcd version.',
      expected: 'The cluster stays available, and no data is lost.',
      manualAction: null,
      execute: async (context) => {
        etcd.install('3.7');
        for (const replica of context.cluster.replicas) {
          await replica.stop();
          replica.start();
          await replica.waitReady({ timeoutMs: WAIT.timeoutMs });
        }
        await context.settle();
        return `All replicas run etcd ${await listEtcdVersions(context)}.`;
      },
    },
  ],
});
