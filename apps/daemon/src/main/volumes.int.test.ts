/** The pools of agents, asked over the real wire: real directories, real mounts, and QEMU's own tools. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import { openPools } from '@quorate/agent/pools/open';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import type { NodeInfo } from '@quorate/core/compute/node';
import { poolCalls, volumeCalls } from '@quorate/core/compute/pool-calls';
import type { PoolPlace, Volume } from '@quorate/core/compute/vm';
import { systemClock } from '@quorate/kit/clock';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { carryVolume, writeVolume } from '../modules/compute/pools/carry';
import { sampleImage } from '../modules/compute/pools/image-jobs';
import { provePool } from '../modules/compute/pools/trial';

const MIB = 2 ** 20;
const BASE = 'image-base@0123456789abcdef.raw';
const { signal } = new AbortController();
const run = { signal, progress: () => undefined };
const img = (...args: string[]): string => execFileSync('qemu-img', args, { encoding: 'utf8' });

const newDir = (): string => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-pool-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
};

/** Null: this machine, or this user, cannot. */
const mounted = (program: string, args: readonly string[]): string | null => {
  const at = newDir();
  if (spawnSync(program, [...args, at]).status !== 0) return null;
  onTestFinished(() => void (spawnSync('umount', ['-l', at]).status === 0 || spawnSync('fusermount', ['-uz', at])));
  return at;
};

const twoNodes = () => {
  const one = linkInMemory();
  const two = linkInMemory({ node: 'n2', replica: one.replica });
  const pools = openPools(one.here);
  openPools(two.here);
  onTestFinished(async () => void (await Promise.all([one.close(), two.close()])));
  return { links: one.links, replica: one.replica, pools, dirOfOne: one.here.dir, dirOfTwo: two.here.dir };
};

const withPool = async (path = newDir()) => {
  const { links, ...rest } = twoNodes();
  const pool: PoolPlace = { name: 'fast', type: 'dir', path };
  const call: <I extends Parameters<NodeLinks['call']>[0]['call']>(call: I, input: unknown) => Promise<unknown> = (
    one,
    input,
  ) => links.call({ node: 'n1', call: one }, input as never, { signal });
  await call(poolCalls.mark, { pool });
  const volume = (name: string): Volume => ({ pool, name, format: name.endsWith('.qcow2') ? 'qcow2' : 'raw' });
  const write = (name: string, bytes: Buffer, sha256 = createHash('sha256').update(bytes).digest('hex')) =>
    writeVolume(
      links,
      {
        node: 'n1',
        volume: volume(name),
        as: 'image',
        sizeBytes: bytes.length,
        content: Readable.from([bytes]),
        sha256: () => sha256,
      },
      run,
    );
  return {
    ...rest,
    links,
    path,
    pool,
    call,
    volume,
    write,
    inPool: () => readdirSync(path).filter((name) => name !== '.quorate-pool'),
  };
};

describe.skipIf(qemuHere === null)('volumes', () => {
  it('never overwrites, and a copy keeps its base and what was written', async () => {
    const { call, inPool, path, volume, write } = await withPool();
    await write(BASE, Buffer.alloc(MIB, 7));
    await write(BASE, Buffer.alloc(MIB, 8));
    const make = () => call(volumeCalls.create, { volume: volume('a.qcow2'), sizeBytes: 2 * MIB, base: volume(BASE) });
    await make();
    execFileSync('qemu-io', ['-f', 'qcow2', '-c', 'write -P 9 0 512', join(path, 'a.qcow2')]);
    await make();
    await call(volumeCalls.copy, { from: volume('a.qcow2'), to: volume('b.qcow2') });

    execFileSync('qemu-io', [
      '-f',
      'qcow2',
      '-c',
      'read -P 9 0 512',
      '-c',
      'read -P 7 512k 512',
      join(path, 'b.qcow2'),
    ]);
    expect(await call(volumeCalls.clones, { volume: volume(BASE) })).toEqual({ names: ['a.qcow2', 'b.qcow2'] });
    expect(inPool()).toEqual(['a.qcow2', 'b.qcow2', BASE]);
  });

  it('neither removes, copies nor reads one that a process has open', async () => {
    const { call, inPool, links, pools, volume } = await withPool();
    const one = volume('a.qcow2');
    const over = new AbortController();
    await call(volumeCalls.create, { volume: one, sizeBytes: MIB, base: null });
    onTestFinished(() => over.abort());
    const { released } = await pools.tool.hold(pools.pathOf(one), over.signal);

    await expect(call(volumeCalls.remove, { volume: one })).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(call(volumeCalls.copy, { from: one, to: volume('b.qcow2') })).rejects.toMatchObject({
      code: 'IN_USE',
    });
    const carried = carryVolume(
      links,
      { from: { node: 'n1', volume: one }, to: { node: 'n2', volume: volume('c.qcow2') } },
      run,
    );
    await expect(carried).rejects.toMatchObject({ code: 'IN_USE' });
    over.abort();
    await released;
    await call(volumeCalls.remove, { volume: one });
    await expect.poll(inPool).toEqual([]);
  });

  it('carries one to another node byte for byte, and zeros take no room', async () => {
    const { dirOfTwo, links, path, volume } = await withPool();
    const bytes = Buffer.concat([randomBytes(MIB + 5), Buffer.alloc(8 * MIB)]);
    writeFileSync(join(path, 'a.raw'), bytes);
    const to: Volume = { ...volume('a.raw'), pool: { name: 'local', type: 'dir', path: null } };
    await carryVolume(links, { from: { node: 'n1', volume: volume('a.raw') }, to: { node: 'n2', volume: to } }, run);

    const there = join(dirOfTwo, 'pools', 'local', 'a.raw');
    expect(readFileSync(there).equals(bytes)).toBe(true);
    expect(statSync(there).blocks * 512).toBeLessThan(4 * MIB);
  });

  it('refuses an image that names another file, is cut off or has other bytes, and keeps nothing of it', async () => {
    const { inPool, write } = await withPool();
    const dir = newDir();
    const made = (...args: string[]): Buffer => {
      img('create', '-q', '-f', 'qcow2', ...args, join(dir, 'x'), '4M');
      return readFileSync(join(dir, 'x'));
    };
    writeFileSync(join(dir, 'secret'), 'of the host');
    await expect(write('a.qcow2', made('-b', join(dir, 'secret'), '-F', 'raw'))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('backing'),
    });
    await expect(write('a.qcow2', made('-o', `data_file=${join(dir, 'data')}`))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('data file'),
    });
    await expect(write('a.qcow2', made('-o', 'preallocation=full').subarray(0, MIB))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('corrupt'),
    });
    await expect(write('a.qcow2', made(), '0'.repeat(64))).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(inPool()).toEqual([]);
  });

  it('neither takes from another node nor copies a disk that leads to a file of the host', async () => {
    const { call, dirOfTwo, links, path, volume, write } = await withPool();
    const secret = join(newDir(), 'secret');
    const local: PoolPlace = { name: 'local', type: 'dir', path: null };
    const carry = (name: string, pool = local) =>
      carryVolume(
        links,
        { from: { node: 'n1', volume: volume(name) }, to: { node: 'n2', volume: { ...volume(`new-${name}`), pool } } },
        run,
      );
    writeFileSync(secret, Buffer.alloc(MIB, 1));
    await write(BASE, Buffer.alloc(MIB, 7));
    img('create', '-q', '-f', 'qcow2', '-b', secret, '-F', 'raw', join(path, 'backing.qcow2'));
    img('create', '-q', '-f', 'qcow2', '-o', `data_file=${secret}`, join(path, 'data.qcow2'), '1M');
    img('create', '-q', '-f', 'qcow2', '-u', '-b', BASE, '-F', 'vmdk', join(path, 'format.qcow2'), '1M');
    for (const name of ['backing.qcow2', 'data.qcow2', 'format.qcow2']) {
      await expect(carry(name)).rejects.toMatchObject({ code: 'IMAGE_INVALID' });
      await expect(call(volumeCalls.copy, { from: volume(name), to: volume('copy.qcow2') })).rejects.toMatchObject({
        code: 'IMAGE_INVALID',
      });
    }
    symlinkSync(secret, join(path, 'link.raw'));
    await expect(carry('link.raw')).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
    expect(readdirSync(join(dirOfTwo, 'pools', 'local'))).toEqual([]);

    await call(volumeCalls.create, { volume: volume('good.qcow2'), sizeBytes: MIB, base: volume(BASE) });
    await carry('good.qcow2', volume('').pool);
  });

  it('does not promise the same room twice, and takes back what a dead agent has left', async () => {
    const { dirOfOne, pools } = twoNodes();
    const driver = pools.driverOf({ name: 'local', type: 'dir', path: null });
    const half = Math.floor((await driver.space()).freeBytes * 0.55);
    const left = join(dirOfOne, 'pools', 'local', '.quorate-part-0');
    writeFileSync(left, 'x');
    utimesSync(left, new Date(Date.now() - 60_000), new Date(Date.now() - 60_000));
    const use = async () => 'fits';

    await expect(driver.scratch(() => driver.scratch(use, half), half)).rejects.toMatchObject({ code: 'POOL_FULL' });
    expect([await driver.scratch(use, Math.floor(half / 2)), await driver.names()]).toEqual(['fits', []]);
  });

  it('writes nothing where the mount is away', async () => {
    const { call, path, volume, write } = await withPool();
    rmSync(path, { recursive: true });
    mkdirSync(path);

    await expect(
      call(volumeCalls.create, { volume: volume('a.qcow2'), sizeBytes: MIB, base: null }),
    ).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
    await expect(write('a.raw', Buffer.alloc(MIB, 1))).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
    await expect(call(volumeCalls.remove, { volume: volume('a.qcow2') })).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
    });
    expect(readdirSync(path)).toEqual([]);
  });

  it('says that a pool is full, before and while it writes, and keeps nothing', async ({ skip }) => {
    const { inPool, links, path, volume, write } = await withPool(
      mounted('mount', ['-t', 'tmpfs', '-o', 'size=20m', 'tmpfs']) ?? skip('no tmpfs may be mounted'),
    );
    await expect(write('a.raw', Buffer.alloc(8 * MIB, 1))).rejects.toMatchObject({ code: 'POOL_FULL' });

    const content = async function* () {
      await expect.poll(inPool).toHaveLength(1);
      writeFileSync(join(path, 'other'), Buffer.alloc(19 * MIB, 1));
      yield Buffer.alloc(2 * MIB, 1);
    };
    const bytes = { sizeBytes: 2 * MIB, content: content(), sha256: () => '0'.repeat(64) };
    await expect(
      writeVolume(links, { node: 'n1', volume: volume('a.raw'), as: 'disk', ...bytes }, run),
    ).rejects.toMatchObject({ code: 'POOL_FULL' });
    expect(inPool()).toEqual(['other']);
  });
});

describe.skipIf(qemuHere === null)('an image that is added', () => {
  it('is not refused on the word of one node, nor shown to one under maintenance', async () => {
    const { links, replica } = twoNodes();
    const broken = newDir();
    writeFileSync(join(broken, 'qemu-img'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    const liar = linkInMemory({ node: 'liar', replica, searchPath: broken });
    onTestFinished(liar.close);
    openPools(liar.here);
    img('create', '-q', '-f', 'qcow2', join(broken, 'good'), '1M');
    const good = readFileSync(join(broken, 'good'));
    const image = {
      name: 'good',
      sha256: createHash('sha256').update(good).digest('hex'),
      file: 'good',
      format: 'qcow2',
      sizeBytes: good.length,
      virtualBytes: MIB,
    } as const;
    const bytes = () => ({ sizeBytes: good.length, content: Readable.from([good]), sha256: () => image.sha256 });
    const sample = (states: Readonly<Record<string, 'ready' | 'maintenance'>>) => {
      const nodes = async () =>
        Object.entries(states).map(([name, state]) => ({ name, state, isReplica: false }) as NodeInfo);
      return sampleImage({ links, nodes, bytes }, image, {
        ...run,
        id: 'job',
        fence: '1',
        attempt: 1,
        log: () => undefined,
      });
    };

    await expect(sample({ liar: 'ready' })).rejects.toMatchObject({ code: 'IMAGE_INVALID' });
    await sample({ liar: 'ready', n1: 'ready' });
    await sample({ liar: 'maintenance' });
  });
});

describe.skipIf(qemuHere === null)('the trial of a pool', () => {
  /** Each node finds something of its own at the pool's path, as two hosts do. */
  const trial = async (
    paths: Readonly<Record<string, string>>,
    isShared: boolean,
  ): Promise<boolean | null | undefined> => {
    const { links } = twoNodes();
    const there = (node: string, input: unknown) =>
      ({ ...(input as object), pool: { name: 'fast', type: 'dir', path: paths[node] } }) as never;
    const apart: NodeLinks = {
      ...links,
      call: (to, input, how) => links.call(to, there(to.node, input), how),
      open: (to, input, at) => links.open(to, there(to.node, input), at),
    };
    let found: boolean | null | undefined;
    const record = async (supportsLocks: boolean | null): Promise<void> => {
      found = supportsLocks;
    };
    const place = { name: 'fast', type: 'dir', path: '/srv/fast' } as const;
    await provePool(
      { clock: { ...systemClock, sleep: async () => undefined } as never, links: apart },
      { place, nodes: ['n1', 'n2'], isShared, record },
      signal,
    );
    return found;
  };

  it('finds that locks hold in one directory, and leaves only its mark', async () => {
    const dir = newDir();
    expect(await trial({ n1: dir, n2: dir }, true)).toBe(true);
    await expect.poll(() => readdirSync(dir)).toEqual(['.quorate-pool']);
  });

  it('finds that they do not between two mounts of it', async ({ skip }) => {
    const dir = newDir();
    const mount = () => mounted('bindfs', [dir]) ?? skip('bindfs is not installed, or may not mount');
    expect(await trial({ n1: mount(), n2: mount() }, true)).toBe(false);
    await expect.poll(() => readdirSync(dir)).toEqual(['.quorate-pool']);
  });

  it('refuses two directories as a shared one, one as two, and leaves nothing', async () => {
    const one = newDir();
    const other = newDir();
    await expect(trial({ n1: one, n2: other }, true)).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
      message: expect.stringContaining('is not shared between'),
    });
    await expect(trial({ n1: one, n2: one }, false)).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
      hint: expect.stringContaining('--shared'),
    });
    await expect.poll(() => [...readdirSync(one), ...readdirSync(other)]).toEqual([]);
    expect(await trial({ n1: one, n2: other }, false)).toBeNull();
  });
});
