// Starts an in-process replica on data that has been edited to look as if an older release had last used it.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { keys } from '../platform/store/keys';
import { readEtcdDataStamp } from './etcd-data-stamp';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

let replica: LocalReplica;
beforeEach(async () => {
  replica = await createLocalReplica('127.0.24.239', 'n0');
});
afterEach(() => replica.remove());

/** Leaves a data directory that records `version` for this replica, and 0.1.0 for a member that was removed. */
const createDataFromVersion = async (version: string): Promise<void> => {
  const run = await replica.serve();
  const record = JSON.parse((await runEtcdctl(replica, 'get', '--prefix', '--print-value-only', keys.replicas)).stdout);
  await runEtcdctl(
    replica,
    'put',
    keys.replica(record.memberId),
    JSON.stringify({ ...record, quorateVersion: '0.2.0' }),
  );
  await runEtcdctl(
    replica,
    'put',
    keys.replica(record.memberId),
    JSON.stringify({ ...record, quorateVersion: version }),
  );
  const removed = { ...record, memberId: 'abc', name: 'removed', quorateVersion: '0.1.0' };
  await runEtcdctl(replica, 'put', keys.replica(removed.memberId), JSON.stringify(removed));
  await run.stop();
  const identity = await readIdentity(replica.dataDir);
  if (identity === null) throw new Error('the replica did not write its identity');
  await writeIdentity(replica.dataDir, { ...identity, quorateVersion: undefined });
};

it('rejects data that 0.3.1 last used, and leaves the data unchanged', async () => {
  await createDataFromVersion('0.3.1');
  const identityFile = join(replica.dataDir, 'identity.json');
  const readState = async () => [
    await readEtcdDataStamp(join(replica.dataDir, 'etcd')),
    await readFile(identityFile, 'utf8'),
  ];
  const before = await readState();
  expect(await replica.start().end).toMatchObject({
    code: 'UPGRADE_UNSUPPORTED',
    message: 'replica n0 last ran Quorate 0.3.1; upgrade every replica to 0.3.2 first',
  });
  expect(await readState()).toEqual(before);
});

it('serves data that 0.3.2 last used, even if older versions used the data before', async () => {
  await createDataFromVersion('0.3.2');
  await replica.serve();
  expect(await readIdentity(replica.dataDir)).toMatchObject({ quorateVersion: QUORATE_VERSION });
});
