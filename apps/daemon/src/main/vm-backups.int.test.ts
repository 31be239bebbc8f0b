// Tests VM backups with real QEMU, an in-process replica that is also a node, and a test object store. The tests run
// in order and share the VM web1. Its guest accepts serial commands: C increments a counter in memory, W writes the
// counter to disk, and D prints the value on disk.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { attachConsole, killQemusUnder, signal } from '@quorate/agent/testing/test-node';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { EnqueuedSchema, JobSchema } from '@quorate/core/api/jobs';
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { GetPoolOutputSchema } from '@quorate/core/api/pools';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { VmSchema } from '@quorate/core/api/vms';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createWebSocketStream, WebSocket } from 'ws';
import { z } from 'zod';
import { keysForKind } from '../platform/store/keys';
import { createApiHelpers, POLL_OPTIONS } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.143.1';
const BUCKET = 'machines';
/** The settings of web1 that a backup must preserve. */
const SETTINGS = { labels: { app: 'web' }, description: 'Shop', placement: { requiredNodeSelectors: ['!retired'] } };
let replica: LocalReplica;
let store: TestStore;
let objects: ObjectStore;
const { query, expectChangeApplied, expectJobSucceeds, listEventTypes, runJob, mutate, waitForReadyNodes } =
  createApiHelpers(() => replica);

const listBackups = async () => (await query(ListVmBackupsOutputSchema, 'vmBackups.list')).backups;
const createBackup = async (input: object) =>
  z.object({ id: z.string() }).parse(await expectJobSucceeds('vmBackups.create', { vm: 'web1', ...input })).id;
const getPoolDir = (): string => join(replica.dataDir, 'node', 'pools', 'local');
const listPoolBackupFiles = () =>
  readdirSync(getPoolDir()).filter((name) => name.includes('backup-') || name.startsWith('.'));
const listBucketKeys = async () =>
  (await objects.list('', signal)).map(({ key }) => key).filter((key) => key.includes('.machines/'));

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
const findObjectKey = async (id: string, suffix: string): Promise<string> =>
  (await listBucketKeys()).find((key) => key.includes(id) && key.endsWith(suffix)) ?? '';
const unauthenticatedIds = async () =>
  (await query(ListVmBackupsOutputSchema, 'vmBackups.list')).unauthenticated.map(({ id }) => id);
/**
 * Stores a backup as 0.3.2 or an attacker would: the unencrypted disk of the stopped VM web1, and a manifest without a
 * valid signature. The manifest is copied from the backup `templateId`.
 */
const putUnsigned = async (
  templateId: string,
  overrides: { readonly id: string; readonly fence: string; readonly signature?: undefined },
): Promise<void> => {
  const manifestKey = await findObjectKey(templateId, 'manifest.json');
  const manifest = JSON.parse((await readObject(manifestKey)).toString());
  const disk = readFileSync(
    join(getPoolDir(), readdirSync(getPoolDir()).find((name) => name.startsWith('web1-')) ?? ''),
  );
  const disks = [
    {
      ...manifest.disks[0],
      sizeBytes: disk.length,
      sha256: createHash('sha256').update(disk).digest('hex'),
      key: null,
    },
  ];
  const prefix = `${manifestKey.slice(0, manifestKey.lastIndexOf('/'))}/backup-${overrides.id}-${overrides.fence}`;
  await putObject(`${prefix}-disk0.qcow2`, disk);
  await putObject(
    `${prefix}-manifest.json`,
    Buffer.from(JSON.stringify({ ...manifest, ...overrides, disks, takenAtMs: Date.now() + 3_600_000 })),
  );
};

describe.skipIf(installedQemu === null)('VM backups', () => {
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
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { backup: { s3, retention: 1 } } });
    await waitForReadyNodes(1);
    const hardware = { image: 'tiny', memoryBytes: 16 * 2 ** 20, nics: [] };
    await expectJobSucceeds('vms.create', { name: 'web1', ...hardware, ...SETTINGS });
  }, 100_000);
  afterAll(async () => {
    objects?.close();
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
    await store?.stop();
  });

  it("are encrypted in the object store, are verified from there, and contain the guest's earlier writes", async () => {
    const terminal = await openConsole('web1');
    await terminal.type('CCW', 'disk 2');
    const id = await createBackup({});
    await terminal.type('CW', 'disk 3');
    expect(await listBackups()).toMatchObject([
      { id, wasRunning: true, place: { kind: 'object-store', isEncrypted: true }, verification: { passed: true } },
    ]);
    const disk = Buffer.concat(
      await Readable.from(
        objects.get((await listBucketKeys()).find((key) => key.endsWith('.qcow2')) ?? '', signal),
      ).toArray(),
    );
    expect([disk.includes('QFI\xfb', 0, 'latin1'), disk.includes(TINY_GREETING), listPoolBackupFiles()]).toEqual([
      false,
      false,
      [],
    ]);

    await expectJobSucceeds('vmBackups.restore', { id, as: 'again', start: true });
    await (await openConsole('again')).type('D', 'disk 2');
    await expect(mutate('vmBackups.restore', { id, as: 'web1' })).rejects.toThrow(/CONFLICT/);
  });

  it('restore a deleted VM with its ID, addresses and port forwards, unless another VM has taken the address', async () => {
    const nics = [{ network: 'default', forwards: [{ hostPort: 42_022, guestPort: 22 }] }];
    const hardware = { image: 'tiny', memoryBytes: 16 * 2 ** 20, start: false };
    await expectJobSucceeds('vms.create', { name: 'lost', ...hardware, nics, profile: 'emulated' });
    const original = await query(VmSchema, 'vms.get', { name: 'lost' });
    const id = await createBackup({ vm: 'lost', to: 'node', node: 'n1', verify: false });
    await expectJobSucceeds('vms.delete', { name: 'lost', confirm: 'lost' });
    const restoreAndDelete = async (options: object) => {
      await expectJobSucceeds('vmBackups.restore', { id, as: 'lost', ...options });
      const vm = await query(VmSchema, 'vms.get', { name: 'lost' });
      await expectJobSucceeds('vms.delete', { name: 'lost', confirm: 'lost' });
      return vm;
    };
    const restored = await restoreAndDelete({ start: true });
    expect(restored).toMatchObject({ id: original.id, nics: original.nics, profile: 'emulated', state: 'running' });
    expect(restored.disks[0]?.volume).not.toBe(original.disks[0]?.volume);

    await expectJobSucceeds('vms.create', { name: 'successor', ...hardware });
    await expect(mutate('vmBackups.restore', { id, as: 'lost' })).rejects.toThrow('already assigned to successor');
    const moved = await restoreAndDelete({ nics: [{ network: 'default' }] });
    expect(moved).toMatchObject({ id: original.id, nics: [{ mac: original.nics[0]?.mac, forwards: [] }] });
    const copy = await restoreAndDelete({ newIdentity: true });
    expect(copy.id).not.toBe(original.id);
    expect(copy.nics[0]?.mac).not.toBe(original.nics[0]?.mac);
    await expectJobSucceeds('vms.delete', { name: 'successor', confirm: 'successor' });
    await expectJobSucceeds('vmBackups.delete', { id, confirm: 'lost' });
  });

  it('keep labels, description and placement rules, and restore a stopped VM that no node matches', async () => {
    const { id } = (await listBackups())[0] ?? {};
    const labelNode = (retired: string | null) => mutate('resources.nodes.update', { name: 'n1', labels: { retired } });
    await labelNode('yes');
    onTestFinished(async () => void (await labelNode(null)));
    await expect(mutate('vmBackups.restore', { id, as: 'ruled', start: true })).rejects.toThrow('!retired');
    await expectJobSucceeds('vmBackups.restore', { id, as: 'ruled' });
    expect(await query(VmSchema, 'vms.get', { name: 'ruled' })).toMatchObject(SETTINGS);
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
    await expect(mutate('vmBackups.create', { vm: 'web1', to: 'node' })).rejects.toThrow(/NODE_UNSCHEDULABLE/);
    await expectChangeApplied('vms.stop', { name: 'web1' });
    const [offSite] = await listBackups();
    const verified = await createBackup({ node: 'n1' });
    await createBackup({ node: 'n1', verify: false });
    const newest = await createBackup({ node: 'n1', verify: false });
    expect((await listBackups()).map(({ id, wasRunning }) => [id, wasRunning])).toEqual([
      [newest, false],
      [verified, false],
      [offSite?.id, true],
    ]);
    const { volumes } = await query(GetPoolOutputSchema, 'pools.get', { name: 'local' });
    expect([listPoolBackupFiles().length, volumes.filter(({ owner }) => owner?.kind === 'backup').length]).toEqual([
      4, 4,
    ]);
  });

  it('that were taken manually are not pruned by a schedule', { tags: ['extended'] }, async () => {
    const manual = (await listBackups()).map(({ id }) => id);
    await mutate('schedules.put', {
      name: 'often',
      timing: { every: '24h' },
      job: { kind: 'vm.backup', payload: { vm: 'web1', node: 'n1', prove: false } },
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

  it('fail verification if one byte has changed, and then cannot be restored', { tags: ['extended'] }, async () => {
    const { id = '' } = (await listBackups())[0] ?? {};
    const path = join(
      getPoolDir(),
      listPoolBackupFiles().find((name) => name.includes(id) && name.endsWith('.qcow2')) ?? '',
    );
    const bytes = readFileSync(path);
    writeFileSync(path, bytes.fill(0x58, bytes.indexOf(TINY_GREETING), bytes.indexOf(TINY_GREETING) + 1));
    expect((await runJob('vmBackups.verify', { id })).error).toMatchObject({
      code: 'BACKUP_VERIFICATION_FAILED',
      message: expect.stringContaining('SHA-256'),
    });
    expect((await runJob('vmBackups.restore', { id, as: 'bad' })).error).toMatchObject({ code: 'FILE_CORRUPT' });
    await expect
      .poll(async () => JSON.stringify(await replica.call('query', 'vms.list')), POLL_OPTIONS)
      .not.toContain('"bad"');
  });

  it('are kept if their record still shows them as in progress, as after a cluster restore', {
    tags: ['extended'],
  }, async () => {
    const before = await listBackups();
    const key = keysForKind('compute/vm-backups').getKey(before[1]?.id ?? '');
    const record = JSON.parse((await runEtcdctl(replica, 'get', '--print-value-only', key)).stdout);
    const disks = [{ ...record.disks[0], sizeBytes: 0, sha256: '' }];
    await runEtcdctl(
      replica,
      'put',
      key,
      JSON.stringify({ ...record, phase: 'taking', disks, work: { jobId: record.id, scratch: null } }),
    );
    await expectJobSucceeds('vmBackups.scan', {});
    expect(await listBackups()).toEqual(before);
  });

  it('are found again without their records, remain after their VM is deleted, and can be deleted', {
    tags: ['extended'],
  }, async () => {
    const ids = (await listBackups()).map(({ id }) => id);
    await expectJobSucceeds('vms.delete', { name: 'web1', confirm: 'web1' });
    await runEtcdctl(replica, 'del', '--prefix', keysForKind('compute/vm-backups').prefix);
    expect(await expectJobSucceeds('vmBackups.scan', {})).toEqual({
      found: 3,
      unauthenticated: 0,
      gone: 0,
      unanswered: [],
    });
    await expectJobSucceeds('vmBackups.restore', { id: ids[2], as: 'web1' });
    await expect(mutate('vmBackups.delete', { id: ids[0] })).rejects.toThrow(/CONFIRMATION_REQUIRED/);
    for (const id of ids) await expectJobSucceeds('vmBackups.delete', { id, confirm: 'web1' });
    expect([await listBackups(), await listBucketKeys(), listPoolBackupFiles()]).toEqual([[], [], []]);
  });

  it('with an unsigned or forged manifest are listed separately, ignored for retention, and restored only on request', {
    tags: ['extended'],
  }, async () => {
    const real = await createBackup({ verify: false });
    await putUnsigned(real, { id: 'unsigned0001', fence: '1', signature: undefined });
    await putUnsigned(real, { id: 'forged000001', fence: '1' });
    expect(await expectJobSucceeds('vmBackups.scan', {})).toMatchObject({ found: 0, unauthenticated: 2 });
    const newer = await createBackup({ verify: false });
    expect([(await listBackups()).map(({ id }) => id), await unauthenticatedIds()]).toEqual([
      [newer],
      ['forged000001', 'unsigned0001'],
    ]);

    await expect(mutate('vmBackups.restore', { id: 'unsigned0001', as: 'old' })).rejects.toThrow(
      /BACKUP_UNAUTHENTICATED/,
    );
    await expectJobSucceeds('vmBackups.restore', {
      id: 'unsigned0001',
      as: 'old',
      start: true,
      allowUnauthenticated: true,
    });
    await (await openConsole('old')).type('D', 'disk 2');
    for (const id of await unauthenticatedIds()) await expectJobSucceeds('vmBackups.delete', { id, confirm: 'web1' });
  });

  it('that are unauthenticated cannot be restored by an operator', async () => {
    const { plaintext } = CreateApiTokenOutputSchema.parse(
      await mutate('access.tokens.create', { name: 'ci', role: 'operator', scopes: ['vms'] }),
    );
    const response = await fetch(`http://${ADDRESS}:8080/v1/vm-backups/unsigned0001/restore`, {
      method: 'POST',
      headers: { authorization: `Bearer ${plaintext}`, 'content-type': 'application/json' },
      body: JSON.stringify({ as: 'refused', allowUnauthenticated: true }),
    });
    expect([response.status, await response.text()]).toEqual([403, expect.stringContaining('requires the admin role')]);
  });

  it('are not hidden by a forged manifest with the same ID, and stay authenticated after a key rotation', {
    tags: ['extended'],
  }, async () => {
    const { id = '' } = (await listBackups())[0] ?? {};
    // The scan reads this forged manifest first.
    await putUnsigned(id, { id, fence: '0' });
    await replica.call('mutation', 'clusterKey.start');
    await expect
      .poll(async () => (await query(KeyRotationOutputSchema, 'clusterKey.rotation')).rotation?.phase, POLL_OPTIONS)
      .toBe('done');
    await runEtcdctl(replica, 'del', '--prefix', keysForKind('compute/vm-backups').prefix);
    await expectJobSucceeds('vmBackups.scan', {});
    expect([await listBackups(), await unauthenticatedIds()]).toMatchObject([
      [{ id, isAuthenticated: true, place: { isEncrypted: true } }],
      [],
    ]);
    await expectJobSucceeds('vmBackups.verify', { id });
    for (const part of ['manifest.json', 'disk0.qcow2'])
      await objects.remove(await findObjectKey(`${id}-0-`, part), createTestPass(signal));
  });

  it("are not restored from another backup's disk or from an unencrypted disk", { tags: ['extended'] }, async () => {
    const { id: other = '' } = (await listBackups())[0] ?? {};
    const id = await createBackup({ verify: false });
    const plain = readFileSync(
      join(getPoolDir(), readdirSync(getPoolDir()).find((name) => name.startsWith('web1-')) ?? ''),
    );
    for (const [as, bytes] of Object.entries({
      swapped: await readObject(await findObjectKey(other, '.qcow2')),
      plain,
    })) {
      await putObject(await findObjectKey(id, '.qcow2'), bytes);
      expect((await runJob('vmBackups.restore', { id, as })).error).toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    }
  });

  it('do not trust a forged manifest that completes an unfinished record', { tags: ['extended'] }, async () => {
    const { id = '' } = (await listBackups())[0] ?? {};
    const key = keysForKind('compute/vm-backups').getKey(id);
    const record = JSON.parse((await runEtcdctl(replica, 'get', '--print-value-only', key)).stdout);
    await putUnsigned(id, { id, fence: record.fence });
    await runEtcdctl(
      replica,
      'put',
      key,
      JSON.stringify({ ...record, phase: 'taking', work: { jobId: id, scratch: null } }),
    );
    await expectJobSucceeds('vmBackups.scan', {});
    expect(await unauthenticatedIds()).toEqual([id]);
  });

  it('include the cloud-init seed, so that restored and cloned VMs keep the user and get their own NICs', {
    tags: ['extended'],
  }, async () => {
    const readSeedText = async (vm: string) => {
      const name = readdirSync(getPoolDir()).find((item) => item.startsWith(`${vm}-`) && item.includes('-seed.')) ?? '';
      // A seed's files are stored as plain text, also in the uncompressed qcow2 file of a restored VM.
      return readFile(join(getPoolDir(), name), 'utf8');
    };
    const cloudInit = { user: 'ada', password: 'secret' };
    await expectJobSucceeds('vms.create', {
      name: 'seeded',
      image: 'tiny',
      memoryBytes: 16 * 2 ** 20,
      nics: [],
      cloudInit,
      start: false,
    });
    const [hash = 'no hash'] = /\$6\$[^"]+/.exec(await readSeedText('seeded')) ?? [];
    const id = await createBackup({ vm: 'seeded' });
    expect((await listBackups()).find((item) => item.id === id)).toMatchObject({
      disks: [{}],
      verification: { passed: true },
    });
    await expectJobSucceeds('vms.delete', { name: 'seeded', confirm: 'seeded' });

    await expectJobSucceeds('vmBackups.restore', { id, as: 'restored' });
    await expectJobSucceeds('vms.clone', { name: 'restored', as: 'cloned' });
    await expectChangeApplied('vms.edit', { name: 'cloned', nics: [{ network: 'default' }] });
    await expectChangeApplied('vms.start', { name: 'cloned' });
    const cloned = await query(VmSchema, 'vms.get', { name: 'cloned' });
    expect(cloned.disks).toHaveLength(1);
    for (const part of [hash, '"local-hostname": "cloned"', `"macaddress": "${cloned.nics[0]?.mac}"`])
      expect(await readSeedText('cloned')).toContain(part);

    // The backup of a running VM reads a seed that QEMU has open.
    await createBackup({ vm: 'cloned', verify: false });
    await expectJobSucceeds('vms.delete', { name: 'cloned', confirm: 'cloned' });
    expect(readdirSync(getPoolDir()).filter((name) => name.startsWith('cloned-'))).toEqual([]);
  });
});
