/**
 * Runs a cluster until its first S3 Object Locks have ended, destroys the site, attacks the bucket with the cluster's
 * own access key, and recovers the site as docs/guides/backup-protection.md describes.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import {
  DeleteObjectCommand,
  GetObjectRetentionCommand,
  ListObjectVersionsCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { BackupStatusOutputSchema } from '@quorate/core/api/backups';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { hasSeaweedFs, type SeaweedFs, startSeaweedFs } from '../harness/seaweedfs';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { acceptRestore } from './restore-helpers';

const BLOCK = 227;
const POLL = { timeout: 60_000, interval: 200 };
const PERIOD_MS = 20_000;
const Bucket = 'drill';
const NOTES = randomBytes(200_000);
const config = { workers: { backup: { enabled: false, copies: false, object_lock_period: `${PERIOD_MS}ms` } } };

describe.skipIf(!hasQemu() || !hasSeaweedFs())('S3 Object Lock', { timeout: 180_000 }, () => {
  const getCluster = useCluster('object-lock', { count: 2, founders: 1, block: BLOCK, story: true, config });
  const hosts = createNodeHosts();
  let store: SeaweedFs;
  let oldNode: NodeHost;
  let isSiteLost = false;
  let attackedAt = '';
  afterAll(() => hosts.close().finally(() => store?.close()));

  const replica = () => getCluster().replica(isSiteLost ? 1 : 0);
  const helpers = () => createVmHelpers(replica());
  const localPath = (...names: string[]) => path.join(getCluster().dir, ...names);
  const runCli = async (args: string) =>
    expectSuccess(args, await replica().quorate(args.split(' '), { stdin: `${store.secret}\n`, timeoutMs: 120_000 }))
      .stdout;
  const runOnBucket = (args: string) => {
    const settings = Object.entries(store.config).map(([key, value]) => `--set workers.backup.s3.${key}=${value}`);
    return replica().quorated(`${args} ${settings.join(' ')} --config ${replica().configFile}`.split(' '));
  };
  const getStatus = async () => BackupStatusOutputSchema.parse(await replica().query('backups.status')).status;
  const listCheckCodes = async () =>
    JSON.stringify(await replica().query('cluster.status', undefined)).match(/BACKUP_LOCK_\w+/g) ?? [];
  const getDiskPath = async (): Promise<string> => {
    const { node, disks } = await helpers().vmStatus('web');
    return localPath(`${node}/node/pools/local`, disks[0]?.volume ?? '');
  };
  const writeRandomData = async (offset: string): Promise<void> => {
    writeFileSync(localPath('data'), randomBytes(2 ** 21));
    execFileSync('qemu-io', ['-c', `write -s ${localPath('data')} ${offset} 2M`, await getDiskPath()]);
  };
  const listVersions = async () => {
    const page = await store.client.send(new ListObjectVersionsCommand({ Bucket }));
    expect(page.IsTruncated).toBe(false);
    return { versions: page.Versions ?? [], markers: page.DeleteMarkers ?? [] };
  };
  const remove = (Key: string | undefined, VersionId?: string) =>
    store.client.send(new DeleteObjectCommand({ Bucket, Key, VersionId, BypassGovernanceRetention: true }));

  it('locks what it uploads', async () => {
    store = await startSeaweedFs({ dir: localPath('seaweedfs'), address: `127.0.${BLOCK}.2`, bucket: Bucket });
    await getCluster().bootstrap();
    oldNode = await hosts.add(getCluster(), 'old');
    await helpers().waitForNodeState('old', 'ready');
    await expect.poll(listCheckCodes, POLL).toContain('BACKUP_LOCK_FAILING');
    await runCli(
      `cluster backup policy set --s3-endpoint ${store.config.endpoint} --s3-bucket ${Bucket} --s3-access-key-id ${store.config.access_key_id} --s3-secret-stdin --s3-continuous yes --skip-recovery-kit`,
    );
    writeFileSync(localPath('passphrase'), 'a passphrase that is long enough for a kit\n');
    await runCli(
      `cluster recovery-kit create --to ${localPath('kit.age')} --passphrase-file ${localPath('passphrase')}`,
    );
    await expect.poll(async () => (await getStatus()).continuous?.base, POLL).toBeTruthy();
    // Only the continuous backup contains the records of this file and this VM.
    writeFileSync(localPath('notes'), NOTES);
    await runCli(`file put ${localPath('notes')}`);
    await runCli('vm create web --image tiny --memory 16M --disk 8M --no-start --network none');
    await writeRandomData('1M');
    await runCli('backup create web --no-verify');
    await runCli('cluster site upload');
    await expect
      .poll(() => runCli('cluster backup status'), POLL)
      .toMatch(/compliance mode, 20s; \d+ objects locked until/);
  });

  it('extends the locks, also of the data that a later backup reuses', async () => {
    const Key = (await listVersions()).versions.find((version) => version.Key?.includes('/data/'))?.Key;
    const { Retention } = await store.client.send(new GetObjectRetentionCommand({ Bucket, Key }));
    // Locks end at fixed times, so the lock of no object that exists now ends more than half a period later.
    const firstLocksEndMs = (Retention?.RetainUntilDate?.getTime() ?? Number.NaN) + PERIOD_MS / 2;
    // The lock of this object is not extended, which shows that the store lets the attack delete such objects.
    const lock = { ObjectLockMode: 'COMPLIANCE', ObjectLockRetainUntilDate: new Date(firstLocksEndMs) } as const;
    await store.client.send(new PutObjectCommand({ Bucket, Key: 'not-extended', Body: 'data', ...lock }));
    await expect.poll(Date.now, POLL).toBeGreaterThan(firstLocksEndMs);
    await writeRandomData('5M');
    await runCli('backup create web --no-verify');
    execFileSync('qemu-img', ['convert', '-O', 'raw', await getDiskPath(), localPath('expected.raw')]);
    await expect.poll(listCheckCodes, POLL).toEqual([]);
  });

  it('keeps the backups when every object and every version is deleted with the key of the cluster', async () => {
    await Promise.all([replica().killAll(), oldNode.kill()]);
    const attackMs = Math.ceil(Date.now() / 1_000) * 1_000 + 1_000;
    attackedAt = new Date(attackMs).toISOString();
    await expect.poll(Date.now, POLL).toBeGreaterThan(attackMs);
    const { versions, markers } = await listVersions();
    await Promise.allSettled([...versions, ...markers].map(({ Key, VersionId }) => remove(Key, VersionId)));
    const keys = [...new Set((await listVersions()).versions.map(({ Key = '' }) => Key))];
    expect(keys).not.toContain('not-extended');
    expect(keys.filter((key) => /\/locks\/|owner\.json/.test(key))).toEqual([]);
    const forgedKey = keys.find((key) => key.includes('/index/'))?.replace(/\w{64}$/, 'f'.repeat(64));
    for (const Key of keys.filter((_key, index) => index % 2 === 0))
      await store.client.send(new PutObjectCommand({ Bucket, Key, Body: 'encrypted by the attacker' }));
    for (const key of keys) await remove(key);
    await store.client.send(new PutObjectCommand({ Bucket, Key: forgedKey, Body: 'added by the attacker' }));
    replica().wipe();
    rmSync(localPath('old'), { recursive: true });
    isSiteLost = true;
    replica().ensureConfig();
  });

  it('recovers the bucket only after a confirmation, and has nothing left to do afterward', async () => {
    const recover = (args: string) => runOnBucket(`backup recover-bucket --at ${attackedAt} ${args}`);
    const before = await listVersions();
    expect(expectSuccess('list', await runOnBucket('backup recover-bucket')).stdout).toContain('OVERWRITTEN');
    expect(JSON.parse(expectSuccess('plan', await recover('--dry-run --json')).stdout)).toMatchObject({
      vmBackups: 2,
      newer: 1,
      isApplied: false,
    });
    expect((await recover('--json')).stderr).toContain('requires confirmation');
    expect(await listVersions()).toEqual(before);
    expectSuccess('recover', await recover(`--confirm ${Bucket}`));
    expect(expectSuccess('repeat', await recover(`--confirm ${Bucket}`)).stdout).toContain('Nothing was changed');
  });

  it('recovers the site, and locks the backups of the lost cluster again', async () => {
    const kit = `--kit ${localPath('kit.age')} --passphrase-file ${localPath('passphrase')}`;
    expectSuccess('quorated restore', await runOnBucket(`restore --from-bucket ${kit} --take-over`));
    replica().start();
    await replica().waitReady();
    await acceptRestore(replica());
    await hosts.add({ ...getCluster(), replica }, 'new');
    await helpers().waitForNodeState('new', 'ready');
    await runCli('cluster site restore --yes');
    await runCli('vm wait --restore web');
    execFileSync('qemu-img', ['compare', '-U', localPath('expected.raw'), await getDiskPath()]);
    await runCli(`file get notes --to ${localPath('notes-restored')}`);
    expect(readFileSync(localPath('notes-restored')).equals(NOTES)).toBe(true);
    const packs = (await listVersions()).versions.filter(({ Key, IsLatest }) => IsLatest && Key?.includes('/data/'));
    const getRemainingMs = async (Key: string | undefined): Promise<number> => {
      const { Retention } = await store.client.send(new GetObjectRetentionCommand({ Bucket, Key }));
      return (Retention?.RetainUntilDate?.getTime() ?? 0) - Date.now();
    };
    expect(packs.length).toBeGreaterThan(1);
    for (const { Key } of packs) await expect.poll(() => getRemainingMs(Key), POLL).toBeGreaterThan(PERIOD_MS);
  });

  it('reports that an API caller has removed the object store', async () => {
    await runCli('cluster backup policy set --reset --yes');
    await expect
      .poll(async () => JSON.stringify(await replica().query('cluster.status', undefined)), POLL)
      .toContain('stopped or weakened');
  });
});
