import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { expect } from 'vitest';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';

/**
 * Asserts that all voters have the same cluster key, that only the owner can read the key file, and that an etcd
 * snapshot does not contain the key in raw, base64 or hex form.
 */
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
    'etcdctl snapshot save',
    await runCommand(['etcdctl', ...etcdctlFlags(voter), 'snapshot', 'save', file], {
      env: childEnv({ ETCDCTL_API: '3' }),
    }),
  );
  const snapshot = readFileSync(file);
  // The key ID must be present, which confirms that this is the cluster's snapshot.
  expect(snapshot.includes(keyId)).toBe(true);
  const encodings = [key, encoded, key.toString('base64').replace(/=+$/, ''), key.toString('hex')];
  expect(encodings.map((encoding) => snapshot.includes(encoding))).toEqual(encodings.map(() => false));
};
