/** Gives page tests one real `quorated` with etcd, QEMU and restic, for what the simulator has no model of. */
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createClients } from '../../../../sim/src/served/clients';
import { ADMINISTRATOR, readApiToken, readPassword } from '../../harness/administrator';
import { createNamedCluster } from '../../harness/cluster';
import { waitFor } from '../../harness/wait-for';

export type RealReplica = Awaited<ReturnType<typeof startRealReplica>>;

/** Starts the replica `quorate-0`, which is also a node. Its VMs boot the image `tiny`, and get only port forwards. */
export const startRealReplica = async () => {
  const cluster = await createNamedCluster({
    name: `replica-${process.pid}`,
    count: 1,
    block: 199,
    // Concurrent test files share the block.
    first: randomInt(11, 250),
    config: { node: { enabled: true, accel: 'tcg', allow_shared_user: true, network: { allow_fallback: true } } },
  });
  const replica = await cluster.bootstrap();
  const apiToken = readApiToken(replica);
  const clients = createClients(replica.publicUrl, apiToken);
  const isNode = async () =>
    (await clients.api.nodes.list.query({})).items.some(({ status }) => status.freeDiskBytes !== null);
  await waitFor(isNode, { timeoutMs: 60_000, everyMs: 100, description: 'the replica to register as a node' });
  return {
    ...clients,
    url: replica.publicUrl,
    socketPath: replica.socketPath,
    /** A directory for the test's files, such as a backup destination. It is removed with the replica. */
    dir: cluster.dir,
    administrator: { name: ADMINISTRATOR, password: readPassword(replica) },
    apiToken,
    /** Returns the internal errors of requests. */
    faults: () => readFileSync(replica.logFile, 'utf8').match(/^.*request failed.*$/gm) ?? [],
    close: () => cluster.close(),
  };
};
