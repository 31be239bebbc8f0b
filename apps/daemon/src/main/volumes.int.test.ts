/** Tests the agents' storage pools through the node protocol, with real directories, real mounts and QEMU's tools. */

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
import { registerGuestTest } from '@quorate/agent/pools/guest-test';
import { createPoolService } from '@quorate/agent/pools/service';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { poolCalls, VOLUMES_PER_PAGE, volumeCalls } from '@quorate/core/storage/pool-calls';
import { MIB } from '@quorate/core/units';
import type { PoolLocation, Volume } from '@quorate/core/vms/vm';
import { systemClock } from '@quorate/kit/clock';
import { canChangeUser, readGuestUsers } from '@quorate/qemu/guest-users';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkImageOnNodes } from '../modules/storage/pools/image-jobs';
import { listVolumesOnNode } from '../modules/storage/pools/list-volumes';
import { probePool } from '../modules/storage/pools/probe';
import { transferVolume, writeVolume } from '../modules/storage/pools/volume-transfer';

const BASE = 'image-base@0123456789abcdef.raw';
const { signal } = new AbortController();
const run = { signal, progress: () => undefined };
const qemuImg = (...args: string[]): string => execFileSync('qemu-img', args, { encoding: 'utf8' });

const newDir = (): string => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-pool-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
};

/** Mounts a file system on a new directory. Returns null if this host or user cannot mount it. */
const tryMount = (program: string, args: readonly string[]): string | null => {
  const mountPoint = newDir();
  if (spawnSync(program, [...args, mountPoint]).status !== 0) return null;
  onTestFinished(
    () => void (spawnSync('umount', ['-l', mountPoint]).status === 0 || spawnSync('fusermount', ['-uz', mountPoint])),
  );
  return mountPoint;
};

const guestUsers = (await canChangeUser()) ? await readGuestUsers() : null;

const createTwoNodes = () => {
  const node1 = linkInMemory();
  const node2 = linkInMemory({ node: 'n2', replica: node1.replica });
  const pools = createPoolService(node1.context);
  const launcher = detachedLauncher(node1.context.searchPath, guestUsers, installedQemu?.version);
  registerGuestTest(node1.context, { qemu: installedQemu, launcher, pools });
  registerGuestTest(node2.context, { qemu: installedQemu, launcher, pools: createPoolService(node2.context) });
  onTestFinished(async () => void (await Promise.all([node1.close(), node2.close()])));
  return {
    links: node1.links,
    replica: node1.replica,
    pools,
    node1Dir: node1.context.dir,
    node2Dir: node2.context.dir,
    getLinkBytes: node2.getLinkBytes,
  };
};

const createPool = async (path = newDir()) => {
  const { links, ...rest } = createTwoNodes();
  const pool: PoolLocation = { name: 'fast', type: 'dir', path };
  const call: <I extends Parameters<NodeLinks['call']>[0]['call']>(call: I, input: unknown) => Promise<unknown> = (
    nodeCall,
    input,
  ) => links.call({ node: 'n1', call: nodeCall }, input as never, { signal });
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
    listPoolFiles: () => readdirSync(path).filter((name) => name !== '.quorate-pool'),
  };
};

describe.skipIf(installedQemu === null)('volumes', () => {
  it('never overwrites a volume, and a copy keeps the backing file and the written data', async () => {
    const { call, listPoolFiles, path, volume, write } = await createPool();
    await write(BASE, Buffer.alloc(MIB, 7));
    await write(BASE, Buffer.alloc(MIB, 8));
    const createVolume = () =>
      call(volumeCalls.create, { volume: volume('a.qcow2'), sizeBytes: 2 * MIB, base: volume(BASE) });
    await createVolume();
    execFileSync('qemu-io', ['-f', 'qcow2', '-c', 'write -P 9 0 512', join(path, 'a.qcow2')]);
    await createVolume();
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
    expect(listPoolFiles()).toEqual(['a.qcow2', 'b.qcow2', BASE]);
  });

  it('does not remove, copy or read a volume that a process has open', async () => {
    const { call, listPoolFiles, links, pools, volume } = await createPool();
    const disk = volume('a.qcow2');
    const controller = new AbortController();
    await call(volumeCalls.create, { volume: disk, sizeBytes: MIB, base: null });
    onTestFinished(() => controller.abort());
    const { released } = await pools.tool.hold(pools.getPath(disk), controller.signal);

    await expect(call(volumeCalls.remove, { volume: disk })).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(call(volumeCalls.copy, { from: disk, to: volume('b.qcow2') })).rejects.toMatchObject({
      code: 'IN_USE',
    });
    const transfer = transferVolume(
      links,
      { from: { node: 'n1', volume: disk }, to: { node: 'n2', volume: volume('c.qcow2') } },
      run,
    );
    await expect(transfer).rejects.toMatchObject({ code: 'IN_USE' });
    controller.abort();
    await released;
    await call(volumeCalls.remove, { volume: disk });
    await expect.poll(listPoolFiles).toEqual([]);
  });

  it('transfers a volume directly to another node unchanged, and stores zeros sparsely', async () => {
    const { getLinkBytes, node2Dir, links, path, volume } = await createPool();
    const bytes = Buffer.concat([randomBytes(MIB + 5), Buffer.alloc(8 * MIB)]);
    writeFileSync(join(path, 'a.raw'), bytes);
    const to: Volume = { ...volume('a.raw'), pool: { name: 'local', type: 'dir', path: null } };
    await transferVolume(links, { from: { node: 'n1', volume: volume('a.raw') }, to: { node: 'n2', volume: to } }, run);

    const targetFile = join(node2Dir, 'pools', 'local', 'a.raw');
    expect(readFileSync(targetFile).equals(bytes)).toBe(true);
    expect(statSync(targetFile).blocks * 512).toBeLessThan(4 * MIB);
    expect(getLinkBytes()).toBeLessThan(16_384);
  });

  it("rejects another node's copy of an image if it does not have the recorded checksum", async () => {
    const { links, listPoolFiles, path, volume } = await createPool();
    writeFileSync(join(path, 'a.raw'), randomBytes(1_024));
    const copy = { from: { node: 'n1', volume: volume('a.raw') }, to: { node: 'n2', volume: volume('b.raw') } };
    const transfer = transferVolume(links, { ...copy, as: 'image', sha256: '0'.repeat(64) }, run);
    await expect(transfer).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(listPoolFiles()).toEqual(['a.raw']);
  });

  it('rejects an image that references another file, is truncated or has the wrong checksum, and deletes it', async () => {
    const { listPoolFiles, write } = await createPool();
    const dir = newDir();
    const createImage = (...args: string[]): Buffer => {
      qemuImg('create', '-q', '-f', 'qcow2', ...args, join(dir, 'x'), '4M');
      return readFileSync(join(dir, 'x'));
    };
    writeFileSync(join(dir, 'secret'), 'of the host');
    await expect(write('a.qcow2', createImage('-b', join(dir, 'secret'), '-F', 'raw'))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('backing'),
    });
    await expect(write('a.qcow2', createImage('-o', `data_file=${join(dir, 'data')}`))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('data file'),
    });
    await expect(write('a.qcow2', createImage('-o', 'preallocation=full').subarray(0, MIB))).rejects.toMatchObject({
      code: 'IMAGE_INVALID',
      message: expect.stringContaining('corrupt'),
    });
    await expect(write('a.qcow2', createImage(), '0'.repeat(64))).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(listPoolFiles()).toEqual([]);
  });

  it('does not transfer or copy a disk that references a file on the host', async () => {
    const { call, node2Dir, links, path, volume, write } = await createPool();
    const secret = join(newDir(), 'secret');
    const local: PoolLocation = { name: 'local', type: 'dir', path: null };
    const transferToNode2 = (name: string, pool = local) =>
      transferVolume(
        links,
        { from: { node: 'n1', volume: volume(name) }, to: { node: 'n2', volume: { ...volume(`new-${name}`), pool } } },
        run,
      );
    writeFileSync(secret, Buffer.alloc(MIB, 1));
    await write(BASE, Buffer.alloc(MIB, 7));
    qemuImg('create', '-q', '-f', 'qcow2', '-b', secret, '-F', 'raw', join(path, 'backing.qcow2'));
    qemuImg('create', '-q', '-f', 'qcow2', '-o', `data_file=${secret}`, join(path, 'data.qcow2'), '1M');
    qemuImg('create', '-q', '-f', 'qcow2', '-u', '-b', BASE, '-F', 'vmdk', join(path, 'format.qcow2'), '1M');
    for (const name of ['backing.qcow2', 'data.qcow2', 'format.qcow2']) {
      await expect(transferToNode2(name)).rejects.toMatchObject({ code: 'IMAGE_INVALID' });
      await expect(call(volumeCalls.copy, { from: volume(name), to: volume('copy.qcow2') })).rejects.toMatchObject({
        code: 'IMAGE_INVALID',
      });
    }
    symlinkSync(secret, join(path, 'link.raw'));
    await expect(transferToNode2('link.raw')).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
    expect(readdirSync(join(node2Dir, 'pools', 'local'))).toEqual([]);

    await call(volumeCalls.create, { volume: volume('good.qcow2'), sizeBytes: MIB, base: volume(BASE) });
    await transferToNode2('good.qcow2', volume('').pool);
  });

  it('does not reserve the same space twice, and deletes temporary files that a crashed agent left', async () => {
    const { node1Dir, pools } = createTwoNodes();
    const driver = pools.getDriver({ name: 'local', type: 'dir', path: null });
    const half = Math.floor((await driver.space()).freeBytes * 0.55);
    const leftoverFile = join(node1Dir, 'pools', 'local', '.quorate-part-0');
    writeFileSync(leftoverFile, 'x');
    utimesSync(leftoverFile, new Date(Date.now() - 60_000), new Date(Date.now() - 60_000));
    const use = async () => 'fits';

    await expect(driver.scratch(() => driver.scratch(use, half), half)).rejects.toMatchObject({ code: 'POOL_FULL' });
    expect([await driver.scratch(use, Math.floor(half / 2)), await driver.names()]).toEqual(['fits', []]);
  });

  it('lists a pool that has more volumes than fit into one response', async () => {
    const { links, path, pool } = await createPool();
    const names = Array.from({ length: VOLUMES_PER_PAGE + 1 }, (_, index) => `disk-${index}.raw`).sort();
    for (const name of names) writeFileSync(join(path, name), '');
    const { volumes, isComplete } = await listVolumesOnNode(links, { node: 'n1', pool }, signal);
    expect({ names: volumes.map(({ name }) => name), isComplete }).toEqual({ names, isComplete: true });
  });

  it('writes nothing while the pool is unmounted', async () => {
    const { call, path, volume, write } = await createPool();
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

  it('reports a full pool before and during a write, and deletes the partial volume', async ({ skip }) => {
    const { listPoolFiles, links, path, volume, write } = await createPool(
      tryMount('mount', ['-t', 'tmpfs', '-o', 'size=20m', 'tmpfs']) ?? skip('no tmpfs may be mounted'),
    );
    await expect(write('a.raw', Buffer.alloc(8 * MIB, 1))).rejects.toMatchObject({ code: 'POOL_FULL' });

    const content = async function* () {
      await expect.poll(listPoolFiles).toHaveLength(1);
      writeFileSync(join(path, 'other'), Buffer.alloc(19 * MIB, 1));
      yield Buffer.alloc(2 * MIB, 1);
    };
    const bytes = { sizeBytes: 2 * MIB, content: content(), sha256: () => '0'.repeat(64) };
    await expect(
      writeVolume(links, { node: 'n1', volume: volume('a.raw'), as: 'disk', ...bytes }, run),
    ).rejects.toMatchObject({ code: 'POOL_FULL' });
    expect(listPoolFiles()).toEqual(['other']);
  });
});

describe.skipIf(installedQemu === null)('checking a new image', () => {
  it('tries another node before it rejects the image, and skips nodes in maintenance', async () => {
    const { links, replica } = createTwoNodes();
    const broken = newDir();
    writeFileSync(join(broken, 'qemu-img'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    const brokenNode = linkInMemory({ node: 'liar', replica, searchPath: broken });
    onTestFinished(brokenNode.close);
    createPoolService(brokenNode.context);
    qemuImg('create', '-q', '-f', 'qcow2', join(broken, 'good'), '1M');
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
    const checkImage = (states: Readonly<Record<string, 'ready' | 'maintenance'>>) => {
      const nodes = async () =>
        Object.entries(states).map(([name, state]) => ({ name, state, isReplica: false }) as NodeInfo);
      return checkImageOnNodes({ links, nodes, bytes }, image, {
        ...run,
        id: 'job',
        fence: '1',
        attempt: 1,
        log: () => undefined,
      });
    };

    await expect(checkImage({ liar: 'ready' })).rejects.toMatchObject({ code: 'IMAGE_INVALID' });
    await checkImage({ liar: 'ready', n1: 'ready' });
    await checkImage({ liar: 'maintenance' });
  });
});

describe.skipIf(installedQemu === null)('probePool', () => {
  /**
   * Probes a pool whose path leads to a different directory on each node, as on two hosts. Resolves to whether the pool
   * supports locks.
   */
  const probe = async (
    paths: Readonly<Record<string, string>>,
    isShared: boolean,
  ): Promise<boolean | null | undefined> => {
    const { links } = createTwoNodes();
    const withNodePath = (node: string, input: unknown) =>
      ({ ...(input as object), pool: { name: 'fast', type: 'dir', path: paths[node] } }) as never;
    const redirectedLinks: NodeLinks = {
      ...links,
      call: (to, input, options) => links.call(to, withNodePath(to.node, input), options),
      open: (to, input, callSignal) => links.open(to, withNodePath(to.node, input), callSignal),
    };
    const place = { name: 'fast', type: 'dir', path: '/srv/fast' } as const;
    const { supportsLocks } = await probePool(
      { clock: { ...systemClock, sleep: async () => undefined } as never, links: redirectedLinks },
      { place, nodes: ['n1', 'n2'], isShared },
      signal,
    );
    return supportsLocks;
  };

  it('detects that locks work in a shared directory, and leaves only the pool marker', async () => {
    const dir = newDir();
    expect(await probe({ n1: dir, n2: dir }, true)).toBe(true);
    await expect.poll(() => readdirSync(dir)).toEqual(['.quorate-pool']);
  });

  it('detects that locks do not work between two bindfs mounts of a directory', async ({ skip }) => {
    const dir = newDir();
    const mount = () => tryMount('bindfs', [dir]) ?? skip('bindfs is not installed, or may not mount');
    expect(await probe({ n1: mount(), n2: mount() }, true)).toBe(false);
    await expect.poll(() => readdirSync(dir)).toEqual(['.quorate-pool']);
  });

  it.for([
    ['a+rX', 'can read the disks of other VMs'],
    ['a+wX', 'can write to the disks of other VMs'],
  ])('rejects a file system that forces the permissions %s, and leaves no files', async ([mode, reason], { skip }) => {
    if (guestUsers === null) skip('VMs have their own users only if the agent runs as root');
    const dir = newDir();
    const path = tryMount('bindfs', [`--perms=${mode}`, dir]) ?? skip('bindfs is not installed, or may not mount');
    await expect(probe({ n1: path, n2: path }, true)).rejects.toThrow(reason);
    await expect.poll(() => readdirSync(dir)).toEqual([]);
  });

  it('rejects a pool whose shared setting does not match its directories, and leaves no files', async () => {
    const dir1 = newDir();
    const dir2 = newDir();
    await expect(probe({ n1: dir1, n2: dir2 }, true)).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
      message: expect.stringContaining('is not shared between'),
    });
    await expect(probe({ n1: dir1, n2: dir1 }, false)).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
      hint: expect.stringContaining('--shared'),
    });
    await expect.poll(() => [...readdirSync(dir1), ...readdirSync(dir2)]).toEqual([]);
    expect(await probe({ n1: dir1, n2: dir2 }, false)).toBeNull();
  });
});
