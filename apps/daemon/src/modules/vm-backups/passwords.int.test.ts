// Tests the job that changes a repository's password, with a real etcd and a fake node.

import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createKeyRotationStore } from '../certificates/key-rotation-store';
import type { CommittingRun } from '../jobs/job-kind';
import { createRepositoriesStore, type RepositoryRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { decryptPassword, encryptPassword } from './manifest';
import { runChangePasswordJob } from './passwords';
import { getRepository } from './repositories';
import { createBackupRecord } from './testing/backup-record';
import { createFakeCaches } from './testing/fake-caches';

const { signal } = new AbortController();
const OLD_KEY = clusterKeyFromBytes(Buffer.alloc(32, 1));
const NEW_KEY_BYTES = Buffer.alloc(32, 2);

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.232' });
});
afterAll(() => server?.stop());

it('records the new password if the cluster key is rotated during the change', async () => {
  const etcd = server.client;
  const { repository: id, place } = createBackupRecord(1);
  const project = 'default';
  const record: RepositoryRecord = {
    v: 1,
    id,
    project,
    lineage: '',
    place,
    url: 's3:https://example.com/backups',
    createdAt: '2026-01-01T00:00:00.000Z',
    sizeBytes: 0,
    prunedAt: null,
    lastCheck: null,
    password: encryptPassword('c'.repeat(64), { key: OLD_KEY, project }),
  };
  const repositories = createRepositoriesStore(etcd);
  await etcd.txn({ compares: [], then: [repositories.put(id, record)] }, { signal });
  let key = OLD_KEY;
  let addedPassword = '';
  const call = async (target: { readonly call: unknown }, input: { readonly password: string }) => {
    if (target.call !== repositoryCalls.addPassword) return { files: [], next: null };
    addedPassword = input.password;
    key = clusterKeyFromBytes(NEW_KEY_BYTES, [OLD_KEY]);
    const reencrypt = (text: string, context: string) => key.cipher.encrypt(key.cipher.decrypt(text, context), context);
    await createKeyRotationStore(etcd).reencryptAll(reencrypt, signal);
    return {};
  };
  const bucket = {
    current: { place: 's3:backups@example.com', folder: 'cluster.vms/' },
    former: [],
    readSettings: async () => ({ endpoint: 'https://example.com', bucket: 'backups' }),
    open: async () => ({ close: () => undefined }),
    claim: async () => undefined,
  };
  const deps = {
    ...createFakeCaches({ trusted: ['own'] }).deps,
    etcd,
    repositories,
    links: { call, connectedNodes: () => ['own'] },
    clusterKey: () => key,
    policy: { bucket: async () => bucket, rules: async () => ({ bytesPerSecond: 0 }) },
    suspension: { lineage: async () => ({ lineage: '' }) },
    gate: { pass: () => signal },
    failpoint: () => undefined,
  } as unknown as BackupsDeps;
  const run = { signal, commit: async () => undefined, progress: () => undefined } as unknown as CommittingRun;

  await runChangePasswordJob(deps, id, run);
  const { password, nextPassword } = await getRepository(deps, id, signal);
  expect(decryptPassword(password, { key: clusterKeyFromBytes(NEW_KEY_BYTES), project })).toBe(addedPassword);
  expect(nextPassword).toBeUndefined();
});
