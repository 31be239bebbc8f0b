// Tests storage pools and images on an in-process replica that is also a node. The tests run in order and share a pool.

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
// @module-tag extended
import { gzipSync } from 'node:zlib';
import { FileUploadSchema, ListFilesOutputSchema } from '@quorate/core/api/files';
import { imageKind } from '@quorate/core/api/images';
import { PoolVolumesSchema } from '@quorate/core/api/pools';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.142.1';
const dir = mkdtempSync(join(tmpdir(), 'quorate-storage-'));
const path = join(dir, 'fast');
let replica: LocalReplica;
const { query, expectJobSucceeds, listEventTypes, runJob, mutate, waitForReadyNodes } = createApiHelpers(() => replica);

const servedFiles = new Map<string, Buffer>();
const server = createServer(({ url = '' }, response) => {
  const bytes = servedFiles.get(url);
  if (url.startsWith('/moved')) response.writeHead(302, { location: '/there' }).end();
  else response.writeHead(bytes === undefined ? 404 : 200, { 'content-length': bytes?.length ?? 0 }).end(bytes);
});

const sha256Hex = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
const createQcow2 = (...args: string[]): Buffer => {
  execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', ...args, join(dir, 'made'), '4M']);
  return readFileSync(join(dir, 'made'));
};
const upload = async (name: string, body: Buffer): Promise<string> => {
  const { content } = FileUploadSchema.parse(
    await mutate('files.upload', { name, sizeBytes: body.length, sha256: sha256Hex(body) }),
  );
  const response = await fetch(`http://${ADDRESS}:8080${content}&offset=0`, {
    method: 'PUT',
    headers: { 'content-type': 'application/octet-stream' },
    body,
  });
  expect(response.status).toBe(201);
  return name;
};
const listFiles = async () => (await query(ListFilesOutputSchema, 'files.list')).files.map(({ name }) => name);
const listImages = async () =>
  (await query(imageKind.listSchema, 'images.list')).items.map(
    ({ metadata, status }) => `${metadata.name} ${status.phase}`,
  );
const listVolumes = async () =>
  (await query(PoolVolumesSchema, 'pools.volumes', { name: 'fast' })).volumes.map(
    ({ name, owner, state }) => `${owner ? `${owner.kind} ${owner.name}` : name} ${state}`,
  );
const createPool = (name: string, spec: object = {}) =>
  mutate('pools.create', toCreateInput(name, { nodes: ['n1'], path, ...spec }));
const scan = () => expectJobSucceeds('pools.scan', { name: 'fast' });

afterAll(() => rmSync(dir, { recursive: true, force: true }));

describe.skipIf(installedQemu === null)('storage pools and images', () => {
  beforeAll(async () => {
    mkdirSync(path);
    await once(server.listen(8099, ADDRESS), 'listening');
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { http_allow_local: true } });
    await mutate('access.init', { userName: 'ada', password: 'a password that is long enough' });
    await waitForReadyNodes(1);
  }, 100_000);
  afterAll(async () => {
    server.close();
    await replica?.remove();
  });

  it('creates a pool only in an existing directory that no other pool uses', async () => {
    await expect(createPool('fast', { path: `${path}-not` })).rejects.toThrow(/POOL_UNUSABLE/);
    await expect(createPool('fast', { path: `${path}/..` })).rejects.toThrow(/INVALID_INPUT/);
    await expect(createPool('fast', { nodes: ['n9'] })).rejects.toThrow(/NOT_FOUND/);
    expect(await createPool('fast')).toMatchObject({
      spec: { shared: false },
      status: { nodes: [{ node: 'n1', state: 'ready', volumes: 0 }] },
    });
    await expect(createPool('fast')).rejects.toThrow(/CONFLICT/);
    await expect(createPool('other')).rejects.toThrow(/is already used by storage pool fast/);
  });

  it('rejects a file, and a directory inside the data directory, as the path of a pool', async () => {
    const create = (poolPath: string) => createPool('bad', { path: poolPath });
    writeFileSync(join(dir, 'file'), '');
    await expect(create(join(dir, 'file'))).rejects.toThrow(/file is not a directory/);
    symlinkSync(join(replica.dataDir, 'etcd'), join(dir, 'link'));
    for (const inside of [replica.dataDir, join(replica.dataDir, 'etcd', 'member'), join(dir, 'link')]) {
      await expect(create(inside)).rejects.toThrow(/is in the data directory/);
      expect(readdirSync(inside)).not.toContain('.quorate-pool');
    }
  });

  it('detects manually added and deleted volumes in a scan, and reports each once', async () => {
    writeFileSync(join(path, 'by hand.qcow2'), createQcow2());
    expect(await scan()).toMatchObject({ volumes: 1, first: { discovered: ['by hand.qcow2'], missing: [] } });
    expect(await listVolumes()).toEqual(['by hand.qcow2 new']);
    const { usage } = await query(PoolVolumesSchema, 'pools.volumes', { name: 'fast' });
    expect(usage).toMatchObject([{ node: 'n1', space: { diskBytes: 0, backupBytes: 0 } }]);
    expect(usage[0]?.space?.otherBytes).toBeGreaterThan(0);
    expect(await scan()).toMatchObject({ volumes: 1, discovered: 0 });
    rmSync(join(path, 'by hand.qcow2'));
    expect(await scan()).toMatchObject({ volumes: 0, first: { missing: ['by hand.qcow2'] } });
    expect(await listVolumes()).toEqual(['by hand.qcow2 missing']);
    expect(await scan()).toMatchObject({ missing: 0 });
    await expect
      .poll(() => listEventTypes('fast'), POLL_OPTIONS)
      .toEqual(['pool.created', 'pool.volumes-discovered', 'pool.volumes-missing']);
  });

  it('rejects the scan of a path', async () => {
    await expect(mutate('jobs.enqueue', { kind: 'storage-pool.scan', payload: { pool: path } })).rejects.toThrow(
      /pool/,
    );
  });

  it('reports no volumes as missing while the pool is unmounted', async () => {
    renameSync(path, `${path}-away`);
    mkdirSync(path);
    expect(await replica.call('query', 'pools.get', { name: 'fast' })).toMatchObject({
      status: { nodes: [{ state: 'unusable' }] },
    });
    expect(await query(PoolVolumesSchema, 'pools.volumes', { name: 'fast' })).toMatchObject({
      isComplete: false,
      usage: [{ node: 'n1', space: null }],
    });
    expect(await runJob('pools.scan', { name: 'fast' })).toMatchObject({
      phase: 'failed',
      error: { code: 'POOL_UNUSABLE' },
    });
    await expect(mutate('pools.update', { name: 'fast', spec: { nodes: ['n1'] } })).rejects.toThrow(/POOL_UNUSABLE/);
    expect(readdirSync(path)).toEqual([]);
    renameSync(`${path}-away`, path);
  });

  it.each([
    ['is not a qcow2 image', () => Buffer.from('<html>not found</html>')],
    ['has a backing file', () => createQcow2('-b', '/etc/passwd', '-F', 'raw')],
    ['is corrupt', () => createQcow2('-o', 'preallocation=full').subarray(0, 2 ** 20)],
  ])('rejects an image that %s, and deletes the image and its file', async (reason, bytes) => {
    const { error } = await runJob('images.create', toCreateInput('bad', { file: await upload('bad.image', bytes()) }));
    expect(error).toMatchObject({ code: 'IMAGE_INVALID', message: expect.stringContaining(`bad ${reason}`) });
    if (reason === 'is not a qcow2 image') expect(error?.hint).toContain('set the format to raw');
    expect([await listImages(), await listFiles()]).toEqual([['tiny ready'], []]);
  });

  it('does not create an image from a file for a token without the files scope', async () => {
    const { plaintext } = z
      .object({ plaintext: z.string() })
      .parse(await mutate('access.tokens.create', { name: 'vms', role: 'operator', scopes: ['vms'] }));
    const headers = { authorization: `Bearer ${plaintext}`, 'content-type': 'application/json' };
    const response = await fetch(`http://${ADDRESS}:8080/v1/images`, {
      method: 'POST',
      headers,
      body: JSON.stringify(toCreateInput('x', { file: 'any', format: 'raw' })),
    });
    expect([response.status, await response.text()]).toEqual([
      403,
      expect.stringContaining('does not have the files scope'),
    ]);
  });

  it('downloads an image from a URL if the SHA-256 matches, and never shows the secret in the URL', async () => {
    const bytes = createQcow2();
    servedFiles.set('/there', bytes);
    const spec = { url: `http://${ADDRESS}:8099/moved?key=sesame`, sha256: sha256Hex(bytes) };
    const input = toCreateInput('base', spec);
    expect(
      (await runJob('images.create', { ...input, spec: { ...spec, sha256: '0'.repeat(64) } })).error,
    ).toMatchObject({
      code: 'FILE_CORRUPT',
    });
    expect(
      (await runJob('images.create', { ...input, spec: { ...spec, url: `http://${ADDRESS}:8099/none` } })).error,
    ).toMatchObject({
      code: 'HOST_REFUSED',
    });
    expect([await listImages(), await listFiles()]).toEqual([['tiny ready'], []]);
    expect(await expectJobSucceeds('images.create', input)).toMatchObject({
      format: 'qcow2',
      virtualBytes: 4 * 2 ** 20,
    });
    await expect(mutate('images.create', input)).rejects.toThrow(/CONFLICT/);
    expect(await listFiles()).toEqual([]);
    for (const list of ['images.list', 'jobs.list', 'audit.list', 'events.list'])
      expect(JSON.stringify(await replica.call('query', list))).not.toContain('sesame');
  });

  it("does not delete an image or pool that a VM uses, and reports the VM's missing disk", async () => {
    const spec = { image: 'base', pool: 'fast', nics: [], powerState: 'stopped' };
    await expectJobSucceeds('vms.create', toCreateInput('web1', spec));
    expect(await listVolumes()).toEqual(['image base present', 'vm web1 present', 'vm web1 present']);
    await expect(mutate('images.delete', { name: 'base', confirm: 'base' })).rejects.toThrow(/IN_USE/);
    await expect(mutate('pools.delete', { name: 'fast', confirm: 'fast' })).rejects.toThrow(/IN_USE/);
    renameSync(join(path, readdirSync(path).find((name) => /^web1.*disk0/.test(name)) ?? ''), join(path, 'kept.qcow2'));
    expect(await listVolumes()).toEqual(['image base present', 'kept.qcow2 new', 'vm web1 present', 'vm web1 missing']);
    await expectJobSucceeds('vms.delete', { name: 'web1', confirm: 'web1' });
  });

  it('imports a part of an uploaded file, and keeps a file only while it is the source of an image', async () => {
    const disk = gzipSync(createQcow2());
    const file = await upload('archive', Buffer.concat([Buffer.alloc(700, 1), disk, Buffer.alloc(300, 1)]));
    const part = { file, offset: 700, length: disk.length, sha256: sha256Hex(disk), pool: 'fast' };
    await expectJobSucceeds('images.create', toCreateInput('part', part));
    await mutate('files.delete', { name: file });
    await expectJobSucceeds('images.create', toCreateInput('whole', { file: await upload('whole.image', disk) }));
    await expect(mutate('files.delete', { name: 'whole.image' })).rejects.toThrow(/IN_USE/);
    await expectJobSucceeds('images.copy', { name: 'whole', node: 'n1', pool: 'fast' });
    expect(await listVolumes()).toEqual(expect.arrayContaining(['image part present', 'image whole present']));
    for (const name of ['part', 'whole']) await expectJobSucceeds('images.delete', { name, confirm: name });
  });

  it('keeps an image that an unregistered clone depends on, and later deletes it with its base volume and file', async () => {
    await expect(mutate('images.delete', { name: 'base' })).rejects.toThrow(/CONFIRMATION_REQUIRED/);
    const { error } = await runJob('images.delete', { name: 'base', confirm: 'base' });
    expect(error).toMatchObject({ code: 'IN_USE', message: expect.stringContaining('kept.qcow2') });
    expect(await listImages()).toContain('base ready');
    rmSync(join(path, 'kept.qcow2'));
    await expectJobSucceeds('images.delete', { name: 'base', confirm: 'base' });
    await mutate('pools.delete', { name: 'fast', confirm: 'fast' });
    expect([await listImages(), await listFiles(), readdirSync(path)]).toEqual([['tiny ready'], [], []]);
  });
});
