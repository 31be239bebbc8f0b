// Reads the state of the data directory at startup, so that `planBoot` can decide how the replica starts.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ignoreMissing, pathExists } from '@quorate/kit/atomic-file';
import type { BootFacts } from './boot-plan';
import { readIdentity } from './identity';

type BootInputs = Pick<
  BootFacts,
  'mode' | 'configuredName' | 'dataDir' | 'etcdDir' | 'caCertFile' | 'caKeyFile' | 'clusterKeyFile' | 'pendingJoin'
>;

/** Checks which identity, etcd data and key files exist on disk. Changes nothing, and throws file system errors. */
export const observeBoot = async (inputs: BootInputs): Promise<BootFacts> => {
  const [identity, hasWal, hasCaCert, hasCaKey, hasClusterKey] = await Promise.all([
    readIdentity(inputs.dataDir),
    hasWriteAheadLog(inputs.etcdDir),
    pathExists(inputs.caCertFile),
    pathExists(inputs.caKeyFile),
    pathExists(inputs.clusterKeyFile),
  ]);
  return { ...inputs, identity, hasWal, hasCaCert, hasCaKey, hasClusterKey };
};

/**
 * Returns whether the member directory contains a write-ahead log. etcd uses the same test to decide whether a member
 * exists.
 */
export const hasWriteAheadLog = async (etcdDir: string): Promise<boolean> => {
  const files = await readdir(join(etcdDir, 'member', 'wal')).catch(ignoreMissing);
  return files?.some((file) => file.endsWith('.wal')) ?? false;
};
