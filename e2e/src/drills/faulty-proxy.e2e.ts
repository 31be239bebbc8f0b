/**
 * Backs up, prunes and restores through a proxy that responds to some requests itself. The store is Ceph's gateway, the
 * key has only the published policy, and the cluster is a new lab with default settings.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { DeleteObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3';
import { createQueue, createQuorateClient, createWorker } from '@quorate/client/package-entry';
import { JobSchema } from '@quorate/core/api/jobs';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { afterAll, describe, expect, it } from 'vitest';
import { readApiToken } from '../harness/administrator';
import { type CephGateway, hasCephGateway, startCephGateway } from '../harness/ceph-gateway';
import { hasLinuxImage, openGuestShell } from '../harness/linux-guests';
import { createVmHelpers } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { bringUp } from '../lab/bring-up';
import { enableLabNodes, provisionVmResources } from '../lab/lab-vms';
import { createProgress } from '../lab/progress';
import { acceptRestore } from './restore-helpers';

const BLOCK = 228;
const POLL = { timeout: 120_000, interval: 500 };
const Bucket = 'drill';
/** The file needs a multipart upload. */
const NOTES = randomBytes(10 * 2 ** 20);
/** The replicas with a lower index form the lab. This one replaces them after the site is lost. */
const SPARE = 3;
const config = { hasAutomaticBackups: true };

describe.runIf(hasQemu() && hasLinuxImage() && hasCephGateway())('a faulty proxy', { timeout: 300_000 }, () => {
  const getCluster = useCluster('faulty-proxy', { count: SPARE + 1, block: BLOCK, story: true, config });
  let gateway: CephGateway;
  let isSiteLost = false;
  let jobId = '';
  let guestChecksum = '';
  afterAll(() => gateway?.close());

  const replica = () => getCluster().replica(isSiteLost ? SPARE : 0);
  const listLabReplicas = () => getCluster().replicas.slice(0, SPARE);
  const helpers = () => createVmHelpers(replica());
  const localPath = (...names: string[]) => path.join(getCluster().dir, ...names);
  const tryCli = (args: string) =>
    replica().quorate(args.split(' '), { stdin: `${gateway.access.secretAccessKey}\n`, timeoutMs: 240_000 });
  const runCli = async (args: string) => expectSuccess(args, await tryCli(args)).stdout;
  const runDaemonCli = async (args: string) =>
    expectSuccess(args, await replica().quorated(`${args} --config ${replica().configFile}`.split(' '))).stdout;
  const getPassphraseOption = () => `--passphrase-file ${localPath('passphrase')}`;
  const getJob = async (id: string) => JobSchema.parse(await replica().query('jobs.show', { id }));
  const listBackups = async (vm: string) =>
    ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', { vm })).backups;
  const listObjects = async (pattern: RegExp) => {
    const { Contents = [] } = await gateway.owner.send(new ListObjectsV2Command({ Bucket }));
    return Contents.flatMap(({ Key = '', Size = 0 }) => (pattern.test(Key) ? [{ Key, Size }] : []));
  };
  const listPacks = () => listObjects(/\/restic\/.*\/data\//);
  const countProxyResponses = (pattern: RegExp) =>
    gateway.readRequests().filter((line) => line.startsWith('404 - ') && pattern.test(line)).length;
  const getDiskPath = async (name: string): Promise<string> => {
    const { node, disks } = await helpers().vmStatus(name);
    const { pool = '', volume = '' } = disks[0] ?? {};
    return localPath(pool === 'local' ? `${node}/data/node/pools/local` : pool, volume);
  };
  const expectOriginalDisk = async (name: string): Promise<void> => {
    await runCli(`vm wait --restore ${name}`);
    execFileSync('qemu-img', ['compare', '-U', localPath('expected.raw'), await getDiskPath(name)]);
  };
  /** Backs up a new VM with random data. Returns the backup's ID, and the pack that holds the data. */
  const backUpRandomData = async (name: string) => {
    await runCli(`vm create ${name} --image tiny --memory 16M --disk 8M --no-start --network none --pool local`);
    writeFileSync(localPath('data'), randomBytes(2 ** 22));
    execFileSync('qemu-io', ['-c', `write -s ${localPath('data')} 1M 4M`, await getDiskPath(name)]);
    const earlierKeys = (await listPacks()).map(({ Key }) => Key);
    await runCli(`backup create ${name} --no-verify`);
    const added = (await listPacks()).filter(({ Key }) => !earlierKeys.includes(Key));
    const pack = added.toSorted((a, b) => b.Size - a.Size)[0] ?? expect.fail('the backup has added no pack');
    return { id: (await listBackups(name))[0]?.id ?? '', pack };
  };
  /** Ends the recovery period of the deleted backups, and returns the ID of the prune job that this starts. */
  const purge = async (): Promise<string> =>
    JSON.parse(await runDaemonCli('backup purge --vms --confirm purge --json')).pruneJobs[0];

  it('joins the hosts and runs a job', async () => {
    gateway = await startCephGateway({ dir: localPath('gateway'), address: `127.0.${BLOCK}.2` });
    await gateway.createBucket(Bucket);
    await gateway.grant(Bucket, ['Bucket', 'Objects']);
    const cluster = { ...getCluster(), replicas: listLabReplicas() };
    const progress = createProgress(() => {}, { color: false });
    await enableLabNodes(getCluster(), progress);
    await bringUp({ cluster, progress });
    await provisionVmResources({ cluster, progress }, Promise.resolve(null));

    const client = createQuorateClient({ endpoints: [replica().publicUrl], credentials: readApiToken(replica()) });
    const reports = createQueue(client, { kind: 'report.make' });
    const worker = createWorker(reports, async () => 'made');
    const job = await reports.enqueue({});
    jobId = job.id;
    expect(await job.waitForResult().finally(() => worker.close())).toBe('made');
  });

  it('protects a Linux VM while the proxy responds to some requests', async () => {
    gateway.setProxyFault('some');
    writeFileSync(localPath('passphrase'), 'a passphrase that is long enough for a kit\n');
    await runCli(`cluster recovery-kit create --to ${localPath('kit.age')} ${getPassphraseOption()}`);
    const { endpoint, accessKeyId } = gateway.access;
    await runCli(
      `cluster backup policy set --s3-endpoint ${endpoint} --s3-bucket ${Bucket} --s3-prefix prod/ --s3-access-key-id ${accessKeyId} --s3-secret-stdin`,
    );
    writeFileSync(localPath('notes'), NOTES);
    await runCli(`file put ${localPath('notes')}`);
    await runCli('vm create web --image tiny-linux --memory 128M --network none --pool shared');
    const guest = openGuestShell(getCluster().dir, 'web');
    await guest.signIn();
    guestChecksum = await guest.run('dd if=/dev/urandom of=/home/data bs=1M count=8 2>/dev/null; md5sum /home/data');
    // The guest's file system has no journal, so a crash-consistent backup of it is clean only after a sync.
    await guest.run('sync');
    await runCli('vm protect web --yes');
    expect(await listBackups('web')).toMatchObject([
      { place: { kind: 'object-store' }, verification: { outcome: 'passed' } },
    ]);

    await runCli('vm stop web');
    await runCli('backup create web --no-verify');
    execFileSync('qemu-img', ['convert', '-O', 'raw', await getDiskPath('web'), localPath('expected.raw')]);
    expect(countProxyResponses(/\/restic\//)).toBeGreaterThan(0);
  });

  it('prunes the data of a deleted backup', async () => {
    const { id, pack } = await backUpRandomData('deleted');
    await runCli(`backup delete ${id} --yes`);
    await runCli(`job wait ${await purge()}`);
    expect(await listPacks()).not.toContainEqual(pack);
  });

  it('deletes no data while the index seems to be missing, and then prunes around a corrupt backup', async () => {
    const corrupt = await backUpRandomData('corrupt');
    const unused = await backUpRandomData('unused');
    await runCli(`backup delete ${unused.id} --yes`);
    await gateway.owner.send(new DeleteObjectCommand({ Bucket, Key: corrupt.pack.Key }));
    const packs = await listPacks();
    const earlierResponses = countProxyResponses(/GET .*\/index\//);
    gateway.setProxyFault('index');
    const pruneJobId = await purge();
    await expect.poll(async () => (await getJob(pruneJobId)).error?.code, POLL).toBe('OBJECT_STORE_UNREACHABLE');
    expect(countProxyResponses(/GET .*\/index\//)).toBeGreaterThan(earlierResponses);
    expect(await listPacks()).toEqual(packs);

    gateway.setProxyFault('some');
    await runCli(`job wait ${pruneJobId}`);
    expect(await runCli(`job logs ${pruneJobId}`)).toContain('only completely unused packs are removed');
    expect(await listPacks()).not.toContainEqual(unused.pack);
    expect(await listBackups('corrupt')).toMatchObject([{ damage: expect.anything() }]);
    expect(await listBackups('web')).toMatchObject([{ damage: null }, { damage: null }]);
  });

  it('restores every byte of the VM', async () => {
    await runCli(`restore ${(await listBackups('web'))[0]?.id} --name copy`);
    await expectOriginalDisk('copy');
    for (const name of ['copy', 'deleted', 'corrupt', 'unused']) await runCli(`vm delete ${name} --yes`);
  });

  it('restores the cluster and the VM after the loss of all hosts', async () => {
    await runCli('cluster site upload');
    await runCli('cluster backup create --wait');
    const [{ name }] = JSON.parse(await runCli('cluster backup list --json')).snapshots;
    await expect.poll(() => listObjects(new RegExp(`${name}$`)), POLL).toHaveLength(1);
    await Promise.all(listLabReplicas().map(({ killAll }) => killAll()));
    await cutPower(getCluster().dir);
    for (const { wipe } of listLabReplicas()) wipe();
    rmSync(localPath('shared'), { recursive: true });
    isSiteLost = true;

    const { endpoint, accessKeyId, secretAccessKey } = gateway.access;
    const s3 = { endpoint, bucket: Bucket, prefix: 'prod/', access_key_id: accessKeyId };
    const settings = Object.entries({ ...s3, secret_access_key: secretAccessKey })
      .map(([key, value]) => `--set workers.backup.s3.${key}=${value}`)
      .join(' ');
    await runDaemonCli(
      `restore --from-bucket --kit ${localPath('kit.age')} ${getPassphraseOption()} ${settings} --take-over`,
    );
    replica().start();
    await replica().waitReady();
    await acceptRestore(replica());
    await helpers().waitForNodeState(replica().name, 'ready');
    await runCli('cluster site restore --yes --fallback-pool local');
    await expectOriginalDisk('web');
    expect(await getJob(jobId)).toMatchObject({ phase: 'succeeded' });
    await runCli(`file get notes --to ${localPath('notes-restored')}`);
    expect(readFileSync(localPath('notes-restored')).equals(NOTES)).toBe(true);

    await runCli('vm start web');
    const guest = openGuestShell(getCluster().dir, 'web');
    await guest.signIn();
    expect(await guest.run('md5sum /home/data')).toBe(guestChecksum);
  });
});
