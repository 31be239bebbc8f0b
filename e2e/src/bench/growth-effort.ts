/** Processor time of a replica's first start, until it serves, and of a join, until the new replica is a voter. */
import { makeAdministrator } from '../harness/administrator';
import { endedCommandsMs, processorMs } from '../harness/processor-time';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';
import { formatMs } from './stats';

/** The last build whose keys were all RSA. */
const RSA_BUILD = '9d9fb8d';

export const growthEffort = partInTurn({
  name: 'effort',
  needsLinux: true,
  figures: {
    start: { what: 'processor time of a first start', format: formatMs, wanted: { ratio: 0.45, beside: RSA_BUILD } },
    join: {
      what: 'processor time of a join, on the new host',
      format: formatMs,
      wanted: { ratio: 0.75, beside: RSA_BUILD },
    },
    joinCluster: { what: 'processor time of a join, on the host that lets it in', format: formatMs },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 0, count: 2 }, async (cluster) => {
      const first = cluster.replica(0);
      const joiner = cluster.replica(1);
      first.ensureConfig();
      first.start();
      await first.waitReady();
      const start = spentBy(first);
      await makeAdministrator(first);
      const before = { first: spentBy(first), commands: endedCommandsMs() };
      await cluster.grow(joiner);
      return {
        start,
        // The command that joins, and the daemon that it prepared.
        join: endedCommandsMs() - before.commands + spentBy(joiner),
        joinCluster: spentBy(first) - before.first,
      };
    }),
});

/** Its etcd and all other children included. */
const spentBy = (replica: Replica): number => processorMs(replica.pid() ?? -1);
