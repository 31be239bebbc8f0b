// Tests that a disaster recovery from the object store returns no credential that was revoked after the backup.

// @module-tag extended

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CreateRecoveryKitOutput } from '@quorate/core/api/recovery-kit';
import { S3ConfigSchema } from '@quorate/core/config/off-site-schema';
import { startTestStore } from '@quorate/host/testing/test-store';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runInProcess } from '../cli/testing/run-in-process';
import { resolvePaths } from '../config/paths';
import { connectToBucket } from '../modules/cluster-backups/snapshots/follow-ups';
import { downloadCredentials } from '../modules/cluster-restore/review/off-site-credentials';
import { createLocalReplica } from './testing/local-replica';

const POLL_OPTIONS = { timeout: 40_000, interval: 100 };
const PASSPHRASE = 'five grey herons and a cat';

it('keeps a token revoked that was revoked after the latest backup', { timeout: 180_000 }, async () => {
  const store = await startTestStore({ address: '127.0.105.22', bucket: 'acme' });
  const lost = await createLocalReplica('127.0.105.22', 'n0');
  const fresh = await createLocalReplica('127.0.105.23', 'n0');
  onTestFinished(async () => void (await Promise.all([lost.remove(), fresh.remove()]).finally(store.stop)));
  const { endpoint, accessKeyId: access_key_id, secretAccessKey: secret_access_key } = store;
  const workers = { backup: { s3: { endpoint, bucket: 'acme', access_key_id, secret_access_key } } };
  const createToken = async (name: string) =>
    (await lost.call('mutation', 'access.tokens.create', { name, role: 'admin' })) as {
      token: { id: string };
      plaintext: string;
    };

  await lost.serve({ workers });
  const kept = await createToken('kept');
  const leaked = await createToken('leaked');
  // The request is rejected until the replica has reported that it can create backups.
  await vi.waitFor(() => lost.call('mutation', 'backups.create', {}), POLL_OPTIONS);
  await expect
    .poll(() => lost.call('query', 'backups.list', {}).then(JSON.stringify), POLL_OPTIONS)
    .toContain('s3:acme');
  const { kit } = (await lost.call('mutation', 'recoveryKit.create', {
    passphrase: PASSPHRASE,
  })) as CreateRecoveryKitOutput;
  const objects = await connectToBucket(
    { clusterKey: () => null, proxySettings: parseProxySettings({}) },
    S3ConfigSchema.parse(workers.backup.s3),
  );
  onTestFinished(objects.close);
  await lost.call('mutation', 'access.tokens.revoke', { id: leaked.token.id });
  const { key } = parseClusterKey(await readFile(resolvePaths(lost.config()).clusterKeyFile, 'utf8'), 'the test');
  const isRevocationUploaded = async () => {
    const found = await downloadCredentials(
      objects,
      { folder: `${kit.clusterId}/`, key },
      new AbortController().signal,
    );
    const records = found === null || found === 'unreadable' ? [] : [...found.data.values()];
    return records.some(({ value }) => /"revokedAtMs":\d/.test(Buffer.from(value).toString()));
  };
  await expect.poll(isRevocationUploaded, POLL_OPTIONS).toBe(true);
  await lost.remove();

  const { name, peer_url, client_url } = fresh.config().etcd;
  const config = { data_dir: fresh.dataDir, etcd: { name, peer_url, client_url }, workers };
  const files = { kit: kit.text, 'passphrase-file': PASSPHRASE, config: JSON.stringify(config) };
  for (const [option, text] of Object.entries(files))
    await writeFile(join(fresh.poolsDir, option), text, { mode: 0o600 });
  const options = Object.keys(files).flatMap((option) => [`--${option}`, join(fresh.poolsDir, option)]);
  const restore = await runInProcess('restore', '--from-bucket', '--take-over', '--accept', ...options);
  expect(restore, restore.stderr).toMatchObject({ code: 0 });

  await fresh.serve();
  const isAccepted = async ({ plaintext }: typeof kept) =>
    (await fetch(`http://${fresh.address}:8080/v1/backups`, { headers: { authorization: `Bearer ${plaintext}` } })).ok;
  await expect.poll(() => isAccepted(kept), POLL_OPTIONS).toBe(true);
  expect(await isAccepted(leaked)).toBe(false);
  expect(await fresh.call('query', 'recoveryKit.state')).toMatchObject({ problem: null });
});
