// Tests that a replica without a node agent maintains a repository in a bucket, and changes its password.
import { BackupRepositoryPasswordSchema, ListBackupRepositoriesOutputSchema } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { installedRestic, runStockRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keysForKind } from '../platform/store/keys';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.143.64';
let replica: LocalReplica;
let store: TestStore;
let id: string;
/** The first attempt that reaches one of these failpoints fails. */
const failpoints = new Set<string>();
const { query, mutate, expectJobSucceeds } = createApiHelpers(() => replica);

const exportPassword = async () =>
  BackupRepositoryPasswordSchema.parse(await mutate('vmBackupRepositories.exportPassword', { id }));
const listKeys = async ({ url, password }: { readonly url: string; readonly password: string }) => {
  const env = { AWS_ACCESS_KEY_ID: store.accessKeyId, AWS_SECRET_ACCESS_KEY: store.secretAccessKey };
  const output = await runStockRestic({ path: url, password, env }, ['list', 'keys', '--no-lock']);
  return String(output).trim().split('\n');
};

describe.skipIf(installedRestic === null)('a repository without a trusted node', () => {
  beforeAll(async () => {
    store = await startTestStore({ address: ADDRESS, bucket: 'backups' });
    replica = await createLocalReplica(ADDRESS, 'n1');
    const credentials = { access_key_id: store.accessKeyId, secret_access_key: store.secretAccessKey };
    const s3 = { endpoint: store.endpoint, bucket: 'backups', path_style: true, ...credentials };
    const failpoint = (name: string): void => {
      if (failpoints.delete(name)) throw new AppError('NODE_UNREACHABLE', { message: `interrupted at ${name}` });
    };
    await replica.serve({ workers: { backup: { s3 } } }, { failpoint });
    const spec = { selector: 'app=web', schedule: { cron: '0 0 1 1 *' }, destination: { to: 'object-store' } };
    await mutate('vmBackupPolicies.create', toCreateInput('nightly', spec));
    id = (await query(ListBackupRepositoriesOutputSchema, 'vmBackupRepositories.list')).repositories[0]?.id ?? '';
  }, 100_000);
  afterAll(async () => {
    await replica?.remove();
    await store?.stop();
  });

  it('is pruned by the replica', () => expectJobSucceeds('vmBackupRepositories.prune', { id }));

  it('accepts only the new password after a change, even if its record is restored', async () => {
    const key = keysForKind('compute/backup-repositories').getKey(id);
    const oldRecord = (await runEtcdctl(replica, 'get', '--print-value-only', key)).stdout;
    const old = await exportPassword();
    await expectJobSucceeds('vmBackupRepositories.changePassword', { id });
    const changed = await exportPassword();
    expect(await listKeys(changed)).toHaveLength(1);
    await expect(listKeys(old)).rejects.toThrow('wrong password');

    await runEtcdctl(replica, 'put', key, oldRecord);
    await expectJobSucceeds('vmBackupRepositories.prune', { id });
    expect(await exportPassword()).toEqual(changed);
  });

  it('finishes a change that is interrupted after each step', { tags: ['extended'] }, async () => {
    const old = await exportPassword();
    for (const step of ['added', 'recorded', 'removed']) failpoints.add(`vm-backup.password-${step}`);
    await expectJobSucceeds('vmBackupRepositories.changePassword', { id });
    expect(failpoints.size).toBe(0);
    expect(await listKeys(await exportPassword())).toHaveLength(1);
    await expect(listKeys(old)).rejects.toThrow('wrong password');
  });
});
