/**
 * Compares the block options that a node generates with those of Proxmox VE, on an overlay of an image. The requests
 * reach QEMU's block layer over NBD, so the benchmark needs neither KVM nor a guest.
 */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import { MIB } from '@quorate/core/units';
import type { Volume } from '@quorate/core/vms/vm';
import { diskNode } from '@quorate/qemu/arguments';
import { connectNbd, type NbdClient, openNbdClient } from '@quorate/qemu/backup/nbd-client';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { findIoThreadFailure, readIoUringRestriction, testIoUring } from '@quorate/qemu/disk-io';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { buildDiskNodeArguments } from '@quorate/qemu/hardware/devices';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { probeQemu, type Qemu } from '@quorate/qemu/probe';
import { waitFor } from '../harness/wait-for';
import { type Benchmark, notMeasured, rowWithLimit } from './benchmark';
import { interleave } from './interleaved';
import { readCpuTimes } from './plain-migration';
import { median } from './stats';

/** `blockdev` is the argument of QEMU's option `-blockdev`. */
type Setup = { readonly blockdev: string; readonly hasIoThread: boolean };
type Workload = {
  readonly label: string;
  readonly count: number;
  readonly depth: number;
  readonly send: (client: NbdClient, index: number) => Promise<void>;
};

const BLOCK = Buffer.alloc(4_096, 1);
const LARGE_BLOCK = Buffer.alloc(MIB, 2);
const IMAGE_BYTES = 1_024 * MIB;
const DISK_BYTES = 4 * IMAGE_BYTES;
const SCATTERED_WRITES = 4_096;
const POOL = { name: 'local', type: 'dir', path: null } as const;
const BASE: Volume = { pool: POOL, name: 'base.qcow2', format: 'qcow2' };
const DISK: Volume = { pool: POOL, name: 'disk.qcow2', format: 'qcow2' };
const SOCKET = 'nbd.sock';
const { signal } = new AbortController();

/** Maps each index to another block of the image. The steps are a permutation of the 18 bits of a block's number. */
const scatter = (index: number): number => {
  const mask = IMAGE_BYTES / BLOCK.length - 1;
  const mix = (value: number): number => Math.imul(value ^ (value >>> 9), 0x2c1b_3c6d) & mask;
  return mix(mix(mix(index))) * BLOCK.length;
};

const writeScattered: Workload['send'] = async (client, index) => {
  await client.write(BLOCK, scatter(index % SCATTERED_WRITES));
  if (index % 32 === 31) await client.flush();
};

/** The workloads run in this order on one disk. The disk's size is read after the second. */
const WORKLOADS: readonly Workload[] = [
  {
    label: '4 KiB reads from the image',
    count: 16_384,
    depth: 32,
    send: (client, index) => client.read(Buffer.allocUnsafe(BLOCK.length), scatter(index)),
  },
  { label: 'first 4 KiB writes', count: SCATTERED_WRITES, depth: 32, send: writeScattered },
  { label: 'repeated 4 KiB writes', count: 2 * SCATTERED_WRITES, depth: 32, send: writeScattered },
  {
    label: '1 MiB writes',
    count: 256,
    depth: 4,
    send: (client, index) => client.write(LARGE_BLOCK, IMAGE_BYTES + index * MIB),
  },
];

/** Creates and describes the overlay with the functions that an agent uses for a VM. */
const setUpQuorate = async (dir: string, qemu: Qemu): Promise<Setup> => {
  const searchPath = process.env.PATH ?? '';
  const getPath = ({ name }: Volume): string => path.join(dir, name);
  const tool = createDiskTool(searchPath);
  await tool.create({ path: getPath(DISK), format: 'qcow2', sizeBytes: DISK_BYTES, base: BASE }, signal);
  const test = { system: qemu.system, launcher: detachedLauncher(searchPath), tool, parentDir: dir };
  const hasIoUring = ((await readIoUringRestriction(qemu)) ?? (await testIoUring(test, signal))) === null;
  const access = await getBlockDriver(DISK).prepare(DISK, { path: getPath(DISK), ha: false, hasIoUring });
  const disk = { slot: 0, volume: DISK, sizeBytes: DISK_BYTES, image: 'base', base: BASE, access };
  return { blockdev: buildDiskNodeArguments(disk, getPath)[1] ?? '', hasIoThread: findIoThreadFailure(qemu) === null };
};

/**
 * Proxmox VE uses subclusters, direct I/O with io_uring for the overlay and the image, and an I/O thread. With QEMU 7.2,
 * neither side has the thread, because the NBD server would crash.
 */
const setUpProxmox = async (dir: string, qemu: Qemu): Promise<Setup> => {
  const options = ['-o', 'cluster_size=128k,extended_l2=on', '-F', 'qcow2', '-b', BASE.name];
  execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', ...options, DISK.name, String(DISK_BYTES)], { cwd: dir });
  const toOptions = ({ name }: Volume) => ({
    driver: 'qcow2',
    cache: { direct: true },
    file: { driver: 'file', filename: name, aio: 'io_uring' },
  });
  const node = { 'node-name': diskNode(0), ...toOptions(DISK), backing: toOptions(BASE), discard: 'unmap' };
  return { blockdev: JSON.stringify(node), hasIoThread: findIoThreadFailure(qemu) === null };
};

/** Returns QEMU's CPU microseconds per request for each workload, and the disk's size after the first writes. */
const measure = async (dir: string, { blockdev, hasIoThread }: Setup) => {
  const name = diskNode(0);
  const socket = path.join(dir, SOCKET);
  // Both sides start with an image that is not in the page cache.
  execFileSync('dd', [`if=${BASE.name}`, 'iflag=nocache', 'count=0', 'status=none'], { cwd: dir });
  const args = [
    ...['--object', 'iothread,id=io', '--blockdev', blockdev, '--nbd-server', `addr.type=unix,addr.path=${SOCKET}`],
    ...['--export', `type=nbd,id=disk,node-name=${name},writable=on${hasIoThread ? ',iothread=io' : ''}`],
    ...['--pidfile', 'pid'],
  ];
  const child = spawn('qemu-storage-daemon', args, { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  const readCpuMs = (): number => readCpuTimes(child.pid ?? 0).ownMs;
  try {
    await waitFor(() => existsSync(path.join(dir, 'pid')) || undefined, { timeoutMs: 30_000, description: 'QEMU' });
    const microseconds: number[] = [];
    const allocatedBytes: number[] = [];
    for (const { count, depth, send } of WORKLOADS) {
      // A client sends one request at a time.
      const clients: NbdClient[] = [];
      while (clients.length < depth) clients.push(await openNbdClient(await connectNbd(socket), { name }, signal));
      const startMs = readCpuMs();
      let next = 0;
      await Promise.all(
        clients.map(async (client) => {
          while (next < count) await send(client, next++);
        }),
      );
      await clients[0]?.flush();
      microseconds.push((1_000 * (readCpuMs() - startMs)) / count);
      allocatedBytes.push(512 * statSync(path.join(dir, DISK.name)).blocks);
      for (const client of clients) client.close();
    }
    return { microseconds, amplification: (allocatedBytes[1] ?? 0) / (SCATTERED_WRITES * BLOCK.length) };
  } finally {
    child.kill('SIGKILL');
    await exited;
    for (const file of [SOCKET, 'pid', DISK.name]) rmSync(path.join(dir, file), { force: true });
  }
};

export const guestDiskBenchmark: Benchmark = {
  name: 'guest-disk',
  run: async ({ dir, rounds, log }) => {
    const qemu = await probeQemu(process.env.PATH ?? '', signal);
    if (qemu === null) return [notMeasured('guest-disk', 'needs QEMU')];
    mkdirSync(dir, { recursive: true });
    const base = path.join(dir, BASE.name);
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', base, String(IMAGE_BYTES)]);
    execFileSync('qemu-io', ['-t', 'none', '-c', `write -q -P 7 0 ${IMAGE_BYTES}`, base]);
    const quorate = { name: 'Quorate', setUp: setUpQuorate, samples: [] as Awaited<ReturnType<typeof measure>>[] };
    const proxmox: typeof quorate = { name: 'Proxmox VE', setUp: setUpProxmox, samples: [] };
    for (const { name, setUp, samples } of interleave([quorate, proxmox], rounds)) {
      const setup = await setUp(dir, qemu);
      if (samples.length === 0) log(`${name} with QEMU ${qemu.version}: ${JSON.stringify(setup)}`);
      samples.push(await measure(dir, setup));
    }
    rmSync(base);
    const format = (ratio: number): string => `${ratio.toFixed(2)} ×`;
    const getAmplification = ({ samples }: typeof quorate) => median(samples.map((sample) => sample.amplification));
    return [
      rowWithLimit('Space for scattered 4 KiB writes, relative to the data', getAmplification(quorate), {
        limit: 1.5,
        format,
        note: `Proxmox VE's options: ${format(getAmplification(proxmox))}`,
      }),
      ...WORKLOADS.map(({ label }, index) => {
        const [own = [], peer = []] = [quorate, proxmox].map(({ samples }) =>
          samples.map(({ microseconds }) => microseconds[index] ?? 0),
        );
        // The two runs of a round are adjacent, so their ratio depends least on the host's other load.
        const ratios = own.map((value, round) => value / (peer[round] ?? 0));
        const range = `${format(Math.min(...ratios))} to ${format(Math.max(...ratios))}`;
        const note = `${range}; ${median(own).toFixed(0)} µs, and ${median(peer).toFixed(0)} µs with Proxmox VE's options`;
        return rowWithLimit(`QEMU's CPU time for ${label}`, median(ratios), { limit: 1.1, format, note });
      }),
    ];
  },
};
