// @module-tag extended
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FileUploadSchema, ListFilesOutputSchema } from '@quorate/core/api/files';
import { ListImagesOutputSchema } from '@quorate/core/api/images';
import { GetPoolOutputSchema } from '@quorate/core/api/pools';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { askingOf, PATIENT } from './testing/node-replica';

const ADDRESS = '127.0.142.1';
const dir = mkdtempSync(join(tmpdir(), 'quorate-storage-'));
const path = join(dir, 'fast');
let replica: LocalReplica;
const { ask, done, eventsOf, job, tell, untilReady } = askingOf(() => replica);

const served = new Map<string, Buffer>();
const server = createServer(({ url = '' }, answer) => {
  const bytes = served.get(url);
  if (url.startsWith('/moved')) answer.writeHead(302, { location: '/there' }).end();
  else answer.writeHead(bytes === undefined ? 404 : 200, { 'content-length': bytes?.length ?? 0 }).end(bytes);
});

const sumOf = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
const qcow2 = (...args: string[]): Buffer => {
  execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', ...args, join(dir, 'made'), '4M']);
  return readFileSync(join(dir, 'made'));
};
const upload = async (name: string, body: Buffer): Promise<string> => {
  const { content } = FileUploadSchema.parse(
    await tell('files.upload', { name, sizeBytes: body.length, sha256: sumOf(body) }),
  );
  const answer = await fetch(`http://${ADDRESS}:8080${content}&offset=0`, {
    method: 'PUT',
    headers: { 'content-type': 'application/octet-stream' },
    body,
  });
  expect(answer.status).toBe(201);
  return name;
};
const files = async () => (await ask(ListFilesOutputSchema, 'files.list')).files.map(({ name }) => name);
const images = async () =>
  (await ask(ListImagesOutputSchema, 'images.list')).images.map(({ name, phase }) => `${name} ${phase}`);
const volumes = async () =>
  (await ask(GetPoolOutputSchema, 'pools.get', { name: 'fast' })).volumes.map(
    ({ name, owner, state }) => `${owner ? `${owner.kind} ${owner.name}` : name} ${state}`,
  );
const scan = () => done('pools.scan', { name: 'fast' });

afterAll(() => rmSync(dir, { recursive: true, force: true }));

describe.skipIf(qemuHere === null)('pools and images of a replica that is a node', () => {
  beforeAll(async () => {
    mkdirSync(path);
    await once(server.listen(8099, ADDRESS), 'listening');
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { http_allow_local: true, pools: path } });
    await tell('access.init', { userName: 'ada', password: 'a password that is long enough' });
    await untilReady(1);
  }, 100_000);
  afterAll(async () => {
    server.close();
    await replica?.remove();
  });

  it('takes a directory that is there and is no other pool', async () => {
    const wish = { name: 'fast', nodes: ['n1'], path };
    await expect(tell('pools.create', { ...wish, path: `${path}-not` })).rejects.toThrow(/POOL_UNUSABLE/);
    await expect(tell('pools.create', { ...wish, path: `${path}/..` })).rejects.toThrow(/INVALID_INPUT/);
    await expect(tell('pools.create', { ...wish, nodes: ['n9'] })).rejects.toThrow(/NOT_FOUND/);
    expect(await tell('pools.create', wish)).toMatchObject({
      isShared: false,
      nodes: [{ node: 'n1', state: 'ready', volumes: 0 }],
    });
    await expect(tell('pools.create', wish)).rejects.toThrow(/CONFLICT/);
    await expect(tell('pools.create', { ...wish, name: 'other' })).rejects.toThrow(
      /is already used by storage pool fast/,
    );
  });

  it('finds by a scan what was put there by hand and what is gone, and tells of each once', async () => {
    writeFileSync(join(path, 'by hand.qcow2'), qcow2());
    expect(await scan()).toMatchObject({ volumes: 1, first: { appeared: ['by hand.qcow2'], missing: [] } });
    expect(await volumes()).toEqual(['by hand.qcow2 appeared']);
    expect(await scan()).toMatchObject({ volumes: 1, appeared: 0 });
    rmSync(join(path, 'by hand.qcow2'));
    expect(await scan()).toMatchObject({ volumes: 0, first: { missing: ['by hand.qcow2'] } });
    expect(await volumes()).toEqual(['by hand.qcow2 missing']);
    expect(await scan()).toMatchObject({ missing: 0 });
    await expect
      .poll(() => eventsOf('fast'), PATIENT)
      .toEqual(['pool.created', 'pool.volumes-appeared', 'pool.volumes-missing']);
  });

  it('still scans a directory of workers.pools by its path', async () => {
    const { job: asked } = z
      .object({ job: z.object({ id: z.string() }) })
      .parse(await tell('jobs.enqueue', { kind: 'storage-pool.scan', payload: { pool: path } }));
    await expect
      .poll(() => replica.call('query', 'jobs.show', asked), PATIENT)
      .toMatchObject({ phase: 'succeeded', result: { pool: path, isFirst: true } });
  });

  it('calls nothing missing when the mount is away', async () => {
    renameSync(path, `${path}-away`);
    mkdirSync(path);
    expect(await ask(GetPoolOutputSchema, 'pools.get', { name: 'fast' })).toMatchObject({
      pool: { nodes: [{ state: 'unusable' }] },
      isComplete: false,
    });
    expect(await job('pools.scan', { name: 'fast' })).toMatchObject({
      phase: 'failed',
      error: { code: 'POOL_UNUSABLE' },
    });
    await expect(tell('pools.edit', { name: 'fast', nodes: ['n1'] })).rejects.toThrow(/POOL_UNUSABLE/);
    expect(readdirSync(path)).toEqual([]);
    renameSync(`${path}-away`, path);
  });

  it.each([
    ['is not a qcow2 image', () => Buffer.from('<html>not found</html>')],
    ['has a backing file', () => qcow2('-b', '/etc/passwd', '-F', 'raw')],
    ['is corrupt', () => qcow2('-o', 'preallocation=full').subarray(0, 2 ** 20)],
  ])('refuses an image that %s, and keeps neither it nor its file', async (why, bytes) => {
    const { error } = await job('images.add', { name: 'bad', file: await upload('bad.image', bytes()) });
    expect(error).toMatchObject({ code: 'IMAGE_INVALID', message: expect.stringContaining(`bad ${why}`) });
    if (why === 'is not a qcow2 image') expect(error?.hint).toContain('Decompress the file');
    expect([await images(), await files()]).toEqual([['tiny ready'], []]);
  });

  it('makes no image of a file for a token that may not read files', async () => {
    const { plaintext } = z
      .object({ plaintext: z.string() })
      .parse(await tell('access.tokens.create', { name: 'vms', role: 'operator', scopes: ['vms'] }));
    const headers = { authorization: `Bearer ${plaintext}`, 'content-type': 'application/json' };
    const answer = await fetch(`http://${ADDRESS}:8080/v1/images`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ name: 'x', file: 'any', format: 'raw' }),
    });
    expect([answer.status, await answer.text()]).toEqual([
      403,
      expect.stringContaining('does not have the files scope'),
    ]);
  });

  it('fetches one by its URL when the SHA-256 is right, and shows nobody what opens it', async () => {
    const bytes = qcow2();
    served.set('/there', bytes);
    const wish = { name: 'base', url: `http://${ADDRESS}:8099/moved?key=sesame`, sha256: sumOf(bytes) };
    expect((await job('images.add', { ...wish, sha256: '0'.repeat(64) })).error).toMatchObject({
      code: 'FILE_CORRUPT',
    });
    expect((await job('images.add', { ...wish, url: `http://${ADDRESS}:8099/none` })).error).toMatchObject({
      code: 'HOST_REFUSED',
    });
    expect([await images(), await files()]).toEqual([['tiny ready'], []]);
    expect(await done('images.add', wish)).toMatchObject({ format: 'qcow2', virtualBytes: 4 * 2 ** 20 });
    await expect(tell('images.add', wish)).rejects.toThrow(/CONFLICT/);
    await expect(tell('files.delete', { name: 'base.image' })).rejects.toThrow(/IN_USE/);
    for (const list of ['images.list', 'jobs.list', 'audit.list', 'events.list'])
      expect(JSON.stringify(await replica.call('query', list))).not.toContain('sesame');
  });

  it('keeps image and pool while a machine has them, and misses its disk', async () => {
    await done('vms.create', { name: 'web1', image: 'base', pool: 'fast', nics: [], start: false });
    expect(await volumes()).toEqual(['image base present', 'vm web1 present', 'vm web1 present']);
    await expect(tell('images.delete', { name: 'base', confirm: 'base' })).rejects.toThrow(/IN_USE/);
    await expect(tell('pools.delete', { name: 'fast', confirm: 'fast' })).rejects.toThrow(/IN_USE/);
    renameSync(join(path, readdirSync(path).find((name) => /^web1.*disk0/.test(name)) ?? ''), join(path, 'kept.qcow2'));
    expect(await volumes()).toEqual([
      'image base present',
      'kept.qcow2 appeared',
      'vm web1 present',
      'vm web1 missing',
    ]);
    await done('vms.delete', { name: 'web1', confirm: 'web1' });
  });

  it('keeps an image that a clone without a record reads from; then deletes it with its base and its file', async () => {
    await expect(tell('images.delete', { name: 'base' })).rejects.toThrow(/CONFIRMATION_REQUIRED/);
    const { error } = await job('images.delete', { name: 'base', confirm: 'base' });
    expect(error).toMatchObject({ code: 'IN_USE', message: expect.stringContaining('kept.qcow2') });
    expect(await images()).toContain('base ready');
    rmSync(join(path, 'kept.qcow2'));
    await done('images.delete', { name: 'base', confirm: 'base' });
    await tell('pools.delete', { name: 'fast', confirm: 'fast' });
    expect([await images(), await files(), readdirSync(path)]).toEqual([['tiny ready'], [], []]);
  });
});
