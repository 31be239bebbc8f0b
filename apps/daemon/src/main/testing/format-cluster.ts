/** Runs the cluster whose data is frozen in `fixtures/`, and writes that data. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { Readable } from 'node:stream';
import { killQemusUnder, signal } from '@quorate/agent/testing/test-node';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { EnqueuedSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { SiteStatusSchema } from '@quorate/core/api/site';
import { RecoveryKitSchema } from '@quorate/core/cluster-restore/recovery/kit';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore } from '@quorate/host/testing/test-store';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { parseClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { buildCertificate } from '@quorate/pki/certificate-builder';
import { generateKey } from '@quorate/pki/keys';
import { CA_COMMON_NAME, formatOrganization, ROOT_UNIT } from '@quorate/pki/names';
import { expect, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { resolvePaths } from '../../config/paths';
import { keys } from '../../platform/store/keys';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './api-helpers';
import { DOCUMENTS, FILE_CONTENT } from './format-examples';
import { TEST_PASSPHRASE, TEST_PASSWORD } from './format-fixtures';
import { createLocalReplica, runEtcdctl } from './local-replica';
import { createManifestClient } from './manifest-client';

/** The frozen data contains this address, and the endpoint of the bucket. */
export const ADDRESS = '127.0.169.1';
const BUCKET = { address: ADDRESS, port: 9_000, bucket: 'backups' };
export const S3 = {
  endpoint: `http://${ADDRESS}:${BUCKET.port}`,
  bucket: BUCKET.bucket,
  access_key_id: 'S3RVER',
  secret_access_key: 'S3RVER',
  path_style: true,
};
export const NODE = { enabled: true, accel: 'tcg' };
/** The `qemu-io` arguments for the data on the first disk of the VM. */
export const DISK_PATTERN = '-P 7 1M 64k';
const CENTURY_MS = 36_500 * 86_400_000;

/** The files that identify the writing host, expire, or are large and empty. A replica creates them again. */
const OMITTED_FILES = ['suspension.json', 'pki/*.crt', 'etcd-reserve', '*.tmp', 'history'];

/** What the frozen cluster has returned to its users. */
export type Expected = {
  readonly etcdVersion: string;
  readonly apiToken: string;
  readonly invitation: string;
  readonly caFingerprint: string;
  readonly backups: readonly string[];
  readonly queuedJobId: string;
  readonly documents: readonly object[];
};

export const readEtcdVersion = (): string =>
  /[\d.]{5,}/.exec(execFileSync(findEtcdTool('etcd'), ['--version'], { encoding: 'utf8' }))?.[0] ?? '';

/** Creates a replica that is not started yet, and an empty bucket. Both are removed when the test ends. */
export const createSite = async () => {
  const store = await startTestStore(BUCKET);
  const { endpoint, accessKeyId, secretAccessKey } = store;
  const options = { bucket: S3.bucket, region: 'us-east-1', pathStyle: true, caPem: null, proxySettings: DIRECT };
  const objects = await openObjectStore({ ...options, endpoint, accessKeyId, secretAccessKey });
  const replica = await createLocalReplica(ADDRESS, 'n0');
  onTestFinished(async () => {
    killQemusUnder(replica.dataDir);
    await replica.remove();
    objects.close();
    await store.stop();
  }, 60_000);
  const api = createApiHelpers(() => replica);
  const getDiskPath = async (vm: string): Promise<string> =>
    join(replica.dataDir, 'node/pools/local', (await api.getVm(vm)).status.disks[0]?.volume ?? '');
  return { ...api, replica, objects, getDiskPath };
};
export type Site = Awaited<ReturnType<typeof createSite>>;

/** Extracts the frozen data directory, bucket and pool to a temporary directory, and fills the site's bucket. */
export const unpackSite = async ({ replica, objects }: Site, dir: string): Promise<string> => {
  execFileSync('tar', ['-xzpf', join(dir, 'site.tar.gz'), '--no-same-owner', '-C', replica.poolsDir]);
  const root = join(replica.poolsDir, 'bucket');
  for (const entry of await readdir(root, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = join(entry.parentPath, entry.name);
    const bytes = await readFile(file);
    const upload = { sizeBytes: bytes.length, content: Readable.from([bytes]) };
    await objects.putStream(relative(root, file), upload, {
      pace: async () => undefined,
      signal: createTestPass(signal),
    });
  }
  return replica.poolsDir;
};

/** Creates a cluster, uses its features, and writes everything that the cluster has stored to `dir`. */
export const writeClusterExamples = async (dir: string): Promise<void> => {
  const site = await createSite();
  const { replica, mutate, query } = site;
  await writeLastingCa(site);
  const firstRun = await replica.serve({ node: NODE, workers: { backup: { compression: 'gzip' } } });
  await site.waitForReadyNodes(1);
  const { caFingerprint, invitation } = CreateJoinTokenOutputSchema.parse(
    await mutate('joinTokens.create', { kind: 'cluster' }),
  );
  const apiToken = await createUsers(site);
  const manifests = await createManifestClient(replica, { name: 'manifests', role: 'admin' });
  await manifests.apply(DOCUMENTS, { set: 'shop' });
  const queuedJobId = await createData(site, apiToken);
  const compressed = await createClusterBackup(site);
  await firstRun.stop();

  const backup = { enabled: true, compression: 'gzip', encryption: 'cluster-key', s3: { ...S3, continuous: true } };
  const secondRun = await replica.serve({ node: NODE, workers: { backup } });
  await site.waitForReadyNodes(1);
  const { kit } = z
    .object({ kit: RecoveryKitSchema })
    .parse(await mutate('recoveryKit.create', { passphrase: TEST_PASSPHRASE }));
  await writeFile(join(dir, 'recovery-kit.age'), kit.text);
  await site.expectJobSucceeds('vmBackups.create', { vm: 'web.shop', verify: false });
  await site.expectJobSucceeds('site.upload', {});
  expect((await query(SiteStatusSchema, 'site.status')).items.filter(({ backedUpAt }) => !backedUpAt)).toEqual([]);
  const encrypted = await createClusterBackup(site);
  await writeAfterBackup(site, encrypted);

  const documents = await manifests.export({});
  const etcdVersion = readEtcdVersion();
  const expected = { etcdVersion, apiToken, invitation, caFingerprint, backups: [compressed, encrypted], queuedJobId };
  await writeFile(
    join(dir, 'expected.json'),
    `${JSON.stringify({ ...expected, documents } satisfies Expected, null, 2)}\n`,
  );
  await writeFile(join(dir, 'records.jsonl'), await dumpRecords(site));
  await secondRun.stop();
  await packSite(site, dir);
};

/** An ordinary CA would expire after ten years, and the fixtures with it. */
const writeLastingCa = async ({ replica }: Site): Promise<void> => {
  const { keyPem, publicKeyPem } = await generateKey();
  const certPem = await buildCertificate({
    subject: [
      { name: 'commonName', value: CA_COMMON_NAME },
      { name: 'organizationName', value: formatOrganization('7e577e577e577e57') },
      { name: 'organizationalUnitName', value: ROOT_UNIT },
    ],
    publicKeyPem,
    issuerCertPem: null,
    issuerKeyPem: keyPem,
    nowMs: Date.parse('2000-01-01'),
    validForMs: CENTURY_MS,
    use: { kind: 'ca', isRoot: true },
  });
  const { caCertFile, caKeyFile } = resolvePaths(replica.config());
  await writeClusterCa({ certFile: caCertFile, keyFile: caKeyFile }, parseClusterCa({ certPem, keyPem }));
};

/** Returns an API token that never expires. */
const createUsers = async ({ mutate }: Site): Promise<string> => {
  await mutate('access.init', { userName: 'ada', password: TEST_PASSWORD });
  const token = await mutate('access.tokens.create', { name: 'test-only', role: 'admin', ttl: null });
  return CreateApiTokenOutputSchema.parse(token).plaintext;
};

/** Returns the ID of a job that stays queued, because its kind has no worker. */
const createData = async (site: Site, apiToken: string): Promise<string> => {
  const { replica, mutate } = site;
  const pool = join(replica.poolsDir, 'pool');
  await mkdir(pool);
  await mutate('pools.create', toCreateInput('nas', { path: pool, nodes: ['n0'], shared: true }));
  execFileSync('qemu-io', ['-c', `write ${DISK_PATTERN}`, await site.getDiskPath('web.shop')]);
  await site.expectJobSucceeds('vms.snapshot', { name: 'web.shop', snapshot: 'first' });
  await mutate('kv.put', { key: 'early', value: 'in the backups' });
  const sha256 = createHash('sha256').update(FILE_CONTENT).digest('hex');
  const upload = await fetch(`http://${ADDRESS}:8080/v1/files/notes/content?sha256=${sha256}`, {
    method: 'PUT',
    headers: { authorization: `Bearer ${apiToken}`, 'content-type': 'application/octet-stream' },
    body: FILE_CONTENT,
  });
  expect(upload.status).toBe(201);
  const job = { kind: 'reports.send', queue: 'reports', payload: { to: 'ada', key: 'test-only' }, secrets: ['key'] };
  return EnqueuedSchema.parse(await mutate('jobs.enqueue', job)).job.id;
};

/** Returns the backup's name. The request is rejected until the replica has reported that it can create backups. */
const createClusterBackup = async ({ expectJobSucceeds }: Site): Promise<string> =>
  z.object({ name: z.string() }).parse(await vi.waitFor(() => expectJobSucceeds('backups.create', {}), POLL_OPTIONS))
    .name;

/** Writes a key that only the continuous backup contains, and waits until the bucket has it. */
const writeAfterBackup = async ({ replica, mutate }: Site, backup: string): Promise<void> => {
  const readProgress = async () =>
    JSON.parse((await runEtcdctl(replica, 'get', '--print-value-only', keys.continuous)).stdout || '{}');
  await expect.poll(readProgress, POLL_OPTIONS).toMatchObject({ base: backup });
  await mutate('kv.put', { key: 'late', value: 'in a segment' });
  const writtenAtMs = Date.now();
  await expect.poll(async () => (await readProgress()).completeAtMs ?? 0, POLL_OPTIONS).toBeGreaterThan(writtenAtMs);
};

const dumpRecords = async ({ replica }: Site): Promise<string> => {
  const { kvs } = JSON.parse((await runEtcdctl(replica, 'get', '--prefix', keys.root, '-w', 'json')).stdout);
  const decode = (text = '') => Buffer.from(text, 'base64').toString();
  return (kvs as { key: string; value?: string }[])
    .map(({ key, value }) => `${JSON.stringify([decode(key), decode(value)])}\n`)
    .join('');
};

const packSite = async ({ replica, objects }: Site, dir: string): Promise<void> => {
  await downloadBucket(objects, join(replica.poolsDir, 'bucket'));
  await cp(replica.dataDir, join(replica.poolsDir, 'data'), { recursive: true, preserveTimestamps: true });
  const options = [
    '--sort=name',
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    ...OMITTED_FILES.map((name) => `--exclude=${name}`),
  ];
  execFileSync('tar', ['-czf', join(dir, 'site.tar.gz'), ...options, '-C', replica.poolsDir, 'bucket', 'data', 'pool']);
};

const downloadBucket = async (objects: ObjectStore, root: string): Promise<void> => {
  for (const { key } of await objects.list('', signal)) {
    await mkdir(dirname(join(root, key)), { recursive: true });
    await writeFile(join(root, key), objects.get(key, signal));
  }
};
