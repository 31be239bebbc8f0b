// Tests VM backups with real QEMU, an in-process replica that is also a node, and a test object store. The tests run
// in order and share the VM web1. Its guest accepts serial commands: C increments a counter in memory, W writes the
// counter to disk, and D prints the value on disk.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { attachConsole, killQemusUnder, signal } from '@quorate/agent/testing/test-node';
import { EnqueuedSchema, JobSchema } from '@quorate/core/api/jobs';
import {
  BackupRepositoryPasswordSchema,
  ListBackupRepositoriesOutputSchema,
  ListVmBackupsOutputSchema,
  VmBackupSchema,
} from '@quorate/core/api/vm-backups';
import { UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { ORIGINAL_CLUSTER } from '@quorate/core/suspension/lineage';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { installedRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createWebSocketStream, WebSocket } from 'ws';
import * as z from 'zod';
import { keys, keysForKind } from '../platform/store/keys';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.143.1';
const BUCKET = 'machines';
/** The settings of web1 that a backup must preserve. */
const SETTINGS = {
  metadata: { labels: { app: 'web' }, description: 'Shop' },
  spec: { placement: { requiredNodeSelectors: ['!retired'] } },
};
let replica: LocalReplica;
let store: TestStore;
let objects: ObjectStore;
const { query, getVm, expectChangeApplied, expectJobSucceeds, listEventTypes, runJob, mutate, waitForReadyNodes } =
  createApiHelpers(() => replica);

const createVm = (metadata: string | object, spec: object) =>
  expectJobSucceeds('vms.create', toCreateInput(metadata, { image: 'tiny', memory: '16MiB', ...spec }));
const listBackups = async () => (await query(ListVmBackupsOutputSchema, 'vmBackups.list')).backups;
const createBackup = async (input: object) =>
  z.object({ id: z.string() }).parse(await expectJobSucceeds('vmBackups.create', { vm: 'web1', ...input })).id;
const setRetentionDays = (backupRetentionDays: number) =>
  mutate('projects.update', { name: 'default', spec: { ...UNRESTRICTED_PROJECT_SPEC, backupRetentionDays } });
const getPoolDir = (): string => join(replica.dataDir, 'node', 'pools', 'local');
const listPoolBackupFiles = () =>
  readdirSync(getPoolDir()).filter((name) => name.includes('backup-') || name.startsWith('.'));
const listBucketKeys = async () =>
  (await objects.list('', signal)).map(({ key }) => key).filter((key) => key.includes('.vms/'));

const openConsole = async (name: string) => {
  const { path, protocols } = z
    .object({ path: z.string(), protocols: z.array(z.string()) })
    .parse(await mutate('vms.console', { name, kind: 'serial' }));
  const socket = new WebSocket(`ws://${ADDRESS}:8080${path}`, protocols);
  onTestFinished(() => socket.terminate());
  const terminal = attachConsole(createWebSocketStream(socket));
  await once(socket, 'open');
  await terminal.waitFor(TINY_GREETING);
  return terminal;
};

const readObject = async (key: string): Promise<Buffer> =>
  Buffer.concat(await Readable.from(objects.get(key, signal)).toArray());
const putObject = (key: string, bytes: Buffer) =>
  objects.putStream(
    key,
    { sizeBytes: bytes.length, content: Readable.from([bytes]) },
    { pace: async () => undefined, signal: createTestPass(signal) },
  );
const getBackup = (id: string) => query(VmBackupSchema, 'vmBackups.get', { id });
const listRepositories = async () =>
  (await query(ListBackupRepositoriesOutputSchema, 'vmBackupRepositories.list')).repositories;
const getRepository = async (kind: 'node' | 'object-store') => {
  const id = (await listRepositories()).find(({ place }) => place.kind === kind)?.id;
  return BackupRepositoryPasswordSchema.parse(await mutate('vmBackupRepositories.exportPassword', { id }));
};
const getDiskPath = (vm: string): string =>
  join(
    getPoolDir(),
    readdirSync(getPoolDir()).find((name) => name.startsWith(`${vm}-`) && name.includes('disk0')) ?? '',
  );
/** A job's outcome is stored in the VM's conditions after the job has ended, so this waits for pending reports. */
const readConditions = async (vm: string) => {
  const listUnreported = async () => (await runEtcdctl(replica, 'get', '--prefix', keys.jobs.unreportedPrefix)).stdout;
  await expect.poll(listUnreported, POLL_OPTIONS).toBe('');
  return (await getVm(vm)).status.conditions;
};
const deleteRecords = async (): Promise<void> => {
  for (const kind of ['compute/vm-backups', 'compute/backup-repositories'] as const)
    await runEtcdctl(replica, 'del', '--prefix', keysForKind(kind).prefix);
};

/** Runs a shell script in which restic uses one of the repositories, and returns its output. */
const runWithRestic = async (kind: 'node' | 'object-store', script: string): Promise<string> => {
  const { url, password } = await getRepository(kind);
  const env = {
    PATH: `${dirname(installedRestic ?? '')}:/usr/bin:/bin`,
    HOME: dirname(replica.dataDir),
    RESTIC_REPOSITORY: kind === 'node' ? join(getPoolDir(), url) : url,
    RESTIC_PASSWORD: password,
    AWS_ACCESS_KEY_ID: store.accessKeyId,
    AWS_SECRET_ACCESS_KEY: store.secretAccessKey,
  };
  return (await promisify(execFile)('sh', ['-ec', script], { env, cwd: env.HOME })).stdout;
};

/** Rewrites the manifest of a backup in the pool, so that it has a format version from before 0.5.0. */
const downgradeManifest = async (snapshotId: string): Promise<string> => {
  const { cipher } = parseClusterKey(readFileSync(join(replica.dataDir, 'ca', 'cluster.key'), 'utf8'), 'a test').key;
  const path = join(getPoolDir(), (await getRepository('node')).url, 'quorate', `manifest-${snapshotId}`);
  const context = 'vm-backup-manifest/default';
  const manifest = JSON.parse(cipher.decrypt(readFileSync(path, 'utf8'), context).toString());
  rmSync(path);
  writeFileSync(path, cipher.encrypt(JSON.stringify({ ...manifest, v: 2 }), context));
  return path;
};

describe.skipIf(installedQemu === null || installedRestic === null)('VM backups', () => {
  beforeAll(async () => {
    store = await startTestStore({ address: ADDRESS, bucket: BUCKET });
    const { endpoint, accessKeyId, secretAccessKey } = store;
    objects = await openObjectStore({
      endpoint,
      bucket: BUCKET,
      region: 'us-east-1',
      accessKeyId,
      secretAccessKey,
      pathStyle: true,
      caPem: null,
      proxySettings: DIRECT,
    });
    replica = await createLocalReplica(ADDRESS, 'n1');
    const s3 = {
      endpoint,
      bucket: BUCKET,
      access_key_id: accessKeyId,
      secret_access_key: secretAccessKey,
      path_style: true,
    };
    await replica.serve({
      node: { enabled: true, accel: 'tcg' },
      workers: { backup: { s3, retention: 1, recovery_period: '0s' } },
    });
    await waitForReadyNodes(1);
    await setRetentionDays(0);
    await createVm({ name: 'web1', ...SETTINGS.metadata }, { nics: [], ...SETTINGS.spec });
  }, 100_000);
  afterAll(async () => {
    objects?.close();
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
    await store?.stop();
  });

  it("are encrypted in the object store, are verified from there, and contain the guest's earlier writes", async () => {
    const terminal = await openConsole('web1');
    await terminal.type('CW', 'disk 1');
    expect(await getBackup(await createBackup({ verify: false }))).toMatchObject({ isIncremental: false });
    await terminal.type('CW', 'disk 2');
    const id = await createBackup({});
    await terminal.type('CW', 'disk 3');
    expect(await listBackups()).toMatchObject([
      {
        id,
        wasRunning: true,
        isIncremental: true,
        place: { kind: 'object-store' },
        verification: { outcome: 'passed' },
      },
    ]);
    const stored = Buffer.concat(await Promise.all((await listBucketKeys()).map(readObject)));
    const { password } = await getRepository('object-store');
    expect([TINY_GREETING, '"web1"', password].filter((text) => stored.includes(text))).toEqual([]);
    expect(listPoolBackupFiles()).toEqual([]);

    await expectJobSucceeds('vmBackups.restore', { id, as: 'again', start: true });
    await (await openConsole('again')).type('D', 'disk 2');
    await expect.poll(() => listEventTypes('again'), POLL_OPTIONS).toContain('vm.restore-completed');
    await expect(mutate('vmBackups.restore', { id, as: 'web1' })).rejects.toThrow(/CONFLICT/);
  });

  it('restore a deleted VM with its ID, addresses and port forwards, unless another VM has taken the address', async () => {
    const nics = [{ network: 'default', forwards: [{ hostPort: 22_722, guestPort: 22 }] }];
    await createVm('lost', { powerState: 'stopped', nics, profile: 'emulated' });
    const original = await getVm('lost');
    const id = await createBackup({ vm: 'lost', to: 'node', node: 'n1', verify: false });
    await expectJobSucceeds('vms.delete', { name: 'lost', confirm: 'lost' });
    const restoreAndDelete = async (options: object) => {
      await expectJobSucceeds('vmBackups.restore', { id, as: 'lost', ...options });
      const vm = await getVm('lost');
      await expectJobSucceeds('vms.delete', { name: 'lost', confirm: 'lost' });
      return vm;
    };
    const restored = await restoreAndDelete({ start: true });
    expect(restored).toMatchObject({
      metadata: { id: original.metadata.id },
      spec: { profile: 'emulated' },
      status: { nics: original.status.nics, state: 'running' },
    });
    expect(restored.status.disks[0]?.volume).not.toBe(original.status.disks[0]?.volume);

    await createVm('successor', { powerState: 'stopped' });
    await expect(mutate('vmBackups.restore', { id, as: 'lost' })).rejects.toThrow('already assigned to successor');
    const moved = await restoreAndDelete({ nics: [{ network: 'default' }] });
    expect(moved).toMatchObject({
      metadata: { id: original.metadata.id },
      status: { nics: [{ mac: original.status.nics[0]?.mac, forwards: [] }] },
    });
    const copy = await restoreAndDelete({ newIdentity: true });
    expect(copy.metadata.id).not.toBe(original.metadata.id);
    expect([restored.spec.isolated, copy.spec.isolated]).toEqual([false, true]);
    expect(copy.status.nics[0]?.mac).not.toBe(original.status.nics[0]?.mac);
    await expectJobSucceeds('vms.delete', { name: 'successor', confirm: 'successor' });
    await expectJobSucceeds('vmBackups.delete', { id, confirm: 'lost' });
  });

  it('keep labels, description and placement rules, and restore a stopped VM that no node matches', async () => {
    const { id } = (await listBackups())[0] ?? {};
    const labelNode = (retired: string | null) => mutate('nodes.setMetadata', { name: 'n1', labels: { retired } });
    await labelNode('yes');
    onTestFinished(async () => void (await labelNode(null)));
    await expect(mutate('vmBackups.restore', { id, as: 'ruled', start: true })).rejects.toThrow('!retired');
    await expectJobSucceeds('vmBackups.restore', { id, as: 'ruled', copyFirst: true });
    expect(await getVm('ruled')).toMatchObject(SETTINGS);
  });

  it('show the console output of their verification to operators but not to viewers', async () => {
    await mutate('access.init', { userName: 'ada', password: 'a password that is long enough' });
    const { id } = (await listBackups())[0] ?? {};
    for (const role of ['viewer', 'operator']) {
      const { plaintext } = z
        .object({ plaintext: z.string() })
        .parse(await mutate('access.tokens.create', { name: role, role }));
      const showsConsole = async (path: string) => {
        const response = await fetch(`http://${ADDRESS}:8080/v1/${path}`, {
          headers: { authorization: `Bearer ${plaintext}` },
        });
        expect([path, response.status]).toEqual([path, 200]);
        return (await response.text()).includes(TINY_GREETING);
      };
      for (const path of ['vm-backups', `vm-backups/${id}`])
        expect([path, await showsConsole(path)]).toEqual([path, role === 'operator']);
      for (const path of [`jobs/${id}`, `jobs/${id}/log`, 'events'])
        expect([path, await showsConsole(path)]).toEqual([path, false]);
    }
  });

  it('a console ticket opens only one connection, even when it is used concurrently', async () => {
    const ticket = z
      .object({ path: z.string(), protocols: z.array(z.string()) })
      .parse(await mutate('vms.console', { name: 'web1', kind: 'serial' }));
    const connect = () => {
      const socket = new WebSocket(`ws://${ADDRESS}:8080${ticket.path}`, ticket.protocols);
      onTestFinished(() => socket.terminate());
      return once(socket, 'open').then(() => 'open', String);
    };
    const denied = expect.stringContaining('403');
    expect((await Promise.all([connect(), connect(), connect()])).sort()).toEqual([denied, denied, 'open']);
  });

  it('leave no files and keep the existing backups if the object store denies the upload', {
    tags: ['extended'],
  }, async () => {
    const before = [await listBackups(), await listBucketKeys()];
    store.failWrites({ status: 403, code: 'AccessDenied' });
    expect((await runJob('vmBackups.create', { vm: 'web1' })).error).toMatchObject({ code: 'OBJECT_STORE_DENIED' });
    store.failWrites(null);
    expect([await listBackups(), await listBucketKeys(), listPoolBackupFiles()]).toEqual([...before, []]);
    await expect
      .poll(() => listEventTypes('web1'), POLL_OPTIONS)
      .toEqual(expect.arrayContaining(['vm.backed-up', 'vm.backup-failed']));
  });

  it('follow the retention policy, and the newest verified backup is always kept', { tags: ['extended'] }, async () => {
    await expect(mutate('vmBackups.create', { vm: 'web1', node: 'n2' })).rejects.toThrow(/NODE_UNSCHEDULABLE/);
    await expectChangeApplied('vms.stop', { name: 'web1' });
    const [offSite] = await listBackups();
    // The VM's own node is the default, because no other node is trusted.
    const verified = await createBackup({ to: 'node' });
    await createBackup({ node: 'n1', verify: false });
    const newest = await createBackup({ node: 'n1', verify: false });
    expect((await listBackups()).map(({ id, wasRunning }) => [id, wasRunning])).toEqual([
      [newest, false],
      [verified, false],
      [offSite?.id, true],
    ]);
    expect(JSON.parse(await runWithRestic('node', 'restic snapshots --json'))).toHaveLength(2);
  });

  it('can be restored with only restic and qemu-img, as the guide describes', { tags: ['extended'] }, async () => {
    const guide = readFileSync(new URL('../../../../docs/guides/vm-backup-repositories.md', import.meta.url), 'utf8');
    const [script = 'false'] = /^restic snapshots[^`]+/m.exec(guide) ?? [];
    await runWithRestic('node', `${script}qemu-img compare web1.qcow2 ${getDiskPath('web1')}`);
    await runWithRestic('object-store', `${script}restic check --read-data --no-lock`);
  });

  it('are copied to another destination once', { tags: ['extended'] }, async () => {
    const id = (await listBackups()).at(-1)?.id;
    const copy = z.object({ id: z.string() }).parse(await expectJobSucceeds('vmBackups.copy', { id, node: 'n1' }));
    expect(await getBackup(copy.id)).toMatchObject({ copyOf: id, place: { node: 'n1' } });
    await expect(mutate('vmBackups.copy', { id, node: 'n1' })).rejects.toThrow('already contains this backup');
    await expect(mutate('vmBackups.copy', { ...copy, to: 'object-store' })).rejects.toThrow('already contains');
    await expectJobSucceeds('vmBackups.verify', copy);
    await expectJobSucceeds('vmBackups.delete', { ...copy, confirm: 'web1' });
  });

  it('cannot be expired by a job that claims to belong to a policy', { tags: ['extended'] }, async () => {
    for (const fields of [{ policy: 'nightly' }, { retention: { newest: 1 } }]) {
      const job = { kind: 'vm.backup', payload: { vm: 'web1', ...fields } };
      const { id } = EnqueuedSchema.parse(await mutate('jobs.enqueue', job)).job;
      await expect
        .poll(() => query(JobSchema, 'jobs.show', { id }), POLL_OPTIONS)
        .toMatchObject({ phase: 'failed', error: { code: 'INVALID_INPUT' } });
    }
  });

  it('fail if their repository has disappeared, and stay listed', { tags: ['extended'] }, async () => {
    const path = join(getPoolDir(), (await getRepository('node')).url);
    renameSync(path, `${path}.moved`);
    onTestFinished(() => renameSync(`${path}.moved`, path));
    expect((await runJob('vmBackups.create', { vm: 'web1', node: 'n1' })).error).toMatchObject({
      code: 'REPOSITORY_MISSING',
    });
    expect(await expectJobSucceeds('vmBackups.scan', {})).toMatchObject({ missing: 0, errors: [expect.any(String)] });
  });

  it('that were taken manually are not pruned by a schedule', { tags: ['extended'] }, async () => {
    const manual = (await listBackups()).map(({ id }) => id);
    await mutate('schedules.put', {
      name: 'often',
      timing: { every: '24h' },
      job: { kind: 'vm.backup', payload: { vm: 'web1', node: 'n1', verify: false } },
    });
    const runSchedule = async (): Promise<string> => {
      const { id } = EnqueuedSchema.parse(await mutate('schedules.run', { name: 'often' })).job;
      await expect
        .poll(async () => (await query(JobSchema, 'jobs.show', { id })).phase, POLL_OPTIONS)
        .toBe('succeeded');
      return id;
    };
    await runSchedule();
    const newest = await runSchedule();
    expect((await listBackups()).map(({ id }) => id)).toEqual([newest, ...manual]);
    await expectJobSucceeds('vmBackups.delete', { id: newest, confirm: 'web1' });
  });

  it('fail their verification and the repository check if the data is corrupt', { tags: ['extended'] }, async () => {
    const { id = '' } = (await listBackups())[0] ?? {};
    const repository = await getRepository('node');
    const dataDir = join(getPoolDir(), repository.url, 'data');
    const packs = readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
      .map((name) => join(dataDir, name))
      .filter((path) => statSync(path).isFile());
    const flipBits = (): void => {
      for (const path of packs)
        writeFileSync(
          path,
          readFileSync(path).map((byte, index) => (index === 20 ? byte ^ 1 : byte)),
        );
    };
    flipBits();
    expect((await runJob('vmBackups.verify', { id })).error).toMatchObject({ code: 'BACKUP_VERIFICATION_FAILED' });
    expect((await runJob('vmBackups.restore', { id, as: 'bad', copyFirst: true })).error).toMatchObject({
      code: 'REPOSITORY_CORRUPT',
    });
    await expect
      .poll(async () => JSON.stringify(await replica.call('query', 'vms.list')), POLL_OPTIONS)
      .not.toContain('"bad"');
    const check = await runJob('vmBackupRepositories.check', { id: repository.id, readData: true });
    expect(check.error).toMatchObject({ code: 'REPOSITORY_CORRUPT' });
    const readStatus = async () => JSON.stringify(await replica.call('query', 'cluster.status'));
    await expect.poll(readStatus, POLL_OPTIONS).toContain('VM_BACKUP_REPOSITORY_CORRUPT');

    flipBits();
    expect(await expectJobSucceeds('vmBackupRepositories.check', { id: repository.id })).toMatchObject({
      readData: true,
    });
    await expect.poll(readStatus, POLL_OPTIONS).not.toContain('VM_BACKUP_REPOSITORY_CORRUPT');
  });

  it('survive a prune if their record still shows them as in progress, as after a cluster restore', {
    tags: ['extended'],
  }, async () => {
    const before = await listBackups();
    const key = keysForKind('compute/vm-backups').getKey(before[1]?.id ?? '');
    const record = JSON.parse((await runEtcdctl(replica, 'get', '--print-value-only', key)).stdout);
    const work = { jobId: record.id, generation: 0 };
    for (const outdated of [{ phase: 'creating', content: null }, { phase: 'deleting' }]) {
      await runEtcdctl(replica, 'put', key, JSON.stringify({ ...record, ...outdated, work }));
      await expectJobSucceeds('vmBackupRepositories.prune', { id: record.repository });
      await expectJobSucceeds('vmBackups.scan', {});
      expect(await listBackups()).toMatchObject(before.map(({ id, snapshotId }) => ({ id, snapshotId })));
    }
  });

  it('are found with only the cluster key after a rotation, unlike forged snapshots, and can be deleted', {
    tags: ['extended'],
  }, async () => {
    const ids = (await listBackups()).map(({ id }) => id);
    // Someone with the password adds a snapshot with the tag of a real backup, and gives it that backup's manifest.
    await runWithRestic(
      'node',
      `echo forged | restic backup --stdin --stdin-filename disk0.raw --host web1 --tag quorate-backup=${ids[0]}
       cd "$RESTIC_REPOSITORY"
       cp quorate/manifest-${(await listBackups())[0]?.snapshotId} quorate/manifest-$(ls -t snapshots | head -1)`,
    );
    await expectJobSucceeds('vms.delete', { name: 'web1', confirm: 'web1' });
    await replica.call('mutation', 'tasks.start', { kind: 'cluster-key.rotate' });
    await expect
      .poll(() => replica.call('query', 'tasks.get', { id: 'cluster-key.rotate' }), POLL_OPTIONS)
      .toMatchObject({ state: 'succeeded' });
    await deleteRecords();
    expect(await expectJobSucceeds('vmBackups.scan', {})).toEqual({
      found: 3,
      unsupported: 0,
      ignored: 1,
      missing: 0,
      errors: [],
      objectStoreError: null,
    });
    await expectJobSucceeds('vmBackups.restore', { id: ids[2], as: 'web1', copyFirst: true });

    await runWithRestic('node', `restic forget ${(await listBackups())[1]?.snapshotId}`);
    expect(await expectJobSucceeds('vmBackups.scan', {})).toMatchObject({ found: 0, missing: 1 });
    await expect(mutate('vmBackups.delete', { id: ids[0] })).rejects.toThrow(/CONFIRMATION_REQUIRED/);
    for (const { id } of await listBackups()) await expectJobSucceeds('vmBackups.delete', { id, confirm: 'web1' });
    for (const { id } of await listRepositories()) await expectJobSucceeds('vmBackupRepositories.prune', { id });
    expect((await listBucketKeys()).filter((key) => /\/(data|snapshots)\/|manifest/.test(key))).toEqual([]);
    // A prune does not remove a snapshot that someone else has added.
    expect(JSON.parse(await runWithRestic('node', 'restic snapshots --json'))).toHaveLength(1);
  });

  it('have one pending automatic prune for each repository', { tags: ['extended'] }, async () => {
    const filter = { kind: 'vm.backup-prune', phase: 'scheduled' };
    const { jobs } = await query(z.object({ jobs: z.array(z.unknown()) }), 'jobs.list', filter);
    expect(jobs).toHaveLength(2);
  });

  it('in an old format are skipped by a scan, and survive retention and a prune', { tags: ['extended'] }, async () => {
    const { snapshotId, repository } = await getBackup(await createBackup({ node: 'n1', verify: false }));
    const manifestPath = await downgradeManifest(snapshotId);
    await deleteRecords();
    expect(await expectJobSucceeds('vmBackups.scan', {})).toMatchObject({ found: 0, unsupported: 1, ignored: 1 });
    expect(await listBackups()).toEqual([]);

    const newer = await createBackup({ node: 'n1', verify: false });
    await expectJobSucceeds('vmBackups.delete', { id: newer, confirm: 'web1' });
    await expectJobSucceeds('vmBackupRepositories.prune', { id: repository });
    expect(statSync(manifestPath).isFile()).toBe(true);
    await runWithRestic(
      'node',
      `restic dump --no-lock ${snapshotId} /disk0.raw > skipped.raw
       qemu-img compare -f raw skipped.raw ${getDiskPath('web1')}`,
    );
  });

  it('have a password whose export is audited, and that is not stored in plain text', async () => {
    const { password } = await getRepository('object-store');
    const { stdout: database } = await runEtcdctl(replica, 'get', '--prefix', '/quorate');
    expect(database.includes('vmBackupRepositories.exportPassword')).toBe(true);
    expect(database.includes(password)).toBe(false);
    expect((await getRepository('node')).password).not.toBe(password);
  });

  it('include the cloud-init seed, so that restored and cloned VMs keep the user and get their own NICs', {
    tags: ['extended'],
    timeout: 180_000,
  }, async () => {
    const readSeedText = async (vm: string) => {
      const name = readdirSync(getPoolDir()).find((item) => item.startsWith(`${vm}-`) && item.includes('-seed.')) ?? '';
      // A seed's files are stored as plain text, also in the uncompressed qcow2 file of a restored VM.
      return readFile(join(getPoolDir(), name), 'utf8');
    };
    const cloudInit = { user: 'ada', password: 'secret' };
    await createVm('seeded', { nics: [], cloudInit, powerState: 'stopped' });
    const [hash = 'no hash'] = /\$6\$[^"]+/.exec(await readSeedText('seeded')) ?? [];
    const id = await createBackup({ vm: 'seeded' });
    expect((await listBackups()).find((item) => item.id === id)).toMatchObject({
      disks: [{}],
      verification: { outcome: 'passed' },
    });
    await expectJobSucceeds('vms.delete', { name: 'seeded', confirm: 'seeded' });

    await expectJobSucceeds('vmBackups.restore', { id, as: 'restored', copyFirst: true });
    await expectJobSucceeds('vms.clone', { name: 'restored', as: 'cloned' });
    await expectChangeApplied('vms.update', { name: 'cloned', spec: { nics: [{ network: 'default' }] } });
    await expectChangeApplied('vms.start', { name: 'cloned' });
    const cloned = await getVm('cloned');
    expect(cloned.status.disks).toHaveLength(1);
    for (const part of [hash, '"local-hostname": "cloned"', `"macaddress": "${cloned.status.nics[0]?.mac}"`])
      expect(await readSeedText('cloned')).toContain(part);

    // The backup of a running VM reads a seed that QEMU has open.
    await createBackup({ vm: 'cloned', verify: false });
    await expectJobSucceeds('vms.delete', { name: 'cloned', confirm: 'cloned' });
    expect(readdirSync(getPoolDir()).filter((name) => name.startsWith('cloned-'))).toEqual([]);
  });

  it.each(['missing', 'corrupt'])('do not reuse %s packs, and report them', { tags: ['extended'] }, async (fault) => {
    const vm = fault;
    await createVm(vm, { nics: [] });
    // Without a retention lock, the next backup would expire this one before the test can see its damage.
    await setRetentionDays(1);
    const first = await createBackup({ vm, verify: false }).finally(() => setRetentionDays(0));
    const failedVerification = expect.objectContaining({ reason: 'VerificationFailed' });
    for (const key of (await listBucketKeys()).filter((name) => name.includes('/data/')))
      if (fault === 'missing') await objects.remove(key, createTestPass(signal));
      else await putObject(key, (await readObject(key)).reverse());
    if (fault === 'corrupt') {
      expect((await runJob('vmBackups.restore', { id: first, as: 'unreadable', copyFirst: true })).error?.code).toBe(
        'REPOSITORY_CORRUPT',
      );
      expect(await replica.call('query', 'vmBackupPolicies.coverage', { vm })).toMatchObject({
        vms: [{ lastBackupAt: null }],
      });
      expect((await runJob('vmBackups.verify', { id: first })).error?.hint).toContain('repository is corrupt');
      expect(await readConditions(vm)).toContainEqual(failedVerification);
    }

    const id = await createBackup({ vm, verify: false });
    const { repository } = await getBackup(id);
    expect((await listRepositories()).find((other) => other.id === repository)?.lastCheck?.isIntact).toBe(false);
    await expect.poll(async () => (await getBackup(first)).damage?.reason, POLL_OPTIONS).toBe('missing-data');
    await expect
      .poll(async () => JSON.stringify(await replica.call('query', 'cluster.status')), POLL_OPTIONS)
      .toContain(`backup ${first} of ${vm}`);
    expect((await getBackup(id)).damage).toBeNull();
    if (fault === 'corrupt') expect(await readConditions(vm)).toContainEqual(failedVerification);
    await expectJobSucceeds('vmBackups.verify', { id });
    expect(await readConditions(vm)).not.toContainEqual(failedVerification);
    await runWithRestic('object-store', `restic restore --no-lock latest --host ${vm} --target ${vm}`);

    for (const backup of await listBackups())
      if (backup.id !== id) await expectJobSucceeds('vmBackups.delete', { id: backup.id, confirm: backup.vm });
    await expectJobSucceeds('vmBackupRepositories.prune', { id: repository });
    await expectJobSucceeds('vmBackupRepositories.check', { id: repository });
    await expectJobSucceeds('vmBackups.delete', { id, confirm: vm });
  });

  it('of an earlier lineage are found and restored, but their data is never deleted', {
    tags: ['extended'],
  }, async () => {
    const earlier = [await createBackup({ verify: false }), await createBackup({ node: 'n1', verify: false })];
    const restored = { ...ORIGINAL_CLUSTER, lineage: 'g2-abcdef', former: [''] };
    await runEtcdctl(replica, 'put', '/quorate/v1/suspension/state', JSON.stringify(restored));
    await expect.poll(listRepositories, POLL_OPTIONS).toMatchObject([{ isReadOnly: true }, { isReadOnly: true }]);
    await deleteRecords();
    // The new lineage creates its own repository before it finds the earlier ones.
    await createBackup({ verify: false });
    await expectJobSucceeds('vmBackups.scan', {});
    await createBackup({ verify: false });
    await createBackup({ node: 'n1', verify: false });
    for (const id of earlier) {
      await expect(mutate('vmBackupRepositories.prune', { id: (await getBackup(id)).repository })).rejects.toThrow(
        'read-only',
      );
      expect(await expectJobSucceeds('vmBackups.delete', { id, confirm: 'web1' })).toMatchObject({ isDataKept: true });
    }
    expect(await expectJobSucceeds('vmBackups.scan', {})).toMatchObject({ found: 2 });
    await expectJobSucceeds('vmBackups.restore', { id: earlier[0], as: 'inherited', copyFirst: true });
  });
});
