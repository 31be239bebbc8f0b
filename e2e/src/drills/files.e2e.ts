/** Files on three replicas: none that was acknowledged is lost to a death, to damage or to a restore. */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { FileUploadSchema, ListFilesOutputSchema } from '@quorate/core/api/files';
import { describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const MB = 1_000_000;
const SOON = { timeout: 40_000, interval: 200 };

describe('files on every replica', () => {
  const present = useCluster('files', {
    count: 3,
    founders: 3,
    block: 141,
    story: true,
    config: { workers: { backup: { enabled: false, copies: false } } },
  });
  const at = (index: number) => present().replica(index);
  const said = async (index: number, args: string) =>
    expectSuccess(args, await at(index).quorate(args.split(' '))).stdout;
  const sumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
  const image = randomBytes(12 * MB);
  const pieced = randomBytes(3 * MB);
  const late = randomBytes(MB);
  const local = (name: string, bytes?: Buffer): string => {
    if (bytes) writeFileSync(path.join(present().dir, name), bytes);
    return path.join(present().dir, name);
  };
  const copyAt = (index: number, bytes: Buffer): string => {
    const [cluster = ''] = readdirSync(path.join(at(index).dataDir, 'files'));
    return path.join(at(index).dataDir, 'files', cluster, sumOf(bytes));
  };
  const listed = async (index: number) => ListFilesOutputSchema.parse(await at(index).ask('files.list')).files;
  const copies = async (index: number) =>
    Object.fromEntries((await listed(index)).map((file) => [file.name, file.copies]));
  const fetched = async (index: number, name: string): Promise<string> => {
    const answer = await fetch(`${at(index).publicUrl}/v1/files/${name}/content`, {
      headers: { authorization: `Bearer ${present().adminToken()}` },
    });
    return sumOf(new Uint8Array(await answer.arrayBuffer()));
  };

  it('are taken in pieces that each reach another replica, and acknowledged only when a majority has them', async () => {
    await present().found();
    const begun = await at(0).tell('files.upload', { name: 'pieced', sizeBytes: pieced.length, sha256: sumOf(pieced) });
    const send = (index: number) =>
      fetch(`${at(index).publicUrl}${FileUploadSchema.parse(begun).content}&offset=${index * MB}`, {
        method: 'PUT',
        headers: { 'content-type': 'application/octet-stream' },
        body: pieced.subarray(index * MB, (index + 1) * MB),
      });
    expect([(await send(0)).status, (await send(1)).status]).toEqual([202, 202]);
    // Neither of the others can write it.
    const obstacles = [0, 1].map((index) => `${copyAt(index, pieced)}.json`);
    for (const obstacle of obstacles) mkdirSync(obstacle);
    let status = 0;
    const last = send(2).then((answer) => (status = answer.status));
    await expect
      .poll(async () => (await listed(2))[0]?.replicas.filter(({ problem }) => problem !== null).length, SOON)
      .toBe(2);
    expect([status, (await listed(2))[0]?.phase]).toEqual([0, 'copying']);
    for (const obstacle of obstacles) rmSync(obstacle, { recursive: true });
    expect(await last).toBe(201);
  });

  it('outlive the replica that took them in, and are fetched on from a beginning', async () => {
    await said(0, `file put ${local('image.iso', image)}`);
    await at(0).killAll();
    await expect.poll(() => fetched(1, 'image.iso'), SOON).toBe(sumOf(image));
    local(`back.iso.${sumOf(image).slice(0, 12)}.part`, image.subarray(0, 5 * MB));
    await said(2, `file get image.iso --to ${local('back.iso')}`);
    expect(sumOf(readFileSync(local('back.iso')))).toBe(sumOf(image));
  });

  it('are pulled, and removed, by a replica that was away', async () => {
    await expect.poll(() => copies(1), SOON).toEqual({ 'image.iso': 2, pieced: 2 });
    await said(1, 'file delete image.iso --yes');
    await said(1, 'backup create --replica quorate-1 --wait');
    await said(1, `file put ${local('late', late)}`);
    expect(existsSync(copyAt(0, image))).toBe(true);
    at(0).start();
    await expect.poll(() => copies(1), SOON).toEqual({ late: 3, pieced: 3 });
    await expect.poll(() => [0, 1, 2].filter((index) => existsSync(copyAt(index, image))), SOON).toEqual([]);
    await expect.poll(() => said(1, 'file list'), SOON).toMatch(/late .* 3 of 3 /);
  });

  it('are given out right by a replica whose copy is damaged, which pulls another', async () => {
    writeFileSync(copyAt(2, late), randomBytes(MB));
    expect(await fetched(2, 'late')).toBe(sumOf(late));
    await expect
      .poll(() => existsSync(copyAt(2, late)) && sumOf(readFileSync(copyAt(2, late))), SOON)
      .toBe(sumOf(late));
  });

  it('are a finding of a replica that cannot get its copy for a minute, until it can', {
    timeout: 200_000,
  }, async () => {
    const bytes = randomBytes(1_000);
    const obstacle = `${copyAt(2, bytes)}.json`;
    const found = async () =>
      (await present().status(at(2))).healthChecks.filter(({ code }) => code === 'FILES_UNDER_REPLICATED');
    mkdirSync(obstacle);
    await said(0, `file put ${local('blocked', bytes)}`);
    expect(await found()).toEqual([]);
    await expect
      .poll(found, { timeout: 120_000, interval: 1_000 })
      .toMatchObject([{ evidence: expect.stringContaining('blocked') }]);
    rmSync(obstacle, { recursive: true });
    await expect.poll(found, SOON).toEqual([]);
    expect(await copies(2)).toMatchObject({ blocked: 3 });
    await said(0, 'file delete blocked --yes');
    await expect.poll(() => [0, 1, 2].filter((index) => existsSync(copyAt(index, bytes))), SOON).toEqual([]);
  });

  it('are still there after a restore to before they were put', { timeout: 120_000 }, async () => {
    const [snapshot] = JSON.parse(await said(1, 'backup list --json')).snapshots;
    await said(1, `restore apply ${snapshot.name} --yes`);
    await expect
      .poll(() => listed(0), SOON)
      .toMatchObject([
        { name: 'late', copies: 3, isSafe: true, createdBy: expect.stringContaining('found on') },
        { name: 'pieced', copies: 3 },
      ]);
    expect(await fetched(0, 'late')).toBe(sumOf(late));
  });
});
