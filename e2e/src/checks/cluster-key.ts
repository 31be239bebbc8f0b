import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { expect } from 'vitest';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';

/** Every voter holds the same cluster key, for its owner alone, and a snapshot of etcd does not hold it in any form. */
export const expectSharedClusterKey = async (voters: readonly Replica[]): Promise<void> => {
  const files = voters.map((voter) => path.join(voter.dataDir, 'ca', 'cluster.key'));
  const [text = '', ...others] = files.map((file) => readFileSync(file, 'utf8'));
  for (const other of others) expect(other).toBe(text);
  for (const file of files) expect((statSync(file).mode & 0o777).toString(8)).toBe('600');

  const [, encoded = '', keyId = ''] = text.trim().split('.');
  const key = Buffer.from(encoded, 'base64url');
  expect(key).toHaveLength(32);
  const [voter] = voters;
  if (!voter) throw new Error('there is no voter');
  const file = path.join(voter.dir, 'snapshot.db');
  expectSuccess(
    'snapshot',
    await runCommand(['etcdctl', ...etcdctlFlags(voter), 'snapshot', 'save', file], {
      env: childEnv({ ETCDCTL_API: '3' }),
    }),
  );
  const snapshot = readFileSync(file);
  // It is the snapshot of this cluster: the id of its key is there.
  expect(snapshot.includes(keyId)).toBe(true);
  const forms = [key, encoded, key.toString('base64').replace(/=+$/, ''), key.toString('hex')];
  expect(forms.map((form) => snapshot.includes(form))).toEqual(forms.map(() => false));
};
