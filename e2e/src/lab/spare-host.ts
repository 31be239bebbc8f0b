/** The lab's spare is a newly installed host that belongs to no cluster, so that a user can try a join. */
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { type AddressRange, replicaAddress } from '../harness/addresses';
import type { Cluster } from '../harness/cluster';
import { createProcessGroup } from '../harness/processes';
import { createReplica, type Replica } from '../harness/replica';
import { LAB_CONFIG } from './lab-options';
import { copyNodeSettings } from './lab-vms';

/** The name of the host, and of its directory in the lab's directory. */
export const SPARE = 'spare';
/** No other host of a lab has this index. */
const INDEX = 9;

export type SpareHost = {
  readonly replica: Replica;
  /** Starts the host, and creates it at the first call. */
  readonly start: () => Promise<void>;
  /** Says how to sign in to the host, which must be ready. */
  readonly describe: () => Promise<string>;
};

/** Creates the handle of the host, which costs nothing until it starts. */
export const createSpareHost = (
  cluster: Cluster,
  range: AddressRange,
  daemonEnv: Readonly<Record<string, string>>,
): SpareHost => {
  const address = replicaAddress(range, INDEX);
  const replica = createReplica(createProcessGroup(), {
    name: SPARE,
    dir: path.join(cluster.dir, SPARE),
    address,
    deathSignal: 'SIGTERM',
    config: LAB_CONFIG,
    daemonEnv,
  });
  let networkEnv: Readonly<Record<string, string>> | undefined;
  return {
    replica,
    start: async () => {
      copyNodeSettings(cluster.replica(0), replica);
      networkEnv ??= (await cluster.networks?.addHost({ name: SPARE, forwardAddress: address.clientHost }))?.env ?? {};
      replica.start({ env: networkEnv });
    },
    describe: () =>
      readFile(path.join(replica.dataDir, 'setup-secret'), 'utf8').then(
        (secret) => `ready to join: open ${replica.publicUrl}, and enter the setup secret ${secret.trim()}`,
        () => `ready at ${replica.publicUrl}`,
      ),
  };
};
