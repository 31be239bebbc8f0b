/** Destroys every host of a cluster, and rebuilds the cluster on new hosts from the recovery kit and the bucket. */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { SiteStatusSchema } from '@quorate/core/api/site';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { type ObjectStore, startObjectStore } from '../harness/object-store';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { acceptRestore } from './restore-helpers';

const POLL = { timeout: 60_000, interval: 200 };
const REGION = '1M 4M';
/** The byte with which the test fills a region of each VM's disks. */
const PATTERNS = { web: 1, 'db.shop': 2, idle: 3, 'late.blog': 4, 'on-nas': 5, 'on-ssd': 6 };
const NEWER_PATTERN = 9;
const NOTES = randomBytes(200_000);
const config = { workers: { backup: { enabled: false, copies: false } } };

describe.skipIf(!hasQemu())('site recovery', { timeout: 300_000 }, () => {
  const getCluster = useCluster('site-recovery', { count: 2, founders: 1, block: 226, story: true, config });
  const hosts = createNodeHosts();
  let objects: ObjectStore;
  let oldNode: NodeHost;
  let isSiteLost = false;
  const identities = new Map<string, unknown>();
  beforeAll(async () => {
    objects = await startObjectStore('drill');
  });
  afterAll(() => hosts.close().then(objects.close));

  const replica = () => getCluster().replica(isSiteLost ? 1 : 0);
  const helpers = () => createVmHelpers(replica());
  const localPath = (...names: string[]) => path.join(getCluster().dir, ...names);
  const tryCli = (args: string) => replica().quorate(args.split(' '), { stdin: 'S3RVER\n', timeoutMs: 200_000 });
  const runCli = async (args: string) => expectSuccess(args, await tryCli(args)).stdout;
  const getItems = async () => SiteStatusSchema.parse(await replica().query('site.status')).items;
  const getDiskPaths = async (name: string): Promise<string[]> => {
    const { node, disks } = await helpers().vmStatus(name);
    return disks.map(({ pool, volume }) => localPath(pool === 'local' ? `${node}/node/pools/local` : pool, volume));
  };
  const fillDisks = async (name: string, byte: number): Promise<void> => {
    for (const disk of await getDiskPaths(name)) execFileSync('qemu-io', ['-c', `write -P ${byte} ${REGION}`, disk]);
  };
  const expectDisks = async (name: string, byte: number): Promise<void> => {
    await runCli(`vm wait --restore ${name}`);
    for (const disk of await getDiskPaths(name))
      expect(spawnSync('qemu-io', ['-rU', '-c', `read -P ${byte} ${REGION}`, disk]).status, disk).toBe(0);
  };
  const getIdentity = async (name: string) => {
    const { metadata, spec, status } = await helpers().vm(name);
    return {
      metadata: { id: metadata.id, labels: metadata.labels },
      spec: { ha: spec.ha, startOrder: spec.startOrder, memory: spec.memory },
      status: { nics: status.nics, state: status.state, pools: status.disks.map(({ pool }) => pool) },
    };
  };
  const createVm = (name: string, options = '--network none') =>
    runCli(`vm create ${name} --image tiny --memory 16M --disk 8M --no-start ${options}`);
  const backUp = (name: string) => runCli(`backup create ${name} --no-verify`);
  const getPassphraseOption = () => `--passphrase-file ${localPath('passphrase')}`;

  it('uploads files and images automatically, and encrypts them', async () => {
    await getCluster().bootstrap();
    oldNode = await hosts.add(getCluster(), 'old');
    await helpers().waitForNodeState('old', 'ready');
    await runCli(
      `cluster backup policy set --s3-endpoint ${objects.config.endpoint} --s3-bucket drill --s3-access-key-id S3RVER --s3-secret-stdin --skip-recovery-kit`,
    );
    writeFileSync(localPath('passphrase'), 'a passphrase that is long enough for a kit\n');
    await runCli(`cluster recovery-kit create --to ${localPath('kit.age')} ${getPassphraseOption()}`);
    for (const pool of ['shared', 'nas', 'ssd']) {
      mkdirSync(localPath(pool));
      await helpers().createSharedPool(pool, { path: localPath(pool), nodes: ['old'] });
    }
    writeFileSync(localPath('notes'), NOTES);
    await runCli(`file put ${localPath('notes')}`);
    await createVm('idle');
    await fillDisks('idle', PATTERNS.idle);
    await runCli('image create golden --vm idle');
    const listUploaded = async () => (await getItems()).flatMap(({ name, backedUpAt }) => (backedUpAt ? [name] : []));
    await expect.poll(listUploaded, POLL).toEqual(['notes', 'golden']);
    for (const key of objects.keys())
      for (const plain of [NOTES.subarray(0, 64), Buffer.alloc(64, PATTERNS.idle)])
        expect(readFileSync(objects.objectPath(key)).includes(plain), key).toBe(false);
  });

  it('rejects a site restore in a cluster that was not restored', async () => {
    expect((await tryCli('cluster site restore --yes')).stderr).toContain('requires a cluster that was restored');
  });

  it('backs up the VMs and the cluster, and then loses every host', async () => {
    for (const project of ['shop', 'blog']) await runCli(`project create ${project} --pools all`);
    await createVm('web', '--label app=shop --forward 28226:22 --start-order 2');
    await runCli('vm disk create web 8M --pool shared');
    await createVm('db.shop', '--ha --pool shared --start-order 1');
    await createVm('on-nas', '--pool nas --network none');
    await createVm('on-ssd', '--ha --pool ssd --network none');
    await runCli('vm disk create on-ssd 8M --pool nas');
    await createVm('deleted');
    for (const name of ['web', 'db.shop', 'on-nas', 'on-ssd'] as const) await fillDisks(name, PATTERNS[name]);
    for (const name of ['web', 'db.shop']) await runCli(`vm start ${name}`);
    for (const name of ['web', 'db.shop', 'on-nas', 'on-ssd', 'deleted']) await backUp(name);
    await runCli('vm delete deleted --yes');
    await fillDisks('on-nas', NEWER_PATTERN);
    await runCli('cluster backup create');
    await expect
      .poll(() => objects.keys().some((key) => /\.db(\.(?!json|verification)\w+)*$/.test(key)), POLL)
      .toBe(true);
    // The cluster backup contains neither this VM, nor these VM backups, nor the repository of the project blog.
    await createVm('late.blog', '--label app=new');
    await fillDisks('late.blog', PATTERNS['late.blog']);
    for (const name of ['idle', 'late.blog']) await backUp(name);
    for (const name of Object.keys(PATTERNS)) identities.set(name, await getIdentity(name));

    await Promise.all([replica().killAll(), oldNode.kill()]);
    replica().wipe();
    // Only the pool "nas" is outside the site.
    for (const dir of ['old', 'shared', 'ssd']) rmSync(localPath(dir), { recursive: true });
    isSiteLost = true;
  });

  it('restores the control plane, and lists what is missing', async () => {
    replica().ensureConfig();
    const bucket = Object.entries(objects.config).map(([key, value]) => `--set workers.backup.s3.${key}=${value}`);
    const command = `restore --from-bucket --kit ${localPath('kit.age')} ${getPassphraseOption()} ${bucket.join(' ')} --take-over --config ${replica().configFile}`;
    expectSuccess('quorated restore', await replica().quorated(command.split(' ')));
    replica().start();
    await replica().waitReady();
    expect(await runCli('cluster restore status')).toContain('The state after the backup is lost');
    await acceptRestore(replica());
    for (const name of ['new-a', 'new-b']) await hosts.add({ ...getCluster(), replica }, name);
    for (const name of ['new-a', 'new-b']) await helpers().waitForNodeState(name, 'ready');
    mkdirSync(localPath('shared'));
    expect(await runCli('cluster site status')).toMatch(
      /image +golden +missing.*VM +web +missing.*VM +deleted +deleted/s,
    );
    for (const lostNodes of [[], ['old', 'new-a']])
      await expect(replica().mutate('site.restore', { lostNodes, confirm: 'restore-site' })).rejects.toThrow(
        'declared lost',
      );
  });

  it('restores every VM as itself, although the replica is killed and one pool is missing', async () => {
    const jobId = (await runCli('cluster site restore --yes --no-wait')).trim();
    await expect
      .poll(async () => (await helpers().vmStatus('idle')).node, { timeout: 150_000, interval: 20 })
      .not.toBe('old');
    await replica().killAll();
    replica().start();
    await replica().waitReady();
    const { stdout, stderr } = await tryCli(`job wait ${jobId}`);
    expect(stdout + stderr).toMatch(/failed to restore VM on-ssd \(no host can use storage pool ssd[^)]*\)(?!,)/);
    const names = ['web', 'db.shop', 'idle', 'late.blog', 'on-nas'] as const;
    // The copies can still be running, and a guest can still be waiting for its backup.
    for (const name of names) expect(await getIdentity(name), name).toEqual(identities.get(name));
    for (const name of names) await expectDisks(name, name === 'on-nas' ? NEWER_PATTERN : PATTERNS[name]);
    expect((await tryCli('vm start on-ssd')).stderr).toContain('has not been restored yet');
  });

  it('restores only the remaining VM when it runs again, and then deletes the lost node', async () => {
    const { pid } = await helpers().vmStatus('web');
    expect(await runCli('cluster site restore --yes --fallback-pool local')).toMatch(
      /Restored 0 files, 0 images and 1 VM.*on-ssd no longer has high availability.*survived in storage pool nas/s,
    );
    await expectDisks('on-ssd', PATTERNS['on-ssd']);
    expect(await helpers().vmStatus('web')).toMatchObject({ pid });
    expect(await helpers().getNodeState('old')).toBeUndefined();
    expect((await getItems()).filter(({ state }) => state !== 'available')).toMatchObject([{ name: 'deleted' }]);
  });

  it('serves the restored file and image, and backs up the new site', async () => {
    await runCli(`file get notes --to ${localPath('notes-restored')}`);
    expect(readFileSync(localPath('notes-restored')).equals(NOTES)).toBe(true);
    for (const node of ['new-a', 'new-b']) {
      await runCli(`vm create on-${node} --image golden --memory 16M --node ${node} --no-start`);
      await expectDisks(`on-${node}`, PATTERNS.idle);
    }
    await backUp('web');
    await runCli('cluster site upload');
    expect(objects.keys().filter((key) => /\/g2-\w+\/content\//.test(key))).toHaveLength(2);
  });
});
