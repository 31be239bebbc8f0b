/** Another etcd than yesterday's lies on the hosts: an image or a package was updated. */
import { installedEtcd, missingEtcd } from '../../harness/installed-etcd';
import { testDir } from '../../harness/paths';
import { OWN_PROGRAMS, withEtcd } from '../../harness/programs';
import type { Replica } from '../../harness/replica';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 90_000, everyMs: 500 };
const etcd = installedEtcd(testDir('badday-etcd'));

const untilRefused = (replica: Replica) =>
  waitFor(() => replica.output().includes('ETCD_CHANGE_REFUSED'), {
    ...WAIT,
    what: `${replica.name} to say why it waits`,
  });
const powerCut = async ({ cluster }: Stage): Promise<void> => {
  await Promise.all(cluster.replicas.map((one) => one.killAll()));
  for (const one of cluster.replicas) one.start();
};
const versionsOf = async ({ cluster }: Stage): Promise<string> =>
  [...new Set((await cluster.members(cluster.replica(0))).members.map(({ etcdVersion }) => etcdVersion))].join(', ');

export const etcdVersions = clusterTopic({
  name: 'etcd-versions',
  about: 'Unexpected etcd version changes',
  needs: () => missingEtcd('3.5') ?? missingEtcd('3.6') ?? missingEtcd('3.7'),
  cluster: { block: 28, programs: withEtcd(OWN_PROGRAMS, etcd.dir), prepare: () => void etcd.install('3.5') },
  days: [
    {
      name: 'newer-etcd-after-power-cut',
      injected: 'After a power failure, all hosts boot with the next minor version of etcd.',
      promised: 'The cluster resumes with all data.',
      by: 'nobody',
      play: async (stage) => {
        etcd.install('3.6');
        await powerCut(stage);
        await stage.settle();
        return `All replicas run etcd ${await versionsOf(stage)}.`;
      },
    },
    {
      name: 'older-etcd-on-one-host',
      injected: 'One host is reinstalled with an etcd version that is older than the version that wrote its data.',
      promised:
        'The replica leaves its data unchanged and reports the etcd version that it requires. The other replicas keep working.',
      by: 'Run "quorate status" on that host, and install the etcd version that the command reports. The replica then resumes automatically.',
      play: async (stage) => {
        const one = stage.cluster.replica(2);
        etcd.install('3.5');
        // Until the data are those of 3.6, which takes all members some seconds together, 3.5 can still serve them.
        const isUnfit = async () =>
          (await stage.cluster.status(one)).healthChecks.some(({ code }) => code === 'ETCD_BINARY_INCOMPATIBLE');
        await waitFor(isUnfit, { ...WAIT, what: 'the condition ETCD_BINARY_INCOMPATIBLE' });
        await one.stop();
        one.start();
        await untilRefused(one);
        for (let count = 0; count < 20; count += 1) {
          const { kind } = await stage.writes.write(stage.cluster.replica(count % 2));
          if (kind !== 'acknowledged') throw new Error(`a write through the others was ${kind}`);
        }
        etcd.install('3.6');
        await stage.settle();
        return 'The replica waited while the other replicas accepted 20 writes, and then resumed without a restart.';
      },
    },
    {
      name: 'newest-etcd-one-by-one',
      injected: 'A package update restarts the replicas one at a time with a newer etcd version.',
      promised: 'The cluster stays available, and no data is lost.',
      by: 'nobody',
      play: async (stage) => {
        etcd.install('3.7');
        for (const replica of stage.cluster.replicas) {
          await replica.stop();
          replica.start();
          await replica.waitReady({ timeoutMs: WAIT.timeoutMs });
        }
        await stage.settle();
        return `All replicas run etcd ${await versionsOf(stage)}.`;
      },
    },
  ],
});
