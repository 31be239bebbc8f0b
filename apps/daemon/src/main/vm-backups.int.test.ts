import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { consoleOn, killQemusBelow, signal } from '@quorate/agent/testing/machines';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { EnqueuedSchema, JobSchema } from '@quorate/core/api/jobs';
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { GetPoolOutputSchema } from '@quorate/core/api/pools';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { VmSchema } from '@quorate/core/api/vms';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openPass } from '@quorate/kit/testing/open-pass';
import { readSeed } from '@quorate/qemu/seed';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createWebSocketStream, WebSocket } from 'ws';
import { z } from 'zod';
import { keysIn } from '../platform/store/keys';
import { createLocalReplica, etcdctlAt, type LocalReplica } from './testing/local-replica';
import { askingOf, PATIENT } from './testing/node-replica';

const ADDRESS = '127.0.143.1';
const BUCKET = 'machines';
let replica: LocalReplica;
let store: TestStore;
let objects: ObjectStore;
const { ask, done, eventsOf, job, tell, untilReady } = askingOf(() => replica);

const backups = async () => (await ask(ListVmBackupsOutputSchema, 'vmBackups.list')).backups;
const take = async (wish: object) =>
  z.object({ id: z.string() }).parse(await done('vmBackups.create', { vm: 'web1', ...wish })).id;
const pool = (): string => join(replica.dataDir, 'node', 'pools', 'local');
const inPool = () => readdirSync(pool()).filter((name) => name.includes('backup-') || name.startsWith('.'));
const inBucket = async () =>
  (await objects.list('', signal)).map(({ key }) => key).filter((key) => key.includes('.machines/'));

const consoleOf = async (name: string) => {
  const { path, protocols } = z
    .object({ path: z.string(), protocols: z.array(z.string()) })
    .parse(await tell('vms.console', { name, kind: 'serial' }));
  const socket = new WebSocket(`ws://${ADDRESS}:8080${path}`, protocols);
  onTestFinished(() => socket.terminate());
  const terminal = consoleOn(createWebSocketStream(socket));
  await once(socket, 'open');
  await terminal.shows(TINY_GREETING);
  return terminal;
};

const readObject = async (key: string): Promise<Buffer> =>
  Buffer.concat(await Readable.from(objects.get(key, signal)).toArray());
const putObject = (key: string, bytes: Buffer) =>
  objects.putStream(
    key,
    { sizeBytes: bytes.length, content: Readable.from([bytes]) },
    { pace: async () => undefined, signal: openPass(signal) },
  );
const keyOf = async (id: string, ending: string): Promise<string> =>
  (await inBucket()).find((key) => key.includes(id) && key.endsWith(ending)) ?? '';
const unauthenticatedIds = async () =>
  (await ask(ListVmBackupsOutputSchema, 'vmBackups.list')).unauthenticated.map(({ id }) => id);
/** Stores a backup as 0.3.2 or a forger would: the unencrypted disk of the stopped VM web1, and a manifest without a valid signature. */
const putUnsigned = async (
  like: string,
  change: { readonly id: string; readonly fence: string; readonly signature?: undefined },
): Promise<void> => {
  const manifestKey = await keyOf(like, 'manifest.json');
  const manifest = JSON.parse((await readObject(manifestKey)).toString());
  const disk = readFileSync(join(pool(), readdirSync(pool()).find((name) => name.startsWith('web1-')) ?? ''));
  const disks = [
    {
      ...manifest.disks[0],
      sizeBytes: disk.length,
      sha256: createHash('sha256').update(disk).digest('hex'),
      key: null,
    },
  ];
  const prefix = `${manifestKey.slice(0, manifestKey.lastIndexOf('/'))}/backup-${change.id}-${change.fence}`;
  await putObject(`${prefix}-disk0.qcow2`, disk);
  await putObject(
    `${prefix}-manifest.json`,
    Buffer.from(JSON.stringify({ ...manifest, ...change, disks, takenAtMs: Date.now() + 3_600_000 })),
  );
};

describe.skipIf(qemuHere === null)('backups of a machine', () => {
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
    await untilReady(1);
    await done('vms.create', { name: 'web1', image: 'tiny', memoryBytes: 16 * 2 ** 20, nics: [] });
  }, 100_000);
  afterAll(async () => {
    objects?.close();
    if (replica) killQemusBelow(replica.dataDir);
    await replica?.remove();
    await store?.stop();
  });

  it('go to the object store sealed, are proven from there, and hold what the guest had written by then', async () => {
    const terminal = await consoleOf('web1');
    await terminal.type('CCW', 'disk 2');
    const id = await take({});
    await terminal.type('CW', 'disk 3');
    expect(await backups()).toMatchObject([
      { id, wasRunning: true, place: { kind: 'object-store', isEncrypted: true }, verification: { passed: true } },
    ]);
    const disk = Buffer.concat(
      await Readable.from(
        objects.get((await inBucket()).find((key) => key.endsWith('.qcow2')) ?? '', signal),
      ).toArray(),
    );
    expect([disk.includes('QFI\xfb', 0, 'latin1'), disk.includes(TINY_GREETING), inPool()]).toEqual([false, false, []]);

    await done('vmBackups.restore', { id, as: 'again', start: true });
    await (await consoleOf('again')).type('D', 'disk 2');
    await expect(tell('vmBackups.restore', { id, as: 'web1' })).rejects.toThrow(/CONFLICT/);
  });

  it('show the console output of their verification to operators but not to viewers', async () => {
    await tell('access.init', { userName: 'ada', password: 'a password that is long enough' });
    const { id } = (await backups())[0] ?? {};
    for (const role of ['viewer', 'operator']) {
      const { plaintext } = z
        .object({ plaintext: z.string() })
        .parse(await tell('access.tokens.create', { name: role, role }));
      const showsConsole = async (path: string) => {
        const answer = await fetch(`http://${ADDRESS}:8080/v1/${path}`, {
          headers: { authorization: `Bearer ${plaintext}` },
        });
        expect([path, answer.status]).toEqual([path, 200]);
        return (await answer.text()).includes(TINY_GREETING);
      };
      for (const path of ['vm-backups', `vm-backups/${id}`])
        expect([path, await showsConsole(path)]).toEqual([path, role === 'operator']);
      for (const path of [`jobs/${id}`, `jobs/${id}/log`, 'events'])
        expect([path, await showsConsole(path)]).toEqual([path, false]);
    }
  });

  it('open a console once per ticket, also when the ticket is used concurrently', async () => {
    const ticket = z
      .object({ path: z.string(), protocols: z.array(z.string()) })
      .parse(await tell('vms.console', { name: 'web1', kind: 'serial' }));
    const connect = () => {
      const socket = new WebSocket(`ws://${ADDRESS}:8080${ticket.path}`, ticket.protocols);
      onTestFinished(() => socket.terminate());
      return once(socket, 'open').then(() => 'open', String);
    };
    const denied = expect.stringContaining('403');
    expect((await Promise.all([connect(), connect(), connect()])).sort()).toEqual([denied, denied, 'open']);
  });

  it('leave nothing when the store refuses, and cost none that is there', { tags: ['extended'] }, async () => {
    const before = [await backups(), await inBucket()];
    store.refuse({ status: 403, code: 'AccessDenied' });
    expect((await job('vmBackups.create', { vm: 'web1' })).error).toMatchObject({ code: 'OBJECT_STORE_DENIED' });
    store.refuse(null);
    expect([await backups(), await inBucket(), inPool()]).toEqual([...before, []]);
    await expect
      .poll(() => eventsOf('web1'), PATIENT)
      .toEqual(expect.arrayContaining(['vm.backed-up', 'vm.backup-failed']));
  });

  it('are kept as snapshots are, and the newest that was proven in any case', { tags: ['extended'] }, async () => {
    await expect(tell('vmBackups.create', { vm: 'web1', to: 'node' })).rejects.toThrow(/NODE_UNSCHEDULABLE/);
    await done('vms.stop', { name: 'web1' });
    const [outside] = await backups();
    const proven = await take({ node: 'n1' });
    await take({ node: 'n1', verify: false });
    const newest = await take({ node: 'n1', verify: false });
    expect((await backups()).map(({ id, wasRunning }) => [id, wasRunning])).toEqual([
      [newest, false],
      [proven, false],
      [outside?.id, true],
    ]);
    const { volumes } = await ask(GetPoolOutputSchema, 'pools.get', { name: 'local' });
    expect([inPool().length, volumes.filter(({ owner }) => owner?.kind === 'backup').length]).toEqual([4, 4]);
  });

  it('that were taken manually are not pruned by a schedule', { tags: ['extended'] }, async () => {
    const manual = (await backups()).map(({ id }) => id);
    await tell('schedules.put', {
      name: 'often',
      timing: { every: '24h' },
      job: { kind: 'vm.backup', payload: { vm: 'web1', node: 'n1', prove: false } },
    });
    const runSchedule = async (): Promise<string> => {
      const { id } = EnqueuedSchema.parse(await tell('schedules.run', { name: 'often' })).job;
      await expect.poll(async () => (await ask(JobSchema, 'jobs.show', { id })).phase, PATIENT).toBe('succeeded');
      return id;
    };
    await runSchedule();
    const newest = await runSchedule();
    expect((await backups()).map(({ id }) => id)).toEqual([newest, ...manual]);
    await done('vmBackups.delete', { id: newest, confirm: 'web1' });
  });

  it('fail their proof when a byte is another, and make no machine then', { tags: ['extended'] }, async () => {
    const { id = '' } = (await backups())[0] ?? {};
    const path = join(pool(), inPool().find((name) => name.includes(id) && name.endsWith('.qcow2')) ?? '');
    const bytes = readFileSync(path);
    writeFileSync(path, bytes.fill(0x58, bytes.indexOf(TINY_GREETING), bytes.indexOf(TINY_GREETING) + 1));
    expect((await job('vmBackups.verify', { id })).error).toMatchObject({
      code: 'BACKUP_VERIFICATION_FAILED',
      message: expect.stringContaining('SHA-256'),
    });
    expect((await job('vmBackups.restore', { id, as: 'bad' })).error).toMatchObject({ code: 'FILE_CORRUPT' });
    await expect
      .poll(async () => JSON.stringify(await replica.call('query', 'vms.list')), PATIENT)
      .not.toContain('"bad"');
  });

  it('are kept when their record is of the time when they were being taken, as after a restore of the cluster', {
    tags: ['extended'],
  }, async () => {
    const before = await backups();
    const key = keysIn('compute/vm-backups').keyOf(before[1]?.id ?? '');
    const row = JSON.parse((await etcdctlAt(replica, 'get', '--print-value-only', key)).stdout);
    const disks = [{ ...row.disks[0], sizeBytes: 0, sha256: '' }];
    await etcdctlAt(
      replica,
      'put',
      key,
      JSON.stringify({ ...row, phase: 'taking', disks, work: { jobId: row.id, scratch: null } }),
    );
    await done('vmBackups.scan', {});
    expect(await backups()).toEqual(before);
  });

  it('are found again without their records, outlive their machine, and go when they are deleted', {
    tags: ['extended'],
  }, async () => {
    const ids = (await backups()).map(({ id }) => id);
    await done('vms.delete', { name: 'web1', confirm: 'web1' });
    await etcdctlAt(replica, 'del', '--prefix', keysIn('compute/vm-backups').prefix);
    expect(await done('vmBackups.scan', {})).toEqual({ found: 3, unauthenticated: 0, gone: 0, unanswered: [] });
    await done('vmBackups.restore', { id: ids[2], as: 'web1' });
    await expect(tell('vmBackups.delete', { id: ids[0] })).rejects.toThrow(/CONFIRMATION_REQUIRED/);
    for (const id of ids) await done('vmBackups.delete', { id, confirm: 'web1' });
    expect([await backups(), await inBucket(), inPool()]).toEqual([[], [], []]);
  });

  it('list an unsigned or forged manifest separately, ignore it for retention, and restore it only on request', {
    tags: ['extended'],
  }, async () => {
    const real = await take({ verify: false });
    await putUnsigned(real, { id: 'unsigned0001', fence: '1', signature: undefined });
    await putUnsigned(real, { id: 'forged000001', fence: '1' });
    expect(await done('vmBackups.scan', {})).toMatchObject({ found: 0, unauthenticated: 2 });
    const newer = await take({ verify: false });
    expect([(await backups()).map(({ id }) => id), await unauthenticatedIds()]).toEqual([
      [newer],
      ['forged000001', 'unsigned0001'],
    ]);

    await expect(tell('vmBackups.restore', { id: 'unsigned0001', as: 'old' })).rejects.toThrow(
      /BACKUP_UNAUTHENTICATED/,
    );
    await done('vmBackups.restore', { id: 'unsigned0001', as: 'old', start: true, allowUnauthenticated: true });
    await (await consoleOf('old')).type('D', 'disk 2');
    for (const id of await unauthenticatedIds()) await done('vmBackups.delete', { id, confirm: 'web1' });
  });

  it('refuse an operator who asks to restore an unauthenticated backup', async () => {
    const { plaintext } = CreateApiTokenOutputSchema.parse(
      await tell('access.tokens.create', { name: 'ci', role: 'operator', scopes: ['vms'] }),
    );
    const answer = await fetch(`http://${ADDRESS}:8080/v1/vm-backups/unsigned0001/restore`, {
      method: 'POST',
      headers: { authorization: `Bearer ${plaintext}`, 'content-type': 'application/json' },
      body: JSON.stringify({ as: 'refused', allowUnauthenticated: true }),
    });
    expect([answer.status, await answer.text()]).toEqual([403, expect.stringContaining('requires the admin role')]);
  });

  it('are not hidden by a forged manifest with the same ID, and stay authenticated after a key rotation', {
    tags: ['extended'],
  }, async () => {
    const { id = '' } = (await backups())[0] ?? {};
    // The scan reads this one first.
    await putUnsigned(id, { id, fence: '0' });
    await replica.call('mutation', 'clusterKey.start');
    await expect
      .poll(async () => (await ask(KeyRotationOutputSchema, 'clusterKey.rotation')).rotation?.phase, PATIENT)
      .toBe('done');
    await etcdctlAt(replica, 'del', '--prefix', keysIn('compute/vm-backups').prefix);
    await done('vmBackups.scan', {});
    expect([await backups(), await unauthenticatedIds()]).toMatchObject([
      [{ id, isAuthenticated: true, place: { isEncrypted: true } }],
      [],
    ]);
    await done('vmBackups.verify', { id });
    for (const part of ['manifest.json', 'disk0.qcow2'])
      await objects.remove(await keyOf(`${id}-0-`, part), openPass(signal));
  });

  it("are not restored from another backup's disk or from an unencrypted disk", { tags: ['extended'] }, async () => {
    const { id: other = '' } = (await backups())[0] ?? {};
    const id = await take({ verify: false });
    const plain = readFileSync(join(pool(), readdirSync(pool()).find((name) => name.startsWith('web1-')) ?? ''));
    for (const [as, bytes] of Object.entries({ swapped: await readObject(await keyOf(other, '.qcow2')), plain })) {
      await putObject(await keyOf(id, '.qcow2'), bytes);
      expect((await job('vmBackups.restore', { id, as })).error).toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    }
  });

  it('do not trust a forged manifest that completes an unfinished record', { tags: ['extended'] }, async () => {
    const { id = '' } = (await backups())[0] ?? {};
    const key = keysIn('compute/vm-backups').keyOf(id);
    const row = JSON.parse((await etcdctlAt(replica, 'get', '--print-value-only', key)).stdout);
    await putUnsigned(id, { id, fence: row.fence });
    await etcdctlAt(
      replica,
      'put',
      key,
      JSON.stringify({ ...row, phase: 'taking', work: { jobId: id, scratch: null } }),
    );
    await done('vmBackups.scan', {});
    expect(await unauthenticatedIds()).toEqual([id]);
  });

  it('include the cloud-init seed, whose user reaches restores and clones together with their own NICs', {
    tags: ['extended'],
  }, async () => {
    const seedOf = async (vm: string) => {
      const name = readdirSync(pool()).find((one) => one.startsWith(`${vm}-`) && one.includes('-seed.')) ?? '';
      const format = name.endsWith('.raw') ? 'raw' : 'qcow2';
      return Object.values(
        (await readSeed(
          { img: qemuHere?.img ?? '', path: join(pool(), name), format, scratch: replica.dataDir },
          signal,
        )) ?? {},
      ).join('');
    };
    const cloudInit = { user: 'ada', password: 'secret' };
    await done('vms.create', {
      name: 'seeded',
      image: 'tiny',
      memoryBytes: 16 * 2 ** 20,
      nics: [],
      cloudInit,
      start: false,
    });
    const [hash = 'no hash'] = /\$6\$[^"]+/.exec(await seedOf('seeded')) ?? [];
    const id = await take({ vm: 'seeded' });
    expect((await backups()).find((one) => one.id === id)).toMatchObject({
      disks: [{}],
      verification: { passed: true },
    });
    await done('vms.delete', { name: 'seeded', confirm: 'seeded' });

    await done('vmBackups.restore', { id, as: 'restored' });
    await done('vms.clone', { name: 'restored', as: 'cloned' });
    await done('vms.edit', { name: 'cloned', nics: [{ network: 'default' }] });
    await done('vms.start', { name: 'cloned' });
    const cloned = await ask(VmSchema, 'vms.get', { name: 'cloned' });
    expect(cloned.disks).toHaveLength(1);
    for (const part of [hash, '"local-hostname": "cloned"', `"macaddress": "${cloned.nics[0]?.mac}"`])
      expect(await seedOf('cloned')).toContain(part);

    // The backup of a running VM reads a seed that QEMU has open.
    await take({ vm: 'cloned', verify: false });
    await done('vms.delete', { name: 'cloned', confirm: 'cloned' });
    expect(readdirSync(pool()).filter((name) => name.startsWith('cloned-'))).toEqual([]);
  });
});
